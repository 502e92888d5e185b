//! Keeps a local copy of the cluster table and of the leader hints (each shard's last reported leader). Gateways and
//! command-line tools use both. Hosts use only the table. Even a host with a replica of the metadata group gets the
//! table this way, because that replica may be moved to another host.
//!
//! The client streams the table from two members of the metadata group at once, because one member may be cut off by a
//! network partition without knowing it. A received table replaces the current table only if its revision is newer.
//! Hosts outside the metadata group also serve their copy of the table, but the client leaves such a source after a few
//! seconds. Those hosts run this client too, so without the time limit they could stream from each other in a cycle and
//! never get an update.
//!
//! A leader hint says which host leads a shard. The client streams the hints from every host, because each host reports
//! only the shards that it leads.
//!
//! Two cases need more than a comparison of revisions. If the hosts belong to different clusters, `majority` chooses
//! one. If the cluster was restored from a backup, `restore` loads its older table.

mod current;
mod hosts;
mod majority;
mod restore;
mod stream;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use conclave_network::WarningRateLimiter;
use conclave_types::{ClusterUuid, GroupId};
use futures::future::join;
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::time::timeout;
use tokio_util::sync::{CancellationToken, DropGuard};
use tokio_util::task::TaskTracker;

use crate::client::{Backoff, MetaClient, MetaClientError};
use crate::leaders::{LeaderHint, LeaderHints};
use crate::table::ClusterTable;
use crate::token::ClusterToken;
use crate::{TableSender, TableWatch};
use majority::Answers;
pub use majority::ForeignHost;
use stream::TableStream;

/// Number of hosts from which the client streams the cluster table at the same time.
const TABLE_STREAMS: usize = 2;
/// Maximum time for which the client streams the cluster table from a host that is not in the metadata group.
/// Afterwards the client tries a host of that group again.
const NON_MEMBER_STREAM_TIMEOUT: Duration = Duration::from_secs(10);
/// Maximum time for which the list of foreign hosts waits for the remaining answers. It is short, because a hung host
/// delays every command by this time.
const REMAINING_ANSWERS_TIMEOUT: Duration = Duration::from_millis(150);

/// Client that follows a cluster's table and leader hints. Stops when dropped.
pub struct TableClient {
    follower: Arc<Follower>,
    table: TableWatch,
    leaders: watch::Receiver<Arc<LeaderHints>>,
    tasks: TaskTracker,
    cancelled: CancellationToken,
    _cancel_on_drop: DropGuard,
}

/// Describes a host that subscribes to updates of the cluster table.
pub(crate) struct SubscribingHost {
    pub address: String,
    pub seeds: Vec<String>,
    pub is_founder: bool,
}

impl TableClient {
    /// Starts to follow the cluster that the hosts at `seeds` belong to. Must be called within a runtime.
    pub fn start(seeds: Vec<String>, token: ClusterToken) -> TableClient {
        TableClient::start_with_meta_client(seeds, MetaClient::new(token))
    }

    /// Starts to follow the cluster, using the given `client`.
    pub fn start_with_meta_client(seeds: Vec<String>, client: MetaClient) -> TableClient {
        let started = TableClient::idle(seeds, client, watch::Sender::new(None), None);
        started.spawn_table_streams();
        let follower = started.follower.clone();
        started.follower.spawn(async move {
            join(follower.watch_all_hosts(), follower.follow_majority()).await;
        });
        started
    }

    /// Starts streaming updates of the cluster table from other hosts into this host's `table`. A host that is creating
    /// a new cluster must not adopt the table of another cluster. Such a host therefore starts streaming only after its
    /// own replica of the metadata group has published a table.
    pub(crate) fn for_host(host: SubscribingHost, client: MetaClient, table: TableSender) -> TableClient {
        let started = TableClient::idle(host.seeds, client, table, Some(host.address));
        started.spawn_table_streams();
        if !host.is_founder {
            let follower = started.follower.clone();
            started.follower.spawn(async move {
                // A host never changes its cluster, so it needs the majority only for its first table.
                tokio::select! {
                    biased;
                    _ = follower.wait_for_cluster(|_| true) => {}
                    _ = join(follower.watch_all_hosts(), follower.follow_majority()) => {}
                }
            });
        }
        started
    }

    fn spawn_table_streams(&self) {
        for turn in 0..TABLE_STREAMS {
            let follower = self.follower.clone();
            self.follower.spawn(async move {
                loop {
                    let cluster = follower.wait_for_cluster(|_| true).await;
                    tokio::select! {
                        biased;
                        _ = follower.wait_for_cluster(|followed| followed != cluster) => {}
                        () = follower.clone().stream_table_with_reconnect(turn) => return,
                    }
                }
            });
        }
    }

