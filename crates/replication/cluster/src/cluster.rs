//! Runs a host's part in the cluster:
//!
//! - the host's replica of the metadata group, if it has one;
//! - the host's copy of the cluster table, and its own entry in that table;
//! - the metadata gRPC service.

mod member;
mod node_addresses;

use std::sync::Arc;
use std::time::Duration;

use conclave_network::Network;
use conclave_proto::internal::v1::meta_service_server::MetaServiceServer;
use conclave_proto::internal::v1::repair_service_server::RepairServiceServer;
use conclave_raft::{Group, Leadership, OpenReplicaError, RaftNode};
use conclave_storage::{Engine, EngineError};
use conclave_transport::{GrpcTransport, PeerGate};
use conclave_types::{FeatureLevel, GroupId, NodeUuid};
use parking_lot::RwLock;
use tokio::sync::{mpsc, watch};
use tokio::time::{Instant, sleep};
use tokio_util::sync::{CancellationToken, DropGuard};
use tokio_util::task::TaskTracker;

use crate::TableWatch;
use crate::apply::MetaRefusal;
use crate::balance::{BalanceOptions, Controller, SpaceFindings};
use crate::client::{MetaClient, MetaClientError};
use crate::command::MetaCommand;
use crate::feature_level::Groups;
use crate::founding::{Founder, FoundingError, FoundingOptions};
use crate::identity::store::FIRST_STORE;
use crate::identity::{DataFolder, FolderError, Origin};
use crate::leaders::LeaderHints;
use crate::machine::MetaOutcome;
use crate::peer_check::{CopyError, PeerCheck};
use crate::service::{CommitError, MetaEndpoint};
use crate::table::{TableError, check_address};
use crate::table_client::{SubscribingHost, TableClient};
use crate::token::{ClusterToken, hash_initial_host_list};
use crate::{meta_replica, retired};
use member::Member;

/// Maximum time for which a proposal is retried before it fails: long enough for two elections.
const PROPOSE_TIMEOUT: Duration = Duration::from_secs(10);
/// Delay between retries of a proposal, and between this host's attempts to register in the cluster table.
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
    /// Internal addresses of some hosts in the cluster that this host joins. If this host is one of the cluster's
    /// initial hosts, it contacts these addresses in addition to the other initial hosts.
    pub join: Vec<String>,
    /// Network used to connect to other hosts.
    pub network: Network,
    pub balance: BalanceOptions,
}

