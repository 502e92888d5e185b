//! Briefly delays a queue's lease and ack commands when a client is expected to send an item soon. The lease, the ack
//! and the send can then share one log entry.
//!
//! Consider a queue with one consumer, and a sender that makes one call at a time. Without this delay, each call leads
//! to two or three small log entries: for the send, the lease and the ack. A small entry costs as many Raft messages
//! and disk syncs as a large entry. The sender's next call also has to wait until the lease and ack entries are
//! committed.
//!
//! The proposer predicts the time of the next send from the interval between the last two sends. The prediction can
//! fail. For example, a client may send its next item only after a consumer has received the previous one, so the send
//! cannot come while the lease is delayed. The more often the prediction fails, the fewer entries the proposer delays.

use std::time::Duration;

use tokio::time::Instant;

/// Maximum time for which the leader delays a log entry so that an expected queue send can join it. The time is given
/// as a multiple of the previous entry's latency, and `MAX_WAIT` caps it. A sender needs about one such latency to
/// receive its reply and make its next call. Entries take longer on a busy host, so a busy host writes fewer of them.
const WAIT_ENTRIES: u32 = 2;
const MAX_WAIT: Duration = Duration::from_millis(50);
/// Upper limit of the backoff counter `penalty`. The leader may delay a log entry so that an expected queue send can
/// join it. If the send does not arrive, the leader proposes the next `penalty / 2` entries without delay.
const MAX_PENALTY: u32 = 128;

/// Predicts when a group's next queue send will arrive. Decides whether to delay a log entry, so that the entry can
/// include that send.
#[derive(Default)]
pub(super) struct Anticipation {
    last_send: Option<Instant>,
    next_send: Option<Instant>,
    longest_wait: Duration,
    waiting_until: Option<Instant>,
    /// Backoff counter for waits that did not pay off. The proposer sometimes delays a log entry because it expects
    /// another queue send. The counter rises if that send does not arrive, and falls more slowly if it arrives in time.
    penalty: u32,
    /// Number of upcoming log entries to propose at once, without waiting for an expected queue send to join them. The
    /// proposer backs off in this way after it has waited for a send that did not arrive.
    skipped_waits: u32,
}

impl Anticipation {
    pub(super) fn record_send_arrival(&mut self, now: Instant) {
        self.next_send = self.last_send.replace(now).map(|last| now + (now - last));
        if self.waiting_until.take().is_some() {
            self.penalty /= 2;
        }
    }

    pub(super) fn record_log_entry_proposed(&mut self) {
        self.waiting_until = None;
    }

    pub(super) fn record_log_entry_latency(&mut self, took: Duration) {
        self.longest_wait = MAX_WAIT.min(took * WAIT_ENTRIES);
    }

    /// Decides whether to delay a log entry that holds only queue leases and acks, so that an expected queue send can
    /// join it. Returns the time until which to wait, or `None` to propose the entry now.
    pub(super) fn deadline_for_expected_send(&mut self, now: Instant) -> Option<Instant> {
        match self.waiting_until {
            Some(until) if now < until => {}
            Some(_) => {
                self.waiting_until = None;
                self.penalty = MAX_PENALTY.min(4 * self.penalty + 2);
                self.skipped_waits = self.penalty / 2;
            }
            None if !self.is_next_send_expected_soon(now) => {}
            None if self.skipped_waits > 0 => self.skipped_waits -= 1,
            None => self.waiting_until = Some(now + self.longest_wait),
        }
        self.waiting_until
    }

    /// True if the predicted time of the next send is less than `longest_wait` before or after `now`.
    fn is_next_send_expected_soon(&self, now: Instant) -> bool {
        self.next_send.is_some_and(|next| next.max(now) - next.min(now) < self.longest_wait)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MS: Duration = Duration::from_millis(1);

    /// Simulates two sends that are `interval` apart. Returns the resulting state and the time at which the second
    /// send's log entry completed.
    fn state_after_two_sends(interval: Duration, entry: Duration) -> (Anticipation, Instant) {
        let (mut anticipation, first) = (Anticipation::default(), Instant::now());
        anticipation.record_send_arrival(first);
        anticipation.record_send_arrival(first + interval);
        anticipation.record_log_entry_latency(entry);
        (anticipation, first + interval + entry)
    }

    #[test]
    fn lease_command_is_delayed_when_a_send_is_expected_soon() {
        let (mut anticipation, now) = state_after_two_sends(6 * MS, 3 * MS);
        assert_eq!(anticipation.deadline_for_expected_send(now), Some(now + 6 * MS));
        assert_eq!(
            anticipation.deadline_for_expected_send(now + MS),
            Some(now + 6 * MS),
            "later commands do not extend the wait"
        );
        assert_eq!(anticipation.deadline_for_expected_send(now + 6 * MS), None);
    }

    #[test]
    fn lease_command_does_not_wait_for_the_next_send_when_sends_are_rare_or_have_stopped() {
        assert_eq!(Anticipation::default().deadline_for_expected_send(Instant::now()), None);
        let (mut rare, now) = state_after_two_sends(50 * MS, 3 * MS);
        assert_eq!(rare.deadline_for_expected_send(now), None);
        let (mut stopped, now) = state_after_two_sends(6 * MS, 3 * MS);
        assert_eq!(stopped.deadline_for_expected_send(now + 50 * MS), None);
    }

    #[test]
    fn lease_command_is_delayed_by_at_most_max_wait_even_with_a_slow_disk() {
        let (mut anticipation, now) = state_after_two_sends(1_001 * MS, 1_000 * MS);
        assert_eq!(anticipation.deadline_for_expected_send(now), Some(now + MAX_WAIT));
    }

    /// Simulates 1,000 evenly spaced queue sends, each followed by a lease command. Returns the number of lease
    /// commands that were held back so that they could share a log entry with the next send.
    fn waits(is_in_vain: impl Fn(usize) -> bool) -> usize {
        let (mut anticipation, mut now) = state_after_two_sends(3 * MS, MS);
        let mut waits = 0;
        for _ in 0..1_000 {
            if let Some(until) = anticipation.deadline_for_expected_send(now + MS / 2) {
                waits += 1;
                if is_in_vain(waits) {
                    assert_eq!(anticipation.deadline_for_expected_send(until), None);
                }
            }
            now += 3 * MS;
            anticipation.record_send_arrival(now - MS);
            anticipation.record_log_entry_proposed();
        }
        waits
    }

    #[test]
    fn lease_commands_rarely_wait_for_the_next_send_if_such_waits_often_time_out() {
        assert_eq!(waits(|_| false), 1_000);
        assert!(waits(|wait| wait % 10 == 0) > 850);
        assert!(waits(|wait| wait % 2 == 0) < 50);
        assert!(waits(|_| true) < 25);
    }
}
