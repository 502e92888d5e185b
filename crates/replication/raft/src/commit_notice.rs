//! Delays and batches the commit index updates that a leader sends to followers.
//!
//! openraft tells followers about each commit immediately, with an empty append if no entry is pending. That extra
//! append is wasted work, because no client waits for a follower to apply entries. A follower that learns of several
//! commits together applies the entries as one batch. If a queue item is sent, delivered and acknowledged within one
//! batch, the follower never has to store the item.
//!
//! The delay is safe, because Raft allows a leader to tell followers a commit index that is lower than its real one.
//! The cost of the delay is that a follower has a few more entries to apply when it becomes leader.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use futures::stream::{self, BoxStream};
use futures::{Stream, StreamExt};
use openraft::raft::AppendEntriesRequest;
use tokio::time::{Instant, timeout_at};

use crate::stored_log::index_after;
use crate::types::{LogId, Raft};

/// The leader stops delaying the commit index once a follower has not been told of this many commits. The number is
/// small, so that the follower has few entries to apply at once. While a follower applies entries, it answers no append
/// request.
const MAX_UNANNOUNCED_COMMITS: u64 = 8;

type Request = AppendEntriesRequest<Raft>;

/// Suspends the delay for one group, while somebody waits for its followers to apply an entry.
#[derive(Clone, Default)]
pub(crate) struct Hurry(Arc<AtomicUsize>);

pub(crate) struct HurryGuard(Hurry);

impl Hurry {
    pub(crate) fn begin(&self) -> HurryGuard {
        self.0.fetch_add(1, Ordering::Relaxed);
        HurryGuard(self.clone())
    }

    fn is_on(&self) -> bool {
        self.0.load(Ordering::Relaxed) > 0
    }
}

impl Drop for HurryGuard {
    fn drop(&mut self) {
        self.0.0.fetch_sub(1, Ordering::Relaxed);
    }
}

/// Wraps the stream of append requests to one follower, so that the follower learns of each commit about `delay` late.
///
/// The first request is passed on unchanged, because it may be a probe for the point where the leader's and the
/// follower's logs diverge. openraft sends further requests only after the first one has succeeded, so they are never
/// probes. A further request without entries only announces a commit. The wrapper may drop such a request, and let the
/// next request announce the commit.
pub(crate) fn delayed<S>(requests: S, delay: Duration, hurry: Hurry) -> BoxStream<'static, Request>
where
    S: Stream<Item = Request> + Send + 'static,
{
    let session =
        Session { requests: Box::pin(requests.fuse()), delay, hurry, is_first: true, announced: None, due: None };
    Box::pin(stream::unfold(session, async |mut session| Some((session.next().await?, session))))
}

struct Session {
    requests: BoxStream<'static, Request>,
    delay: Duration,
    hurry: Hurry,
    is_first: bool,
    /// Id of the newest log entry that was reported to the follower as committed.
    announced: Option<LogId>,
    /// Deadline for telling the follower that the commit index has advanced beyond `announced`.
    due: Option<Instant>,
}

impl Session {
    async fn next(&mut self) -> Option<Request> {
        let mut request = self.requests.next().await?;
        if std::mem::take(&mut self.is_first) || self.hurry.is_on() {
            return Some(self.announce(request));
        }
        let due = *self.due.get_or_insert_with(|| Instant::now() + self.delay);
        // An append of its own costs as much as an entry, so the notice waits the full delay for an entry to carry it.
        let alone_at = Instant::now() + self.delay;
        while request.entries.is_empty() {
            // Cancelling `next()` on timeout is safe: a request that openraft is still building stays in the stream.
            let Ok(Some(next)) = timeout_at(alone_at, self.requests.next()).await else {
                return Some(self.announce(request));
            };
            request = next;
        }
        if Instant::now() >= due || !self.can_delay_sending_commit_index(&request) {
            return Some(self.announce(request));
        }
        Some(Request { leader_commit: self.announced, ..request })
    }

