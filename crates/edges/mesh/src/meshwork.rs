//! Opens a meshwork and changes it with optimistic transactions.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::{Instant, sleep};

use crate::board::Board;
use crate::error::{Code, Error, Result};
use crate::mirror::Mirror;
use crate::names;
use crate::records::Identity;
use crate::room::Room;
use crate::transaction::{Committed, Transaction};

/// Time for which a change is retried while it conflicts with concurrent writes. Afterwards the change fails as
/// `unavailable`.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(15);
/// Increment of the backoff between attempts of a transaction. After each failed attempt, the next pause is twice the
/// previous pause plus `PAUSE_STEP`, up to `MAX_PAUSE`.
const PAUSE_STEP: Duration = Duration::from_millis(2);
const MAX_PAUSE: Duration = Duration::from_millis(100);

#[derive(Clone)]
pub(crate) struct Meshwork {
    pub room: Room,
    pub mirror: Arc<Mirror>,
}

impl Meshwork {
    /// Opens a meshwork without checking who owns it. The meshwork's board then includes every change that was
    /// acknowledged before this call.
    pub async fn open(room: Room) -> Result<(Meshwork, Identity)> {
        let opened = async {
            if !names::is_valid_name(&room.name) {
                return Err(unknown(&room.name));
            }
            let mirror = room.shared.mirrors.get(&room).await?;
            mirror.barrier(&room).await?;
            Ok((mirror.read(|board| board.identity.clone()).ok_or_else(|| unknown(&room.name))?, mirror))
        };
        match opened.await {
            Ok((identity, mirror)) => Ok((Meshwork { room, mirror }, identity)),
            Err(error) if error.code == Code::MeshworkUnknown => Err(unknown(&room.name)),
            Err(error) => Err(error),
        }
    }

    pub fn name(&self) -> &str {
        &self.room.name
    }

    pub fn read<T>(&self, read: impl FnOnce(&Board) -> T) -> T {
        self.mirror.read(read)
    }

    pub fn identity(&self) -> Result<Identity> {
        self.read(|board| board.identity.clone()).ok_or_else(|| unknown(self.name()))
    }

    /// Commits the transaction that `plan` returns. If a condition fails, updates the board and calls `plan` again.
    /// After the commit, waits until the board contains the change. Returns success even if that wait fails.
    pub async fn change<T, F>(&self, plan: impl Fn() -> F) -> Result<(T, Committed)>
    where
        F: Future<Output = Result<(Transaction, T)>>,
    {
        let deadline = Instant::now() + CHANGE_TIMEOUT;
        let mut pause = Duration::ZERO;
        while Instant::now() < deadline {
            let (transaction, result) = plan().await?;
            if let Some(committed) = transaction.commit(&self.room).await? {
                // Ignore a failure to update the board. The change is already durable, so it must be reported as a
                // success.
                let _ = self.mirror.catch_up(committed.board_revision, &self.room).await;
                return Ok((result, committed));
            }
            // Pause before the retry. Conditions treat an expired record as absent at once, but the board keeps the
            // record until the host removes it. Until then, each retry is based on the outdated board and fails again.
            sleep(pause).await;
            pause = (2 * pause + PAUSE_STEP).min(MAX_PAUSE);
            self.mirror.barrier(&self.room).await?;
        }
        Err(Error::unavailable("other agents keep changing the same records"))
    }

    /// Like [`Meshwork::change`], for a synchronous `plan` closure that reads only the board.
    pub async fn change_board<T>(&self, plan: impl Fn(&Board, &mut Transaction) -> Result<T>) -> Result<T> {
        let plan = || {
            let mut transaction = Transaction::default();
            std::future::ready(self.read(|board| plan(board, &mut transaction)).map(|result| (transaction, result)))
        };
        Ok(self.change(plan).await?.0)
    }
}

/// Returns the error for a meshwork that does not exist or belongs to another account.
pub(crate) fn unknown(name: &str) -> Error {
    let name = names::shorten(name, 64);
    Error::new(Code::MeshworkUnknown, format!("you have no meshwork {name:?}; `conclave mesh projects` lists yours"))
}
