//! Flags that choose the first event to print, and when to stop printing events.

use clap::Args;

#[derive(Debug, Clone, Args)]
pub struct FollowArgs {
    /// Show only events after this room revision
    #[arg(long, alias = "after", value_name = "REVISION", default_value_t = 0)]
    pub after_revision: u64,
    #[command(flatten)]
    pub end: StopConditionArgs,
}

/// Flags that make a command stop printing events. Without these flags, the command runs until it is interrupted.
#[derive(Debug, Clone, Args)]
pub struct StopConditionArgs {
    /// Exit after this many events
    #[arg(long, alias = "count", value_parser = clap::value_parser!(u64).range(1..))]
    pub limit: Option<u64>,
    /// Exit once all existing events have been printed
    #[arg(long)]
    pub until_live: bool,
}
