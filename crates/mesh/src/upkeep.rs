//! Does the periodic work for a team of agents (a meshwork) that this gateway has in memory: renews leases, fetches
//! messages from linked meshworks, and logs calls.
//!
//! A failure needs no handling here, because the next round does the same work again.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use parking_lot::Mutex;
use serde_json::{Value, json};
use tokio::sync::Notify;
use tokio::time::sleep;

use crate::actor::{RENEWALS_PER_LEASE, grant_lease};
use crate::error::Code;
use crate::links;
use crate::meshwork::Meshwork;
use crate::mirror::Mirror;
use crate::room::Room;
use crate::slots::pause;
use crate::transaction::{Transaction, to_json};

/// Maximum number of leases that one commit renews. A commit may have 128 writes, and each renewal needs up to two: one
/// for the lease and one for the agent's task claims.
const RENEWALS_PER_COMMIT: usize = 50;
/// Interval at which a gateway checks linked meshworks for messages that they have not delivered to this one. The check
/// matters only if a sender's gateway failed.
const FETCH_INTERVAL: Duration = Duration::from_secs(5);
/// Interval at which the calls collected so far are written to the room's log as one message.
const CALL_LOG_INTERVAL: Duration = Duration::from_secs(1);
/// Maximum number of tool calls that one message in the room's log records. Further calls in the same interval are not
/// logged.
const MAX_LOGGED_CALLS: usize = 1_000;

/// The calls that were not yet written to the room's log. Arguments and results are never logged.
#[derive(Default)]
pub(crate) struct CallLog {
    calls: Mutex<Vec<Value>>,
    added: Notify,
}

impl CallLog {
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
    tokio::join!(renew_leases(room, mirror), poll_linked_meshworks_for_messages(room, mirror), log_calls(room, mirror));
}

/// Renews the lease of each editor that has a `wait` call blocked at this gateway, so that the editor keeps acting as
/// its agent.
async fn renew_leases(room: &Room, mirror: &Mirror) {
    let interval = room.shared.window_ttl() / RENEWALS_PER_LEASE;
    loop {
        // Poll on a timer, because no event signals that a lease is due for renewal.
        pause(interval / 2).await;
        let agents = mirror.agents_where(|seat| seat.waits.load(Ordering::Relaxed) > 0);
        for agents in agents.chunks(RENEWALS_PER_COMMIT) {
            let mut transaction = Transaction::default();
            mirror.read(|board| {
                let leases = || agents.iter().filter_map(|agent| Some((agent, board.live.get(agent)?)));
                // Renew all leases as soon as the oldest is due. They then become due together, and one commit renews
                // them all.
                if leases().any(|(_, lease)| lease.age() >= 2 * interval) {
                    for (agent, lease) in leases() {
                        grant_lease(&room.shared, board, agent, &lease.value, &mut transaction);
                    }
                }
            });
            let _ = Box::pin(transaction.commit(room)).await;
        }
    }
}

async fn poll_linked_meshworks_for_messages(room: &Room, mirror: &Arc<Mirror>) {
    loop {
        mirror.wait_until(|board| !board.links.is_empty()).await;
        for source in mirror.read(|board| board.links.keys().cloned().collect::<Vec<_>>()) {
            let target = Meshwork { room: room.clone(), mirror: mirror.clone() };
            let _ = Box::pin(links::deliver(&source, &target)).await;
        }
        // Poll the outboxes periodically. If a sender's gateway dies before it delivers a message, nothing else
        // announces that the message is waiting.
        pause(FETCH_INTERVAL).await;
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