    fn idle(seeds: Vec<String>, client: MetaClient, table_sender: TableSender, own: Option<String>) -> TableClient {
        let table = table_sender.subscribe();
        let (leaders_sender, leaders) = watch::channel(Arc::default());
        let cancelled = CancellationToken::new();
        let tasks = TaskTracker::new();
        let follower = Arc::new(Follower {
            client,
            seeds,
            own,
            table: table_sender,
            leaders: leaders_sender,
            answers: watch::Sender::default(),
            reports: Mutex::default(),
            restores: AtomicU64::new(0),
            stream_warnings: WarningRateLimiter::default(),
            split_off_errors: WarningRateLimiter::default(),
            tasks: tasks.clone(),
            cancelled: cancelled.clone(),
        });
        TableClient {
            follower,
            table,
            leaders,
            tasks,
            cancelled: cancelled.clone(),
            _cancel_on_drop: cancelled.drop_guard(),
        }
    }

    /// Returns a watch on the newest cluster table. It holds `None` until the cluster exists and one of its hosts was
    /// reached.
    pub fn table(&self) -> TableWatch {
        self.table.clone()
    }

    /// Returns the client that this `TableClient` uses to call hosts. The returned client can also propose changes to
    /// the cluster table.
    pub fn meta_client(&self) -> MetaClient {
        self.follower.client.clone()
    }

    /// Returns a watch on the shard leaders that the hosts have reported.
    pub fn leaders(&self) -> watch::Receiver<Arc<LeaderHints>> {
        self.leaders.clone()
    }

    /// Waits for the first table, and returns the hosts that belong to another cluster.
    pub async fn foreign_hosts(&self) -> Vec<ForeignHost> {
        let ours = self.follower.wait_for_cluster(|_| true).await;
        let mut answers = self.follower.answers.subscribe();
        let _ = timeout(REMAINING_ANSWERS_TIMEOUT, answers.wait_for(Answers::is_complete)).await;
        let ours = self.follower.current().map_or(ours, |table| table.cluster);
        answers.borrow().foreign_hosts(ours)
    }

    pub async fn shutdown(&self) {
        self.cancelled.cancel();
        self.tasks.close();
        self.tasks.wait().await;
    }
}

struct Follower {
    client: MetaClient,
    seeds: Vec<String>,
    /// Address of the host that runs this task. A host never streams the cluster table from itself.
    own: Option<String>,
    table: TableSender,
    leaders: watch::Sender<Arc<LeaderHints>>,
    answers: watch::Sender<Answers>,
    /// The latest leader hints of each connected host of the followed cluster.
    reports: Mutex<BTreeMap<String, Vec<LeaderHint>>>,
    /// Number of times that the table went back.
    restores: AtomicU64,
    stream_warnings: WarningRateLimiter,
    split_off_errors: WarningRateLimiter,
    tasks: TaskTracker,
    cancelled: CancellationToken,
}

impl Follower {
    fn spawn(&self, work: impl Future<Output = ()> + Send + 'static) {
        let cancelled = self.cancelled.clone();
        self.tasks.spawn(async move {
            cancelled.run_until_cancelled(work).await;
        });
    }

    fn is_host(&self) -> bool {
        self.own.is_some()
    }

    fn current(&self) -> Option<Arc<ClusterTable>> {
        self.table.borrow().clone()
    }

    /// Waits until the client follows a cluster whose id meets the condition, and returns that id.
    async fn wait_for_cluster(&self, condition: impl Fn(ClusterUuid) -> bool) -> ClusterUuid {
        let mut tables = self.table.subscribe();
        loop {
            if let Some(table) = self.current().filter(|table| condition(table.cluster)) {
                return table.cluster;
            }
            // `self` owns the sender, so the wait cannot fail.
            let _ = tables.changed().await;
        }
    }

    async fn stream_table_with_reconnect(self: Arc<Self>, first_turn: usize) {
        let mut turn = first_turn;
        let mut tables = self.table.subscribe();
        let mut pause = Backoff::default();
        loop {
            let sources = self.table_sources();
            let Some(source) = sources.get(turn % sources.len().max(1)) else {
                // In a cluster of one host, there is no other host to stream the cluster table from. Wait until another
                // host joins.
                match tables.changed().await {
                    Ok(()) => continue,
                    Err(_) => return,
                }
            };
            let heard = match source {
                Source::Member(address) => tokio::select! {
                    biased;
                    heard = self.receive_tables(address) => heard,
                    _ = tables.wait_for(|table| !members(table.as_deref()).contains(address)) => Received::Something,
                },
                Source::Other(address) => {
                    match timeout(NON_MEMBER_STREAM_TIMEOUT, self.receive_tables(address)).await {
                        Ok(heard) => heard,
                        Err(_) => Received::Something,
                    }
                }
            };
            turn = turn.wrapping_add(1);
            match heard {
                Received::Something => pause.reset(),
                Received::Nothing => {}
            }
            pause.wait().await;
        }
    }

