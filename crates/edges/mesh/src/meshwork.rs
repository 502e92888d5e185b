//! Opens a meshwork and changes it with optimistic transactions.

use std::sync::Arc;

use crate::board::Board;
use crate::error::{Code, Error, Result};
use crate::mirror::Mirror;
use crate::names;
use crate::records::{BOARD, Identity};
use crate::room::Room;
use crate::transaction::{Committed, Transaction};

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
            let mirror = room.shared.mirrors.get(&room).await?.ok_or_else(|| unknown(&room.name))?;
            let _ = mirror.shared.set(room.shared.clone());
            mirror.barrier().await?;
            check_complete(&mirror)?;
            Ok((mirror.read(|view| view.board.identity.clone()).ok_or_else(|| unknown(&room.name))?, mirror))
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
        self.mirror.read(|view| read(&view.board))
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
        let mut has_planned = false;
        let attempt = || {
            let is_retry = std::mem::replace(&mut has_planned, true);
            let plan = &plan;
            async move {
                // A plan also reads records from the host, and compares them with the board.
                if is_retry {
                    self.mirror.barrier().await?;
                }
                check_complete(&self.mirror)?;
                let (transaction, result) = plan().await?;
                let has_post = transaction.has_post();
                Ok::<_, Error>((transaction.into_ordered(), (result, has_post)))
            }
        };
        // Each agent has a lock of its own, so that agents write side by side.
        let ((result, has_post), committed) = self.mirror.change_without_turn(&self.room, attempt).await?;
        let posted = has_post.then_some(committed.response.first_revision);
        Ok((result, Committed { posted, board_revision: committed.last_change_under(BOARD) }))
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

fn check_complete(mirror: &Mirror) -> Result<()> {
    match mirror.is_complete() {
        true => Ok(()),
        false => Err(Error::unavailable(
            "the meshwork does not fit into this gateway's memory (gateway.mirror_mib and memory_mib)",
        )),
    }
}

/// Returns the error for a meshwork that does not exist or belongs to another account.
pub(crate) fn unknown(name: &str) -> Error {
    let name = names::shorten(name, 64);
    Error::new(Code::MeshworkUnknown, format!("you have no meshwork {name:?}; `conclave mesh projects` lists yours"))
}
