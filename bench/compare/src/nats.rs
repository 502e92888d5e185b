//! Runs three NATS JetStream servers. Streams are file-backed with three replicas, and acknowledged items are deleted.
//!
//! Clients connect directly to the server that leads their stream or consumer. The direct connection saves a network
//! hop, which is the best case for NATS.

use std::pin::pin;
use std::process::Command;

use anyhow::{Context as _, Result, bail, ensure};
use async_nats::jetstream::consumer::{AckPolicy, PullConsumer, pull};
use async_nats::jetstream::context::{Context, PublishError};
use async_nats::jetstream::publish::PublishAck;
use async_nats::jetstream::stream::{ClusterInfo, Config, RetentionPolicy, StorageType};
use async_nats::{Client, Subject, jetstream};
use bytes::Bytes;
use conclave_bench::load::{Bodies, Payload, Sender};
use conclave_bench::probe::Round;
use conclave_bench::receive::{BATCH, CONSUMERS};
use conclave_tests::cluster::free_address;
use conclave_tests::process::Process;
use conclave_workload::patience::eventually;
use futures::future::{BoxFuture, Map};
use futures::stream::FuturesUnordered;
use futures::{FutureExt, StreamExt};
use tempfile::TempDir;
use tokio::time::Instant;

use crate::cluster::{Cluster, Share, fill, measure_receive_round, measure_send_round};
use crate::servers::{SERVERS, ensure_running, listens, processes, start};

/// Environment variable with the path of the NATS server binary, which `cargo xtask bench nats` builds.
const BINARY: &str = "CONCLAVE_NATS_SERVER";
/// Name of the single JetStream consumer that all consuming clients share.
pub const CONSUMER: &str = "workers";
/// Maximum number of a client's acks that NATS has not yet confirmed. The limit is two batches, to match a Conclave
/// consumer, which receives one batch while it acks the previous one.
pub const ACKS_IN_FLIGHT: usize = 2 * BATCH;
/// The NATS server's limit on unacknowledged deliveries. The value is more than all clients together can have in
/// flight. The NATS default of 1,000 would throttle the clients.
const MAX_ACK_PENDING: i64 = 4_096;

/// The fsync policy of the NATS servers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Fsync {
    ServerDefault,
    Always,
}

pub fn version() -> Result<String> {
    let output = Command::new(binary()?).arg("--version").output()?;
    let printed = String::from_utf8(output.stdout)?;
    Ok(printed.rsplit(' ').next().unwrap_or_default().trim().to_owned())
}

fn binary() -> Result<String> {
    std::env::var(BINARY).with_context(|| format!("{BINARY} is not set: start this with `cargo xtask bench nats`"))
}

pub struct Nats {
    pub servers: Vec<Process>,
    pub addresses: Vec<String>,
    /// Declared last, so that it is deleted after the servers have stopped.
    _folder: TempDir,
}

impl Nats {
    pub async fn start(fsync: Fsync) -> Result<Nats> {
        let folder = tempfile::tempdir()?;
        let addresses = (0..SERVERS).map(|_| free_address()).collect::<Result<Vec<_>>>()?;
        let routes = (0..SERVERS).map(|_| free_address()).collect::<Result<Vec<_>>>()?;
        let binary = binary()?;
        let mut servers = Vec::with_capacity(SERVERS);
        for (index, address) in addresses.iter().enumerate() {
            let name = server_name(index);
            let file = folder.path().join(format!("{name}.conf"));
            let store = folder.path().join(&name);
            std::fs::write(&file, configuration(&name, address, index, &routes, &store.display().to_string(), fsync))?;
            let file = file.display().to_string();
            servers.push(start(&name, &[&binary, "--config", &file], &[], folder.path())?);
        }
        for address in &addresses {
            eventually("a server of NATS", || async { listens(address) }).await?;
        }
        ensure_running(&mut servers)?;
        Ok(Nats { servers, addresses, _folder: folder })
    }

    pub async fn connect(&self, server: usize) -> Result<Client> {
        Ok(async_nats::connect(&self.addresses[server]).await?)
    }

    /// Creates a stream, waits until all three servers have it, and returns the index of its leader.
    pub async fn stream(&self, name: &str) -> Result<usize> {
        let context = jetstream::new(self.connect(0).await?);
        let config = || Config {
            name: name.to_owned(),
            subjects: vec![name.to_owned()],
            retention: RetentionPolicy::WorkQueue,
            storage: StorageType::File,
            num_replicas: SERVERS,
            ..Config::default()
        };
        // Creating a stream fails until the servers have elected a metadata leader.
        eventually("a stream", || async { Ok(context.create_stream(config()).await?) }).await?;
        eventually("a stream on three servers", || async {
            let mut stream = context.get_stream(name).await?;
            leader(stream.info().await?.cluster.as_ref())
        })
        .await
    }

