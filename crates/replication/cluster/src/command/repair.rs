//! The command that gives up lost nodes, and its encoding.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use conclave_proto::internal::v1 as wire;
use conclave_types::{Generation, GroupId, NodeUuid, ShardId};

use crate::table::grouping::shard_from_wire;
use crate::table::moves::{group_from_wire, lost_nodes_from_wire, lost_nodes_to_wire};
use crate::table::wire::node_uuid;
use crate::table::{TableError, TableRevision};

/// Removes nodes without moving their replicas first; see [`crate::repair`].
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct GiveUpNodes {
    /// Revision of the table from which the decisions were made. At any other revision the command changes nothing.
    pub decided_at: TableRevision,
    pub lost: BTreeSet<NodeUuid>,
    /// For each group that has lost its majority, the node from whose store it continues.
    pub heirs: BTreeMap<GroupId, NodeUuid>,
    /// Numbers of the reassignments that end.
    pub end: BTreeSet<Generation>,
    /// The group of each shard that the table lists in another.
    pub carriers: BTreeMap<ShardId, GroupId>,
    /// Groups without shards.
    pub delete: BTreeSet<GroupId>,
}

impl GiveUpNodes {
    pub(super) fn to_wire(&self) -> wire::GiveUpNodes {
        wire::GiveUpNodes {
            table_revision: self.decided_at.0,
            lost_nodes: lost_nodes_to_wire(&self.lost),
            heirs: self.heirs.iter().map(|(group, node)| (group.0.into(), Bytes::copy_from_slice(&node.0))).collect(),
            end_reassignments: self.end.iter().map(|number| number.0).collect(),
            carriers: self.carriers.iter().map(|(shard, group)| (shard.0.into(), group.0.into())).collect(),
            delete_groups: self.delete.iter().map(|group| group.0.into()).collect(),
        }
    }

    pub(super) fn from_wire(command: &wire::GiveUpNodes) -> Result<Self, TableError> {
        let heirs = command.heirs.iter().map(|(group, node)| Ok((group_from_wire(*group)?, node_uuid("heirs", node)?)));
        let carriers =
            command.carriers.iter().map(|(shard, group)| Ok((shard_from_wire(*shard)?, group_from_wire(*group)?)));
        Ok(GiveUpNodes {
            decided_at: TableRevision(command.table_revision),
            lost: lost_nodes_from_wire(&command.lost_nodes)?,
            heirs: heirs.collect::<Result<_, TableError>>()?,
            end: command.end_reassignments.iter().copied().map(Generation).collect(),
            carriers: carriers.collect::<Result<_, TableError>>()?,
            delete: command.delete_groups.iter().copied().map(group_from_wire).collect::<Result<_, _>>()?,
        })
    }
}
