//! Runs the sustained comparison on JetStream, with one stream per queue. A batch is published one message at a time,
//! and is complete when its last message is acknowledged.
//!
//! Clients connect to the server that leads their stream or consumer. The largest items (64 KiB) easily fit within the
//! NATS limit of 1 MiB per message.

use std::time::Duration;

use anyhow::{Context as _, Result};
use async_nats::jetstream::consumer::PullConsumer;
use async_nats::jetstream::context::{Context, PublishError, PublishErrorKind};
use async_nats::jetstream::{self, publish::PublishAck};
use async_nats::{Client, Subject};
use bytes::Bytes;
use conclave_bench::receive::BATCH;
use conclave_bench::sustained::calls::Failure;
use conclave_bench::sustained::phase::BatchSender;
use conclave_bench::sustained::work::ROOMS;
use futures::stream::FuturesUnordered;
use futures::{StreamExt, TryStreamExt};
use tokio::task::JoinSet;
use tokio::time::sleep;

use super::{Queues, Site};
use crate::cluster::Processes;
use crate::nats::{ACKS_IN_FLIGHT, CONSUMER, Nats, acknowledge};
use crate::servers::processes;

/// Timeout for a publish acknowledgement. With the NATS client's default of 5 s, slower publishes would time out
/// instead of being measured.
const PUBLISH_WITHIN: Duration = Duration::from_secs(30);
/// Delay before a failed consumer restarts.
const AFTER_FAILURE: Duration = Duration::from_millis(100);

pub struct Streams {
    streams: Vec<Stream>,
}

struct Stream {
    name: String,
    publisher: Context,
    consuming: Client,
    consumer: PullConsumer,
}

impl Site for Nats {
    type Queues = Streams;

    async fn create(&self) -> Result<Streams> {
        let mut streams = Vec::with_capacity(ROOMS);
        for index in 0..ROOMS {
            let name = format!("sustained-{index}");
            let leader = self.stream(&name).await?;
            let mut publisher = jetstream::new(self.connect(leader).await?);
            publisher.set_timeout(PUBLISH_WITHIN);
            let leader = self.consumer(&name).await?;
            let consuming = self.connect(leader).await?;
            let consumer = jetstream::new(consuming.clone()).get_consumer_from_stream(CONSUMER, &name).await?;
            streams.push(Stream { name, publisher, consuming, consumer });
        }
        Ok(Streams { streams })
    }

    fn processes(&self) -> Result<Processes> {
        processes(&self.servers, 0)
    }
}

impl Queues for Streams {
    type Sender = Publisher;
    type Consumers = JoinSet<()>;

    fn senders(&self) -> Vec<Publisher> {
        let publisher =
            |stream: &Stream| Publisher { context: stream.publisher.clone(), subject: stream.name.as_str().into() };
        self.streams.iter().map(publisher).collect()
    }

    fn consumers(&self) -> JoinSet<()> {
        let mut tasks = JoinSet::new();
        for stream in &self.streams {
            tasks.spawn(consume(stream.consuming.clone(), stream.consumer.clone()));
        }
        tasks
    }
}

pub struct Publisher {
    context: Context,
    subject: Subject,
}

impl BatchSender for Publisher {
    async fn send(&self, items: Vec<Bytes>) -> Result<(), Failure> {
        let mut acknowledged = Vec::with_capacity(items.len());
        for item in items {
            acknowledged.push(self.context.publish(self.subject.clone(), item).await.map_err(failure)?);
        }
        for one in acknowledged {
            let _: PublishAck = one.await.map_err(failure)?;
        }
        Ok(())
    }
}

fn failure(error: PublishError) -> Failure {
    match error.kind() {
        PublishErrorKind::TimedOut | PublishErrorKind::BrokenPipe => Failure::OutcomeUnknown(error.to_string()),
        _ => Failure::Refused(error.to_string()),
    }
}

/// Consumes messages until the future is dropped.
async fn consume(client: Client, consumer: PullConsumer) {
    loop {
        if let Err(error) = pull(&client, &consumer).await {
            eprintln!("a consumer of JetStream begins again: {error:#}");
        }
        sleep(AFTER_FAILURE).await;
    }
}

/// Receives and acknowledges messages, with prefetching and several acks in flight. The consumers of the NATS receive
/// benchmark work the same way.
async fn pull(client: &Client, consumer: &PullConsumer) -> Result<()> {
    let mut messages = consumer.stream().max_messages_per_batch(BATCH).messages().await?;
    let mut acks = FuturesUnordered::new();
    loop {
        tokio::select! {
            biased;
            Some(acked) = acks.next() => {
                acked?;
            }
            message = messages.try_next(), if acks.len() < ACKS_IN_FLIGHT => {
                let message = message?.context("the stream of messages ended")?;
                acks.push(acknowledge(client, message.message.reply));
            }
        }
    }
}
