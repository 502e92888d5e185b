//! Makes clients that read a key in order to update it take turns, first come, first served.
//!
//! Without turns, all competing clients read the same revision. One conditional write succeeds, and all other clients
//! must start again. The winning client gets its response first, so it tends to win the next round too.
//!
//! With turns, the leader answers one client's read, and holds back the next client's read until the entry has changed.
//! A turn is not a lock: it delays only other reads that set `for_update`, and exists only in the leader's memory.
//! Correctness does not depend on turns, only on the condition of each write.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use conclave_types::{EntryKey, RoomUid};
use parking_lot::Mutex;
use tokio::sync::{Semaphore, watch};
use tokio::time::{Instant, timeout, timeout_at};

/// Time that a client gets to write a key after reading it, before the next waiting client's read is answered. The time
/// covers the client's round trip and one commit.
const TURN: Duration = Duration::from_millis(100);
/// Maximum time that a read with `for_update` waits for the earlier readers of its key to write. After this time the
/// leader answers the read anyway, so clients that never write cannot block other clients.
const MAX_WAIT: Duration = Duration::from_secs(1);
/// Minimum number of tracked keys at which a cleanup runs. A cleanup forgets each key that no client is currently
/// updating or waiting to update.
const MIN_KEYS_TO_SWEEP: usize = 64;

/// Makes the clients that want to read and then update the same state key do so one at a time. Each key has its own
/// queue of waiting clients.
#[derive(Default)]
pub struct Turns(Mutex<Keys>);

#[derive(Default)]
struct Keys {
    lines: HashMap<(RoomUid, EntryKey), Arc<Line>>,
    /// Number of keys that remained in `lines` after the last cleanup.
    left_by_sweep: usize,
}

/// The clients that wait to read one key with `for_update`. The leader answers them one at a time, so that each has
/// time (its turn) to write the key.
struct Line {
    /// Semaphore with one permit, held by the client at the front of the queue. The other clients get the permit in
    /// order of arrival.
    front: Semaphore,
    /// Time at which the current client's turn to read and update the key expires. `None` if the turn has ended early
    /// or no client has had a turn.
    turn_ends: watch::Sender<Option<Instant>>,
}

impl Turns {
    /// Waits until each client that asked earlier has had its chance to read and update this key. Clients that ask
    /// later then wait for the caller.
    pub async fn wait_for_turn_to_update_key(&self, room: RoomUid, key: &EntryKey) {
        let line = self.line(room, key);
        let _ = timeout(MAX_WAIT, line.wait_for_current_turn_then_start_next()).await;
    }

    /// Ends the current turn on a key, because the key's entry has changed. Clients that read a key in order to update
    /// it take turns. A change means that the current client has made its write, or that another write has made its
    /// read outdated.
    pub fn release_key_after_entry_change(&self, room: RoomUid, key: &EntryKey) {
        let keys = self.0.lock();
        if !keys.lines.is_empty()
            && let Some(line) = keys.lines.get(&(room, key.clone()))
        {
            line.turn_ends.send_replace(None);
        }
    }

    fn line(&self, room: RoomUid, key: &EntryKey) -> Arc<Line> {
        let mut keys = self.0.lock();
        // Remove idle keys whenever the map has doubled since the last cleanup. The amortized cost per call is
        // constant.
        if keys.lines.len() >= MIN_KEYS_TO_SWEEP.max(2 * keys.left_by_sweep) {
            let now = Instant::now();
            keys.lines.retain(|_, line| Arc::strong_count(line) > 1 || *line.turn_ends.borrow() > Some(now));
            keys.left_by_sweep = keys.lines.len();
        }
        let new = || Arc::new(Line { front: Semaphore::new(1), turn_ends: watch::Sender::new(None) });
        keys.lines.entry((room, key.clone())).or_insert_with(new).clone()
    }
}

impl Line {
    async fn wait_for_current_turn_then_start_next(&self) {
        let _front = self.front.acquire().await;
        let mut turn_ends = self.turn_ends.subscribe();
        let current = *turn_ends.borrow();
        if let Some(deadline) = current {
            let _ = timeout_at(deadline, turn_ends.wait_for(Option::is_none)).await;
        }
        self.turn_ends.send_replace(Some(Instant::now() + TURN));
    }
}

#[cfg(test)]
mod tests {
    use conclave_types::{RoomNumber, Slot};
    use futures::future::join_all;
    use futures::{FutureExt, poll};

    use super::*;

    const ROOM: RoomUid = RoomUid { slot: Slot(1), number: RoomNumber(1) };

    fn key(text: &str) -> EntryKey {
        text.parse().expect("a key")
    }

    #[tokio::test(start_paused = true)]
    async fn each_write_to_a_key_wakes_the_reader_that_has_waited_longest_to_update_that_key() {
        let (turns, counter) = (Turns::default(), key("counter"));
        turns.wait_for_turn_to_update_key(ROOM, &counter).await;
        let mut second = Box::pin(turns.wait_for_turn_to_update_key(ROOM, &counter));
        let mut third = Box::pin(turns.wait_for_turn_to_update_key(ROOM, &counter));
        assert!(poll!(&mut second).is_pending() && poll!(&mut third).is_pending());
        assert!(turns.wait_for_turn_to_update_key(ROOM, &key("other")).now_or_never().is_some());

        turns.release_key_after_entry_change(ROOM, &key("other"));
        assert!(poll!(&mut second).is_pending());
        turns.release_key_after_entry_change(ROOM, &counter);
        assert!(poll!(&mut third).is_pending() && poll!(&mut second).is_ready() && poll!(&mut third).is_pending());
        turns.release_key_after_entry_change(ROOM, &counter);
        assert!(poll!(&mut third).is_ready());
    }

    #[tokio::test(start_paused = true)]
    async fn for_update_readers_that_never_write_delay_other_readers_by_at_most_max_wait() {
        let (turns, counter, start) = (Turns::default(), key("counter"), Instant::now());
        let waits =
            join_all((0..50).map(|_| turns.wait_for_turn_to_update_key(ROOM, &counter).map(|()| start.elapsed())))
                .await;
        assert_eq!(waits[..3], [Duration::ZERO, TURN, 2 * TURN]);
        assert_eq!(waits.last(), Some(&MAX_WAIT));
    }

    #[tokio::test(start_paused = true)]
    async fn key_is_no_longer_tracked_once_no_client_waits_to_update_it() {
        let turns = Turns::default();
        for number in 0..1_000 {
            turns.wait_for_turn_to_update_key(ROOM, &key(&number.to_string())).await;
            tokio::time::advance(TURN).await;
        }
        assert!(turns.0.lock().lines.len() <= MIN_KEYS_TO_SWEEP);
    }
}
