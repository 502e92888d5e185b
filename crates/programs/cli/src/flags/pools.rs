//! Flags of `conclave pools …`.

use std::time::Duration;

use clap::builder::{NonEmptyStringValueParser, PossibleValuesParser};
use clap::{Args, Subcommand};
use conclave_proto::v1::PoolSettings;
use conclave_types::QueueName;
use conclave_types::limits::MAX_BACKOFF_MS;

use super::duration;

#[derive(Debug, Clone, Subcommand)]
pub enum PoolsCommand {
    /// Print the backlog, and the rooms that have waited longest
    Get {
        /// Name of the queue in each room
        queue: QueueName,
        /// A room's name, or the start of names followed by * [default: the token's rooms]
        #[arg(long, value_name = "PATTERN", value_parser = NonEmptyStringValueParser::new())]
        rooms: Option<String>,
    },
    /// Change a pool's limits and retries in all rooms of the project; other settings stay
    Configure(ConfigurePoolArgs),
    /// Print a pool's settings
    Settings {
        /// Name of the queue in each room
        queue: QueueName,
    },
    /// List the pools that have settings
    List,
    /// Remove all settings of a pool; its jobs stay
    Reset {
        /// Name of the queue in each room
        queue: QueueName,
    },
}

#[derive(Debug, Clone, Args)]
pub struct ConfigurePoolArgs {
    /// Name of the queue in each room
    pub queue: QueueName,
    /// Number of jobs that all workers together may hold
    #[arg(long, value_name = "COUNT")]
    pub concurrency: Option<u32>,
    /// The same for each group of rooms, such as Org:42 for the id Org:42/Chat_7
    #[arg(long, value_name = "COUNT")]
    pub per_group: Option<u32>,
    /// Number of jobs that may start in any second
    #[arg(long, value_name = "COUNT")]
    pub per_second: Option<u32>,
    /// Number of deliveries after which an item is dead-lettered, unless its room has set one; 0 for unlimited
    #[arg(long, value_name = "COUNT")]
    pub max_attempts: Option<u32>,
    /// Delay after an item's first failure, up to 12h, unless its room has set one
    #[arg(long, value_parser = duration::within(0..=MAX_BACKOFF_MS))]
    pub backoff: Option<Duration>,
    /// Maximum delay after a failure, up to 12h, unless the item's room has set one
    #[arg(long, value_parser = duration::within(0..=MAX_BACKOFF_MS))]
    pub max_backoff: Option<Duration>,
    /// Remove a setting; repeatable
    #[arg(long, value_name = "SETTING", value_parser = PossibleValuesParser::new(PoolSettings::FIELDS))]
    pub remove: Vec<String>,
}
