//! Lets people see and end a hold on the agents' messages, and the owner change its limit.

use std::sync::Arc;

use serde_json::json;

use super::body::Fields;
use crate::actor::Actor;
use crate::board::Board;
use crate::caller::Caller;
use crate::error::{Error, Result};
use crate::etags;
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
    let etag = body.text("if_etag", etags::MAX_BYTES)?;
    body.finish("limit and if_etag")?;
    let meshwork = caller.open(meshwork).await?;
    let changed = meshwork.change_board(|board, transaction| {
        // A retry finds the limit that it has set.
        if board.reply_limit() != limit {
            etags::check(etag.as_deref(), || Some(etag_of(board)))?;
        }
        board.set_reply_limit(limit, transaction);
        Ok(())
    });
    changed.await?;
    caller.usage.changed("mesh.set_reply_limit", &meshwork.room.path());
    Ok(describe(&meshwork))
}

fn describe(meshwork: &Meshwork) -> Answer {
    meshwork.read(|board| {
        let (limit, replies) = (board.reply_limit(), board.reply_count());
        fields(json!({"limit": limit, "replies": replies, "held": board.describe_hold(), "etag": etag_of(board)}))
    })
}

fn etag_of(board: &Board) -> String {
    etags::of_text(&board.reply_limit().to_string())
}
