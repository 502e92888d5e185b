//! Flags of `conclave cluster-token …`.

use clap::{Args, Subcommand};

use super::{OperatorFlags, Output};

#[derive(Debug, Clone, Subcommand)]
pub enum ClusterTokenCommand {
    /// Print the token's generation, and the valid keys that derive from earlier tokens
    Status(ClusterTokenArgs),
    /// Put the next token in force. All nodes must already run with it as cluster.next_token_file
    Switch(ClusterTokenArgs),
    /// Revoke all keys, tokens, invites and signed URLs that derive from earlier cluster tokens; secrets stay
    RevokeOld {
        #[command(flatten)]
        arguments: ClusterTokenArgs,
        /// Confirm the revocation, which cannot be undone
        #[arg(long)]
        yes: bool,
    },
}

#[derive(Debug, Clone, Args)]
pub struct ClusterTokenArgs {
    #[command(flatten)]
    pub operator: OperatorFlags,
    /// Output format
    #[arg(long, value_enum, default_value_t = Output::Table)]
    pub output: Output,
}
