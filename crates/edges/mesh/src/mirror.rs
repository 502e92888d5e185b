//! Mirrors a meshwork's [`Board`], and wakes only the agents that a change concerns.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::AtomicUsize;

use conclave_edge::{Change, View};
use parking_lot::Mutex;
use tokio::sync::{Notify, Semaphore, SetOnce};

use crate::board::{Affected, Board};
use crate::limits::MAX_EVENT_STREAMS;
use crate::records::{BOARD, IDENTITY};
use crate::room::Room;
use crate::shared::Shared;
use crate::upkeep::{self, UnwrittenToolCalls};

pub(crate) type Mirror = conclave_edge::Mirror<BoardView>;

#[derive(Default)]
pub(crate) struct BoardView {
    pub board: Board,
    /// The agents to wake at the end of the present commit.
    affected: Vec<Affected>,
    /// True once a record was omitted. The board then takes no further change, because an agent that confirmed a later
    /// message would lose an omitted one.
    is_frozen: bool,
    /// True if the present commit ends claims, closes a task or removes a member.
    outdates_tasks: bool,
}

/// The state that the calls of one meshwork share at this gateway.
pub(crate) struct TeamCalls {
    /// Set by the first call, for the upkeep.
    pub shared: SetOnce<Arc<Shared>>,
    calls_by_agent: Mutex<HashMap<String, Arc<AgentCalls>>>,
    pub calls: UnwrittenToolCalls,
    /// Limits the number of event streams that this gateway serves for one meshwork. Each open stream holds one permit.
    pub feeds: Arc<Semaphore>,
    /// The same for spectators, so that a popular link cannot shut out the team's members.
    pub spectator_feeds: Arc<Semaphore>,
    /// Notified when the records of some tasks may have become outdated.
    pub tasks_outdated: Notify,
}

/// State that is shared by all tool calls that one agent makes through this gateway.
#[derive(Default)]
pub(crate) struct AgentCalls {
    /// Notified when the records of the agent's meshwork change in a way that may end the agent's blocked `wait` call.
    pub changed: Notify,
    /// Lock held while one of the agent's calls writes. Without the lock, concurrent calls could make each other's
    /// conditional commits fail.
    pub turn: tokio::sync::Mutex<()>,
    /// Number of this agent's `wait` calls that are in progress at this gateway.
    pub waits: AtomicUsize,
}

impl View for BoardView {
    type Local = TeamCalls;

    const PREFIX: &'static str = BOARD;
    const MARKER: &'static str = IDENTITY;
    /// Twice the largest board, which leaves room for the mirror's estimate of its own overhead.
    const MAX_BYTES: usize = 32 << 20;

    fn apply(&mut self, key: &str, change: Change<'_>) {
        match change {
            _ if self.is_frozen => {}
            Change::Written(entry) => self.affected.push(self.board.apply(key, Some(entry))),
            Change::Removed => {
                self.outdates_tasks |=
                    matches!(key.split('/').nth(1), Some("claims" | "assignments" | "agents" | "people"));
                self.affected.push(self.board.apply(key, None));
            }
            Change::Omitted(_) => self.is_frozen = true,
        }
    }

    fn committed(&mut self, calls: &TeamCalls, _: u64) {
        self.affected.drain(..).for_each(|affected| calls.wake(affected));
        if std::mem::take(&mut self.outdates_tasks) {
            calls.tasks_outdated.notify_one();
        }
    }

    fn loaded(&mut self, calls: &TeamCalls, _: u64) {
        self.affected = Vec::new();
        calls.wake(Affected::All);
        calls.tasks_outdated.notify_one();
    }

    async fn upkeep(mirror: &Arc<Mirror>) {
        let room = Room::new(mirror.shared.wait().await, mirror.room().clone());
        upkeep::run(&room, mirror).await;
    }
}

impl Default for TeamCalls {
    fn default() -> Self {
        TeamCalls {
            shared: SetOnce::new(),
            calls_by_agent: Mutex::default(),
            calls: UnwrittenToolCalls::default(),
            feeds: Arc::new(Semaphore::new(MAX_EVENT_STREAMS)),
            spectator_feeds: Arc::new(Semaphore::new(MAX_EVENT_STREAMS)),
            tasks_outdated: Notify::new(),
        }
    }
}

impl TeamCalls {
    /// Returns the in-memory state that all calls of `agent` at this gateway share. Creates that state if needed. The
    /// agent must exist.
    pub fn calls_of(&self, agent: &str) -> Arc<AgentCalls> {
        self.calls_by_agent.lock().entry(agent.to_owned()).or_default().clone()
    }

    /// Returns the names of the agents whose calls at this gateway pass `filter`.
    pub fn agents_where(&self, filter: impl Fn(&AgentCalls) -> bool) -> Vec<String> {
        self.calls_by_agent.lock().iter().filter(|(_, calls)| filter(calls)).map(|(agent, _)| agent.clone()).collect()
    }

    fn wake(&self, affected: Affected) {
        match affected {
            Affected::None => {}
            Affected::Agent(agent) => {
                self.calls_by_agent.lock().get(&agent).iter().for_each(|calls| calls.changed.notify_waiters())
            }
            // Drop the state that no call uses, so that removed agents leave nothing behind.
            Affected::All => self.calls_by_agent.lock().retain(|_, calls| {
                calls.changed.notify_waiters();
                Arc::strong_count(calls) > 1
            }),
        }
    }
}
