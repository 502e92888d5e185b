//! Changes a room with optimistic transactions: plan on the mirror, commit, and plan again after a conflict.

use std::time::Duration;

use conclave_client::ClientError;
use tokio::sync::{Mutex, MutexGuard, Semaphore};
use tokio::time::{Instant, sleep, timeout};

use super::{Mirror, View};
use crate::{Committed, Room, Transaction, unavailable};

/// Maximum number of writers that wait for their turn in one room at one gateway.
pub(super) const MAX_QUEUED_WRITERS: usize = 4_096;
/// Maximum time that a writer waits for its turn.
const TURN_TIMEOUT: Duration = Duration::from_secs(60);
/// Time for which a change is retried while it conflicts with other writes.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(15);
/// After each conflict, the pause is twice the previous pause plus `PAUSE_STEP`, up to `MAX_PAUSE`.
const PAUSE_STEP: Duration = Duration::from_millis(2);
const MAX_PAUSE: Duration = Duration::from_millis(100);

/// The queue of one gateway's writers of one room.
pub(super) struct Writers {
    places: Semaphore,
    turn: Mutex<()>,
}

impl Writers {
    pub fn new() -> Writers {
        Writers { places: Semaphore::new(MAX_QUEUED_WRITERS), turn: Mutex::new(()) }
    }
}

/// The right to be the gateway's only queued writer of a room. Never hold it inside a response body, which is not
/// polled while the client does not read.
pub struct Turn<'a> {
    _guard: MutexGuard<'a, ()>,
}

impl<V: View> Mirror<V> {
    /// Waits for the writer's turn, and commits the transaction that `plan` returns, as the actor of `room`. Calls
    /// `plan` again whenever a condition fails. Afterwards the view contains the change.
    pub async fn change<T, E, F>(&self, room: &Room, plan: impl FnMut() -> F) -> Result<(T, Committed), E>
    where
        F: Future<Output = Result<(Transaction, T), E>>,
        E: From<ClientError>,
    {
        let _turn = self.turn().await?;
        self.change_without_turn(room, plan).await
    }

    /// Waits until all earlier writers of this gateway have finished, so that only other gateways can cause conflicts.
    pub async fn turn(&self) -> Result<Turn<'_>, ClientError> {
        let full = |_| unavailable(format!("{MAX_QUEUED_WRITERS} writes already wait for this room"));
        let _place = self.writers.places.try_acquire().map_err(full)?;
        let late = |_| unavailable(format!("earlier writes to this room took more than {TURN_TIMEOUT:?}"));
        Ok(Turn { _guard: timeout(TURN_TIMEOUT, self.writers.turn.lock()).await.map_err(late)? })
    }

    /// Like [`Mirror::change`], for a writer that already has the turn, or that holds a finer lock.
    pub async fn change_without_turn<T, E, F>(
        &self,
        room: &Room,
        mut plan: impl FnMut() -> F,
    ) -> Result<(T, Committed), E>
    where
        F: Future<Output = Result<(Transaction, T), E>>,
        E: From<ClientError>,
    {
        let deadline = Instant::now() + CHANGE_TIMEOUT;
        let mut pause = Duration::ZERO;
        while Instant::now() < deadline {
            let planned_at = self.revision();
            let (transaction, result) = plan().await?;
            pause = (2 * pause + PAUSE_STEP).min(MAX_PAUSE);
            if let Some(committed) = Box::pin(self.attempt(room, transaction, planned_at, pause)).await? {
                return Ok((result, committed));
            }
        }
        Err(unavailable("other writers keep changing the same records").into())
    }

    /// Commits once, and brings the view up to date for the next plan. Returns `None` after a conflict.
    async fn attempt(
        &self,
        room: &Room,
        transaction: Transaction,
        planned_at: u64,
        pause: Duration,
    ) -> Result<Option<Committed>, ClientError> {
        if let Some(committed) = transaction.commit(room).await? {
            // The change is durable, so it is a success even if the view cannot follow.
            let _ = self.catch_up(committed.last_change_under(V::PREFIX)).await;
            return Ok(Some(committed));
        }
        room.actor.edge.0.instruments.conflicts.add(1);
        // Plan again as soon as the other writer's change arrives. A writer that paused or passed a barrier first would
        // lose every race against a busy gateway. No change arrives if the conflict lies outside the prefix, or if a
        // record has expired that the host has not removed yet.
        tokio::select! {
            biased;
            true = self.reaches(planned_at + 1) => {}
            () = sleep(pause) => self.barrier().await?,
        }
        Ok(None)
    }
}
