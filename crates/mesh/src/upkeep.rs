//! Does a mirrored meshwork's periodic work: renews leases, fetches messages from linked meshworks, and logs calls.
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

/// Maximum number of leases that one commit renews. Each needs two of a commit's 128 writes.
const RENEWALS_PER_COMMIT: usize = 50;
/// Time between two looks at the outboxes of linked meshworks. Matters only if a sender's gateway failed.
const FETCH_INTERVAL: Duration = Duration::from_secs(5);
/// Time for which calls are collected into one log message.
const CALL_LOG_INTERVAL: Duration = Duration::from_secs(1);
/// Maximum number of calls in one log message. Further calls are not logged.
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
    tokio::join!(renew_leases(room, mirror), fetch_from_links(room, mirror), log_calls(room, mirror));
}

/// Keeps the windows live that wait at this gateway.
async fn renew_leases(room: &Room, mirror: &Mirror) {
    let interval = room.shared.window_ttl() / RENEWALS_PER_LEASE;
    loop {
        // Leases age with time, so only a timer can tell when they are due.
        pause(interval / 2).await;
        let agents = mirror.agents_where(|seat| seat.waits.load(Ordering::Relaxed) > 0);
        for agents in agents.chunks(RENEWALS_PER_COMMIT) {
            let mut transaction = Transaction::default();
            mirror.read(|board| {
                let leases = || agents.iter().filter_map(|agent| Some((agent, board.live.get(agent)?)));
                // Renew all leases once the oldest is due, so that from then on they share their commits.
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

async fn fetch_from_links(room: &Room, mirror: &Arc<Mirror>) {
    loop {
        mirror.wait_until(|board| !board.links.is_empty()).await;
        for source in mirror.read(|board| board.links.keys().cloned().collect::<Vec<_>>()) {
            let target = Meshwork { room: room.clone(), mirror: mirror.clone() };
            let _ = Box::pin(links::deliver(&source, &target)).await;
        }
        // A gateway that dies tells nobody about the messages that it left in an outbox.
        pause(FETCH_INTERVAL).await;
    }
}

async fn log_calls(room: &Room, mirror: &Mirror) {
    loop {
        mirror.calls.added.notified().await;
        // Collect calls, so that reading tools do not cost a commit each.
        sleep(CALL_LOG_INTERVAL).await;
        let calls = std::mem::take(&mut *mirror.calls.calls.lock());
        if !calls.is_empty() {
            let mut transaction = Transaction::default();
            transaction.post("mesh.call", to_json(&json!({"calls": calls})));
            let _ = Box::pin(transaction.commit(room)).await;
        }
    }
}
