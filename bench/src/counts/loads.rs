//! The loads whose costs are counted. Each is a fixed number of operations, spread over all rooms.

use std::collections::BTreeMap;

use anyhow::{Context, Result};
use conclave_client::{Client, Session};
use conclave_document::Replica;
use conclave_proto::v1::{
    AckDeliveriesRequest, ConsumePoolRequest, DeliveryId, PoolDelivery, PushUpdateRequest, PutEntryRequest,
    SendItemsRequest,
};
use conclave_tests::cluster::Cluster;
use conclave_tests::neighbours::Tenant;
use conclave_types::YjsClient;
use futures::future::try_join_all;
use futures::stream::FuturesUnordered;
use futures::{StreamExt, TryStreamExt, stream};
use parking_lot::Mutex;

use crate::load::{Bodies, Payload, incompressible_bytes, send_request_with_bodies};

pub const ROOMS: usize = 1_000;
pub const IN_FLIGHT: usize = 250;
const CONNECTIONS: usize = 12;
const OPERATIONS: usize = 6_000;
const LONE_OPERATIONS: usize = 300;
const WORKER_WINDOW: u32 = 64;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Load {
    /// A unary put with a request id, as stock gRPC makes it.
    Put,
    /// A unary send with a request id.
    Send,
    /// Puts with request ids, by the tasks of one program whose client bundles them.
    BundledPut,
    /// One put at a time, so that each has a log entry of its own.
    LonePut,
    SessionSend,
    /// An update of a document in a session, without a reader.
    DocumentUpdate,
    /// One worker of a pool takes and acknowledges a backlog.
    Jobs {
        per_room: usize,
    },
}

/// A load whose connections are open, and whose records exist.
pub struct Prepared {
    load: Load,
    clients: Vec<Client>,
    sessions: Vec<Session>,
    replicas: Vec<Mutex<Replica>>,
}

impl Load {
    pub async fn prepare(self, cluster: &Cluster, tenant: &Tenant) -> Result<Prepared> {
        let connections = try_join_all((0..CONNECTIONS).map(|_| cluster.connect(&tenant.key))).await?;
        // Only clones share their bundles.
        let client = |number: usize| match self {
            Load::BundledPut | Load::Jobs { .. } => Ok(connections[0].clone()),
            _ => connections[number % CONNECTIONS].with_token(&tenant.key),
        };
        let clients = (0..IN_FLIGHT).map(client).collect::<Result<Vec<_>, _>>()?;
        let rooms = if matches!(self, Load::SessionSend | Load::DocumentUpdate) { ROOMS } else { 0 };
        let open = async |room: usize| Session::open(&clients[room % IN_FLIGHT], &format!("rooms/r{room}")).await;
        let sessions = stream::iter(0..rooms).map(open).buffered(IN_FLIGHT).try_collect().await?;
        let replicas = (0..rooms).map(|_| Mutex::new(Replica::new(YjsClient(1)))).collect();
        let prepared = Prepared { load: self, clients, sessions, replicas };
        prepared.repeat(ROOMS, IN_FLIGHT).await?;
        Ok(prepared)
    }
}

impl Prepared {
    /// Returns the number of operations.
    pub async fn run(&self) -> Result<usize> {
        match self.load {
            Load::Jobs { per_room } => self.work_off(per_room).await,
            Load::LonePut => self.repeat(LONE_OPERATIONS, 1).await,
            _ => self.repeat(OPERATIONS, IN_FLIGHT).await,
        }
    }

    async fn repeat(&self, operations: usize, clients: usize) -> Result<usize> {
        let client = async |first: usize| {
            for number in (first..operations).step_by(clients) {
                Box::pin(self.write(&self.clients[first].clone().with_request_ids(), number % ROOMS)).await?;
            }
            anyhow::Ok(())
        };
        (0..clients).map(client).collect::<FuturesUnordered<_>>().try_collect::<()>().await?;
        Ok(operations)
    }

    async fn write(&self, client: &Client, room: usize) -> Result<()> {
        match self.load {
            Load::Put | Load::BundledPut | Load::LonePut => {
                let (name, value) = (format!("rooms/r{room}/state/key"), incompressible_bytes(1, 256));
                client.put_entry(PutEntryRequest { name, value, ..Default::default() }).await?;
            }
            Load::Send => _ = client.send_items(send(room, "items", 1)).await?,
            Load::SessionSend => _ = self.sessions[room].send_items(send(room, "items", 1)).await?,
            Load::Jobs { per_room } => _ = client.send_items(send(room, &queue(per_room), per_room)).await?,
            Load::DocumentUpdate => {
                let update = self.replicas[room].lock().insert("text", 0, "a")?;
                let name = format!("rooms/r{room}/documents/notes");
                self.sessions[room].push_update(PushUpdateRequest { name, update, ..Default::default() }).await?;
            }
        }
        Ok(())
    }

    /// Like the libraries' workers, acknowledges the items of each room together, without request ids.
    async fn work_off(&self, per_room: usize) -> Result<usize> {
        let (client, queue) = (&self.clients[0], queue(per_room));
        let (name, consumer) = (format!("pools/{queue}"), "worker".into());
        let request = ConsumePoolRequest { name, consumer, window: WORKER_WINDOW, ..Default::default() };
        let (mut responses, mut acks, mut acked) = (client.stream(request).await?, FuturesUnordered::new(), 0);
        let ack = async |(room, deliveries): (String, Vec<DeliveryId>)| {
            let (parent, count) = (format!("rooms/{room}/queues/{queue}"), deliveries.len());
            client.call(AckDeliveriesRequest { parent, deliveries, ..Default::default() }).await.map(|_| count)
        };
        while acked < per_room * ROOMS {
            tokio::select! {
                response = responses.message() => {
                    acks.extend(by_room(response?.context("the pool's stream has ended")?.deliveries).into_iter().map(ack));
                }
                Some(count) = acks.next() => acked += count?,
            }
        }
        Ok(acked)
    }
}

fn by_room(deliveries: Vec<PoolDelivery>) -> BTreeMap<String, Vec<DeliveryId>> {
    let mut rooms = BTreeMap::<_, Vec<_>>::new();
    for PoolDelivery { room, delivery, .. } in deliveries {
        rooms.entry(room).or_default().extend(delivery.and_then(|delivery| delivery.id));
    }
    rooms
}

fn queue(jobs_per_room: usize) -> String {
    format!("jobs-{jobs_per_room}")
}

fn send(room: usize, queue: &str, items: usize) -> SendItemsRequest {
    send_request_with_bodies(&format!("r{room}"), queue, items, &mut Bodies::of(Payload::Same))
}
