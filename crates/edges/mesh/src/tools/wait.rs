//! Implements the agent tool `wait`. The tool confirms that the agent has received its earlier messages, and blocks
//! until there are new ones.
//!
//! The messages that a `wait` returns stay unconfirmed until a later `wait` confirms them. No message is therefore lost
//! if a `wait` is interrupted or its answer does not arrive. A blocked `wait` needs no stream and no Tokio task of its
//! own.

use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, SystemTime};

use serde_json::json;
use tokio::time::{Instant, sleep_until};

use super::{Answer, Arguments, fields, messages, parts, tasks};
use crate::actor::Actor;
use crate::board::{Board, Delivery, Reader};
use crate::error::{Code, Error, Result};
use crate::names::random_id;
use crate::records::{Wait, key};
use crate::room::revision_of;
use crate::session::CallIds;
use crate::transaction::Transaction;

/// Time for which the stored record of a `wait` call outlives the call's deadline. The gateway normally deletes the
/// record itself, but cannot if it dies, for example.
const RECORD_GRACE: Duration = Duration::from_secs(30);

/// The reason why a waiting call was woken.
enum Woken {
    /// The wait can be answered, because messages have arrived or its time is over.
    ToAnswer,
    /// The agent has begun a newer `wait` call, or the client cancelled this call.
    Superseded,
    /// The wait was interrupted, and the client should call again. The gateway is stopping, the calling editor has lost
    /// its lease to act as the agent, or the caller's key could not be checked.
    Interrupted,
}

/// The next step of a call, once its commit is applied.
enum Step {
    Answer(Answer),
    /// The call blocks, for at most this long.
    Block(Duration),
    Superseded,
    /// The call would block, but the gateway is stopping.
    Interrupted,
}

/// A running call of the `wait` tool. The room stores a `Wait` record for the call, and dropping this value deletes
/// that record.
struct Waiting {
    actor: Arc<Actor>,
    record: Wait,
    after: Option<u64>,
    /// The header `Conclave-Call`.
    call: Option<String>,
    /// True if the room's state may contain `record`, so that dropping this value must delete the record.
    is_recorded: bool,
}

pub(crate) async fn wait(actor: &Arc<Actor>, after: Option<u64>, duration: Duration, ids: CallIds) -> Result<Answer> {
    // Refuse an `after` that is above the revision of the board. Skip the check if that revision is 0, which means that
    // the board is being reloaded.
    if (1..after.unwrap_or(0)).contains(&actor.meshwork.mirror.revision()) {
        return Err(Error::invalid("after", "is higher than any message's id; pass the `after` of the last answer"));
    }
    let _permit = actor.caller.begin_waiting()?;
    let key_lasts = actor.caller.verified.expires.and_then(|end| SystemTime::try_from(end).ok());
    let key_lasts = key_lasts.map(|end| end.duration_since(actor.caller.shared.edge.now()).unwrap_or_default());
    let duration = duration.min(key_lasts.unwrap_or(duration));
    let began = Instant::now();

    let mut waiting = Waiting::new(actor, after, ids);
    let begun = Box::pin(waiting.answer_or_register_wait(duration)).await?;
    let answer = match begun {
        Step::Answer(answer) => answer,
        Step::Superseded => waiting.answer_without_messages(true),
        Step::Interrupted => return Ok(waiting.answer_without_messages(false)),
        Step::Block(duration) => match waiting.block(began + duration).await? {
            Woken::ToAnswer => Box::pin(waiting.finish()).await?,
            Woken::Superseded => waiting.answer_without_messages(true),
            Woken::Interrupted => return Ok(waiting.answer_without_messages(false)),
        },
    };
    waiting.is_recorded = false;
    Ok(answer)
}

impl Waiting {
    fn new(actor: &Arc<Actor>, after: Option<u64>, ids: CallIds) -> Waiting {
        actor.calls.waits.fetch_add(1, Ordering::Relaxed);
        let record = Wait { id: random_id(), window: actor.window_id().to_owned(), request: ids.request };
        Waiting { actor: actor.clone(), record, after, call: ids.call, is_recorded: true }
    }

