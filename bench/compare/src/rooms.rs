//! Compares writes that are spread over 1,000 rooms. All settings are the defaults, but NATS syncs every write.
//!
//! Each client keeps one write in flight, and moves on to another room after each write.

use anyhow::{Result, ensure};
use bytes::Bytes;
use conclave_bench::bench::{HOSTS, Span};
use conclave_bench::load::{Bodies, Payload, Progress, Tally, incompressible_bytes, send_request_with_bodies};
use conclave_bench::neighbours::DEFAULT_SHARDS;
use conclave_bench::ratio::Ratios;
use conclave_bench::report::{OURS, Row, Target};
use conclave_client::Client;
use conclave_tests::cluster::Cluster;
use conclave_tests::neighbours::Tenant;
use futures::future::try_join_all;
use tokio::time::Instant;

use crate::comparison::{ROUNDS, run_systems_alternately};
use crate::nats::{Fsync, Nats};
use crate::servers::SERVERS;
use crate::work::System;

pub const ROOMS: usize = 1_000;
/// Number of connections that the clients share.
pub const CONNECTIONS: usize = 12;

/// One measurement of a comparison.
#[derive(Debug, Clone, Copy)]
pub struct Load {
    pub rooms: usize,
    pub clients: usize,
    /// True if each write carries an id by which a retry would be recognised. Applies only to Conclave.
    pub has_ids: bool,
    /// True if the clients are tasks of one program with the Rust client, which bundles their calls. Otherwise each call
    /// is a request of its own, as with stock gRPC.
    pub bundles: bool,
    /// The ratio of the rates that Conclave should reach.
    pub target: f64,
}

impl Load {
    /// Returns a load in which no two clients share a room.
    pub const fn spread(target: f64) -> Load {
        Load { rooms: ROOMS, clients: 250, has_ids: false, bundles: false, target }
    }

    pub const fn with_ids(self) -> Load {
        Load { has_ids: true, ..self }
    }

    pub const fn in_bundles(self, target: f64) -> Load {
        Load { has_ids: true, bundles: true, target, ..self }
    }

    pub fn config(self) -> String {
        let ids = if self.has_ids { "request ids," } else { "" };
        let bundles = if self.bundles { "bundles," } else { "" };
        format!("rooms={},clients={},{ids}{bundles}default settings", self.rooms, self.clients)
    }

    /// Returns a client for each number.
    pub async fn connect(self, cluster: &Cluster, tenant: &Tenant) -> Result<Vec<Client>> {
        let connections = try_join_all((0..CONNECTIONS).map(|_| cluster.connect(&tenant.key))).await?;
        // Only clones share their bundles.
        let client = |number: usize| match self.bundles {
            true => Ok(connections[0].clone()),
            false => connections[number % CONNECTIONS].with_token(&tenant.key),
        };
        let clients = (0..self.clients).map(client).collect::<Result<Vec<_>, _>>()?;
        Ok(if self.has_ids { clients.into_iter().map(Client::with_request_ids).collect() } else { clients })
    }
}

/// The name, version and fsync policy of the other system.
pub struct Peer {
    pub name: &'static str,
    pub version: String,
    pub fsync: &'static str,
}

/// Measures both systems in turns. `theirs` returns a tally for each load. Returns the rows of [`summarize`].
pub async fn compare(
    work: &str,
    peer: Peer,
    loads: &[Load],
    theirs: impl AsyncFn() -> Result<Vec<Tally>>,
    ours: impl AsyncFn(&Cluster, &Tenant, Load) -> Result<Tally>,
) -> Result<Vec<Row>> {
    let turn = async |system: &'static str| {
        if system != OURS {
            return Box::pin(theirs()).await;
        }
        let cluster = Cluster::start(HOSTS, DEFAULT_SHARDS).await?;
        let tenant = Box::pin(Tenant::create(&cluster, "shop", ROOMS)).await?;
        let mut tallies = Vec::new();
        for load in loads {
            tallies.push(Box::pin(ours(&cluster, &tenant, *load)).await?);
        }
        Ok(tallies)
    };
    let all = run_systems_alternately(ROUNDS, &[peer.name, OURS], |system| system, turn).await?;
    let rounds = |place: usize| [0, 1].map(|system| all[system].turns.iter().map(|turn| &turn[place]).collect());
    Ok(loads.iter().enumerate().flat_map(|(place, load)| summarize(work, &peer, *load, rounds(place))).collect())
}

