//! Queue settings flags, shared by `create` and `update`.

use std::time::Duration;

use clap::{Args, ValueEnum};
use conclave_types::QueueName;
use conclave_types::limits::{
    LEASE_RANGE_MS, MAX_BACKOFF_MS, MAX_DEDUPLICATION_WINDOW_MS, MAX_IN_FLIGHT_RANGE, MAX_ITEM_TIME_MS,
    MAX_MAX_ATTEMPTS, MAX_MAX_ITEMS, MAX_QUEUE_BYTES,
};

use super::QueueArgs;
use crate::flags::duration;

#[derive(Debug, Clone, Args)]
pub struct SettingsArgs {
    #[command(flatten)]
    pub target: QueueArgs,
    #[command(flatten)]
    pub settings: Settings,
}

/// Values in brackets are the defaults for a new queue.
#[derive(Debug, Clone, Default, Args)]
pub struct Settings {
    /// Whether the queue accepts and delivers items [new queue: active]
    #[arg(long, value_enum)]
    pub state: Option<QueueState>,
    /// Lease duration for consumers that do not request one, 1s to 12h [new queue: 30s]
    #[arg(long, value_parser = duration::within(LEASE_RANGE_MS))]
    pub lease: Option<Duration>,
    /// Number of deliveries after which an item is dead-lettered, up to 1000; 0 for unlimited [new queue: 10]
    #[arg(long, value_name = "COUNT", value_parser = clap::value_parser!(u32).range(0..=i64::from(MAX_MAX_ATTEMPTS)))]
    pub max_attempts: Option<u32>,
    /// Delay before an item is redelivered after its first failure, up to 12h; the delay doubles after each further
    /// failure [new queue: 0s]
    #[arg(long, value_parser = duration::within(0..=MAX_BACKOFF_MS))]
    pub backoff: Option<Duration>,
    /// Maximum delay before a failed item is redelivered, up to 12h [new queue: 1m]
    #[arg(long, value_parser = duration::within(0..=MAX_BACKOFF_MS))]
    pub max_backoff: Option<Duration>,
    /// Time for which the queue remembers each --message-id to skip duplicates, up to 168h (7 days); 0s disables
    /// deduplication [new queue: 5m]
    #[arg(long, value_name = "DURATION", value_parser = duration::within(0..=MAX_DEDUPLICATION_WINDOW_MS))]
    pub deduplication_window: Option<Duration>,
    /// Maximum number of items in any state, 1 to 100000000 [new queue: 10000000]
    #[arg(long, value_name = "COUNT", value_parser = clap::value_parser!(u64).range(1..=MAX_MAX_ITEMS))]
    pub max_items: Option<u64>,
    /// Maximum total size of all items, up to 1 TiB; 0 for no limit [new queue: 0]
    #[arg(long, value_name = "BYTES", value_parser = clap::value_parser!(u64).range(0..=MAX_QUEUE_BYTES))]
    pub max_bytes: Option<u64>,
    /// Policy for a send that would exceed the queue's size limits [new queue: reject]
    #[arg(long, value_enum)]
    pub overflow: Option<Overflow>,
    /// Time to live of items sent from now on, up to 8784h (366 days); 0s for no limit [new queue: 0s]
    #[arg(long, value_parser = duration::within(0..=MAX_ITEM_TIME_MS))]
    pub retention: Option<Duration>,
    /// Maximum number of deliveries leased at once, 1 to 10000 [new queue: 1000]
    #[arg(long, value_name = "COUNT", value_parser = in_flight_limit_parser(*MAX_IN_FLIGHT_RANGE.start()))]
    pub max_in_flight: Option<u32>,
    /// Maximum number of deliveries leased to one consumer, up to 10000; 0 for no per-consumer limit [new queue: 0]
    #[arg(long, value_name = "COUNT", value_parser = in_flight_limit_parser(0))]
    pub max_in_flight_per_consumer: Option<u32>,
    /// Queue in the same room that receives the dead letters; '' selects the default name, which is the queue's name
    /// plus .dead, such as jobs.dead [new queue: '']
    #[arg(long, value_name = "QUEUE", value_parser = parse_optional_queue_name)]
    pub dead_letter_queue: Option<String>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum QueueState {
    /// Accepts and delivers items
    Active,
    /// Accepts items but delivers none
    Paused,
    /// Neither accepts nor delivers items
    Closed,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Overflow {
    /// Reject the send
    Reject,
    /// Drop the oldest waiting items of the lowest priority
    DropOldest,
}

fn in_flight_limit_parser(least: u32) -> clap::builder::RangedI64ValueParser<u32> {
    clap::value_parser!(u32).range(i64::from(least)..=i64::from(*MAX_IN_FLIGHT_RANGE.end()))
}

fn parse_optional_queue_name(text: &str) -> Result<String, String> {
    if !text.is_empty() {
        text.parse::<QueueName>().map_err(|error| error.to_string())?;
    }
    Ok(text.to_owned())
}
