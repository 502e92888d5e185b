//! Turns the `edit_blocks` writes of a commit into Yjs updates.
//!
//! No other edit of these documents starts until the commit's outcome is known.

use std::time::Duration;

use conclave_document::Change;
use conclave_room::read;
use conclave_types::DocumentPath;
use tokio::sync::oneshot;
use tokio::time::timeout;

use super::errors::ConditionOrWritePath;
use crate::api::context::Context;
use crate::documents::{EMPTY_UPDATE, PushRequest, Turn};
use crate::faults::Fault;
use crate::shard::broken;

/// Time after which a commit gives up its turns. A session learns of no outcome while its client does not read.
const MAX_HOLD: Duration = Duration::from_secs(5);

pub(super) struct Edit {
    pub path: DocumentPath,
    pub create: bool,
    pub change: Change,
}

/// Ends the turns of a commit. If it is dropped instead, the commit's outcome counts as unknown.
pub(super) struct Turns(Option<oneshot::Sender<()>>);

impl Turns {
    pub fn settle(self) {
        self.0.map(|settled| settled.send(()));
    }
}

/// Adds an update for each edit to `updates`, which stays in the order of the commit's writes.
pub(super) async fn prepare(
    ctx: &Context,
    request_id: &str,
    mut edits: Vec<(ConditionOrWritePath, Edit)>,
    updates: &mut Vec<(ConditionOrWritePath, PushRequest)>,
) -> Result<Turns, Fault> {
    if edits.is_empty() {
        return Ok(Turns(None));
    }
    // All commits take their turns in the same order, so that no two wait for each other.
    edits.sort_by(|(_, one), (_, other)| one.path.as_str().cmp(other.path.as_str()));
    if let Some(pair) = edits.windows(2).find(|pair| pair[0].1.path == pair[1].1.path) {
        let rule = "names the document of an earlier edit_blocks: put all edits of a document in one write";
        return Err(pair[1].0.locate(Fault::field_invalid("name", rule)));
    }
    let mut turns = Vec::with_capacity(edits.len());
    for (name, Edit { path, create, change }) in edits {
        let mut turn = Turn::wait(&ctx.shard, &ctx.leading, ctx.room, path.clone()).await?;
        let (create, update) = if is_applied(ctx, request_id)? {
            // The state machine returns the first result. The blocks that the first attempt has deleted are gone.
            (true, EMPTY_UPDATE)
        } else {
            let made = turn.make(&ctx.shard, &ctx.leading, create, change).await.map_err(|fault| name.locate(fault))?;
            (made.revision.is_none(), made.update.unwrap_or(EMPTY_UPDATE))
        };
        let author = ctx.claims.participant.clone();
        updates.push((name, PushRequest { room: ctx.room, path, create: Some(create), author, update }));
        turns.push(turn);
    }
    updates.sort_by_key(|(name, _)| name.index);
    let (settled, settling) = oneshot::channel();
    ctx.shard.spawn_until_stopped(async move {
        if let Ok(Ok(())) = timeout(MAX_HOLD, settling).await {
            turns.into_iter().for_each(Turn::settle);
        }
    });
    Ok(Turns(Some(settled)))
}

fn is_applied(ctx: &Context, request_id: &str) -> Result<bool, Fault> {
    let Some(frame) = ctx.frame else { return super::updates::is_retry(ctx, request_id) };
    let last = read::last_applied_frame(&ctx.shard.tables(), ctx.shard.id(), ctx.room, frame.session);
    Ok(frame.sequence <= last.map_err(broken)?)
}
