//! Creates a new cluster from its initial hosts.
//!
//! ```text
//!  every initial host answers "same list, same token"
//!     └─ none has a log yet ──► each metadata host initialises group 0 with the same members
//!          └─ group 0 has a leader ──► it proposes Bootstrap: the table exists
//! ```
//! Group 0 is the metadata group. Its Raft membership identifies each host by node uuid. A host whose data folder is
//! emptied while the cluster is being created gets a new uuid. It is therefore not asked to vote, and cannot act as the
//! replica that it lost. A host that stops at any step above continues after its restart, from the stored state of
//! group 0.
//!
//! A host that loses its store while the cluster is being created takes no further part in the creation. The initial
//! Raft membership and cluster table refer to the lost store, not to the new one. Once the cluster table exists, that
//! host registers its new store and gets new replicas.

mod plan;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use conclave_raft::{Group, InitializeGroupError, Leadership, PeerAddress};
use conclave_types::{ClusterUuid, NodeUuid, ProjectId, ReplicaId};
use futures::future::join_all;
use tokio::time::sleep;

use crate::TableWatch;
use crate::built_in_keys::NO_STORED_SIGNER_LEVEL;
use crate::client::{MetaClient, MetaClientError, ProbedHostInfo};
use crate::command::{Bootstrap, MetaCommand};
use crate::identity::metadata_host_count;
use crate::identity::store::FIRST_STORE;
use crate::service::{CommitError, MetaEndpoint};
use crate::table::{Node, NodeState, Replica, Secret, TableError, TokenKey};
use crate::token::hash_initial_host_list;

/// Interval between probes of initial hosts that are not reachable yet.
const PROBE_INTERVAL: Duration = Duration::from_millis(200);

/// Initial settings of a new cluster. The cluster takes them from the host that first leads the metadata group. Give
/// all initial hosts the same settings.
#[derive(Debug, Clone)]
pub struct FoundingOptions {
    /// Number of shards: a power of two up to 4,096, which cannot be changed later. Aim for 10 shards per node at the
    /// largest expected cluster size. Default 128.
    pub shard_count: u16,
    /// Number of groups for each host, which then share the shards. Default 1. With `None`, each shard gets a single
    /// group, and the cluster does not regroup until an operator starts that.
    pub groups_per_host: Option<u16>,
    /// Replicas per shard, capped at the number of hosts. Default 3.
    pub replication: usize,
    /// The project that is created together with the cluster. Its name defaults to `default`.
    pub project: ProjectId,
}

impl Default for FoundingOptions {
    fn default() -> Self {
        FoundingOptions {
            shard_count: 128,
            groups_per_host: Some(1),
            replication: 3,
            project: "default".parse().expect("a valid name"),
        }
    }
}

/// Error that prevents these hosts from founding a cluster. Retrying does not help.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum FoundingError {
    #[error("{address} was started with another cluster token: give all initial hosts the same")]
    Token { address: String },
    #[error(
        "{address} was started with another list of initial hosts, or to join: give all initial hosts the same list"
    )]
    List { address: String },
    #[error(
        "{address} is answered by node {found}, but it is this host's own address and node {node}: correct the list"
    )]
    NotThisHost { address: String, node: NodeUuid, found: NodeUuid },
    #[error("{first} and {second} are answered by the same node: correct the list of initial hosts")]
    SameNode { first: String, second: String },
    #[error(
        "{address} belongs to cluster {cluster}, which does not know this node: bring its old data folder back, or \
         start this host again, and it takes the place of the host that had its address"
    )]
    Stranger { address: String, cluster: ClusterUuid },
    #[error("the first replicas cannot be placed: {0}")]
    Plan(String),
    #[error("the first table is not acceptable: {0}")]
    Table(#[from] TableError),
    #[error("the metadata group refuses its first members: {0}")]
    Members(String),
    #[error("the first entry was refused: {0}")]
    Refused(String),
    #[error("no random bytes for the cluster's identity: {0}")]
    Random(String),
}

/// Performs one host's part in creating a new cluster. Runs on each initial host that holds a metadata replica.
pub(crate) struct Founder {
    pub client: MetaClient,
    pub endpoint: Arc<MetaEndpoint>,
    pub group: Group,
    pub hosts: Vec<String>,
    pub position: usize,
    /// Addresses of further hosts to contact. If one of these hosts already belongs to a cluster, this host must not
    /// create a new cluster.
    pub join: Vec<String>,
    pub options: FoundingOptions,
}

