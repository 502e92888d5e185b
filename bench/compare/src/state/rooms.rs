//! Compares unary puts into 1,000 rooms with puts under as many key prefixes of etcd.

use std::cell::{Cell, RefCell};

use anyhow::{Context, Result};
use bytes::Bytes;
use conclave_bench::report::{Row, Target};
use conclave_proto::v1::PutEntryRequest;
use conclave_tests::cluster::Cluster;
use conclave_tests::neighbours::Tenant;
use conclave_tests::web::Web;

use super::client::{Client, Site};
use super::etcd::{self, Etcd};
use super::work::next_value;
use crate::rooms::{CONNECTIONS, Load, Peer, ROOMS, compare, round};

const MANY_CLIENTS: Load = Load { rooms: ROOMS, clients: 256, has_ids: false, bundles: false, target: 1.3 };
const LOADS: [Load; 3] =
    [MANY_CLIENTS, Load { clients: 16, target: 1.0, ..MANY_CLIENTS }, Load { rooms: 1, target: 2.0, ..MANY_CLIENTS }];

pub async fn run() -> Result<Vec<Row>> {
    let theirs = async || {
        let etcd = Etcd::start().await?;
        let clients = etcd.connect("rooms", CONNECTIONS).await?.clients;
        let put = async |client: usize, room: usize| {
            clients[client % CONNECTIONS].put(&format!("r{room}/k{client}"), next_value()).await.map(drop)
        };
        let mut tallies = Vec::new();
        for load in LOADS {
            // etcd has no request ids, so one round stands against both of ours.
            tallies.extend(vec![round(load, &put).await?; 2]);
        }
        tallies.push(tallies[0].clone());
        Ok(tallies)
    };
    let entries_per_put = RefCell::new(Vec::new());
    let ours = async |cluster: &Cluster, tenant: &Tenant, load: Load| {
        let clients = load.connect(cluster, tenant).await?;
        let (entries_before, puts) = (count_log_entries(cluster).await?, Cell::new(0.0));
        let tally = round(load, async |client, room| {
            let name = format!("rooms/r{room}/state/k{client}");
            let put = PutEntryRequest { name, value: next_value(), ..Default::default() };
            puts.set(puts.get() + 1.0);
            Ok(clients[client].put_entry(put).await.map(drop)?)
        })
        .await?;
        let entries = count_log_entries(cluster).await? - entries_before;
        entries_per_put.borrow_mut().extend((load.config() == MANY_CLIENTS.config()).then(|| entries / puts.get()));
        Ok(tally)
    };
    let peer = Peer { name: etcd::NAME, version: etcd::version()?, fsync: "majority" };
    let mut loads = LOADS.map(|load| [load, load.with_ids()]).concat();
    loads.push(MANY_CLIENTS.in_bundles(2.0));
    let mut rows = compare("put", peer, &loads, theirs, ours).await?;
    let most = entries_per_put.take().into_iter().fold(0.0, f64::max);
    let row = Row::new("put: log entries, worst round", &MANY_CLIENTS.config(), most, "entries/op");
    rows.push(row.target(Target::AtMost(0.08)));
    Ok(rows)
}

async fn count_log_entries(cluster: &Cluster) -> Result<f64> {
    const METRIC: &str = "conclave_entry_commands_count ";
    let mut entries = 0.0;
    for address in cluster.host_addresses() {
        let web = Web::new(&format!("http://{address}"), "");
        let page = web.send(web.request("GET", "/metrics"), Bytes::new()).await?.text;
        entries += page.lines().find_map(|line| line.strip_prefix(METRIC)).context(METRIC)?.parse::<f64>()?;
    }
    Ok(entries)
}