    /// Returns the hosts to stream the cluster table from, in order of preference. The members of the metadata group
    /// come first. The configured seed addresses and all other hosts follow as a fallback, in case the group has since
    /// replaced all those members.
    fn table_sources(&self) -> Vec<Source> {
        let table = self.table.borrow().clone();
        let members = members(table.as_deref());
        let mut others = self.seeds.clone();
        others.extend(self.hosts(table.as_deref()).into_iter().filter(|host| !self.seeds.contains(host)));
        others.retain(|host| !members.contains(host));
        let is_other_host = |address: &String| Some(address) != self.own.as_ref();
        let others = others.into_iter().filter(is_other_host).map(Source::Other);
        members.into_iter().filter(is_other_host).map(Source::Member).chain(others).collect()
    }

    /// Receives tables from `address` until the stream ends, or until the host turns out to be a poor source.
    async fn receive_tables(&self, address: &str) -> Received {
        let mut heard = Received::Nothing;
        let ended = async {
            let mut stream = TableStream::open(&self.client, address).await?;
            // After a restore, a higher revision may belong to the lost history. A stream is then trusted only once it
            // has agreed with the client's table.
            let mut agreed_after_restores = 0;
            let mut next = stream.next().await?;
            while let Some(offered) = next.take().filter(|offered| self.check_cluster(address, offered)) {
                heard = Received::Something;
                let restores = self.restores.load(Ordering::SeqCst);
                if agreed_after_restores == restores {
                    self.replace_table_if_newer(&offered);
                }
                if self.is_host() || self.current().as_ref() == Some(&offered) {
                    agreed_after_restores = restores;
                    next = stream.next().await?;
                    continue;
                }
                tokio::select! {
                    biased;
                    table = stream.next() => next = table?,
                    () = self.load_table_from_leader(address, &offered) => {
                        next = self.current().filter(|current| *current == offered);
                    }
                }
            }
            Ok(())
        };
        let ended = ended.await;
        self.log_stream_end(address, ended);
        heard
    }

    /// Returns true if `offered` belongs to the followed cluster. Otherwise a host logs an error here; other clients
    /// log it when they connect to the foreign host.
    fn check_cluster(&self, address: &str, offered: &ClusterTable) -> bool {
        let Some(ours) = self.current().filter(|ours| ours.cluster != offered.cluster) else { return true };
        if self.is_host() && self.split_off_errors.allows_warning() {
            let remedy = ForeignHost::REMEDY;
            tracing::error!(address, ours = %ours.cluster, theirs = %offered.cluster, remedy, "a host serves another cluster");
        }
        false
    }

    fn replace_table_if_newer(&self, table: &Arc<ClusterTable>) {
        self.table.send_if_modified(|current| match current {
            Some(current) if current.cluster != table.cluster || current.revision >= table.revision => false,
            _ => {
                *current = Some(table.clone());
                true
            }
        });
    }

    /// Returns the addresses of the hosts in the cluster table, or the seed addresses if there is no table yet.
    fn hosts(&self, table: Option<&ClusterTable>) -> BTreeSet<String> {
        match table {
            Some(table) => table.nodes_not_removed().map(|node| node.address.clone()).collect(),
            None => self.seeds.iter().cloned().collect(),
        }
    }

    fn log_stream_end(&self, address: &str, ended: Result<(), MetaClientError>) {
        match ended {
            // Retrying does not fix these errors: an operator must act.
            Err(
                error @ (MetaClientError::Token { .. }
                | MetaClientError::TooOld { .. }
                | MetaClientError::Refused { .. }),
            ) if self.stream_warnings.allows_warning() => {
                tracing::warn!(address, %error, "cannot stream updates from a host");
            }
            Err(error) => tracing::debug!(address, %error, "a host is unreachable"),
            Ok(()) => tracing::debug!(address, "a host ended its stream"),
        }
    }
}

/// Returns the addresses of the metadata group's members.
fn members(table: Option<&ClusterTable>) -> Vec<String> {
    table.iter().flat_map(|table| table.members(GroupId::META)).map(|(_, node)| node.address.clone()).collect()
}

enum Source {
    Member(String),
    Other(String),
}

/// Tells whether a stream delivered any message before it ended. A delivered message resets the reconnect backoff.
enum Received {
    Something,
    Nothing,
}
