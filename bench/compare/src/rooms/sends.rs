//! Compares sends to one queue in each room with publishes to JetStream, which syncs every write.

use std::cell::Cell;
use std::time::Duration;

use anyhow::Result;
use async_nats::jetstream::message::PublishMessage;
use conclave_bench::load::{Bodies, Payload, Tally, incompressible_bytes, send_request_with_bodies};
use conclave_bench::report::Row;
use conclave_tests::cluster::Cluster;
use conclave_tests::neighbours::Tenant;
use futures::future::try_join_all;
use futures::{StreamExt, TryStreamExt, stream};

use super::{CONNECTIONS, Caller, Load, Peer, ROOMS, compare, measure_distinct, round, select};
use crate::nats::{Fsync, Nats};
use crate::servers::SERVERS;
use crate::work::System;

const MESSAGE_IDS: &str = "message ids in NATS";
/// Each stream is another Raft group, so the other loads, with one stream, are the best case for NATS.
const STREAMS: &str = "a stream for each room";
const LOADS: [Load; 5] = [
    Load::spread("bundles", Caller::Bundling, Some(1.0)),
    Load::spread("ids", Caller::WithIds, Some(1.0)),
    Load::spread("plain", Caller::Plain, Some(1.0)),
    Load { remark: Some(MESSAGE_IDS), ..Load::spread("message-ids", Caller::Bundling, Some(1.0)) },
    Load { remark: Some(STREAMS), ..Load::spread("streams", Caller::Bundling, Some(1.0)) },
];
const STREAMS_CREATED_AT_ONCE: usize = 16;
/// The client's default of 5 s is too short while 1,000 groups share a disk.
const PUBLISH_TIMEOUT: Duration = Duration::from_mins(1);

pub async fn run(arguments: &[String]) -> Result<Vec<Row>> {
    let loads = select(&LOADS, arguments)?;
    let theirs = async || measure_distinct(&loads, |load| load.remark, publish).await;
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

async fn publish(load: Load) -> Result<Tally> {
    let nats = Nats::start(Fsync::Always).await?;
    let subjects = Box::pin(create_streams(&nats, load)).await?;
    let clients = try_join_all((0..CONNECTIONS).map(|number| nats.connect(number % SERVERS))).await?;
    let mut contexts: Vec<_> = clients.into_iter().map(async_nats::jetstream::new).collect();
    contexts.iter_mut().for_each(|context| context.set_timeout(PUBLISH_TIMEOUT));
    let (body, last_id) = (incompressible_bytes(1, 128), Cell::new(0_u64));
    round(load, async |_, room| {
        let mut message = PublishMessage::build().payload(body.clone());
        if load.remark == Some(MESSAGE_IDS) {
            last_id.update(|id| id + 1);
            message = message.message_id(format!("{:032x}", last_id.get()));
        }
        contexts[room % CONNECTIONS].send_publish(subjects[room].clone(), message).await?.await?;
        Ok(())
    })
    .await
}

/// Returns the subject of each room.
async fn create_streams(nats: &Nats, load: Load) -> Result<Vec<String>> {
    if load.remark == Some(STREAMS) {
        let names = Vec::from_iter((0..ROOMS).map(|room| format!("r{room}")));
        let created = stream::iter(&names).map(|name| nats.stream(name)).buffer_unordered(STREAMS_CREATED_AT_ONCE);
        created.try_collect::<Vec<_>>().await?;
        return Ok(names);
    }
    let leader = nats.stream("rooms").await?;
    let context = async_nats::jetstream::new(nats.connect(leader).await?);
    let mut config = context.get_stream("rooms").await?.cached_info().config.clone();
    config.subjects = vec!["rooms.*".into()];
    context.update_stream(config).await?;
    Ok((0..ROOMS).map(|room| format!("rooms.r{room}")).collect())
}
