//! Checks the document updates of a commit, after all its other parts.
//!
//! The leader keeps a state vector for each document that includes the updates in flight, and checks the updates of
//! editors against it. An update that is recorded there and then refused makes that vector wrong until the refusal
//! arrives. So the leader first tries the commit's other parts on a snapshot, and records the updates only if that trial
//! succeeds. The commit is proposed either way.

use conclave_room::operation::Commit;
use conclave_room::{Command, Origin, Outcome, Stamp, read};

use super::errors::PartName;
use crate::api::context::Context;
use crate::documents::{CommitOutlook, PushRequest, UpdateInCommit};
use crate::faults::Fault;
use crate::shard::broken;

/// The document updates of a proposed commit. Dropping this value tells the leader that they may not have been applied.
#[derive(Default)]
pub(super) struct ProposedUpdates(Vec<UpdateInCommit>);

impl ProposedUpdates {
    pub fn record_as_applied(self, ctx: &Context) {
        self.0.into_iter().for_each(|update| update.record_as_applied(&ctx.leading.documents));
    }
}

/// Checks each update, and inserts its operation into `commit` at the index in its name.
pub(super) async fn admit(
    ctx: &Context,
    request_id: &str,
    commit: &mut Commit,
    updates: Vec<(PartName, PushRequest)>,
) -> Result<ProposedUpdates, Fault> {
    let mut proposed = ProposedUpdates::default();
    if updates.is_empty() {
        return Ok(proposed);
    }
    let outlook = if is_retry(ctx, request_id)? {
        CommitOutlook::Retry
    } else if succeeds_on_snapshot(ctx, commit)? {
        CommitOutlook::LikelyApplied
    } else {
        CommitOutlook::LikelyRefused
    };
    for (name, update) in updates {
        let admitted = ctx.leading.documents.admit_in_commit(&ctx.shard, update, outlook).await;
        let (operation, update) = admitted.map_err(|fault| name.locate(fault))?;
        commit.writes.insert(name.index, operation.into());
        proposed.0.push(update);
    }
    Ok(proposed)
}

fn is_retry(ctx: &Context, request_id: &str) -> Result<bool, Fault> {
    match ctx.frame {
        Some(frame) => Ok(frame.is_repeated),
        None if request_id.is_empty() => Ok(false),
        None => {
            let request = (&ctx.claims.project, &ctx.claims.participant, request_id.as_bytes());
            read::has_stored_outcome(&ctx.shard.tables(), ctx.shard.group_id(), request).map_err(broken)
        }
    }
}

/// Applies the commit to a snapshot and discards the changes. Returns true if the commit was not refused.
fn succeeds_on_snapshot(ctx: &Context, commit: &Commit) -> Result<bool, Fault> {
    if commit.conditions.is_empty() && commit.writes.is_empty() {
        return Ok(true);
    }
    let stamp = Stamp { time: ctx.leading.time.stamp(), level: ctx.shard.feature_level() };
    let command = Command { origin: Origin::Host, operation: commit.clone().into() };
    let tried = conclave_room::apply(ctx.shard.group_id(), stamp, vec![command], &ctx.shard.snapshot_tables());
    Ok(matches!(tried.map_err(broken)?.0.outcomes[..], [Outcome::Committed(_)]))
}
