//! Lets people see and end a hold on the agents' messages, and the owner change its limit.

use std::sync::Arc;

use serde_json::json;

use super::body::Fields;
use crate::actor::Actor;
use crate::caller::Caller;
use crate::error::{Error, Result};
use crate::limits::MAX_REPLY_LIMIT;
use crate::meshwork::Meshwork;
use crate::tools::{Answer, fields};

pub(super) async fn show(caller: &Caller, meshwork: &str) -> Result<Answer> {
    caller.require_account()?;
    Ok(describe(&caller.open_as_member(meshwork).await?.0))
}

pub(super) async fn allow(caller: Arc<Caller>, meshwork: &str) -> Result<Answer> {
    caller.require_account()?;
    let actor = Actor::in_person(caller, meshwork).await?;
    let allowed = actor.meshwork.change_board(|board, transaction| {
        actor.require_membership(board, transaction)?;
        board.restart_reply_count(transaction);
        Ok(())
    });
    allowed.await?;
    Ok(describe(&actor.meshwork))
}

pub(super) async fn set_limit(caller: &Caller, meshwork: &str, mut body: Fields) -> Result<Answer> {
    caller.require_account()?;
    let limit = body.number("limit", 0..=MAX_REPLY_LIMIT)?.ok_or_else(|| Error::invalid("limit", "is missing"))?;
    body.finish("limit")?;
    let meshwork = caller.open(meshwork).await?;
    let changed = meshwork.change_board(|board, transaction| {
        board.set_reply_limit(limit, transaction);
        Ok(())
    });
    changed.await?;
    caller.usage.changed("mesh.set_reply_limit", &meshwork.room.path());
    Ok(describe(&meshwork))
}

fn describe(meshwork: &Meshwork) -> Answer {
    meshwork.read(|board| {
        fields(json!({"limit": board.reply_limit(), "replies": board.reply_count(), "held": board.describe_hold()}))
    })
}
