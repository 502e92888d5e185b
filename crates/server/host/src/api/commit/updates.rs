//! Checks the document updates of a commit. This check runs after the commit's conditions and other writes have been
//! checked.
//!
//! For each document, the leader keeps a state vector that includes the updates in flight. The leader checks editors'
//! updates against that vector. If a commit is refused after its updates were added, the vector is wrong until the
//! leader learns of the refusal. So the leader first tries the commit's conditions and other writes on a snapshot, and
//! adds the updates to the vector only if that trial succeeds. If the trial fails, the leader still proposes the
//! commit, but stops using the vector until no update of the document is in flight.

use conclave_room::operation::Commit;
use conclave_room::{Command, Origin, Outcome, Stamp, read};

use super::errors::ConditionOrWritePath;
use crate::api::context::Context;
use crate::documents::{InFlightUpdate, Outlook, PushRequest};
use crate::faults::Fault;
use crate::shard::broken;

/// Checks each document update of a commit, and inserts the update into the list of writes in `commit`. The update's
/// `ConditionOrWritePath` gives its index in that list.
pub(super) async fn admit(
    ctx: &Context,
    request_id: &str,
    commit: &mut Commit,
    updates: Vec<(ConditionOrWritePath, PushRequest)>,
) -> Result<Vec<InFlightUpdate>, Fault> {
    let mut in_flight = Vec::with_capacity(updates.len());
    if updates.is_empty() {
        return Ok(in_flight);
    }
    let is_retry = is_retry(ctx, request_id)?;
    let outlook =
        if !is_retry && commit_succeeds_in_dry_run(ctx, commit)? { Outlook::LikelyApplied } else { Outlook::Doubtful };
    for (name, mut update) in updates {
        if is_retry {
            // The commit's first attempt may have created a document that has since been deleted. The leader would
            // refuse the retry, because its update looks like an old copy of a deleted document. Setting `create` skips
            // that check, so that the retry gets the original response.
            update.create = update.create.or(Some(true));
        }
        let admitted = ctx.leading.documents.admit_update_of_commit(&ctx.shard, update, outlook).await;
        let (operation, update) = admitted.map_err(|fault| name.locate(fault))?;
        commit.writes.insert(name.index, operation);
        in_flight.push(update);
    }
    Ok(in_flight)
}

pub(super) fn is_retry(ctx: &Context, request_id: &str) -> Result<bool, Fault> {
    match ctx.frame {
        Some(frame) => Ok(frame.is_repeated),
        None if request_id.is_empty() => Ok(false),
        None => {
            let request = (&ctx.claims.project, &ctx.claims.participant, request_id.as_bytes());
            read::has_stored_outcome(&ctx.shard.tables(), ctx.shard.id(), request).map_err(broken)
        }
    }
}

/// Applies the commit to a snapshot of the shard's state, and discards the changes. Returns true if the commit was not
/// refused.
fn commit_succeeds_in_dry_run(ctx: &Context, commit: &Commit) -> Result<bool, Fault> {
    if commit.conditions.is_empty() && commit.writes.is_empty() {
        return Ok(true);
    }
    let stamp = Stamp { time: ctx.leading.time.stamp(), level: ctx.shard.feature_level() };
    let command = Command { origin: Origin::Host, operation: commit.clone().into() };
    let tried = conclave_room::apply(ctx.shard.id(), stamp, vec![command], &ctx.shard.snapshot_tables());
    Ok(matches!(tried.map_err(broken)?.0.outcomes[..], [Outcome::Committed(_)]))
}
