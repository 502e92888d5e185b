//! Flags of `conclave room queue …`.

mod settings;

use std::time::Duration;

use clap::builder::NonEmptyStringValueParser;
use clap::{Args, Subcommand, ValueEnum};
use conclave_types::limits::{
    LEASE_RANGE_MS, MAX_GROUP_BYTES, MAX_ITEM_TIME_MS, MAX_MESSAGE_ID_BYTES, MAX_PRIORITY, MAX_REASON_BYTES,
    MAX_RECEIVE_WAIT_MS,
};
use conclave_types::{DeliveryId, ParticipantName, QueueName, RoomName};
use prost_types::Timestamp;

use super::client::{Payload, parse_key_value_pair};
use super::duration;
use super::moment::moment;
pub use settings::{Overflow, QueueState, Settings, SettingsArgs};

/// Maximum length of a media type.
const MAX_CONTENT_TYPE_BYTES: usize = 128;
/// Allowed refresh interval of `stats --follow`.
const INTERVAL_RANGE_MS: std::ops::RangeInclusive<u64> = 1_000..=60 * 60 * 1_000;

#[derive(Debug, Clone, Subcommand)]
pub enum QueueCommand {
    /// Send one item or many
    Send(Box<SendArgs>),
    /// Receive items under a lease
    Receive(ReceiveArgs),
    /// Print items as they arrive, until interrupted; they stay in the queue unless --ack is given
    Tail(TailArgs),
    /// Acknowledge deliveries
    Ack(DeliveryIdArgs),
    /// Report deliveries as failed, so that their items are retried or dead-lettered
    Nack(NackArgs),
    /// Extend or shorten the leases of deliveries
    Extend {
        #[command(flatten)]
        deliveries: DeliveryIdArgs,
        /// New lease duration from now, 1s to 12h [default: the queue's]
        #[arg(long, value_parser = duration::within(LEASE_RANGE_MS))]
        lease: Option<Duration>,
    },
    /// Remove items that are not leased
    Cancel {
        #[command(flatten)]
        target: QueueArgs,
        /// Numbers of the items, as `send` printed them
        #[arg(required = true, num_args = 1..=128, value_name = "ITEM", value_parser = clap::value_parser!(u64).range(1..))]
        items: Vec<u64>,
    },
    /// Look at items without receiving them
    Peek(PeekArgs),
    /// Find items by their content or by the cause of their failure, without receiving them
    Search(Box<SearchItemsArgs>),
    /// Count the items of a dead-letter queue, such as jobs.dead, by the cause of their failure
    Causes(QueueArgs),
    /// Show one item in any state without receiving it
    GetItem {
        #[command(flatten)]
        target: QueueArgs,
        /// Number of the item as `send` or `peek` printed it
        #[arg(value_parser = clap::value_parser!(u64).range(1..))]
        item: u64,
    },
    /// Show how many items a queue holds
    Size(QueueArgs),
    /// List the room's queues
    List { room: RoomName },
    /// Show a queue's statistics: item counts by state, rates, totals and consumers
    Stats(StatsArgs),
    /// Show a queue and its settings
    Get(QueueArgs),
    /// Create a queue; the first send or receive also creates a missing queue
    Create(Box<SettingsArgs>),
    /// Change a queue's settings; omitted settings are left unchanged
    // Require at least one setting. Override the usage line, because clap's own usage line would list every setting.
    #[command(
        mut_group("Settings", |group| group.required(true)),
        override_usage = "conclave room queue update <ROOM> <QUEUE> <OPTIONS>"
    )]
    Update(Box<SettingsArgs>),
    /// Reopen a closed or paused queue, or create it if it is missing
    Open(QueueArgs),
    /// Stop a queue from accepting and delivering items until it is opened
    Close(QueueArgs),
    /// Stop a queue from delivering items until it is resumed; it still accepts items
    Pause(QueueArgs),
    /// Let a paused or closed queue accept and deliver items again
    Resume(QueueArgs),
    /// Move all or some items of a dead-letter queue back to the queues that they came from
    Redrive {
        /// Name of the room
        room: RoomName,
        /// Queue that holds the dead letters, such as jobs.dead
        queue: QueueName,
        /// Maximum number of dead letters to move back to their source queues [default: all]
        #[arg(long, value_parser = clap::value_parser!(u64).range(1..), conflicts_with_all = ["items", "contains", "cause", "from"])]
        max: Option<u64>,
        /// Numbers of the items in the dead-letter queue [default: all]
        #[arg(value_name = "ITEM", value_parser = clap::value_parser!(u64).range(1..))]
        items: Vec<u64>,
        #[command(flatten)]
        filter: ItemFilter,
    },
    /// Move all items that are now ready for delivery to another queue
    Move(MoveArgs),
    /// Discard all items that now wait for delivery; items that are leased to a consumer are kept
    #[command(alias = "drain")]
    Purge {
        #[command(flatten)]
        target: QueueArgs,
        /// Maximum number of items to discard [default: all]
        #[arg(long, value_parser = clap::value_parser!(u64).range(1..))]
        max: Option<u64>,
    },
    /// Delete a queue that holds no items; purge it first
    Delete(QueueArgs),
}