/// Error that prevents a host from starting. The message says what to do.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    #[error("advertise: {0}")]
    Advertise(TableError),
    #[error("join: give the internal address of at least one host of the cluster")]
    NobodyToJoin,
    #[error(transparent)]
    Copy(#[from] CopyError),
    #[error(transparent)]
    Folder(#[from] FolderError),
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
    #[error(transparent)]
    Removed(MetaRefusal),
    #[error(transparent)]
    Copy(#[from] CopyError),
    /// All other hosts that answer are too old for this one.
    #[error(transparent)]
    OldPeers(MetaClientError),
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
    /// Streams the cluster table from other hosts.
    follower: TableClient,
    seeds: Vec<String>,
    failure: watch::Receiver<Option<Arc<ClusterError>>>,
    tasks: TaskTracker,
    cancelled: CancellationToken,
    _cancel_on_drop: DropGuard,
}

impl Cluster {
    /// Opens the host's metadata replica, if the host has one. Background tasks then create the cluster, or register
    /// this host in the existing cluster. If a restart interrupted either step, the tasks continue it.
    ///
    /// The caller must serve [`Cluster::meta_service`], because the other hosts depend on that service. `led` lists the
    /// shards that this host leads; the service passes this list to any node that asks. From this call on, `transport`
    /// refuses peers that run on a copied data folder, so no replica may be opened earlier.
    pub async fn start(
        options: ClusterOptions,
        token: ClusterToken,
        folder: DataFolder,
        raft: Arc<RaftNode>,
        transport: &GrpcTransport,
        engine: Arc<dyn Engine>,
        led: watch::Receiver<LeaderHints>,
    ) -> Result<Cluster, StartError> {
        check_address(&options.advertise).map_err(StartError::Advertise)?;
        let seeds = seeds(&options, &folder)?;
        let client = MetaClient::over(options.network.clone(), token.clone());
        let tables = watch::Sender::new(None);
        let peers =
            PeerCheck::start(&options.advertise, &folder, client.clone(), tables.clone(), &raft, &*engine).await?;
        transport.set_gate(peers.clone());
        retired::finish_interrupted_replica_erasures(&*engine, &raft).await?;
        let group = match meta_replica::known(&folder, &*engine)? {
            Some(replica) => Some(meta_replica::open(replica, &raft, engine.clone(), tables.clone()).await?),
            None => None,
        };
        let initial = folder.origin().meta_replica().filter(|_| folder.store() == FIRST_STORE);
        let founding_group = group.clone().filter(|group| Some(group.replica()) == initial);
        let (address, is_founder) = (options.advertise.clone(), founding_group.is_some() && folder.cluster().is_none());
        let following = SubscribingHost { address, seeds: seeds.clone(), is_founder };
        let follower = TableClient::for_host(following, client.clone(), tables.clone());
        let cancelled = CancellationToken::new();
        let (repairs, repaired) = mpsc::channel(1);
        let endpoint = Arc::new(MetaEndpoint {
            token,
            node: folder.node(),
            zone: options.zone.clone(),
            hosts_hash: match folder.origin() {
                Origin::Founder { hosts, .. } => Some(hash_initial_host_list(hosts)),
                Origin::Joined => None,
            },
            table: follower.table(),
            leaders: led,
            group: RwLock::new(group),
            space_findings: RwLock::default(),
            peers,
            client: client.clone(),
            engine: engine.clone(),
            repairs,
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
        cluster.spawn_peer_check(raft.clone(), failed.clone());
        let (endpoint, client) = (cluster.endpoint.clone(), cluster.client.clone());
        let controller = Controller::new(options.balance.clone(), options.founding.replication, client.clone());
        let groups = options.founding.groups_per_host.map_or(Groups::PerShard, |_| Groups::Shared);
        let store = folder.store();
        let keeper = meta_replica::Keeper { endpoint, client, controller, groups, store, raft, engine, table: tables };
        cluster.tasks.spawn(async move {
            if let Err(reason) = Box::pin(keeper.run(repaired)).await {
                tracing::error!(%reason, "this host's replica of the metadata group cannot be opened or erased");
            }
        });
        cluster.spawn_founding_and_registration(options, folder, founding_group, failed);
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
        self.endpoint.group().as_ref().map(Group::leadership)
    }

    /// Returns this host's replica of the metadata group. Before the host shuts down, it uses the replica to transfer
    /// the leadership of that group to another host.
    pub fn meta_group(&self) -> Option<Group> {
        self.endpoint.group()
    }

    /// Returns what the controller has found out about disks, if it runs on this host.
    pub fn space_findings(&self) -> SpaceFindings {
        let leads = |group: Group| matches!(*group.leadership().borrow(), Leadership::Leader { .. });
        match self.meta_group().is_some_and(leads) {
            true => self.endpoint.space_findings.read().clone(),
            false => SpaceFindings::default(),
        }
    }

    /// Returns the metadata gRPC service, which the host must serve on its internal address.
    pub fn meta_service(&self) -> MetaServiceServer<MetaEndpoint> {
        self.endpoint.clone().into_service()
    }

    /// Returns the service for repairs, which the host must serve beside [`Cluster::meta_service`].
    pub fn repair_service(&self) -> RepairServiceServer<MetaEndpoint> {
        RepairServiceServer::from_arc(self.endpoint.clone())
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
        self.follower.shutdown().await;
    }

    fn spawn_peer_check(&self, raft: Arc<RaftNode>, failed: watch::Sender<Option<Arc<ClusterError>>>) {
        let (peers, seeds, cancelled) = (self.endpoint.peers.clone(), self.seeds.clone(), self.cancelled.clone());
        self.tasks.spawn(async move {
            if let Some(error) = cancelled.run_until_cancelled(peers.run(&seeds, &raft)).await {
                tracing::error!(%error, "this host cannot take part in the cluster");
                failed.send_replace(Some(Arc::new(error.into())));
            }
        });
    }

    fn spawn_founding_and_registration(
        &self,
        options: ClusterOptions,
        folder: DataFolder,
        founding_group: Option<Group>,
        failed: watch::Sender<Option<Arc<ClusterError>>>,
    ) {
        let founder = match (folder.origin(), founding_group) {
            (Origin::Founder { hosts, position }, Some(group)) => Some(Founder {
                client: self.client.clone(),
                endpoint: self.endpoint.clone(),
                group,
                hosts: hosts.clone(),
                position: *position,
                join: options.join.clone(),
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
                member.run(&folder).await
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

/// Returns the addresses of the hosts to contact first (the seeds): the configured hosts, and the hosts that the data
/// folder remembers from the last run.
fn seeds(options: &ClusterOptions, folder: &DataFolder) -> Result<Vec<String>, StartError> {
    let mut seeds = configured_seeds(options, folder.origin());
    let remembered: Vec<String> = folder.other_hosts().into_iter().filter(|host| !seeds.contains(host)).collect();
    seeds.extend(remembered);
    if seeds.is_empty() && *folder.origin() == Origin::Joined {
        return Err(StartError::NobodyToJoin);
    }
    Ok(seeds)
}

/// Returns the configured addresses of the other hosts: those that founded the cluster, and those in the `join` option.
fn configured_seeds(options: &ClusterOptions, origin: &Origin) -> Vec<String> {
    let founders = match origin {
        Origin::Founder { hosts, .. } => hosts.as_slice(),
        Origin::Joined => &[],
    };
    let named = founders.iter().chain(options.join.iter().filter(|host| !founders.contains(host)));
    named.filter(|host| **host != options.advertise).cloned().collect()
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
    let client = client.restricted_to_cluster(endpoint.table.borrow().as_ref().map(|table| table.cluster));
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
        .map(|(_, node)| endpoint.peers.reached_address(node.node).unwrap_or_else(|| node.address.clone()))
        .collect();
    let rest = if members.is_empty() { seeds.to_vec() } else { members };
    let rest = rest.into_iter().filter(|address| Some(address) != hint.as_ref());
    hint.iter().cloned().chain(rest).collect()
}
