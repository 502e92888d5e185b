//! Commands that change the cluster table.
//!
//! Each command is idempotent. A caller that does not know whether its command committed can safely propose the command
//! again.

mod wire;

use conclave_types::{ClusterUuid, FeatureLevel, NodeUuid, ProjectId, ShardId};

use crate::access::ChangeAccess;
use crate::table::{Node, Replica, Secret, TableRevision, TokenKey};

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum MetaCommand {
    Bootstrap(Box<Bootstrap>),
    /// Adds a node (state Up, no replicas), or updates a known node's address and zone. If `store` is higher than the
    /// recorded store number, the node has lost its store and created an empty one. In that case each of the node's
    /// replicas gets a new id.
    RegisterNode {
        node: NodeUuid,
        address: String,
        zone: String,
        store: u32,
    },
    /// Records that the shard's Raft group has committed its first entry. If a host lost its store while the shard was
    /// being created, that host's replica of the shard now gets a new id.
    ActivateShard {
        shard: ShardId,
    },
    CreateProject {
        project: ProjectId,
    },
    CreateTokenKey {
        key: TokenKey,
    },
    /// Records that every node supports this feature level. The table's level never decreases.
    RaiseFeatureLevel {
        level: FeatureLevel,
        /// Revision of the cluster table when the proposer asked the hosts for their feature levels. The command is
        /// refused if the table has changed since, because a new host may have joined.
        asked: TableRevision,
    },
    ChangeAccess(Box<ChangeAccess>),
}

/// Command that creates the cluster table. The command already lists the hosts of every shard, so the state machine
/// makes no placement decisions.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Bootstrap {
    pub cluster: ClusterUuid,
    pub replication: usize,
    pub secret: Secret,
    pub nodes: Vec<Node>,
    pub meta_replicas: Vec<Replica>,
    /// The planned placement of each shard, indexed by shard id.
    pub shards: Vec<PlannedShard>,
    pub project: ProjectId,
    pub token_key: TokenKey,
}

/// The nodes planned to hold a shard's replicas.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PlannedShard {
    pub nodes: Vec<NodeUuid>,
    /// Index in `nodes` of the preferred leader.
    pub preferred_leader: usize,
}
