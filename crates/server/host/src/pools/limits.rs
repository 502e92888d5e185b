//! Holds a pool to its limits on all hosts together. A pool without limits uses none of this.
//!
//! A host leases an item of a limited pool only with a *permit*. The pool's [`keeper`] grants them from its [`ledger`].
//! It runs on the leader of the pool's *home* shard, and stores nothing. Each host counts its leases and
//! [`permits`], and reports them over one [`link`].
//!
//! The ledger never shows less than the truth:
//!
//! - A permit counts from its grant until its host reports it, together with the leases that it has brought.
//! - The last report of a shard counts until a leader of that shard replaces it.
//! - A new keeper grants nothing until every shard has reported.
//! - A host confirms that it leads a shard after it has reached the keeper. The keeper confirms its own leadership
//!   before it accepts that shard. So no deposed leader informs a new keeper, and no deposed keeper serves a new leader.

pub mod keeper;
mod ledger;
pub mod link;
pub mod permits;

use conclave_types::{ProjectId, QueueName, ShardId};

/// Limit on a message between a host and a keeper. A first report has some 70 bytes for each room with work.
pub const MAX_MESSAGE_BYTES: usize = 256 << 20;

/// A limit that the pool does not have is [`Limits::NONE`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Limits {
    pub concurrency: u64,
    pub per_group: u64,
    pub per_second: u64,
}

impl Limits {
    pub const NONE: u64 = u64::MAX;
}

/// All releases must choose the same shard, or a pool would have two keepers during an upgrade.
fn home(project: &ProjectId, queue: &QueueName, shard_count: u16) -> ShardId {
    let hash = crc32c::crc32c(format!("{project}/{queue}").as_bytes());
    ShardId((hash % u32::from(shard_count)) as u16)
}
