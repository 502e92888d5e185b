//! Runs a host's part in the cluster:
//!
//! - the host's replica of the metadata group, if it has one;
//! - the host's copy of the cluster table, and its own entry in that table;
//! - the metadata gRPC service.

mod node_addresses;

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use conclave_network::Network;
use conclave_proto::internal::v1::meta_service_server::MetaServiceServer;
use conclave_raft::{Group, Leadership, OpenReplicaError, RaftNode};
use conclave_storage::{Engine, EngineError};
use conclave_types::{FeatureLevel, GroupId, NodeUuid};
use tokio::sync::watch;
use tokio::time::{Instant, sleep};
use tokio_util::sync::{CancellationToken, DropGuard};
use tokio_util::task::TaskTracker;

use crate::TableWatch;
use crate::client::{MetaClient, MetaClientError};
use crate::command::MetaCommand;
use crate::founding::{Founder, FoundingError, FoundingOptions};
use crate::identity::store::FIRST_STORE;
use crate::identity::{DataFolder, FolderError, Origin};
use crate::leaders::LeaderHints;
use crate::machine::MetaOutcome;
use crate::service::{CommitError, MetaEndpoint};
use crate::table::{ClusterTable, NodeState, TableError, check_address};
use crate::table_client::TableClient;
use crate::token::{ClusterToken, hash_initial_host_list};
use crate::{feature_level, meta_replica, neighbours};

/// Maximum time for which a proposal is retried before it fails: long enough for two elections.
const PROPOSE_TIMEOUT: Duration = Duration::from_secs(10);
/// Delay between retries of a proposal, and between retries of this host's registration.
const RETRY_PAUSE: Duration = Duration::from_millis(200);

/// Settings with which one host creates or joins a cluster.
#[derive(Debug, Clone)]
pub struct ClusterOptions {
    /// `host:port` at which other nodes reach this host's internal listener.
    pub advertise: String,
    /// The failure zone that the host is in. The cluster spreads replicas across zones. Empty by default, which means
    /// that zones are not used.
    pub zone: String,
    /// Initial settings of a new cluster. A host that joins an existing cluster ignores these settings.
    pub founding: FoundingOptions,
    /// Internal addresses of some hosts in the cluster that this host joins. A host that creates a new cluster ignores
    /// this field and contacts the other initial hosts.
    pub join: Vec<String>,
    /// Network used to connect to other hosts.
    pub network: Network,
}