impl Founder {
    /// Founds the cluster. Returns once the cluster table exists, or when founding has failed permanently.
    pub async fn run(self) -> Result<(), FoundingError> {
        self.initialise().await?;
        self.bootstrap().await
    }

    async fn initialise(&self) -> Result<(), FoundingError> {
        while !self.group.is_initialized().await {
            match self.probe_all_initial_hosts().await? {
                // Initialize the metadata group only if no host has a Raft log for it yet. A host with a log has
                // already initialized the group, and will contact this host through Raft.
                Some(answers) if answers.iter().all(|answer| !answer.initialised) => {
                    match self.group.initialize(self.members(&answers)).await {
                        Ok(()) => tracing::info!(members = ?self.hosts, "initialised the metadata group"),
                        Err(InitializeGroupError::AlreadyInitialized) => {}
                        Err(InitializeGroupError::Members(reason)) => return Err(FoundingError::Members(reason)),
                        Err(InitializeGroupError::Stopped) => return Ok(()),
                    }
                }
                Some(_) | None => sleep(PROBE_INTERVAL).await,
            }
        }
        Ok(())
    }

    async fn bootstrap(&self) -> Result<(), FoundingError> {
        let mut table: TableWatch = self.endpoint.table.clone();
        let mut leadership = self.group.leadership();
        // Generate the cluster id and secret once, outside the loop. A `Bootstrap` proposal that seems to fail may
        // still have committed. A retry must therefore propose the same id and secret.
        let (cluster, secret) = (random_cluster_uuid()?, random_secret()?);
        loop {
            if table.borrow_and_update().is_some() {
                return Ok(());
            }
            let state = leadership.borrow_and_update().clone();
            match state {
                Leadership::Stopped => return Ok(()),
                Leadership::Leader { .. } => {
                    if let Some(answers) = self.probe_all_initial_hosts().await? {
                        self.propose(self.build_bootstrap_command(&answers, cluster, &secret)?).await?;
                    }
                }
                Leadership::Follower { .. } => {}
            }
            tokio::select! {
                _ = table.changed() => {}
                _ = leadership.changed() => {}
                () = sleep(PROBE_INTERVAL) => {}
            }
        }
    }

    async fn propose(&self, bootstrap: Bootstrap) -> Result<(), FoundingError> {
        let cluster = bootstrap.cluster;
        match self.endpoint.commit(&MetaCommand::Bootstrap(Box::new(bootstrap))).await {
            Ok(_) => tracing::info!(%cluster, "created the cluster"),
            // Another leader has already created the cluster table, so this host uses that table.
            Err(CommitError::Refused(_)) if self.endpoint.table.borrow().is_some() => {}
            Err(CommitError::Refused(reason)) => return Err(FoundingError::Refused(reason)),
            // The caller of this function proposes the `Bootstrap` command again after a pause.
            Err(CommitError::NotLeader { .. } | CommitError::Unknown | CommitError::Overloaded) => {}
        }
        Ok(())
    }

    /// Returns the probe responses of all initial hosts in list order, or `None` if any host is unreachable.
    async fn probe_all_initial_hosts(&self) -> Result<Option<Vec<ProbedHostInfo>>, FoundingError> {
        let later_hosts = self.join.iter().map(|host| self.client.probe(host, self.endpoint.node));
        for answer in join_all(later_hosts).await {
            let answer = match answer {
                Ok(answer) => answer,
                // The host may belong to a cluster, which this one must join.
                Err(MetaClientError::TooOld { .. }) => return Ok(None),
                Err(_) => continue,
            };
            if let Some(cluster) = answer.cluster.filter(|_| !answer.knows_caller) {
                return Err(FoundingError::Stranger { address: answer.address, cluster });
            }
        }
        let probes = self.hosts.iter().map(|host| self.client.probe(host, self.endpoint.node));
        let mut answers = Vec::with_capacity(self.hosts.len());
        for answer in join_all(probes).await {
            match answer {
                Ok(answer) => answers.push(answer),
                Err(MetaClientError::Token { address }) => return Err(FoundingError::Token { address }),
                Err(error) => tracing::debug!(%error, "an initial host is not reachable yet"),
            }
        }
        // Report misconfigured hosts without waiting for the remaining hosts to answer.
        self.check(&answers)?;
        Ok(Some(answers).filter(|answers| answers.len() == self.hosts.len()))
    }

