//! Flags that control where following an event stream starts and ends.

use clap::Args;

#[derive(Debug, Clone, Args)]
pub struct FollowArgs {
    /// Show only events after this room revision
    #[arg(long, visible_alias = "after", value_name = "REVISION", default_value_t = 0)]
    pub after_revision: u64,
    #[command(flatten)]
    pub end: StopConditionArgs,
}

/// Stop conditions. Without one, the stream is followed until the command is interrupted.
#[derive(Debug, Clone, Args)]
pub struct StopConditionArgs {
    /// Exit after this many events
    #[arg(long, visible_alias = "count", value_parser = clap::value_parser!(u64).range(1..))]
    pub limit: Option<u64>,
    /// Exit once all existing events have been printed
    #[arg(long)]
    pub until_live: bool,
}
