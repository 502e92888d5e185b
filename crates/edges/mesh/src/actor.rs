//! Ensures that only one editor window at a time acts as a given agent.
//!
//! The agent's `live` record names the window that may act as the agent. Every transaction of a window is conditional
//! on this record being unchanged. Once another window has taken over, the old window therefore cannot write, even if
//! its gateway has not yet seen the change.

use std::sync::Arc;
use std::time::Duration;

use serde_json::{Value, json};

use crate::board::Board;
use crate::caller::Caller;
use crate::error::{Code, Error, Result};
use crate::limits::AnswerSize;
use crate::meshwork::Meshwork;
use crate::mirror::AgentCalls;
use crate::records::{Live, PERSON, key};
use crate::room::{Stored, format_time, revision_of};
use crate::shared::Shared;
use crate::transaction::Transaction;

/// Number of times that a window renews its lease within one lease duration. With the default duration, the window
/// renews the lease once a minute.
pub(crate) const RENEWALS_PER_LEASE: u32 = 5;
/// Minimum time before an editor window rewrites its agent's `activity` record. The record shows that the window
/// recently called a tool other than `wait`.
const ACTIVITY_INTERVAL: Duration = Duration::from_secs(60);

/// An authenticated caller, together with the member that it acts as.
pub(crate) struct Actor {
    pub caller: Arc<Caller>,
    pub meshwork: Meshwork,
    /// An agent's name, or `@NAME` for a person.
    pub agent: String,
    pub size: AnswerSize,
    pub calls: Arc<AgentCalls>,
    /// The record that the room stores for the caller's editor window while that window acts as the agent. `None` for
    /// the command line, which has no window.
    pub window: Option<Live>,
}

impl Actor {
    /// Checks that the caller may act as `agent`. A guest, whose key is valid for only one agent, may omit `agent`.
    pub async fn new(caller: Arc<Caller>, meshwork: &str, agent: Option<&str>, window: Option<Live>) -> Result<Actor> {
        let meshwork = caller.open(meshwork).await?;
        let agent = match (caller.agent_assigned_to_guest(&meshwork)?, agent) {
            (Some(own), Some(named)) if own != named => {
                return Err(Error::new(Code::Forbidden, format!("this key is only for the agent {own}")));
            }
            (Some(own), _) => own,
            (None, Some(named)) => named.to_owned(),
            (None, None) => return Err(Error::invalid("agent", "is missing; the address needs ?mesh=M&agent=A")),
        };
        meshwork.read(|board| board.agent(&agent).map(drop))?;
        Ok(Actor { calls: meshwork.mirror.calls_of(&agent), caller, meshwork, agent, window, size: AnswerSize::API })
    }

    /// Acts under the caller's own name: as a person, or for a guest as the guest's agent.
    pub async fn in_person(caller: Arc<Caller>, meshwork: &str) -> Result<Actor> {
        let (meshwork, membership) = caller.open_as_member(meshwork).await?;
        let agent = caller.name_in(&meshwork, &membership)?;
        let calls = meshwork.mirror.calls_of(&agent);
        Ok(Actor { calls, caller, meshwork, agent, window: None, size: AnswerSize::API })
    }

    pub fn is_person(&self) -> bool {
        self.agent.starts_with(PERSON)
    }

    /// Checks that the actor may see the notes and messages of `agent`: a person may, and so may that agent.
    pub fn check_may_inspect(&self, agent: &str) -> Result<()> {
        if !self.is_person() && self.agent != agent {
            return Err(Error::new(Code::Forbidden, format!("this key is only for the agent {}", self.agent)));
        }
        self.meshwork.read(|board| board.agent(agent).map(drop))
    }

    pub fn window_id(&self) -> &str {
        self.window.as_ref().map_or("", |live| &live.window)
    }