#[derive(Debug, Clone, Args)]
pub struct QueueArgs {
    /// Name of the room
    pub room: RoomName,
    /// Name of the queue
    pub queue: QueueName,
}

#[derive(Debug, Clone, Args)]
pub struct SendArgs {
    #[command(flatten)]
    pub target: QueueArgs,
    /// Texts to send, one item each
    #[arg(value_name = "TEXT", group = "Payload")]
    pub texts: Vec<String>,
    #[command(flatten)]
    pub payload: Payload,
    /// Header to set on every item; may be repeated
    #[arg(long = "header", value_name = "KEY=VALUE", value_parser = parse_key_value_pair)]
    pub headers: Vec<(String, String)>,
    /// Media type of the items, at most 128 bytes [default: as each was given]
    #[arg(long, value_name = "TYPE", value_parser = text_parser_with_max_bytes(MAX_CONTENT_TYPE_BYTES))]
    pub content_type: Option<String>,
    /// Priority, from 0 (delivered last) to 9 (delivered first)
    #[arg(long, default_value_t = 0, value_parser = clap::value_parser!(u32).range(0..=i64::from(MAX_PRIORITY)))]
    pub priority: u32,
    /// Delay before delivery, up to 8784h (366 days)
    #[arg(long, value_parser = duration::within(0..=MAX_ITEM_TIME_MS), conflicts_with_all = ["at", "group"])]
    pub delay: Option<Duration>,
    /// Earliest delivery time, such as 2030-01-31T09:00:00Z; a past time means now
    #[arg(long, value_name = "TIME", value_parser = moment, conflicts_with = "group")]
    pub at: Option<Timestamp>,
    /// Time after which an unacknowledged item expires, 1ms to 8784h (366 days) [default: the queue's retention]
    #[arg(long, value_parser = duration::within(1..=MAX_ITEM_TIME_MS))]
    pub ttl: Option<Duration>,
    /// Make each item a job for `conclave room jobs`, and keep its result for this time, 1s to 8784h
    #[arg(long, value_name = "TIME", value_parser = duration::within(conclave_types::job::KEEP_RANGE_MS))]
    pub keep_result: Option<Duration>,
    /// Group name, at most 128 bytes; items of one group are delivered one at a time
    #[arg(long, value_parser = text_parser_with_max_bytes(MAX_GROUP_BYTES))]
    pub group: Option<String>,
    /// Deduplication id, at most 128 bytes; give one id per item. The queue skips an item if it has already seen the id
    /// within its deduplication window
    #[arg(long = "message-id", value_name = "ID", value_parser = text_parser_with_max_bytes(MAX_MESSAGE_ID_BYTES))]
    pub message_ids: Vec<String>,
    /// Fail if the queue does not exist
    #[arg(long)]
    pub no_create: bool,
}

#[derive(Debug, Clone, Args)]
pub struct ReceiveArgs {
    #[command(flatten)]
    pub target: QueueArgs,
    /// Maximum number of items to receive, 1 to 128
    #[arg(long, alias = "max-items", default_value_t = 1, value_parser = clap::value_parser!(u32).range(1..=128))]
    pub max: u32,
    /// Time to wait for the first item, up to 60s
    #[arg(long, default_value = "0s", value_parser = duration::within(0..=MAX_RECEIVE_WAIT_MS))]
    pub wait: Duration,
    /// Lease duration, 1s to 12h [default: the queue's]
    #[arg(long, value_parser = duration::within(LEASE_RANGE_MS))]
    pub lease: Option<Duration>,
    /// Consumer name that per-consumer limits and statistics use [default: the token's name]
    #[arg(long)]
    pub consumer: Option<ParticipantName>,
    /// Acknowledge the items after printing them
    #[arg(long)]
    pub ack: bool,
    /// Delete the items on receipt (at-most-once delivery); items that fail to print are lost
    #[arg(long, conflicts_with_all = ["ack", "lease"])]
    pub take: bool,
    /// Fail if the queue does not exist
    #[arg(long)]
    pub no_create: bool,
}

#[derive(Debug, Clone, Args)]
pub struct TailArgs {
    #[command(flatten)]
    pub target: QueueArgs,
    /// Receive the items and acknowledge each after printing it; otherwise items are only displayed
    #[arg(long)]
    pub ack: bool,
    /// Exit after this many items
    #[arg(long, value_parser = clap::value_parser!(u64).range(1..))]
    pub max: Option<u64>,
    /// Maximum number of items that --ack holds leased at one time, 1 to 1000
    #[arg(long, default_value_t = 64, value_parser = clap::value_parser!(u32).range(1..=1_000), requires = "ack")]
    pub window: u32,
    /// Lease duration of the items that --ack receives, 1s to 12h [default: the queue's]
    #[arg(long, value_parser = duration::within(LEASE_RANGE_MS), requires = "ack")]
    pub lease: Option<Duration>,
    /// Consumer name under which --ack receives items; --max is another name of --limit
    /// [default: one of its own; with --max the token's name]
    #[arg(long, requires = "ack")]
    pub consumer: Option<ParticipantName>,
}

