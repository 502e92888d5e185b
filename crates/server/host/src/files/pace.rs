//! Lets the embedded parts of files into a group's log slowly enough that they do not crowd out anything else.
//!
//! Parts wait here, with turns for projects, and not in the proposer's queue, where every later write would wait too.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use conclave_admission::{Budget, Turns};
use conclave_auth::Claims;
use conclave_room::{Command, Operation};
use parking_lot::Mutex;
use tokio::sync::{Semaphore, SemaphorePermit};
use tokio::time::{Instant, sleep, timeout};

use crate::faults::{Fault, OVERLOADED_RETRY};
use crate::shard::Shard;
use crate::shard::leadership::LeaderState;

/// Size from which a write of content is paced. Smaller ones share log entries like any other write.
const PACED_BYTES: usize = 32 << 10;
/// Number of parts that a group without other writes has in flight: two log entries, and the next two.
const WINDOW_PARTS: u32 = 4;
/// Time after another write during which only one part is in flight.
const YIELD_TIME: Duration = Duration::from_millis(250);
/// Rate of parts while a follower catches up: an eighth of the default rate of snapshots.
const CATCH_UP_BYTES_PER_SECOND: f64 = (4 << 20) as f64;
/// Maximum number of a lone participant's waiting parts, each of which is in memory.
const MAX_WAITING_PARTS: usize = 128;
/// Time after which a waiting part is refused, so that its client does not take the silence for a failure.
const LONGEST_WAIT: Duration = Duration::from_secs(2);

pub struct UploadPace {
    window: Semaphore,
    waiting: Budget,
    /// Its one place is for the part that gets the window next.
    next: Turns,
    /// Set by every other write, which thus needs neither a lock nor the time.
    has_other_write: AtomicBool,
    yields_until: Mutex<Instant>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Followers {
    InStep,
    CatchingUp,
}

/// Waits until `operation` may be proposed. The caller keeps the permit until the operation is applied.
pub async fn wait_for_turn<'a>(
    shard: &Shard,
    leading: &'a LeaderState,
    claims: &Claims,
    operation: &Operation,
) -> Result<Option<SemaphorePermit<'a>>, Fault> {
    let bytes = content_bytes(operation);
    if bytes < PACED_BYTES {
        return Ok(None);
    }
    let followers = if shard.group().has_follower_catching_up() { Followers::CatchingUp } else { Followers::InStep };
    let begun = Instant::now();
    let sender = (claims.project.as_str(), claims.participant.as_str());
    let turn = leading.proposer.inlet.upload_pace.turn(sender, bytes, followers).await;
    shard.instruments().file_part_wait.record_duration(begun.elapsed());
    turn.map(Some).ok_or_else(|| Fault::overloaded(OVERLOADED_RETRY))
}

fn content_bytes(operation: &Operation) -> usize {
    match operation {
        Operation::PutFile(_) | Operation::UploadPart(_) | Operation::ImportRecords(_) => operation.payload_bytes(),
        Operation::Commit(commit) => commit.writes.iter().map(content_bytes).sum(),
        _ => 0,
    }
}

fn has_priority(operation: &Operation) -> bool {
    match operation {
        Operation::CreateUpload(_) | Operation::UploadPart(_) | Operation::FinishUpload(_) => false,
        Operation::Advance(_) | Operation::AdvanceInTurns(_) => false,
        other => content_bytes(other) < PACED_BYTES,
    }
}

impl Default for UploadPace {
    fn default() -> Self {
        UploadPace {
            window: Semaphore::new(WINDOW_PARTS as usize),
            waiting: Budget::for_one(MAX_WAITING_PARTS),
            next: Turns::new(1),
            has_other_write: AtomicBool::new(false),
            yields_until: Mutex::new(Instant::now()),
        }
    }
}

impl UploadPace {
    /// Notes commands that were queued for the log.
    pub fn observe(&self, commands: &[Command]) {
        if commands.iter().any(|command| has_priority(&command.operation)) {
            self.has_other_write.store(true, Ordering::Relaxed);
        }
    }

    /// Returns `None` if too many parts are waiting.
    async fn turn(
        &self,
        (project, participant): (&str, &str),
        bytes: usize,
        followers: Followers,
    ) -> Option<SemaphorePermit<'_>> {
        let _waiting = self.waiting.share(project, participant).take(1).ok()?;
        let places = if followers == Followers::CatchingUp || self.must_yield() { WINDOW_PARTS } else { 1 };
        let acquiring = async {
            let _next = self.next.take(project).await;
            self.window.acquire_many(places).await
        };
        let turn = timeout(LONGEST_WAIT, acquiring).await.ok()?.ok()?;
        if followers == Followers::CatchingUp {
            sleep(Duration::from_secs_f64(bytes as f64 / CATCH_UP_BYTES_PER_SECOND)).await;
        }
        Some(turn)
    }

    fn must_yield(&self) -> bool {
        let mut until = self.yields_until.lock();
        if self.has_other_write.swap(false, Ordering::Relaxed) {
            *until = Instant::now() + YIELD_TIME;
        }
        Instant::now() < *until
    }
}

#[cfg(test)]
mod tests {
    use conclave_room::Origin;
    use conclave_room::operation::DeleteRoom;
    use conclave_types::{RoomNumber, RoomUid, Slot};
    use futures::future::join_all;

    use super::*;

    const PART_BYTES: usize = 256 << 10;
    const ADA: (&str, &str) = ("shop", "ada");

    /// Returns how many of ten parts get a turn if none of them is ever applied.
    async fn parts_in_flight(pace: &UploadPace) -> usize {
        join_all((0..10).map(|_| pace.turn(ADA, PART_BYTES, Followers::InStep))).await.iter().flatten().count()
    }

    #[tokio::test(start_paused = true)]
    async fn window_shrinks_to_one_part_while_the_shard_has_other_writes() {
        let pace = UploadPace::default();
        assert_eq!(parts_in_flight(&pace).await, 4);
        let other = DeleteRoom::erasing(RoomUid { slot: Slot(1), number: RoomNumber(1) });
        pace.observe(&[Command { origin: Origin::Host, operation: other.into() }]);
        assert_eq!(parts_in_flight(&pace).await, 1);
        assert_eq!(parts_in_flight(&pace).await, 4);
    }

    #[tokio::test(start_paused = true)]
    async fn part_of_a_second_project_passes_a_full_line_of_the_first() {
        let pace = UploadPace::default();
        let send = async |sender| pace.turn(sender, PART_BYTES, Followers::CatchingUp).await.is_some();
        let busy = join_all((0..2 * MAX_WAITING_PARTS).map(|_| send(ADA)));
        let quiet = async {
            sleep(Duration::from_millis(1)).await;
            timeout(LONGEST_WAIT / 4, send(("other", "bob"))).await
        };
        assert_eq!(tokio::join!(busy, quiet).1, Ok(true));
    }

    #[tokio::test(start_paused = true)]
    async fn concurrent_parts_share_one_rate_while_a_follower_catches_up() {
        let pace = UploadPace::default();
        let begun = Instant::now();
        let sent =
            join_all((0..16).map(|_| async { pace.turn(ADA, PART_BYTES, Followers::CatchingUp).await.is_some() }));
        assert_eq!(sent.await, [true; 16]);
        assert_eq!(begun.elapsed().as_secs(), 1);
    }
}
