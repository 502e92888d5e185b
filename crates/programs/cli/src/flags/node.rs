//! Flags of `conclave node`.

use std::time::Duration;

use clap::{Args, Subcommand};

use super::{OperatorFlags, Output, duration};

#[derive(Debug, Clone, Subcommand)]
pub enum NodeCommand {
    /// List the hosts with their zones, their node ids and their membership state, such as up or draining
    List {
        #[command(flatten)]
        operator: OperatorFlags,
        /// Also list the hosts that were removed
        #[arg(long)]
        all: bool,
        /// Output format
        #[arg(long, value_enum, default_value_t = Output::Table)]
        output: Output,
    },
    /// Move all replicas off the given hosts, but keep the hosts in the cluster
    Drain {
        #[command(flatten)]
        nodes: NodesArgs,
        /// Exit as soon as the cluster has accepted the request, while the replicas still move
        #[arg(long)]
        no_wait: bool,
    },
    /// Move all replicas away from hosts, then remove the hosts from the cluster
    Remove {
        #[command(flatten)]
        nodes: NodesArgs,
        #[command(flatten)]
        losses: LossFlags,
    },
    /// Let draining or removed hosts hold replicas again
    Resume(NodesArgs),
}

/// The hosts that a command changes.
#[derive(Debug, Clone, Args)]
pub struct NodesArgs {
    #[command(flatten)]
    pub operator: OperatorFlags,
    /// A host's address, its host name, the first label of that name, or its node id
    #[arg(value_name = "NODE", required = true)]
    pub names: Vec<String>,
    /// Skip names that the cluster does not know, instead of failing
    #[arg(long)]
    pub if_known: bool,
    /// Fail if the command has not finished after this time, such as 10m; the cluster still continues to move the
    /// replicas
    #[arg(long, value_name = "DURATION", value_parser = duration::parse)]
    pub timeout: Option<Duration>,
}

/// The losses that an operator accepts when hosts are gone for good.
#[derive(Debug, Clone, Copy, Default, Args)]
pub struct LossFlags {
    /// Let each group that has no majority without these hosts continue from its best remaining replica, which may lack
    /// acknowledged writes
    #[arg(long)]
    pub accept_data_loss: bool,
    /// Also let shards of which no replica remains continue without rooms
    #[arg(long, requires = "accept_data_loss")]
    pub accept_missing_shards: bool,
}
