//! Proposes the commands that fire a shard's timers, for example to end a lease.

use std::sync::Arc;

use conclave_room::operation::AdvanceInTurns;
use conclave_room::{Advance, Command, Operation, Origin, Outcome, RoomTimers, TurnPlanner};
use conclave_types::{FeatureLevel, Timestamp};
use tokio::sync::watch;
use tracing::debug;

use super::leadership::LeaderState;
use super::proposer::ProposalFailure;
use super::{Shard, broken};

/// Maximum number of expired deadlines, such as ended leases, that one `Advance` command handles. The limit keeps many
/// simultaneous expiries from blocking the shard.
pub(super) const ADVANCE_LIMIT: u32 = 512;
/// The level from which all replicas know [`AdvanceInTurns`].
const TURNS_LEVEL: FeatureLevel = FeatureLevel(5);

/// Fires the due timers whenever the time in `next_advance` is reached, until leadership ends. On a shard without
/// deadlines, this task never wakes and writes nothing.
pub async fn run(shard: Arc<Shard>, leading: Arc<LeaderState>, mut next_advance: watch::Receiver<Option<Timestamp>>) {
    loop {
        let due = *next_advance.borrow_and_update();
        let reached = async {
            match due {
                Some(due) => leading.time.sleep_until(due).await,
                None => std::future::pending().await,
            }
        };
        tokio::select! {
            () = leading.ended.cancelled() => return,
            changed = next_advance.changed() => if changed.is_err() { return },
            // The shard's clock may run slower than this timer, so the timer can fire before the deadline. In that
            // case, propose nothing and wait again.
            () = reached => if due.is_some_and(|due| due <= leading.time.stamp())
                && let Err(reason) = fire_due_timers(&shard, &leading).await
            {
                debug!(%reason, "cannot propose Advance; the next leader will handle expired deadlines");
                return;
            }
        }
    }
}

/// Proposes commands, one at a time, until no timer is due. Timers that one command leaves over must not wait for the
/// next planned time, or records could expire faster than they are deleted.
async fn fire_due_timers(shard: &Shard, leading: &LeaderState) -> Result<(), ProposalFailure> {
    let (mut planner, mut turns) = (TurnPlanner::default(), Vec::new());
    loop {
        let operation: Operation = match turns.is_empty() {
            true => Advance { limit: ADVANCE_LIMIT }.into(),
            false => AdvanceInTurns { limit: ADVANCE_LIMIT, turns: std::mem::take(&mut turns) }.into(),
        };
        let outcome =
            leading.proposer.propose_when_queue_has_space(Command { origin: Origin::Host, operation }).await?;
        if outcome != (Outcome::Advanced { more: true }) {
            return Ok(());
        }
        if shard.feature_level() >= TURNS_LEVEL {
            (planner, turns) = plan(shard, planner, leading.time.stamp()).await;
        }
    }
}

/// Returns no turns if planning fails, so that the timers fire in the order of their deadlines.
async fn plan(shard: &Shard, mut planner: TurnPlanner, now: Timestamp) -> (TurnPlanner, Vec<Vec<RoomTimers>>) {
    let (id, tables) = (shard.id(), shard.snapshot_tables());
    let work = move || {
        let turns = planner.next_turns(id, &tables, now).map_err(broken).unwrap_or_default();
        (planner, turns)
    };
    shard.workers().blocking().run(work).await.unwrap_or_default()
}
