//! Placement of rooms: maps a room to a hash slot, a slot to a shard, a shard to a group, and a group to nodes.
//!
//! All functions are pure: the same input gives the same answer on every machine and in every version. This crate must
//! not know the cluster table, time, or how a replica is moved. It computes a plan, and the metadata group commits it.
//!
//! Start reading at [`slots`], which is used for routing. Then read [`mod@plan`], which assigns groups to nodes,
//! beginning with the order of nodes that [`ring`] gives. In a running cluster, [`moves`] decides which replicas move,
//! within the space that [`disk`] allows, [`leaders`] which leaderships move, and [`regroup`] which shards change their
//! group.

pub mod disk;
pub mod leaders;
pub mod moves;
pub mod plan;
pub mod regroup;
pub mod ring;
pub mod slots;

pub use disk::{Disk, Urgency};
pub use leaders::{GroupWithLeader, LeaderInput, LeaderTransfer, plan_leader_chain, plan_leader_transfers};
pub use moves::{MovePlannerInput, PlannedMove, plan_moves};
pub use plan::{CurrentGroupPlacement, NodeState, Plan, PlanError, PlanInput, PlanNode, PlannedGroup, plan};
pub use slots::{shard_of, slot, slots_of};

/// Position of a Raft group in the list that a planner is given.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct GroupIndex(pub u16);
