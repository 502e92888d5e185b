//! Handler of `ListMessages`.

use conclave_proto::time::timestamp;
use conclave_proto::v1;
use conclave_room::read::{MessageCursor, MessageQuery};
use conclave_room::{StoredMessage, TableError};
use conclave_types::limits::MAX_MESSAGE_TYPE_BYTES;
use prost::Message;

use crate::api::context::Context;
use crate::api::handler::{Admission, Handler, read};
use crate::api::target::Room;
use crate::faults::{self, Fault};
use crate::fields;
use crate::page::Page;
use crate::shard::broken;

/// Maximum number of types in a request. Each message is compared with all of them.
const MAX_TYPES: usize = 64;

impl Handler for v1::ListMessagesRequest {
    type Target = Room;

    async fn admit(self, ctx: &Context, _: Room) -> Admission<Self> {
        if self.types.len() > MAX_TYPES {
            return Err(Fault::too_large("types", MAX_TYPES, self.types.len()));
        }
        if let Some(index) = self.types.iter().position(|name| name.len() > MAX_MESSAGE_TYPE_BYTES) {
            return Err(Fault::too_large(&format!("types[{index}]"), MAX_MESSAGE_TYPE_BYTES, self.types[index].len()));
        }
        read(ctx, |ctx| async move {
            ctx.shard.wait_for_read_consistency(self.consistency).await?;
            list(&ctx, &self)
        })
    }
}

fn list(ctx: &Context, request: &v1::ListMessagesRequest) -> Result<v1::ListMessagesResponse, Fault> {
    // A page token is valid only for one room and one order.
    let token_prefix = format!("{}.{}.", ctx.room, if request.newest_first { "back" } else { "on" });
    let query = MessageQuery {
        newest_first: request.newest_first,
        after_number: request.after_number,
        after_revision: request.after_revision,
        before_number: (request.before_number > 0).then_some(request.before_number),
        before_revision: (request.before_revision > 0).then_some(request.before_revision),
        cursor: parse_page_token(&request.page_token, &token_prefix)?,
    };
    let mut page = Page::new(fields::page_size(request.page_size)?);
    let (tables, shard_id) = (ctx.shard.snapshot_tables(), ctx.shard.id());
    let revision = conclave_room::read::revision(&tables, shard_id, ctx.room).map_err(broken)?;
    let revision = revision.ok_or_else(|| faults::room_not_found(&ctx.room_name))?;

    let mut take = |number, stored: StoredMessage| -> Result<bool, TableError> {
        let sent = v1::NewMessage::decode(stored.message).map_err(|error| TableError(error.to_string()))?;
        let v1::NewMessage { r#type, body, content_type, headers } = sent;
        if !request.types.is_empty() && !request.types.contains(&r#type) {
            return Ok(true);
        }
        let lane = v1::Lane::Durable.into();
        Ok(page.add(v1::ListedMessage {
            number,
            revision: stored.revision.0,
            time: Some(timestamp(stored.time)),
            sender: stored.sender.to_string(),
            message: Some(v1::Message { r#type, body, content_type, headers, lane, to: Vec::new() }),
        }))
    };
    let end = conclave_room::read::message_page(&tables, shard_id, ctx.room, &query, &mut take).map_err(broken)?;
    let token = end.next.map(|next| format!("{token_prefix}{}.{}", next.revision, next.number));
    Ok(v1::ListMessagesResponse {
        messages: page.resources,
        next_page_token: token.unwrap_or_default(),
        revision: revision.0,
        stored_count: end.stored_count,
        last_number: end.last_number,
    })
}

fn parse_page_token(token: &str, prefix: &str) -> Result<Option<MessageCursor>, Fault> {
    let cursor = token.strip_prefix(prefix).and_then(|rest| {
        let (revision, number) = rest.split_once('.')?;
        Some(MessageCursor { revision: revision.parse().ok()?, number: number.parse().ok()? })
    });
    if cursor.is_none() && !token.is_empty() {
        return Err(Fault::field_invalid("page_token", "must come from a list of this room in the same order"));
    }
    Ok(cursor)
}