    fn check(&self, answers: &[ProbedHostInfo]) -> Result<(), FoundingError> {
        let ours = hash_initial_host_list(&self.hosts);
        let mut addresses: BTreeMap<NodeUuid, &str> = BTreeMap::new();
        for answer in answers {
            let address = answer.address.clone();
            if answer.hosts_hash.as_deref() != Some(&ours) {
                return Err(FoundingError::List { address });
            }
            if address == self.hosts[self.position] && answer.node != self.endpoint.node {
                return Err(FoundingError::NotThisHost { address, node: self.endpoint.node, found: answer.node });
            }
            if let Some(first) = addresses.insert(answer.node, &answer.address) {
                return Err(FoundingError::SameNode { first: first.into(), second: address });
            }
            if let Some(cluster) = answer.cluster.filter(|_| !answer.knows_caller) {
                return Err(FoundingError::Stranger { address, cluster });
            }
        }
        Ok(())
    }

    fn members(&self, answers: &[ProbedHostInfo]) -> BTreeMap<ReplicaId, PeerAddress> {
        let member = |(replica, answer): (Replica, &ProbedHostInfo)| {
            (replica.replica, PeerAddress { node: Some(replica.node), address: answer.address.clone() })
        };
        meta_replicas(answers).into_iter().zip(answers).map(member).collect()
    }

    fn built_in_key(&self) -> Result<TokenKey, FoundingError> {
        let project = self.options.project.clone();
        Ok(TokenKey { kid: "first".parse()?, project, secret: random_secret()?, is_encrypted: false })
    }

    fn build_bootstrap_command(
        &self,
        answers: &[ProbedHostInfo],
        cluster: ClusterUuid,
        secret: &Secret,
    ) -> Result<Bootstrap, FoundingError> {
        let nodes: Vec<Node> = answers
            .iter()
            .map(|answer| Node {
                node: answer.node,
                address: answer.address.clone(),
                zone: answer.zone.clone(),
                state: NodeState::Up,
                store: FIRST_STORE,
            })
            .collect();
        let replication = self.options.replication.min(nodes.len());
        let has_old_founder = answers.iter().any(|answer| answer.understands < NO_STORED_SIGNER_LEVEL);
        let shards = self.options.shard_count;
        let per_host = self.options.groups_per_host;
        let count = per_host.map_or(shards, |per_host| (usize::from(per_host) * nodes.len()).min(shards.into()) as u16);
        let groups = plan::plan_groups(&nodes, count, replication)?;
        Ok(Bootstrap {
            cluster,
            replication,
            secret: secret.clone(),
            meta_replicas: meta_replicas(answers),
            nodes,
            groups,
            grouped_shards: per_host.map(|_| shards),
            project: self.options.project.clone(),
            token_key: has_old_founder.then(|| self.built_in_key()).transpose()?,
        })
    }
}

/// Returns the initial replicas of the metadata group, one on each of the first hosts in the list of initial hosts. The
/// group has five replicas, or three with fewer than five hosts, or one per host with fewer than three. Replica ids
/// start at 1 and follow the order of the host list.
fn meta_replicas(answers: &[ProbedHostInfo]) -> Vec<Replica> {
    let replica = |(id, answer): (u64, &ProbedHostInfo)| Replica {
        replica: ReplicaId(id),
        node: answer.node,
        store: FIRST_STORE,
    };
    (1..).zip(answers).take(metadata_host_count(answers.len())).map(replica).collect()
}

fn random_cluster_uuid() -> Result<ClusterUuid, FoundingError> {
    let mut bytes = [0; 16];
    getrandom::fill(&mut bytes).map_err(|error| FoundingError::Random(error.to_string()))?;
    Ok(ClusterUuid(bytes))
}

fn random_secret() -> Result<Secret, FoundingError> {
    Secret::random().map_err(|error| FoundingError::Random(error.to_string()))
}
