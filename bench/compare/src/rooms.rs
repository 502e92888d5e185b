//! Compares writes that are spread over 1,000 rooms, with the default settings of each system.
//!
//! Each client keeps one write in flight, and moves on to another room after each write.

use anyhow::{Result, ensure};
use bytes::Bytes;
use conclave_bench::bench::{HOSTS, Span};
use conclave_bench::load::{Bodies, Payload, Progress, Tally, incompressible_bytes, send_request_with_bodies};
use conclave_bench::neighbours::DEFAULT_SHARDS;
use conclave_bench::ratio::Ratios;
use conclave_bench::report::{OURS, Row, Target};
use conclave_tests::cluster::Cluster;
use conclave_tests::neighbours::Tenant;
use futures::future::try_join_all;
use tokio::time::Instant;

use crate::comparison::{ROUNDS, run_systems_alternately};
use crate::nats::{Fsync, Nats};
use crate::servers::SERVERS;
use crate::work::System;

pub const ROOMS: usize = 1_000;
/// Divides `ROOMS`, so that no two clients share a room.
const CLIENTS: usize = 250;
/// Number of connections that the clients share.
pub const CONNECTIONS: usize = 12;

/// The name, version and fsync policy of the other system.
pub struct Peer {
    pub name: &'static str,
    pub version: String,
    pub fsync: &'static str,
}

/// Measures both systems in turns. Returns each one's median round, and the ratio of their rates.
pub async fn compare(
    work: &str,
    peer: Peer,
    theirs: impl AsyncFn() -> Result<Tally>,
    ours: impl AsyncFn(&Cluster, &Tenant) -> Result<Tally>,
) -> Result<Vec<Row>> {
    let turn = async |system: &'static str| {
        if system != OURS {
            return Box::pin(theirs()).await;
        }
        let cluster = Cluster::start(HOSTS, DEFAULT_SHARDS).await?;
        let tenant = Box::pin(Tenant::create(&cluster, "shop", ROOMS)).await?;
        Box::pin(ours(&cluster, &tenant)).await
    };
    let mut all = run_systems_alternately(ROUNDS, &[peer.name, OURS], |system| system, turn).await?;
    let config = format!("rooms={ROOMS},clients={CLIENTS},default settings");
    let ratios = Ratios::of(all[1].turns.iter().map(rate), all[0].turns.iter().map(rate));
    let [theirs, ours] = [0, 1].map(|system| {
        let turns = &mut all[system].turns;
        turns.sort_by_key(|tally| tally.latency_us.len());
        let median = &turns[turns.len() / 2];
        Row::new(work, &config, rate(median), "op/s").latency(&median.latency_us)
    });
    let ratio = Row::new(&format!("{work}: rate, ours to theirs"), &config, ratios.median(), "x").detail(ratios.each());
    let ratio =
        ratio.of(&format!("{OURS} to {}", peer.name), &format!("{} to {}", ours.version, peer.version), peer.fsync);
    Ok(vec![ours, theirs.of(peer.name, &peer.version, peer.fsync), ratio.target(Target::AtLeast(1.0))])
}

/// Runs one round. `write` gets the number of a room.
pub async fn round(write: impl AsyncFn(usize) -> Result<()>) -> Result<Tally> {
    let mut total = Tally::new(Span::starting_after_warm_up()?, Progress::default());
    let client = async |mut room: usize, mut tally: Tally| {
        while Instant::now() < tally.span.until {
            let begun = Instant::now();
            write(room).await?;
            tally.done(begun, Instant::now());
            room = (room + CLIENTS) % ROOMS;
        }
        anyhow::Ok(tally)
    };
    for tally in try_join_all((0..CLIENTS).map(|room| client(room, total.clone()))).await? {
        total.add(&tally);
    }
    ensure!(!total.latency_us.is_empty(), "no write ended within the round");
    Ok(total)
}

/// Compares sends to one queue in each room with publishes to as many subjects of one stream. That is the best case for
/// NATS, in which each further stream would be another Raft group.
pub async fn beside_nats() -> Result<Vec<Row>> {
    let theirs = async || {
        let nats = Nats::start(Fsync::ServerDefault).await?;
        nats.stream("rooms").await?;
        let clients = try_join_all((0..CONNECTIONS).map(|number| nats.connect(number % SERVERS))).await?;
        let contexts: Vec<_> = clients.into_iter().map(async_nats::jetstream::new).collect();
        let mut config = contexts[0].get_stream("rooms").await?.cached_info().config.clone();
        config.subjects = vec!["rooms.*".into()];
        contexts[0].update_stream(config).await?;
        let body: Bytes = incompressible_bytes(1, 128);
        round(async |room| {
            contexts[room % CONNECTIONS].publish(format!("rooms.r{room}"), body.clone()).await?.await?;
            Ok(())
        })
        .await
    };
    let ours = async |cluster: &Cluster, tenant: &Tenant| {
        let clients = try_join_all((0..CONNECTIONS).map(|_| cluster.connect(&tenant.key))).await?;
        let mut bodies = Bodies::of(Payload::Incompressible);
        let sends: Vec<_> =
            (0..ROOMS).map(|room| send_request_with_bodies(&format!("r{room}"), "jobs", 1, &mut bodies)).collect();
        round(async |room| Ok(clients[room % CONNECTIONS].send_items(sends[room].clone()).await.map(drop)?)).await
    };
    let nats = System::Nats(Fsync::ServerDefault);
    compare("durable send", Peer { name: nats.name(), version: nats.version(), fsync: nats.fsync() }, theirs, ours)
        .await
}

fn rate(tally: &Tally) -> f64 {
    tally.latency_us.len() as f64 / (tally.span.until - tally.span.from).as_secs_f64()
}
