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

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use conclave_types::GroupId;
use tokio::sync::watch;
use tokio::time::timeout;
use tokio_util::sync::{CancellationToken, DropGuard};
use tokio_util::task::TaskTracker;

use crate::client::{Backoff, MetaClient, MetaClientError};
use crate::feature_level::understood;
use crate::leaders::{LeaderHint, LeaderHints};
use crate::table::ClusterTable;
use crate::token::ClusterToken;
use crate::{TableSender, TableWatch};

/// Number of hosts from which the client streams the cluster table at the same time.
const TABLE_STREAMS: usize = 2;
/// Maximum time for which the client streams the cluster table from a host that is not in the metadata group.
/// Afterwards the client tries a host of that group again.
const NON_MEMBER_STREAM_TIMEOUT: Duration = Duration::from_secs(10);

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
        for turn in 0..TABLE_STREAMS {
            started.follower.spawn(started.follower.clone().stream_table_with_reconnect(turn));
        }
        started.follower.spawn(started.follower.clone().stream_leader_hints_from_all_hosts());
        started
    }

    /// Starts streaming updates of the cluster table from other hosts into this host's `table`. A host that is creating
    /// a new cluster must not adopt the table of another cluster. Such a host therefore starts streaming only after its
    /// own replica of the metadata group has published a table.
    pub(crate) fn for_host(host: SubscribingHost, client: MetaClient, table: TableSender) -> TableClient {
        let started = TableClient::idle(host.seeds, client, table, Some(host.address));
        for turn in 0..TABLE_STREAMS {
            let (follower, mut table) = (started.follower.clone(), started.table());
            started.follower.spawn(async move {
                if !host.is_founder || table.wait_for(Option::is_some).await.is_ok() {
                    follower.stream_table_with_reconnect(turn).await;
                }
            });
        }
        started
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

    /// Receives tables from `address` until the stream ends.
    async fn receive_tables(&self, address: &str) -> Received {
        let known = self.table.borrow().as_ref().map(|table| table.revision).unwrap_or_default();
        let mut heard = Received::Nothing;
        let ended = async {
            let mut stream = self.client.watch_table(address, known).await?;
            while let Some(response) =
                stream.message().await.map_err(|status| crate::client::failure(address, &status))?
            {
                let table = ClusterTable::from_wire(response.table.unwrap_or_default())
                    .map_err(|error| MetaClientError::Refused { reason: error.to_string() })?;
                self.replace_table_if_newer(Arc::new(table), address);
                heard = Received::Something;
            }
            Ok(())
        };
        log_stream_end(address, ended.await);
        heard
    }

    fn replace_table_if_newer(&self, table: Arc<ClusterTable>, address: &str) {
        self.table.send_if_modified(|current| match current {
            Some(current) if current.cluster != table.cluster => {
                tracing::error!(address, ours = %current.cluster, theirs = %table.cluster, "a host serves another cluster");
                false
            }
            Some(current) if current.revision >= table.revision => false,
            _ => {
                *current = Some(table);
                true
            }
        });
    }

    /// Keeps one leader hint stream open to each currently known host.
    async fn stream_leader_hints_from_all_hosts(self: Arc<Self>) {
        let mut table = self.table.subscribe();
        let mut followed: BTreeMap<String, DropGuard> = BTreeMap::new();
        loop {
            let wanted = self.hosts(table.borrow_and_update().as_deref());
            followed.retain(|address, _| wanted.contains(address));
            for address in wanted {
                followed.entry(address.clone()).or_insert_with(|| {
                    let cancelled = self.cancelled.child_token();
                    let follower = self.clone();
                    let own = cancelled.clone();
                    self.tasks.spawn(async move {
                        own.run_until_cancelled(follower.stream_leader_hints_with_reconnect(&address)).await;
                    });
                    cancelled.drop_guard()
                });
            }
            if table.changed().await.is_err() {
                return;
            }
        }
    }

    /// Returns the addresses of the hosts in the cluster table, or the seed addresses if there is no table yet.
    fn hosts(&self, table: Option<&ClusterTable>) -> BTreeSet<String> {
        match table {
            Some(table) => table.nodes_not_removed().map(|node| node.address.clone()).collect(),
            None => self.seeds.iter().cloned().collect(),
        }
    }

    async fn stream_leader_hints_with_reconnect(&self, address: &str) {
        let mut pause = Backoff::default();
        loop {
            match self.receive_leader_hints(address).await {
                Received::Something => pause.reset(),
                Received::Nothing => {}
            }
            pause.wait().await;
        }
    }

    async fn receive_leader_hints(&self, address: &str) -> Received {
        let mut heard = Received::Nothing;
        let ended = async {
            let mut stream = self.client.watch_leaders(address).await?;
            while let Some(response) =
                stream.message().await.map_err(|status| crate::client::failure(address, &status))?
            {
                let hints: Result<Vec<LeaderHint>, _> =
                    response.leaders.into_iter().map(LeaderHint::from_wire).collect();
                let hints = hints.map_err(|error| MetaClientError::Refused { reason: error.to_string() })?;
                let level = understood(response.feature_level);
                self.leaders.send_if_modified(|known| {
                    let known = Arc::make_mut(known);
                    known.record_host_feature_level(address, level) | known.merge(hints)
                });
                heard = Received::Something;
            }
            Ok(())
        };
        log_stream_end(address, ended.await);
        heard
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

fn log_stream_end(address: &str, ended: Result<(), MetaClientError>) {
    match ended {
        // Retrying does not fix these errors: an operator must act.
        Err(error @ (MetaClientError::Token { .. } | MetaClientError::Refused { .. })) => {
            tracing::warn!(address, %error, "cannot stream updates from a host");
        }
        Err(error) => tracing::debug!(address, %error, "a host is unreachable"),
        Ok(()) => tracing::debug!(address, "a host ended its stream"),
    }
}