    fn reader(&self) -> Reader<'_> {
        let Actor { agent, size, .. } = &*self.actor;
        let call = self.call.as_deref();
        Reader { agent, window: &self.record.window, after: self.after, call, max_bytes: size.bytes }
    }

    fn is_agents_newest_wait_call(&self, board: &Board) -> bool {
        board.waits.get(&self.actor.agent).is_some_and(|wait| wait.value.id == self.record.id)
    }

    /// Confirms that the agent has received its messages up to id `after`. Returns an answer if there are messages to
    /// deliver or `duration` is zero. Otherwise stores a record that the agent is waiting. Either
    /// way, any earlier `wait` call of the agent that is still open ends.
    async fn answer_or_register_wait(&self, duration: Duration) -> Result<Step> {
        let meshwork = &self.actor.meshwork;
        let attempt = || self.plan(duration, false);
        let (step, committed) = meshwork.change(attempt).await?;
        if matches!(step, Step::Block(_)) {
            // Wait until the board includes the record of this `wait` call. Without that record, `block` would conclude
            // that a newer call has replaced this one.
            let caught_up = meshwork.mirror.catch_up(committed.board_revision).await;
            // Others may already see the agent waiting, so the call ends as a blocked one does.
            if self.actor.caller.shared.edge.closing().is_cancelled() {
                return Ok(Step::Interrupted);
            }
            caught_up?;
        }
        Ok(step)
    }

    async fn finish(&self) -> Result<Answer> {
        self.actor.caller.check_key().await?;
        match self.actor.meshwork.change(|| self.plan(Duration::ZERO, true)).await?.0 {
            Step::Answer(answer) => Ok(answer),
            Step::Block(_) | Step::Superseded | Step::Interrupted => Ok(self.answer_without_messages(true)),
        }
    }

    /// Builds the commit that a call makes before it blocks, or after it has blocked (`has_blocked`).
    async fn plan(&self, duration: Duration, has_blocked: bool) -> Result<(Transaction, Step)> {
        let Actor { meshwork, agent, size, .. } = &*self.actor;
        let mut transaction = Transaction::default();
        let planned = meshwork.read(|board| {
            self.actor.check(board)?;
            if has_blocked && !self.is_agents_newest_wait_call(board) {
                return Ok(None);
            }
            self.actor.guard(board, &mut transaction)?;
            let delivery = board.delivery(&self.reader());
            let duration = duration.min(delivery.pause.unwrap_or(duration));
            let inbox = if duration.is_zero() { &delivery.answered } else { &delivery.before };
            let stored = board.inboxes.get(agent);
            transaction.require(&key::inbox(agent), revision_of(stored));
            if stored.is_none_or(|stored| stored.value != *inbox) {
                transaction.put(&key::inbox(agent), inbox);
            }
            if !duration.is_zero() {
                transaction.put_with_ttl(&key::wait(agent), &self.record, duration + RECORD_GRACE);
                return Ok(Some((Step::Block(duration), delivery)));
            }
            if let Some(wait) = board.waits.get(agent) {
                transaction.require(&key::wait(agent), wait.revision);
                transaction.delete(&key::wait(agent));
            }
            Ok::<_, Error>(Some((Step::Answer(self.describe(board, &delivery)), delivery)))
        })?;
        let Some((mut step, delivery)) = planned else { return Ok((transaction, Step::Superseded)) };
        if let Step::Answer(answer) = &mut step {
            let messages = messages::load(meshwork, &delivery.page, delivery.before.given).await?;
            answer.insert("messages".into(), messages.into());
            parts::split_long_texts(*size, "wait", &Arguments::default(), answer);
        }
        Ok((transaction, step))
    }

    /// Returns all fields of the answer except the messages.
    fn describe(&self, board: &Board, delivery: &Delivery) -> Answer {
        let (agent, page) = (&self.actor.agent, &delivery.page);
        let has_news = delivery.is_due() || (self.after.is_some() && !page.letters.is_empty());
        fields(json!({
            "after": delivery.after,
            "timed_out": !has_news,
            "more": (page.more || page.skips).then_some(true),
            "open_tasks": Some(board.offered_tasks(agent)).filter(|count| *count > 0),
            "missed": board.has_missed_broadcasts(agent, delivery.before.confirmed).then_some(true),
            "held": board.is_holding().then_some(true),
            "your_tasks": tasks::held_by(board, agent),
            "hint": delivery.has_inherited_tasks.then_some(tasks::HOLDING_HINT),
        }))
    }

    async fn block(&self, deadline: Instant) -> Result<Woken> {
        let Actor { caller, meshwork, calls, .. } = &*self.actor;
        let mut key_ends = pin!(caller.key_ends());
        let mut time_is_over = pin!(sleep_until(deadline));
        loop {
            let changed = calls.changed.notified();
            if let Some(woken) = meshwork.read(|board| self.look(board))? {
                return Ok(woken);
            }
            tokio::select! {
                () = changed => {}
                () = &mut time_is_over => return Ok(Woken::ToAnswer),
                () = caller.shared.edge.closing().cancelled() => return Ok(Woken::Interrupted),
                error = &mut key_ends => {
                    return if error.code == Code::Revoked { Err(error) } else { Ok(Woken::Interrupted) };
                }
            }
        }
    }

    fn look(&self, board: &Board) -> Result<Option<Woken>> {
        self.actor.check(board)?;
        Ok(if self.actor.lease_held_by_this_editor(board).is_none() {
            Some(Woken::Interrupted)
        } else if !self.is_agents_newest_wait_call(board) {
            Some(Woken::Superseded)
        } else {
            board.delivery(&self.reader()).is_due().then_some(Woken::ToAnswer)
        })
    }

    fn answer_without_messages(&self, superseded: bool) -> Answer {
        let after = self.actor.meshwork.read(|board| board.position(&self.reader()));
        let flag = superseded.then_some(true);
        fields(json!({"messages": [], "after": after, "timed_out": !superseded, "superseded": flag}))
    }
}

impl Drop for Waiting {
    fn drop(&mut self) {
        self.actor.calls.waits.fetch_sub(1, Ordering::Relaxed);
        // A blocked `wait` call has a record that shows the agent as waiting. Do not delete it while the gateway
        // is stopping: the agent's next `wait` call replaces it.
        if !self.is_recorded || self.actor.caller.shared.edge.closing().is_cancelled() {
            return;
        }
        let Ok(runtime) = tokio::runtime::Handle::try_current() else { return };
        let (room, key) = (self.actor.meshwork.room.clone(), key::wait(&self.actor.agent));
        let id = std::mem::take(&mut self.record.id);
        // Delete the stored record that says that the agent is waiting, and ignore failures. A leftover record only
        // makes the agent's status show "waiting" for too long.
        runtime.spawn(async move {
            let wait = room.get::<Wait>(&key).await.ok()?.filter(|wait| wait.value.id == id)?;
            let mut transaction = Transaction::default();
            transaction.require(&key, wait.revision);
            transaction.delete(&key);
            transaction.commit(&room).await.ok()
        });
    }
}
