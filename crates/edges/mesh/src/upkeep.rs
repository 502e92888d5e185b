//! Does the periodic work for each meshwork that this gateway has in memory. It renews the leases of waiting agents,
//! fetches messages that other meshworks sent to this one, updates outdated tasks, and logs tool calls.
//!
//! A failure needs no handling here, because the same work is done again after the next interval.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use conclave_edge::slots::pause;
use parking_lot::Mutex;
use serde_json::{Value, json};
use tokio::sync::Notify;
use tokio::time::sleep;

use crate::actor::{RENEWALS_PER_LEASE, add_agent_lease_writes};
use crate::error::Code;
use crate::links;
use crate::meshwork::Meshwork;
use crate::mirror::{BoardView, Mirror};
use crate::room::Room;
use crate::tools::tasks;
use crate::transaction::{Transaction, to_json};

/// Maximum number of leases that one commit renews. A commit may have 128 writes, and each renewal needs up to two: one
/// for the lease and one for the agent's task claims.
const RENEWALS_PER_COMMIT: usize = 50;
/// Interval at which a gateway fetches the undelivered messages that other meshworks have sent to this one. Normally
/// the sender's gateway delivers such a message, so fetching matters only if that gateway has failed.
const FETCH_INTERVAL: Duration = Duration::from_secs(5);
/// Pause after a failure to update outdated tasks.
const TASK_RETRY_PAUSE: Duration = Duration::from_secs(2);
/// Interval at which the tool calls collected so far are written to the room's message log, as one message.
const CALL_LOG_INTERVAL: Duration = Duration::from_secs(1);
/// Maximum number of tool calls that are logged per `CALL_LOG_INTERVAL`. The calls of one interval are posted to the
/// room's log as one message. Calls beyond the limit are not logged.
const MAX_LOGGED_CALLS: usize = 1_000;

/// The agents' tool calls that are waiting to be recorded in the room's message log. The arguments and results of calls
/// are never recorded.
#[derive(Default)]
pub(crate) struct UnwrittenToolCalls {
    calls: Mutex<Vec<Value>>,
    added: Notify,
}

impl UnwrittenToolCalls {
    pub fn add(&self, agent: &str, tool: &str, error: Option<Code>, took: Duration) {
        let outcome = error.map_or(json!("ok"), |code| json!(code));
        let mut calls = self.calls.lock();
        if calls.len() < MAX_LOGGED_CALLS {
            calls.push(json!({"agent": agent, "tool": tool, "outcome": outcome, "ms": took.as_millis() as u64}));
            self.added.notify_one();
        }
    }
}

/// Never returns.
pub(crate) async fn run(room: &Room, mirror: &Arc<Mirror>) {
    tokio::join!(
        renew_leases_of_waiting_editors(room, mirror),
        poll_outboxes_of_linked_teams(room, mirror),
        update_outdated_tasks(room, mirror),
        log_calls(room, mirror)
    );
}

/// Renews the lease of each editor that has a call of the `wait` tool pending at this gateway. The lease gives the
/// editor the right to act as its AI agent.
async fn renew_leases_of_waiting_editors(room: &Room, mirror: &Mirror) {
    let interval = room.shared.editor_lease_duration() / RENEWALS_PER_LEASE;
    loop {
        // Poll on a timer, because no event signals that a lease is due for renewal.
        pause(interval / 2).await;
        let agents = mirror.agents_where(|calls| calls.waits.load(Ordering::Relaxed) > 0);
        for agents in agents.chunks(RENEWALS_PER_COMMIT) {
            let mut transaction = Transaction::default();
            mirror.read(|BoardView { board, .. }| {
                let leases = || agents.iter().filter_map(|agent| Some((agent, board.live.get(agent)?)));
                // Renew all of these agents' leases as soon as the oldest lease needs renewal. From then on they need
                // renewal at the same time, so one commit renews them all.
                if leases().any(|(_, lease)| lease.age() >= 2 * interval) {
                    for (agent, lease) in leases() {
                        add_agent_lease_writes(&room.shared, board, agent, &lease.value, &mut transaction);
                    }
                }
            });
            let _ = Box::pin(transaction.commit(room)).await;
        }
    }
}

async fn poll_outboxes_of_linked_teams(room: &Room, mirror: &Arc<Mirror>) {
    loop {
        mirror.wait_until(|BoardView { board, .. }| !board.links.is_empty()).await;
        for source in mirror.read(|BoardView { board, .. }| board.links.keys().cloned().collect::<Vec<_>>()) {
            let target = Meshwork { room: room.clone(), mirror: mirror.clone() };
            let _ = Box::pin(links::deliver(&source, &target)).await;
        }
        // Poll the other meshworks' outboxes of undelivered messages periodically. Normally the sender's gateway
        // delivers a message. If that gateway dies first, it tells nobody about the message.
        pause(FETCH_INTERVAL).await;
    }
}

async fn update_outdated_tasks(room: &Room, mirror: &Arc<Mirror>) {
    loop {
        mirror.tasks_outdated.notified().await;
        let meshwork = Meshwork { room: room.clone(), mirror: mirror.clone() };
        let waiting = Box::pin(tasks::update_waiting(&meshwork)).await;
        if waiting.and(Box::pin(tasks::update_outdated(meshwork)).await).is_err() {
            sleep(TASK_RETRY_PAUSE).await;
            mirror.tasks_outdated.notify_one();
        }
    }
}

async fn log_calls(room: &Room, mirror: &Mirror) {
    loop {
        mirror.calls.added.notified().await;
        // Collect tool calls for a while and log them together. Otherwise each call of a read-only tool would need a
        // commit just to be logged.
        sleep(CALL_LOG_INTERVAL).await;
        let calls = std::mem::take(&mut *mirror.calls.calls.lock());
        if !calls.is_empty() {
            let mut transaction = Transaction::default();
            transaction.post("mesh.call", to_json(&json!({"calls": calls})));
            let _ = Box::pin(transaction.commit(room)).await;
        }
    }
}
