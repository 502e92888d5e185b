//! Flags of `conclave regroup …`.

use clap::{Args, Subcommand};

use super::OperatorFlags;

#[derive(Debug, Clone, Subcommand)]
pub enum RegroupCommand {
    /// Let the cluster merge and split its Raft groups while it serves. New clusters do that already
    Start(OperatorFlags),
    /// Leave the groups as they are, once the running reassignments have ended
    Pause(OperatorFlags),
    /// Give a shard a group of its own, so that its load does not delay other shards
    Isolate(ShardArgs),
    /// Let an isolated shard share a group again
    Rejoin(ShardArgs),
}

#[derive(Debug, Clone, Args)]
pub struct ShardArgs {
    #[command(flatten)]
    pub operator: OperatorFlags,
    /// Number of the shard, as in `conclave status --shards`
    pub shard: u16,
}
