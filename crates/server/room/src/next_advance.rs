//! Decides when a shard's leader proposes the next `Advance` command, which fires the timers that are due.
//!
//! Each `Advance` may cost a log entry and a disk sync on every replica. Most timers must fire on time, because
//! participants see their effect. A cleanup timer only deletes records that were kept for retries or for transfers of
//! files, so it can wait and share one `Advance` with later timers. Otherwise each call would cause a second log entry
//! when its record expires.
//!
//! Only the leader chooses the time, and all replicas apply the resulting `Advance` alike. Hosts of different versions
//! may therefore choose different times.

use conclave_types::{ShardId, Timestamp};

use crate::keys::{Due, Keys, QueueTimer};
use crate::state::ShardHeader;
use crate::{TableError, TableReads};

/// Longest time for which a cleanup timer waits after its deadline.
pub(crate) const CLEANUP_DELAY_MS: u64 = 1_000;
/// Maximum number of timers that [`next_advance`] reads. The limit bounds the cost of that read.
pub(crate) const MAX_TIMERS_READ: usize = 128;

/// Returns the time on the shard's clock at which the leader must propose an `Advance` command, or `None` if the shard
/// has no timer. If the outcome of that command reports that due timers remain, the leader must propose another one at
/// once.
///
/// The result stays valid until a timer is added or removed whose deadline is no later than the result.
pub fn next_advance(shard: ShardId, reads: &(impl TableReads + ?Sized)) -> Result<Option<Timestamp>, TableError> {
    let keys = Keys::new(shard);
    let from = keys.lowest_timer_key_for_deadline(ShardHeader::load(reads, &keys)?.due_from);
    let mut latest = None;
    for (read, pair) in (1..).zip(reads.scan(&from, &keys.timer_index_end_key())) {
        let (deadline, due) = keys.parse_timer_key(&pair?.0)?;
        let latest = *latest.get_or_insert(deadline.plus_ms(CLEANUP_DELAY_MS));
        if !is_cleanup(&due) || deadline >= latest || read == MAX_TIMERS_READ {
            return Ok(Some(deadline.min(latest)));
        }
    }
    Ok(latest)
}

/// Returns the deadline if writing or deleting `key` adds or removes a timer.
pub fn timer_deadline(shard: ShardId, key: &[u8]) -> Option<Timestamp> {
    Keys::new(shard).timer_deadline(key)
}

fn is_cleanup(due: &Due) -> bool {
    matches!(
        due,
        Due::Request(_)
            | Due::Content(..)
            | Due::Job(..)
            | Due::Pieces(..)
            | Due::Queue(QueueTimer::Acked | QueueTimer::Deduplication, ..)
    )
}