/// Returns each system's median round, and the ratio of their rates.
fn summarize(work: &str, peer: &Peer, load: Load, [theirs, ours]: [Vec<&Tally>; 2]) -> [Row; 3] {
    let config = load.config();
    let ratios = Ratios::of(ours.iter().copied().map(rate), theirs.iter().copied().map(rate));
    let [theirs, ours] = [theirs, ours].map(|mut rounds| {
        rounds.sort_by_key(|tally| tally.latency_us.len());
        let median = rounds[rounds.len() / 2];
        Row::new(work, &config, rate(median), "op/s").latency(&median.latency_us)
    });
    let ratio = Row::new(&format!("{work}: rate, ours to theirs"), &config, ratios.median(), "x").detail(ratios.each());
    let ratio =
        ratio.of(&format!("{OURS} to {}", peer.name), &format!("{} to {}", ours.version, peer.version), peer.fsync);
    [ours, theirs.of(peer.name, &peer.version, peer.fsync), ratio.target(Target::AtLeast(load.target))]
}

/// Runs one round. `write` gets the numbers of a client and of a room.
pub async fn round(load: Load, write: impl AsyncFn(usize, usize) -> Result<()>) -> Result<Tally> {
    let mut total = Tally::new(Span::starting_after_warm_up()?, Progress::default());
    let client = async |number: usize, mut tally: Tally| {
        let mut room = number % load.rooms;
        while Instant::now() < tally.span.until {
            let begun = Instant::now();
            write(number, room).await?;
            tally.done(begun, Instant::now());
            room = (room + load.clients) % load.rooms;
        }
        anyhow::Ok(tally)
    };
    for tally in try_join_all((0..load.clients).map(|number| client(number, total.clone()))).await? {
        total.add(&tally);
    }
    ensure!(!total.latency_us.is_empty(), "no write ended within the round");
    Ok(total)
}

/// Compares sends to one queue in each room with publishes to as many subjects of one stream. That is the best case for
/// NATS, in which each further stream would be another Raft group.
pub async fn beside_nats() -> Result<Vec<Row>> {
    let loads = [Load::spread(1.0), Load::spread(1.0).with_ids(), Load::spread(1.0).in_bundles(1.0)];
    let theirs = async || {
        let nats = Nats::start(Fsync::Always).await?;
        nats.stream("rooms").await?;
        let clients = try_join_all((0..CONNECTIONS).map(|number| nats.connect(number % SERVERS))).await?;
        let contexts: Vec<_> = clients.into_iter().map(async_nats::jetstream::new).collect();
        let mut config = contexts[0].get_stream("rooms").await?.cached_info().config.clone();
        config.subjects = vec!["rooms.*".into()];
        contexts[0].update_stream(config).await?;
        let body: Bytes = incompressible_bytes(1, 128);
        let tally = round(loads[0], async |_, room| {
            contexts[room % CONNECTIONS].publish(format!("rooms.r{room}"), body.clone()).await?.await?;
            Ok(())
        });
        Ok(vec![tally.await?; loads.len()])
    };
    let ours = async |cluster: &Cluster, tenant: &Tenant, load: Load| {
        let clients = load.connect(cluster, tenant).await?;
        let mut bodies = Bodies::of(Payload::Incompressible);
        let sends: Vec<_> =
            (0..ROOMS).map(|room| send_request_with_bodies(&format!("r{room}"), "jobs", 1, &mut bodies)).collect();
        round(load, async |client, room| Ok(clients[client].send_items(sends[room].clone()).await.map(drop)?)).await
    };
    let nats = System::Nats(Fsync::Always);
    let peer = Peer { name: nats.name(), version: nats.version(), fsync: nats.fsync() };
    compare("durable send", peer, &loads, theirs, ours).await
}

fn rate(tally: &Tally) -> f64 {
    tally.latency_us.len() as f64 / (tally.span.until - tally.span.from).as_secs_f64()
}
