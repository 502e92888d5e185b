//! Commands that change the table.
//!
//! Each is idempotent: proposing it again after an unknown outcome changes nothing more.

mod wire;

use conclave_types::{ClusterUuid, FeatureLevel, NodeUuid, ProjectId, ShardId};

use crate::table::{Node, Replica, Secret, TableRevision, TokenKey};

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum MetaCommand {
    Bootstrap(Box<Bootstrap>),
    /// Adds a node (state Up, no replicas), or updates a known node's address and zone. A higher store number than the
    /// recorded one means that the node lost its store, so each of its replicas gets a new id.
    RegisterNode {
        node: NodeUuid,
        address: String,
        zone: String,
        store: u32,
    },
    /// Records that the shard's Raft group has committed its first entry. Any of its replicas whose store was lost in
    /// the meantime now gets a new id.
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
        /// Table revision at which the proposer asked every listed node which feature level it supports.
        asked: TableRevision,
    },
}

/// Command that creates the table. Contains the complete placement, so applying it involves no decisions.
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
