//! Commands that change the cluster table.
//!
//! Each command is idempotent. A caller that does not know whether its command committed can safely propose the command
//! again.

mod repair;
mod wire;

use std::collections::BTreeSet;

use conclave_placement::regroup::PlannedReassignment;
use conclave_raft::Decision;
use conclave_types::{ClusterUuid, FeatureLevel, GroupId, NodeUuid, ProjectId, ReplicaId, ShardId, Timestamp};

use crate::access::ChangeAccess;
use crate::table::{ClusterTable, Isolation, Node, NodeState, Replica, Secret, TableRevision, TokenKey};
use crate::token_history::TokenChange;
pub use repair::GiveUpNodes;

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
    /// Records that the group has committed its first entry. If a host lost its store while the group was being
    /// created, the replacement of its replica was postponed. This command gives each such replica a new id.
    ActivateGroup {
        group: GroupId,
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
        /// True if regrouping starts together with the new level.
        starts_regrouping: bool,
    },
    ChangeAccess(Box<ChangeAccess>),
    /// Sets a node's state. `Draining` moves all replicas off the node, `Gone` removes a node that holds no replicas,
    /// and `Up` undoes either.
    SetNodeState {
        node: NodeUuid,
        state: NodeState,
    },
    ChangePlacement(Box<ChangePlacement>),
    ChangeGroups(Box<ChangeGroups>),
    /// Lets the controller begin reassignments, or pauses that.
    SetRegrouping {
        regroups: bool,
    },
    /// Asks for a shard to get a group of its own, or with `None`, lets it rejoin others.
    IsolateShard {
        shard: ShardId,
        isolation: Option<Isolation>,
    },
    GiveUpNodes(Box<GiveUpNodes>),
    /// Records that `replica`, from which a repaired group continues, has led it.
    FinishRepair {
        group: GroupId,
        replica: ReplicaId,
    },
    ChangeToken(Box<TokenChange>),
    /// Revokes the credentials that derive from the cluster tokens before generation `first_valid`.
    RevokeGenerations {
        first_valid: u32,
        now: Timestamp,
    },
}

/// One round of decisions about replica moves, made by the leader of the metadata group; see [`crate::balance`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ChangePlacement {
    /// Revision of the table from which the decisions were made. At any other revision the command changes nothing.
    pub decided_at: TableRevision,
    /// New target number of replicas per shard.
    pub replication: usize,
    /// The complete new set of lost nodes, which replaces the set in the cluster table.
    pub lost: BTreeSet<NodeUuid>,
    /// Groups whose move is complete.
    pub end: Vec<GroupId>,
    /// Raft groups whose running replica move is to be undone: the old replica stays, and the new replica leaves
    /// instead.
    pub reverse: Vec<GroupId>,
    pub begin: Vec<PendingReplicaMove>,
    /// Replicas to replace by empty ones on the same hosts.
    pub renew: Vec<ReplicaId>,
}

impl ChangePlacement {
    /// Returns a `ChangePlacement` command that leaves `table` as it is. The command does not begin, end or reverse any
    /// replica move.
    pub fn keeping(table: &ClusterTable) -> Self {
        ChangePlacement {
            decided_at: table.revision,
            replication: table.replication,
            lost: table.moves.lost.clone(),
            end: Vec::new(),
            reverse: Vec::new(),
            begin: Vec::new(),
            renew: Vec::new(),
        }
    }
}

/// One round of decisions about groups.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ChangeGroups {
    /// Revision of the table from which the decisions were made. At any other revision the command changes nothing.
    pub decided_at: TableRevision,
    /// Reassignments that their sources have closed.
    pub end: Vec<Decision>,
    pub begin: Vec<PlannedReassignment>,
    /// Groups without shards.
    pub delete: Vec<GroupId>,
}

/// A move that is planned and has not begun.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PendingReplicaMove {
    pub group: GroupId,
    /// The node that loses its replica. `None` if the group only gains a replica.
    pub from: Option<NodeUuid>,
    /// The node that gains a replica. `None` if the group only loses a replica.
    pub to: Option<NodeUuid>,
}

/// Command that creates the cluster table. The command already lists the hosts of every group, so the state machine
/// makes no placement decisions.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Bootstrap {
    pub cluster: ClusterUuid,
    pub replication: usize,
    pub secret: Secret,
    pub nodes: Vec<Node>,
    pub meta_replicas: Vec<Replica>,
    pub groups: Vec<PlannedGroup>,
    /// The number of shards of a cluster that regroups. With `None`, each group is a single group.
    pub grouped_shards: Option<u16>,
    pub project: ProjectId,
    /// The built-in key, without which a founder of release 0.4.0 cannot read this command.
    pub token_key: Option<TokenKey>,
}

/// The nodes planned to hold a group's replicas.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PlannedGroup {
    pub nodes: Vec<NodeUuid>,
    /// Index in `nodes` of the preferred leader.
    pub preferred_leader: usize,
}
