//! Test clients (actors) that use commits. They all work in one room, which the rest of the workload does not use.
//!
//! - [`transfers`] move amounts between a few key-value entries, and read those entries by listing them.
//! - [`workers`] process the items of a queue, and sometimes commit after their lease on the item has ended.
//! - [`watchers`] follow the room's events, and often reopen their stream after the last revision that they received.
//!
//! The room keeps all its messages and changes. A watcher therefore never gets a gap, and the checker has the data
//! for every comparison. Every actor first waits until the cluster accepts requests for key-value state. Commits become
//! available at the same time, because they need the same feature level.

mod requests;
mod transfers;
mod watchers;
mod workers;

use anyhow::{Context, Result};
use conclave_client::Client;
use conclave_proto::v1::{GetQueueRequest, QueueSettings, StateLimits, UpdateStateLimitsRequest};
use tokio::time::timeout;

use super::actor::{ANSWER_WITHIN, Actor, pace};
use super::state::wait_until_state_is_served;
use super::{Workload, create, queues};
use crate::history::{FinalCommitRoomState, WatchMethod};
use crate::patience::eventually;

const ROOM: &str = "commits";
pub const ROOM_NAME: &str = "rooms/commits";
const QUEUE_NAME: &str = "rooms/commits/queues/steps";
/// Factor by which the actors that use commits act less often than other actors. The factor keeps their share of the
/// load below a tenth.
const SLOWDOWN: u32 = 3;
/// Length of the room's history of key-value changes. This is the highest value that the API allows.
const KEPT_CHANGES: u64 = 100_000;
/// Number of commits after which the actors stop. A commit changes at most two entries, so the number of changes stays
/// below `KEPT_CHANGES`, and the room keeps all of them in its history. A 20-minute run reaches about half of this
/// limit.
const MAX_COMMITS: usize = 40_000;

/// Creates the room and its queue, which never dead-letters an item.
pub async fn create_room_and_queue(client: &Client) -> Result<()> {
    create(client, ROOM).await?;
    let settings = QueueSettings { max_attempts: Some(0), ..QueueSettings::default() };
    queues::make(client, QUEUE_NAME.to_owned(), settings).await
}

/// Starts all actors that use commits.
pub fn start_actors(workload: &mut Workload) {
    let mut tasks = std::mem::take(&mut workload.actors);
    let actor = || {
        // The room index 0 is a placeholder. An actor uses the index only to record operations in the general
        // workload's history, and these actors record none there.
        let actor = workload.actor(0, &workload.stop.subscribe());
        Actor { name: ROOM_NAME.to_owned(), pace: pace(actor.pace.period() * SLOWDOWN), ..actor }
    };
    tasks.spawn(prepare_room(actor()));
    tasks.spawn(transfers::make_transfers_with_unary_calls(actor()));
    tasks.spawn(transfers::transfer_in_session(actor()));
    tasks.spawn(transfers::list_accounts_during_transfers(actor()));
    tasks.spawn(workers::work(actor()));
    tasks.spawn(workers::work(actor()));
    tasks.spawn(watchers::watch(actor(), WatchMethod::WatchRoom));
    tasks.spawn(watchers::watch(actor(), WatchMethod::WatchEntries));
    workload.actors = tasks;
}

/// Reads the final key-value entries, queue counters and events, and records them in the history for the checker. Used
/// at the end of a run.
///
/// A commit that timed out earlier may still be applied between these reads. That does no harm, because the checker
/// compares each read with the commits up to the read's own revision.
pub async fn read_back(actor: &Actor) -> Result<()> {
    let snapshot = eventually("the entries that commits wrote", || watchers::read_all_entries(actor)).await?;
    let ending = eventually("the events of commits", || read_final_queue_and_events(actor)).await?;
    actor.recorder.with_commit_history(|history| {
        history.listings.push(snapshot);
        history.ending = Some(ending);
    });
    Ok(())
}

async fn read_final_queue_and_events(actor: &Actor) -> Result<FinalCommitRoomState> {
    let request = GetQueueRequest { name: QUEUE_NAME.to_owned(), ..Default::default() };
    let read = timeout(ANSWER_WITHIN, actor.client.get_queue(request)).await??;
    let totals = read.queue.and_then(|queue| queue.totals).context("a queue without counters")?;
    let all_events = watchers::read_all_events(actor, read.revision).await?;
    Ok(FinalCommitRoomState {
        queue_revision: read.revision,
        items_sent: totals.sent,
        items_acked: totals.acked,
        all_events,
    })
}

/// Raises the number of state changes that the room keeps in its history. Then sends the first queue items for the
/// worker actors to process.
async fn prepare_room(mut actor: Actor) {
    wait_until_state_is_served(&mut actor).await;
    while actor.turn().await {
        let limits = Some(StateLimits { max_changes: KEPT_CHANGES, ..Default::default() });
        let request = UpdateStateLimitsRequest { parent: ROOM_NAME.to_owned(), limits, ..Default::default() };
        if matches!(timeout(ANSWER_WITHIN, actor.client.update_state_limits(request)).await, Ok(Ok(_))) {
            return workers::send_first_items(actor).await;
        }
    }
}

/// Waits until the actor's timer allows its next action. Returns false if the run has stopped or has made
/// [`MAX_COMMITS`] commits.
async fn wait_for_next_action(actor: &mut Actor) -> bool {
    actor.turn().await && is_below_commit_limit(actor)
}

fn is_below_commit_limit(actor: &Actor) -> bool {
    actor.recorder.with_commit_history(|history| history.commits.len() < MAX_COMMITS)
}

/// Parses the body of a message or an item, which is the number of the commit that wrote it.
fn parse_commit_number(body: &[u8]) -> Option<usize> {
    str::from_utf8(body).ok()?.parse().ok()
}