    /// Returns the agent's `live` record, if that record shows that the caller's editor window is acting as this agent.
    pub fn lease_held_by_this_editor<'a>(&self, board: &'a Board) -> Option<&'a Stored<Live>> {
        board.live.get(&self.agent).filter(|live| live.value.window == self.window_id())
    }

    /// Returns the agent's `live` record, if that record shows that an editor window other than the caller's is acting
    /// as this agent.
    pub fn live_record_of_other_window<'a>(&self, board: &'a Board) -> Option<&'a Stored<Live>> {
        board.live.get(&self.agent).filter(|live| self.window.is_some() && live.value.window != self.window_id())
    }

    /// Fails if the caller is a guest whose access was revoked. Also fails if another editor window holds the agent's
    /// lease, or if the caller's window was dismissed.
    pub fn check(&self, board: &Board) -> Result<()> {
        self.require_membership(board, &mut Transaction::default())?;
        let other = self.live_record_of_other_window(board);
        let is_dismissed = board.dismissed.get(&self.agent).is_some_and(|window| window.value == self.window_id());
        if other.is_none() && !is_dismissed {
            return Ok(());
        }
        let message = format!(
            "{} is live in another window; stop, or ask your user whether to call meshcode_take_over",
            self.agent
        );
        let elsewhere = other.map_or_else(|| json!({"client": "an editor that is starting"}), describe);
        Err(Error::new(Code::AgentLiveElsewhere, message).with("elsewhere", elsewhere))
    }

    /// Makes the transaction conditional on the records by which the actor belongs to the meshwork. Fails if the
    /// meshwork was deleted, the guest was revoked, or the agent or the person was removed.
    pub fn require_membership(&self, board: &Board, transaction: &mut Transaction) -> Result<()> {
        if board.identity.is_none() {
            return Err(crate::meshwork::unknown(self.meshwork.name()));
        }
        if let Some(member) = &self.caller.member {
            transaction.require(&key::member(member), board.members.get(member).ok_or_else(Error::revoked)?.revision);
        }
        match self.agent.strip_prefix(PERSON) {
            Some(account) => {
                board.joined_at(&self.agent).ok_or_else(|| crate::meshwork::unknown(self.meshwork.name()))?;
                transaction.require(&key::person(account), revision_of(board.people.get(account)));
            }
            None => transaction.require(&key::agent(&self.agent), board.agent(&self.agent)?.revision),
        }
        Ok(())
    }

    /// Makes the transaction conditional on the calling editor window holding the agent's lease. Only the window that
    /// holds this lease may act as the agent. Takes the lease if it is free, and renews it when a renewal is due.
    pub fn guard(&self, board: &Board, transaction: &mut Transaction) -> Result<()> {
        self.check(board)?;
        self.require_membership(board, transaction)?;
        let Some(window) = &self.window else { return Ok(()) };
        transaction.require(&key::dismissed(&self.agent), revision_of(board.dismissed.get(&self.agent)));
        let shared = &self.caller.shared;
        match self.lease_held_by_this_editor(board) {
            Some(lease) if lease.age() < shared.editor_lease_duration() / RENEWALS_PER_LEASE => {
                transaction.require(&key::live(&self.agent), lease.revision);
            }
            _ => add_agent_lease_writes(shared, board, &self.agent, window, transaction),
        }
        Ok(())
    }

    /// Adds the condition that this editor window may act as the agent, like [`Actor::guard`]. Also updates the agent's
    /// `activity` record, so that the status board shows the agent as working.
    pub fn require_lease_and_record_activity(&self, board: &Board, transaction: &mut Transaction) -> Result<()> {
        self.guard(board, transaction)?;
        let is_recent = |noted: &Stored<String>| noted.value == self.window_id() && noted.age() < ACTIVITY_INTERVAL;
        if self.window.is_some() && !board.activity.get(&self.agent).is_some_and(is_recent) {
            transaction.put(&key::activity(&self.agent), &self.window_id());
        }
        Ok(())
    }
}

/// Adds writes to `transaction` that grant or renew the lease of `window`. If the agent still has claims on tasks, the
/// writes renew those claims too.
pub(crate) fn add_agent_lease_writes(
    shared: &Shared,
    board: &Board,
    agent: &str,
    window: &Live,
    transaction: &mut Transaction,
) {
    transaction.require(&key::live(agent), revision_of(board.live.get(agent)));
    transaction.put_with_ttl(&key::live(agent), window, shared.editor_lease_duration());
    if let Some(claims) = board.claims.get(agent) {
        transaction.require(&key::claims(agent), claims.revision);
        transaction.put_with_ttl(&key::claims(agent), &claims.value, shared.options.claim_ttl);
    }
}

/// Adds writes to the transaction that end the lease of the editor window that acts as `agent`. The writes also delete
/// the record of that window's `wait` call.
pub(crate) fn end_lease(agent: &str, lease: &Stored<Live>, transaction: &mut Transaction) {
    transaction.require(&key::live(agent), lease.revision);
    transaction.delete(&key::live(agent));
    transaction.delete(&key::wait(agent));
}

/// Returns JSON that names the client that currently acts as the agent, and the time when that client was last seen.
/// Other editor windows receive this JSON.
pub(crate) fn describe(lease: &Stored<Live>) -> Value {
    json!({"client": lease.value.client, "seen": format_time(lease.time)})
}