    /// Creates the stream's only consumer and returns the index of the server that leads it.
    pub async fn consumer(&self, stream: &str) -> Result<usize> {
        let context = jetstream::new(self.connect(0).await?);
        let config = || pull::Config {
            durable_name: Some(CONSUMER.to_owned()),
            ack_policy: AckPolicy::Explicit,
            max_ack_pending: MAX_ACK_PENDING,
            ..pull::Config::default()
        };
        eventually("a consumer", || async {
            let mut consumer = context.create_consumer_on_stream(config(), stream).await?;
            leader(consumer.info().await?.cluster.as_ref())
        })
        .await
    }
}

fn server_name(index: usize) -> String {
    format!("nats-{index}")
}

fn configuration(name: &str, address: &str, index: usize, routes: &[String], store: &str, fsync: Fsync) -> String {
    let route = &routes[index];
    let all: Vec<_> = routes.iter().map(|route| format!("\"nats://{route}\"")).collect();
    let sync = match fsync {
        Fsync::ServerDefault => "",
        Fsync::Always => ", sync_interval: always",
    };
    format!(
        "server_name: \"{name}\"\nlisten: \"{address}\"\njetstream {{ store_dir: \"{store}\"{sync} }}\n\
         cluster {{ name: compare, listen: \"{route}\", routes: [{}] }}\n",
        all.join(", ")
    )
}

/// Returns the index of the leader. Fails unless both followers have caught up.
pub fn leader(group: Option<&ClusterInfo>) -> Result<usize> {
    let group = group.context("not replicated")?;
    let current = group.replicas.iter().filter(|replica| replica.current && !replica.offline).count();
    ensure!(current == SERVERS - 1, "{current} of {} followers are current", SERVERS - 1);
    let leader = group.leader.as_deref().context("no leader")?;
    (0..SERVERS).find(|index| server_name(*index) == leader).with_context(|| format!("{leader} is none of ours"))
}

impl Cluster for Nats {
    async fn send(&self, queue: &str, clients: usize, window: usize) -> Result<Round> {
        let leader = self.stream(queue).await?;
        let mut publishers = Vec::with_capacity(clients);
        for _ in 0..clients {
            publishers.push(Publisher::new(self.connect(leader).await?, queue));
        }
        measure_send_round(publishers, window, processes(&self.servers, leader)?).await
    }

    async fn receive(&self, queue: &str) -> Result<Round> {
        let leader = self.stream(queue).await?;
        let items = fill(&mut Publisher::new(self.connect(leader).await?, queue)).await?;
        let leader = self.consumer(queue).await?;
        let mut consumers = Vec::with_capacity(CONSUMERS);
        for _ in 0..CONSUMERS {
            let client = self.connect(leader).await?;
            let consumer = jetstream::new(client.clone()).get_consumer_from_stream(CONSUMER, queue).await?;
            consumers.push(move |share| consume(client, consumer, share));
        }
        measure_receive_round(consumers, items, processes(&self.servers, leader)?).await
    }
}

struct Publisher {
    context: Context,
    subject: Subject,
    bodies: Bodies,
}

impl Publisher {
    fn new(client: Client, subject: &str) -> Publisher {
        Publisher {
            context: jetstream::new(client),
            subject: subject.into(),
            bodies: Bodies::of(Payload::Incompressible),
        }
    }
}

type Published = Result<PublishAck, PublishError>;

impl Sender for Publisher {
    type Sent = Map<BoxFuture<'static, Published>, fn(Published) -> Result<()>>;

    async fn send(&mut self) -> Result<Self::Sent> {
        let acknowledged = self.context.publish(self.subject.clone(), self.bodies.take()).await?;
        Ok(acknowledged.into_future().map(|published| Ok(published.map(drop)?)))
    }
}

/// Pulls and acknowledges messages until the current benchmark round is over.
///
/// Each ack is sent as a NATS request, so the server's reply confirms the ack. The client library's `double_ack` is not
/// used: it creates a new subscription for every reply, which is more work for both client and server.
async fn consume(client: Client, consumer: PullConsumer, mut share: Share) -> Result<Share> {
    let mut messages = consumer.stream().max_messages_per_batch(BATCH).messages().await?;
    let mut acks = FuturesUnordered::new();
    let over = share.over();
    let mut over = pin!(over.cancelled());
    loop {
        tokio::select! {
            biased;
            Some(begun) = acks.next() => share.done(begun?),
            message = messages.next(), if acks.len() < ACKS_IN_FLIGHT => match message {
                Some(message) => acks.push(acknowledge(&client, message?.message.reply)),
                None => bail!("the stream of messages ended"),
            },
            () = &mut over => return Ok(share),
        }
    }
}

/// Acknowledges a delivery, and returns the time just before the ack was sent.
pub async fn acknowledge(client: &Client, delivery: Option<Subject>) -> Result<Instant> {
    let begun = Instant::now();
    let delivery = delivery.context("a message that is no delivery")?;
    client.request(delivery, Bytes::from_static(b"+ACK")).await?;
    Ok(begun)
}
