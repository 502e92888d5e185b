//! Flags of `conclave recover`.

use clap::Args;

use super::{HostFlags, Output};

#[derive(Debug, Clone, Args)]
pub struct RecoverArgs {
    /// Rewrite the data folder, which cannot be undone; without this flag, only report what may be lost
    #[arg(long)]
    pub confirm: bool,
    /// Recover even if the folder lacks some shards; all rooms of those shards are lost
    #[arg(long)]
    pub accept_missing_shards: bool,
    /// Only finish copying the objects of files, for a folder that is already recovered
    #[arg(long, conflicts_with = "confirm")]
    pub objects_only: bool,
    #[command(flatten)]
    pub files: super::backup::FileStoreFlags,
    /// Output format
    #[arg(long, value_enum, default_value_t = Output::Table)]
    pub output: Output,
    #[command(flatten, next_help_heading = "Settings of the host, as for `conclave host`")]
    pub host: HostFlags,
}
