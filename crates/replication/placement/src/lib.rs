//! Placement of rooms: maps a room to a hash slot, a slot to a shard, and a shard to nodes.
//!
//! All functions are pure: the same input gives the same answer on every machine and in every version. This crate must
//! not know the cluster table, time, or how a replica is moved. It computes a plan, and the metadata group commits it.
//!
//! Start reading at [`slots`], which is used for routing. Then read [`mod@plan`], which assigns shards to nodes,
//! beginning with the order of nodes that [`ring`] gives. In a running cluster, [`moves`] decides which replicas move,
//! and [`leaders`] which leaderships move.

pub mod leaders;
pub mod moves;
pub mod plan;
pub mod ring;
pub mod slots;

pub use leaders::{LeaderInput, LeaderTransfer, ShardWithLeader, plan_leader_transfers};
pub use moves::{MovePlannerInput, PlannedMove, plan_moves};
pub use plan::{CurrentShardPlacement, NodeState, Plan, PlanError, PlanInput, PlanNode, PlannedShard, plan};
pub use slots::{shard_of, slot, slots_of};
