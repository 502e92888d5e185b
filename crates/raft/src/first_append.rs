//! Lets a new leader learn in one round trip that a follower has the whole log.
//!
//! openraft's new leader finds the end of each follower's log by a binary search, and commits nothing until a search has
//! ended. A log of 500 entries needs eight round trips, and all writes to the group wait for them. But a follower nearly
//! always has the whole log, so the leader first offers only its last entry. If the follower accepts that entry, Raft's
//! log matching shows that the follower also has all earlier entries, and the search ends.
//!
//! The answer then acknowledges more entries than openraft asked about. A debug assertion of the pinned openraft objects
//! to that, so the workspace switches that crate's debug assertions off. openraft 0.10.2 starts its search at the end of
//! the log itself: remove this module and that setting with the upgrade.

use openraft::raft::AppendEntriesRequest;

use crate::group_log::GroupLog;
use crate::limits::MAX_APPEND_BYTES;
use crate::types::Raft;

type Request = AppendEntriesRequest<Raft>;

/// Returns an append of the log's last entry, to send in place of `probe`. Returns `None` unless `probe` stops before
/// the end of the log, and the leader has appended nothing but its first entry.
pub(crate) fn append_of_last_entry(log: &GroupLog, probe: &Request) -> Option<Request> {
    let probed = probe.entries.last()?.log_id;
    let last = log.bounds().1.filter(|last| last.index > probed.index)?;
    // A read error is left to openraft's own reads.
    let [before, last]: [_; 2] = log.read(last.index - 1, last.index + 1, MAX_APPEND_BYTES).ok()?.try_into().ok()?;
    // Check the vote after the read. A replica saves a later leader's vote before that leader can replace any entry.
    let is_own_log = log.vote().is_some_and(|saved| saved.leader_id == probe.vote.leader_id);
    let is_new_leader = before.log_id.leader_id != probe.vote.leader_id;
    (is_own_log && is_new_leader).then(|| Request {
        vote: probe.vote,
        prev_log_id: Some(before.log_id),
        entries: vec![last],
        leader_commit: probe.leader_commit,
    })
}
