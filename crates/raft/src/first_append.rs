//! Lets a new leader confirm in one round trip that a follower already has all entries of the leader's log.
//!
//! In openraft, a new leader finds the end of each follower's log by a binary search, and commits nothing until it has
//! finished the search for a follower. For a log of 500 entries the search takes eight round trips, and all writes to
//! the group wait for them. But a follower nearly always has the whole log, so this module makes the leader first send
//! only its last entry. If the follower accepts that entry, Raft's log matching shows that the follower also has all
//! earlier entries, and the search ends.
//!
//! When the follower accepts that last entry, its answer acknowledges more entries than openraft asked about. That
//! fails a debug assertion in the pinned openraft version, so the workspace turns off openraft's debug assertions.
//! openraft 0.10.2 starts its own search at the end of the log, which makes this module unnecessary. When upgrading to
//! that version, remove this module and turn the assertions back on.

use openraft::raft::AppendEntriesRequest;

use crate::group_log::GroupLog;
use crate::limits::MAX_APPEND_BYTES;
use crate::types::Raft;

type Request = AppendEntriesRequest<Raft>;

/// Returns an append request with only the log's last entry. The leader sends it in place of `probe`, the request with
/// which openraft searches for the end of a follower's log. Returns `None` if `probe` already includes the last entry.
/// Also returns `None` unless this leader has appended exactly one entry since its election.
pub(crate) fn append_request_with_last_entry(log: &GroupLog, probe: &Request) -> Option<Request> {
    let probed = probe.entries.last()?.log_id;
    let last = log.bounds().1.filter(|last| last.index > probed.index)?;
    // On a read error, return `None`. openraft handles such errors when it reads the log itself.
    let [before, last]: [_; 2] = log.read(last.index - 1, last.index + 1, MAX_APPEND_BYTES).ok()?.try_into().ok()?;
    // Check the vote after reading the entries. A newer leader can replace this replica's entries only after this
    // replica has saved a vote for that leader. So if the saved vote still names the leader of `probe`, the entries
    // just read are from that leader's log.
    let is_own_log = log.vote().is_some_and(|saved| saved.leader_id == probe.vote.leader_id);
    let is_new_leader = before.log_id.leader_id != probe.vote.leader_id;
    (is_own_log && is_new_leader).then(|| Request {
        vote: probe.vote,
        prev_log_id: Some(before.log_id),
        entries: vec![last],
        leader_commit: probe.leader_commit,
    })
}
