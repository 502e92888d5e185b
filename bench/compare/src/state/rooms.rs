//! Compares puts into 1,000 rooms with puts under as many key prefixes of etcd, whose client is always this program.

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
use crate::libraries::puts::Programs;
use crate::rooms::{CONNECTIONS, Caller, Load, Peer, compare, measure_distinct, round, select};

const PLAIN: Load = load("plain", Caller::Plain, Some(1.3));
const LOADS: [Load; 13] = [
    load("ids", Caller::WithIds, Some(1.3)),
    PLAIN,
    Load { clients: 16, ..load("few-ids", Caller::WithIds, Some(1.0)) },
    Load { clients: 16, ..load("few-plain", Caller::Plain, Some(1.0)) },
    Load { rooms: 1, ..load("one-room-ids", Caller::WithIds, Some(2.0)) },
    Load { rooms: 1, ..load("one-room-plain", Caller::Plain, Some(2.0)) },
    load("bundles", Caller::Bundling, Some(2.0)),
    load("python", Caller::Python("put"), None),
    load("python-open", Caller::Python("open"), None),
    load("typescript", Caller::TypeScript("put"), None),
    load("typescript-raw", Caller::TypeScript("raw"), None),
    load("typescript-open", Caller::TypeScript("open"), None),
    Load { has_neighbour: true, ..load("neighbour", Caller::WithIds, Some(1.3)) },
];

const fn load(name: &'static str, caller: Caller, target: Option<f64>) -> Load {
    Load { clients: 256, ..Load::spread(name, caller, target) }
}

pub async fn run(arguments: &[String]) -> Result<Vec<Row>> {
    let loads = select(&LOADS, arguments)?;
    let programs = Programs::install(&loads)?;
    let theirs = async || {
        let etcd = Etcd::start().await?;
        let clients = etcd.connect("rooms", CONNECTIONS).await?.clients;
        let put = async |client: usize, room: usize| {
            clients[client % CONNECTIONS].put(&format!("r{room}/k{client}"), next_value()).await.map(drop)
        };
        measure_distinct(&loads, |load| (load.rooms, load.clients), async |load| round(load, &put).await).await
    };
    let entries_per_put = RefCell::new(Vec::new());
    let ours = async |cluster: &Cluster, tenant: &Tenant, load: Load| {
        if let Some(program) = programs.command(load) {
            return Programs::round(program, &cluster.address(), &tenant.key, load).await;
        }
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
        entries_per_put.borrow_mut().extend((load.name == PLAIN.name).then(|| entries / puts.get()));
        Ok(tally)
    };
    let peer = Peer { name: etcd::NAME, version: etcd::version()?, fsync: "majority" };
    let mut rows = compare("put", peer, &loads, theirs, ours).await?;
    rows.extend(entries_per_put.take().into_iter().reduce(f64::max).map(|most| {
        Row::new("put: log entries, worst round", &PLAIN.config(), most, "entries/op").target(Target::AtMost(0.08))
    }));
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