/// Error that prevents a host from starting. The message says what to do.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    #[error("advertise: {0}")]
    Advertise(TableError),
    #[error("join: give the internal address of at least one host of the cluster")]
    NobodyToJoin,
    #[error(transparent)]
    Engine(#[from] EngineError),
    #[error("the metadata replica cannot be opened: {0}")]
    Open(#[from] OpenReplicaError),
}

/// Error, detected after startup, that prevents the host from taking part in the cluster.
#[derive(Debug, thiserror::Error)]
pub enum ClusterError {
    #[error(transparent)]
    Founding(#[from] FoundingError),
    #[error(transparent)]
    Folder(#[from] FolderError),
    #[error("node {0} has left the cluster for good: start with an empty data folder as a new node")]
    NodeGone(NodeUuid),
    #[error("the cluster does not take this host in: {0}")]
    Register(MetaClientError),
    #[error(
        "the hosts of this cluster use feature level {used}, and this version understands {}: install the version that \
         the others have, or a later one",
        FeatureLevel::LATEST
    )]
    TooOld { used: FeatureLevel },
}

/// Handle to the background tasks that keep a host in the cluster. Dropping the handle cancels the tasks. `shutdown`
/// cancels the tasks and waits for them to end.
pub struct Cluster {
    node: NodeUuid,
    endpoint: Arc<MetaEndpoint>,
    client: MetaClient,
    /// Client that streams the cluster table from other hosts. `None` unless this host started without a metadata
    /// replica, or with a metadata replica that must be rebuilt from its peers.
    follower: Option<Arc<TableClient>>,
    seeds: Vec<String>,
    failure: watch::Receiver<Option<Arc<ClusterError>>>,
    tasks: TaskTracker,
    cancelled: CancellationToken,
    _cancel_on_drop: DropGuard,
}

impl Cluster {
    /// Opens the host's metadata replica, if the host has one. Background tasks then create the cluster or register
    /// this host in it, continuing any earlier attempt.
    ///
    /// The caller must serve [`Cluster::meta_service`], because the other hosts depend on that service. `led` lists the
    /// shards that this host leads; the service passes this list to any node that asks.
    pub async fn start(
        options: ClusterOptions,
        token: ClusterToken,
        folder: DataFolder,
        raft: Arc<RaftNode>,
        engine: Arc<dyn Engine>,
        led: watch::Receiver<LeaderHints>,
    ) -> Result<Cluster, StartError> {
        check_address(&options.advertise).map_err(StartError::Advertise)?;
        let seeds = seeds(&options, folder.origin())?;
        let client = MetaClient::over(options.network.clone(), token.clone());
        let own = match meta_replica::known(&folder, &*engine)? {
            Some(replica) => Some(meta_replica::open(replica, &raft, engine.clone()).await?),
            None => None,
        };
        // A store that replaced a lost store starts empty. The metadata replica in the new store has no cluster table
        // until the replica has caught up with its peers. The host therefore streams the table from other hosts, unless
        // it has a metadata replica in its original store.
        let (follower, table) = match &own {
            Some((_, table)) if folder.store() == FIRST_STORE => (None, table.clone()),
            _ => {
                let follower = Arc::new(TableClient::start_with_meta_client(seeds.clone(), client.clone()));
                let table = follower.table();
                (Some(follower), table)
            }
        };
        let (group, own_table) = own.unzip();
        let cancelled = CancellationToken::new();
        let endpoint = Arc::new(MetaEndpoint {
            token,
            node: folder.node(),
            zone: options.zone.clone(),
            hosts_hash: match folder.origin() {
                Origin::Founder { hosts, .. } => Some(hash_initial_host_list(hosts)),
                Origin::Joined => None,
            },
            table,
            leaders: led,
            group: group.map(OnceLock::from).unwrap_or_default(),
            cancelled: cancelled.clone(),
        });
        let (failed, failure) = watch::channel(None);
        let cluster = Cluster {
            node: folder.node(),
            endpoint,
            client,
            follower,
            seeds,
            failure,
            tasks: TaskTracker::new(),
            cancelled: cancelled.clone(),
            _cancel_on_drop: cancelled.drop_guard(),
        };
        cluster.spawn_meta_replica(folder.store(), own_table, raft, engine);
        cluster.spawn_founding_and_registration(options, folder, failed);
        Ok(cluster)
    }

    pub fn node(&self) -> NodeUuid {
        self.node
    }

    /// Returns a watch on the newest cluster table that this host knows.
    pub fn table(&self) -> TableWatch {
        self.endpoint.table.clone()
    }

    /// Returns a watch that receives an error once the host cannot take part in the cluster. The process should then
    /// report that error and stop.
    pub fn failure(&self) -> watch::Receiver<Option<Arc<ClusterError>>> {
        self.failure.clone()
    }

    /// Returns a watch on the metadata group's leadership, or `None` if this host has no metadata replica.
    pub fn meta_leadership(&self) -> Option<watch::Receiver<Leadership>> {
        self.endpoint.group.get().map(Group::leadership)
    }

    /// Returns this host's replica of the metadata group. The host uses the replica to transfer leadership before it
    /// shuts down.
    pub fn meta_group(&self) -> Option<&Group> {
        self.endpoint.group.get()
    }

    /// Returns the metadata gRPC service, which the host must serve on its internal address.
    pub fn meta_service(&self) -> MetaServiceServer<MetaEndpoint> {
        self.endpoint.clone().into_service()
    }

    /// Commits a command through the metadata leader, local or remote. Retries for at most 10 s.
    pub async fn propose(&self, command: MetaCommand) -> Result<MetaOutcome, MetaClientError> {
        propose(&self.endpoint, &self.client, &self.seeds, &command).await
    }

    /// Cancels the background tasks and waits for them to end. Does not close the metadata replica, because the host's
    /// `RaftNode` owns that replica.
    pub async fn shutdown(&self) {
        self.cancelled.cancel();
        self.tasks.close();
        self.tasks.wait().await;
        if let Some(follower) = &self.follower {
            follower.shutdown().await;
        }
    }

    /// Spawns a task that opens this host's metadata replica, waiting until the host is assigned one. The task then
    /// keeps the metadata group's Raft membership equal to the replica list in the cluster table.
    fn spawn_meta_replica(
        &self,
        store: u32,
        own_table: Option<TableWatch>,
        raft: Arc<RaftNode>,
        engine: Arc<dyn Engine>,
    ) {
        let (endpoint, follower, client) = (self.endpoint.clone(), self.follower.clone(), self.client.clone());
        let cancelled = self.cancelled.clone();
        let work = async move {
            let own_table = match own_table {
                Some(own_table) => own_table,
                None => match meta_replica::adopt(&endpoint, store, &raft, engine).await {
                    Ok(own_table) => own_table,
                    Err(reason) => {
                        tracing::error!(%reason, "the new replica of the metadata group cannot be opened");
                        return;
                    }
                },
            };
            let Some(group) = endpoint.group.get().cloned() else { return };
            let members = meta_replica::keep_membership_in_sync(group.clone(), endpoint.table.clone());
            let level = feature_level::keep_raising_feature_level(&endpoint, &client, group);
            let tables = async {
                if let Some(follower) = follower {
                    meta_replica::forward_tables_to_client(own_table, follower).await;
                }
            };
            tokio::join!(members, level, tables);
        };
        self.tasks.spawn(async move {
            cancelled.run_until_cancelled(work).await;
        });
    }

    fn spawn_founding_and_registration(
        &self,
        options: ClusterOptions,
        folder: DataFolder,
        failed: watch::Sender<Option<Arc<ClusterError>>>,
    ) {
        let founder = match (folder.origin(), self.endpoint.group.get()) {
            (Origin::Founder { hosts, position }, Some(group)) if folder.store() == FIRST_STORE => Some(Founder {
                client: self.client.clone(),
                endpoint: self.endpoint.clone(),
                group: group.clone(),
                hosts: hosts.clone(),
                position: *position,
                options: options.founding.clone(),
            }),
            _ => None,
        };
        let member = Member {
            endpoint: self.endpoint.clone(),
            client: self.client.clone(),
            seeds: self.seeds.clone(),
            store: folder.store(),
            options,
        };
        let cancelled = self.cancelled.clone();
        self.tasks.spawn(async move {
            let work = async {
                if let Some(founder) = founder {
                    founder.run().await?;
                }
                tokio::try_join!(member.check_folder_matches_cluster(&folder), member.keep_registered(&folder))
                    .map(drop)
            };
            if let Some(Err(error)) = cancelled.run_until_cancelled(work).await {
                tracing::error!(%error, "this host cannot take part in the cluster");
                failed.send_replace(Some(Arc::new(error)));
            }
            // Keep the `failed` sender alive until shutdown. Dropping the sender would close the channel, and so wake
            // the tasks that wait for a failure.
            cancelled.cancelled().await;
            drop(failed);
        });
    }
}

/// Returns the addresses of the hosts to contact first (the seeds). These are the initial hosts or the hosts to join,
/// without this host.
fn seeds(options: &ClusterOptions, origin: &Origin) -> Result<Vec<String>, StartError> {
    let named = match origin {
        Origin::Founder { hosts, .. } => hosts,
        Origin::Joined => &options.join,
    };
    let others: Vec<String> = named.iter().filter(|host| **host != options.advertise).cloned().collect();
    if others.is_empty() && *origin == Origin::Joined {
        return Err(StartError::NobodyToJoin);
    }
    Ok(others)
}

/// Keeps this host's entry in the cluster table up to date, and records the cluster's id in the data folder. Both need
/// a cluster table, so they wait until the cluster has been created.
struct Member {
    endpoint: Arc<MetaEndpoint>,
    client: MetaClient,
    seeds: Vec<String>,
    store: u32,
    options: ClusterOptions,
}

impl Member {
    /// Keeps this host registered in the cluster table. Keeps running as long as the host is in the cluster: the first
    /// table may arrive late, and a later table may mark the host as removed.
    ///
    /// Registers at every start, even if this host's copy of the table already lists the host. That copy can be out of
    /// date. For example, the data folder may be an old copy whose replicas the cluster has since replaced. Replaced
    /// replicas receive no updates, so the host's table would never show the problem.
    async fn keep_registered(&self, folder: &DataFolder) -> Result<(), ClusterError> {
        let mut watch = self.endpoint.table.clone();
        let mut registered = false;
        loop {
            let Some(table) = watch.borrow_and_update().clone() else {
                if watch.changed().await.is_err() {
                    return Ok(());
                }
                continue;
            };
            folder.learn_cluster(table.cluster)?;
            if !(self.is_registered_correctly(&table)? && registered) {
                registered = self.register().await?;
                if !registered {
                    sleep(RETRY_PAUSE).await;
                    continue;
                }
            }
            if watch.changed().await.is_err() {
                return Ok(());
            }
        }
    }

    /// Checks that the data folder belongs to the same cluster as the other hosts named at startup. Skips the check if
    /// the folder has no cluster id yet.
    async fn check_folder_matches_cluster(&self, folder: &DataFolder) -> Result<(), ClusterError> {
        let Some(found) = folder.cluster() else { return Ok(()) };
        match neighbours::detect_other_cluster(&self.client, &self.seeds, self.endpoint.node, found).await {
            Some(expected) => Err(FolderError::Cluster { path: folder.path().into(), found, expected }.into()),
            None => Ok(()),
        }
    }

    /// Registers this host's address with the cluster. Returns false if the caller should retry.
    async fn register(&self) -> Result<bool, ClusterError> {
        let register = MetaCommand::RegisterNode {
            node: self.endpoint.node,
            address: self.options.advertise.clone(),
            zone: self.options.zone.clone(),
            store: self.store,
        };
        match propose(&self.endpoint, &self.client, &self.seeds, &register).await {
            Ok(_) => Ok(true),
            Err(error @ (MetaClientError::Refused { .. } | MetaClientError::Token { .. })) => {
                Err(ClusterError::Register(error))
            }
            Err(error) => {
                tracing::warn!(%error, "this host could not be registered yet");
                Ok(false)
            }
        }
    }

    fn is_registered_correctly(&self, table: &ClusterTable) -> Result<bool, ClusterError> {
        if table.feature_level > FeatureLevel::LATEST {
            return Err(ClusterError::TooOld { used: table.feature_level });
        }
        match table.node(self.endpoint.node) {
            Some(own) if own.state == NodeState::Gone => Err(ClusterError::NodeGone(own.node)),
            Some(own) => {
                Ok(own.address == self.options.advertise && own.zone == self.options.zone && own.store == self.store)
            }
            None => Ok(false),
        }
    }
}

/// Commits a command to the metadata group. Tries this host's own replica first, because the proposing host is usually
/// the leader. If the local attempt fails, sends the command to the other hosts.
async fn propose(
    endpoint: &MetaEndpoint,
    client: &MetaClient,
    seeds: &[String],
    command: &MetaCommand,
) -> Result<MetaOutcome, MetaClientError> {
    let end = Instant::now() + PROPOSE_TIMEOUT;
    let client = client.for_cluster(endpoint.table.borrow().as_ref().map(|table| table.cluster));
    loop {
        let hint = match endpoint.commit(command).await {
            Ok(outcome) => return Ok(outcome),
            Err(CommitError::Refused(reason)) => return Err(MetaClientError::Refused { reason }),
            Err(CommitError::NotLeader { leader }) => leader,
            Err(CommitError::Unknown | CommitError::Overloaded) => None,
        };
        let left = end.saturating_duration_since(Instant::now());
        let addresses = metadata_replica_addresses(endpoint, hint, seeds);
        // Try the other hosts for at most one second. This host may become leader in the meantime, and the next loop
        // iteration can then commit the command locally.
        match client.propose(&addresses, command, left.min(Duration::from_secs(1))).await {
            Err(MetaClientError::Unreachable { .. } | MetaClientError::NotLeader { .. })
            | Err(MetaClientError::Unknown { .. } | MetaClientError::NoAddress)
                if !left.is_zero() =>
            {
                sleep(RETRY_PAUSE).await;
            }
            other => return other,
        }
    }
}

fn metadata_replica_addresses(endpoint: &MetaEndpoint, hint: Option<String>, seeds: &[String]) -> Vec<String> {
    let table = endpoint.table.borrow().clone();
    let others = |node: NodeUuid| node != endpoint.node;
    let members: Vec<String> = table
        .iter()
        .flat_map(|table| table.members(GroupId::META))
        .filter(|(replica, _)| others(replica.node))
        .map(|(_, node)| node.address.clone())
        .collect();
    let rest = if members.is_empty() { seeds.to_vec() } else { members };
    let rest = rest.into_iter().filter(|address| Some(address) != hint.as_ref());
    hint.iter().cloned().chain(rest).collect()
}
