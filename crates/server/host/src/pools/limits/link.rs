//! Keeps a host's stream to the keeper of a limited pool open.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use conclave_cluster::{MetaClient, TableWatch};
use conclave_proto::internal::v1::permit_service_client::PermitServiceClient;
use conclave_proto::internal::v1::{ExchangePermitsRequest, ExchangePermitsResponse};
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use parking_lot::Mutex;
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep, sleep_until, timeout};
use tokio_stream::wrappers::ReceiverStream;
use tonic::Streaming;
use tonic::transport::Channel;

use super::keeper::HEARTBEAT;
use super::permits::Permits;
use super::{MAX_MESSAGE_BYTES, home};
use crate::pools::{Led, Selection};

/// Time after which a keeper that sends nothing counts as lost.
const SILENCE: Duration = HEARTBEAT.saturating_mul(3);
const RETRY_PAUSE: Duration = Duration::from_millis(100);

/// Opens the links of all pools, over one connection to each host.
pub struct Dialer {
    table: TableWatch,
    hosts: MetaClient,
    channels: Mutex<BTreeMap<String, Channel>>,
}

struct Stream {
    requests: mpsc::Sender<ExchangePermitsRequest>,
    responses: Streaming<ExchangePermitsResponse>,
}

impl Dialer {
    pub fn new(table: TableWatch, hosts: MetaClient) -> Dialer {
        Dialer { table, hosts, channels: Mutex::default() }
    }

    /// Never returns.
    pub async fn keep_open(self: Arc<Self>, permits: Arc<Permits>) {
        loop {
            if let Ok(Some(stream)) = timeout(SILENCE, self.find_keeper(&permits.selection)).await {
                stream.exchange(&permits).await;
                permits.end_stream();
            }
            sleep(RETRY_PAUSE).await;
        }
    }

    /// Asks all replicas of the home shard, again and again, so that a silent one does not delay the next leader.
    async fn find_keeper(&self, pool: &Selection) -> Option<Stream> {
        let table = self.table.borrow().clone()?;
        let group = table.group_of(home(&pool.project, &pool.queue, table.shard_count()));
        let hosts = table.replicas_that_must_run(group).filter_map(|replica| table.nodes.get(&replica.node));
        let addresses: Vec<String> = hosts.map(|host| host.address.clone()).collect();
        let mut attempts = FuturesUnordered::new();
        for address in &addresses {
            attempts.push(async move {
                loop {
                    match self.open(address, pool).await {
                        Some(stream) => return stream,
                        None => sleep(RETRY_PAUSE).await,
                    }
                }
            });
        }
        attempts.next().await
    }

    async fn open(&self, address: &str, pool: &Selection) -> Option<Stream> {
        let known = self.channels.lock().get(address).cloned();
        let channel = match known {
            Some(channel) => channel,
            None => {
                let channel = self.hosts.connect(address).await.ok()?;
                self.channels.lock().entry(address.into()).or_insert(channel).clone()
            }
        };
        let (requests, body) = mpsc::channel(1);
        let (project, queue) = (pool.project.to_string(), pool.queue.to_string());
        requests.try_send(ExchangePermitsRequest { project, queue, ..Default::default() }).ok()?;
        let mut client = PermitServiceClient::new(channel).max_decoding_message_size(MAX_MESSAGE_BYTES);
        let responses = client.exchange_permits(self.hosts.request(ReceiverStream::new(body), None)).await.ok()?;
        let mut responses = responses.into_inner();
        responses.message().await.ok()??;
        Some(Stream { requests, responses })
    }
}

impl Stream {
    /// Returns when the keeper is lost.
    async fn exchange(mut self, permits: &Permits) -> Option<()> {
        let (mut confirmations, mut lost_at) = (FuturesUnordered::new(), Instant::now() + SILENCE);
        loop {
            confirmations.extend(permits.take_unconfirmed().into_iter().map(confirm));
            let next_return = permits.give_back_unused();
            tokio::select! {
                biased;
                response = self.responses.message() => {
                    permits.receive(response.ok()??);
                    lost_at = Instant::now() + SILENCE;
                }
                () = sleep_until(lost_at) => return None,
                Some(led) = confirmations.next() => permits.mark_confirmed(&led),
                place = self.requests.reserve(), if permits.has_news() => place.ok()?.send(permits.report()),
                () = permits.changed.notified() => {}
                () = sleep_until(next_return.unwrap_or(lost_at)) => {}
            }
        }
    }
}

/// Waits until the leadership is confirmed, or has ended.
async fn confirm(led: Arc<Led>) -> Arc<Led> {
    let confirmed = async {
        while led.shard.read_barrier().await.is_err() {
            sleep(RETRY_PAUSE).await;
        }
    };
    led.leading.ended.run_until_cancelled(confirmed).await;
    led
}
