//! Finds the commit to which a revision belongs.

use conclave_types::{Revision, RoomUid, ShardId};

use crate::commit::spans::{self, StoredCommitsSummary};
use crate::keys::Keys;
use crate::state::load;
use crate::{CommitSpan, TableError, TableReads};

/// Returns the oldest stored commit whose last revision is at least `revision`. The returned commit either contains
/// `revision` or starts after it.
pub fn first_commit_ending_at_or_after(
    reads: &(impl TableReads + ?Sized),
    shard: ShardId,
    room: RoomUid,
    revision: Revision,
) -> Result<Option<CommitSpan>, TableError> {
    let keys = Keys::new(shard);
    let Some(summary) = load::<StoredCommitsSummary>(reads, &keys.commit_summary_key(room))? else { return Ok(None) };
    // The commit records up to `trimmed_to` have been deleted. Start the scan after them, to avoid reading their
    // RocksDB tombstones.
    let after = Revision(revision.0.saturating_sub(1)).max(summary.trimmed_to);
    spans::commits_ending_after_revision(reads, &keys, room, after).next().transpose()
}