#[derive(Debug, Clone, Args)]
pub struct DeliveryIdArgs {
    #[command(flatten)]
    pub target: QueueArgs,
    /// Delivery ids as `receive` printed them
    #[arg(required = true, num_args = 1..=128, value_name = "ITEM.ATTEMPT")]
    pub deliveries: Vec<DeliveryId>,
}

#[derive(Debug, Clone, Args)]
pub struct NackArgs {
    #[command(flatten)]
    pub deliveries: DeliveryIdArgs,
    /// Delay before redelivery, up to 8784h (366 days) [default: the queue's backoff]
    #[arg(long, value_parser = duration::within(0..=MAX_ITEM_TIME_MS), conflicts_with = "reject")]
    pub delay: Option<Duration>,
    /// Dead-letter the items immediately instead of retrying them
    #[arg(long)]
    pub reject: bool,
    /// Do not count the failure as an attempt, as after a rate limit; an item is spared 100 times
    #[arg(long, conflicts_with = "reject")]
    pub spare: bool,
    /// Human-readable reason, at most 256 bytes
    #[arg(long, value_parser = text_parser_with_max_bytes(MAX_REASON_BYTES))]
    pub reason: Option<String>,
}

#[derive(Debug, Clone, Args)]
pub struct PeekArgs {
    #[command(flatten)]
    pub target: QueueArgs,
    /// State of the items to show
    #[arg(long, value_enum, default_value_t = ItemStateToPeek::Ready)]
    pub state: ItemStateToPeek,
    /// Maximum number of items to show, 1 to 100000; the command fetches as many pages of items as needed
    #[arg(long, default_value_t = 100, value_parser = clap::value_parser!(u32).range(1..=100_000))]
    pub max: u32,
}

#[derive(Debug, Clone, Args)]
pub struct SearchItemsArgs {
    #[command(flatten)]
    pub peek: PeekArgs,
    /// Search the dead letters that this queue holds, newest first
    #[arg(long, conflicts_with = "state")]
    pub dead_letters: bool,
    #[command(flatten)]
    pub filter: ItemFilter,
}

// An empty value is refused, because an unset shell variable must not select every item.
#[derive(Debug, Clone, Default, PartialEq, Eq, Args)]
pub struct ItemFilter {
    /// Only items with this text in their body, a header, their group or their message id; ignores case
    #[arg(long, value_name = "TEXT", value_parser = NonEmptyStringValueParser::new())]
    pub contains: Option<String>,
    /// Only dead letters with this cause, as `causes` prints it
    #[arg(long, value_parser = NonEmptyStringValueParser::new())]
    pub cause: Option<String>,
    /// Only dead letters that came from this queue
    #[arg(long, value_name = "QUEUE", value_parser = NonEmptyStringValueParser::new())]
    pub from: Option<String>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum ItemStateToPeek {
    /// Ready to be delivered; listed in the order of delivery
    Ready,
    /// Held by receivers
    Leased,
    /// Waiting for a delay to pass
    Delayed,
    /// Held back until an earlier item with the same --group is finished
    Grouped,
}

#[derive(Debug, Clone, Args)]
pub struct StatsArgs {
    #[command(flatten)]
    pub target: QueueArgs,
    /// Refresh the statistics until interrupted
    #[arg(long)]
    pub watch: bool,
    /// Refresh interval with --follow, 1s to 1h
    #[arg(long, default_value = "2s", value_parser = duration::within(INTERVAL_RANGE_MS), requires = "watch")]
    pub interval: Duration,
}

#[derive(Debug, Clone, Args)]
pub struct MoveArgs {
    #[command(flatten)]
    pub target: QueueArgs,
    /// Destination queue in the same room; created if it is missing
    #[arg(long, value_name = "QUEUE")]
    pub to: QueueName,
    /// Maximum number of items to move [default: all]
    #[arg(long, value_parser = clap::value_parser!(u64).range(1..))]
    pub max: Option<u64>,
}

/// Returns a parser for non-empty text of at most `max_bytes`.
pub(super) fn text_parser_with_max_bytes(max_bytes: usize) -> impl Fn(&str) -> Result<String, String> + Clone {
    move |text| match text.len() {
        0 => Err("must not be empty".to_owned()),
        len if len > max_bytes => Err(format!("must be at most {max_bytes} bytes, and is {len}")),
        _ => Ok(text.to_owned()),
    }
}