    /// True if the leader may omit the new commit index from `request` and send it with a later request. Both of these
    /// conditions must hold:
    /// - The commit index that the follower knows lags by fewer than `MAX_UNANNOUNCED_COMMITS` entries.
    /// - `request` carries an uncommitted entry. When that entry commits, openraft sends the later request.
    fn can_delay_sending_commit_index(&self, request: &Request) -> bool {
        let committed_end = index_after(request.leader_commit);
        let sent_end = index_after(request.entries.last().map(|entry| entry.log_id));
        committed_end < sent_end && committed_end < index_after(self.announced) + MAX_UNANNOUNCED_COMMITS
    }

    fn announce(&mut self, request: Request) -> Request {
        self.announced = request.leader_commit;
        self.due = None;
        request
    }
}

#[cfg(test)]
mod tests {
    use futures::channel::mpsc;

    use super::*;
    use crate::types::{Entry, EntryPayload, LeaderId, Vote};

    const DELAY: Duration = Duration::from_millis(100);

    fn at(index: u64) -> LogId {
        LogId::new(LeaderId { term: 1, node_id: 1 }, index)
    }

    /// Test fixture: the leader's stream of append requests to one follower. The stream starts with one request already
    /// sent, which told the follower that entry 1 is committed.
    struct Follower {
        queue: mpsc::Sender<Request>,
        requests: BoxStream<'static, Request>,
    }

    impl Follower {
        async fn new() -> Follower {
            let (queue, requests) = mpsc::channel(8);
            let mut follower = Follower { queue, requests: delayed(requests, DELAY, Hurry::default()) };
            follower.send(None, 1);
            assert_eq!(follower.next().await, (1, Duration::ZERO), "the first request may be a probe");
            follower
        }

        fn send(&mut self, entry: Option<u64>, commit: u64) {
            let entries = entry.map(|index| Entry { log_id: at(index), payload: EntryPayload::Blank });
            let request = Request {
                vote: Vote::new_committed(1, 1),
                prev_log_id: None,
                entries: entries.into_iter().collect(),
                leader_commit: Some(at(commit)),
            };
            self.queue.try_send(request).unwrap();
        }

        /// Returns the commit index of the next request, and how long that request took to arrive.
        async fn next(&mut self) -> (u64, Duration) {
            let begun = Instant::now();
            let request = self.requests.next().await.unwrap();
            (request.leader_commit.unwrap().index, begun.elapsed())
        }
    }

    #[tokio::test(start_paused = true)]
    async fn leader_delays_appends_that_only_update_the_commit_index_but_sends_entries_at_once() {
        let mut follower = Follower::new().await;
        for entry in 2..5 {
            follower.send(Some(entry), entry - 1);
            assert_eq!(follower.next().await, (1, Duration::ZERO));
            follower.send(None, entry);
        }
        assert_eq!(follower.next().await, (4, DELAY));
    }

    #[tokio::test(start_paused = true)]
    async fn append_carries_the_new_commit_index_once_the_delay_has_passed() {
        let mut follower = Follower::new().await;
        follower.send(Some(3), 2);
        assert_eq!(follower.next().await.0, 1);
        tokio::time::advance(DELAY).await;
        follower.send(Some(4), 3);
        assert_eq!(follower.next().await, (3, Duration::ZERO));
    }

    #[tokio::test(start_paused = true)]
    async fn commit_index_is_sent_without_delay_once_the_follower_is_unaware_of_many_commits() {
        let mut follower = Follower::new().await;
        follower.send(Some(20), MAX_UNANNOUNCED_COMMITS);
        assert_eq!(follower.next().await.0, 1);
        follower.send(Some(21), 1 + MAX_UNANNOUNCED_COMMITS);
        assert_eq!(follower.next().await, (1 + MAX_UNANNOUNCED_COMMITS, Duration::ZERO));
    }

    #[tokio::test(start_paused = true)]
    async fn commit_index_is_sent_without_delay_if_the_append_has_only_committed_entries() {
        let mut follower = Follower::new().await;
        follower.send(Some(2), 2);
        assert_eq!(follower.next().await, (2, Duration::ZERO));
    }

    #[tokio::test(start_paused = true)]
    async fn delayed_commit_index_is_sent_at_once_when_the_replication_stream_ends() {
        let mut follower = Follower::new().await;
        follower.send(None, 2);
        follower.queue.close_channel();
        assert_eq!(follower.next().await, (2, Duration::ZERO));
        assert!(follower.requests.next().await.is_none());
    }
}
