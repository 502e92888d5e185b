//! Asks a web service to join a room. The gateway makes the request, so the token is never stored.

use std::time::Duration;

use conclave_edge::budget::Budget;
use conclave_edge::{ServiceContext, Services, refusal};
use conclave_proto::status::ApiError;
use conclave_proto::v1::{SendRoomCallRequest, SendRoomCallResponse};
use conclave_records::fields::{check_size, invalid};
use conclave_records::{Result, rooms};
use serde_json::json;
use uuid::Uuid;

use super::credentials::Credentials;
use super::post::{Format, MAX_URL_BYTES, Post, check_url};
use super::service::json_object;
use super::{events, meshagent};
use crate::{SERVICE, secrets};

const EVENT: &str = "room.call";
/// Ends well before the time limit of an edge's call.
const TIMEOUT: Duration = Duration::from_secs(8);
const MAX_TOKEN_BYTES: usize = 8 << 10;
const MAX_ARGUMENTS_BYTES: usize = 64 << 10;
/// Maximum number of calls in progress at one gateway, so that slow services leave its capacity to other methods.
/// Other participants may add 60% to those of the first.
const MAX_CALLS: usize = 256;

pub fn add_method(services: &mut Services) {
    let calls = Budget::for_one(MAX_CALLS);
    services.add(SERVICE, move |ctx, request: SendRoomCallRequest| send(ctx, request, calls.clone()));
}

async fn send(ctx: ServiceContext, request: SendRoomCallRequest, calls: Budget) -> Result<SendRoomCallResponse> {
    let share = calls.share(ctx.project(), ctx.claims.participant.as_str());
    let _place = share.take(1).map_err(|_| refusal(ApiError::overloaded(TIMEOUT)))?;
    let name = request.parent.strip_prefix("rooms/").ok_or_else(|| invalid("parent", "must be rooms/{room}"))?;
    let format = if request.meshagent { Format::MeshAgent } else { Format::Standard };
    check_url(&ctx.edge, "url", &request.url)?;
    check_size("room_url", MAX_URL_BYTES, request.room_url.len())?;
    check_size("token", MAX_TOKEN_BYTES, request.token.len())?;
    if request.token.is_empty() {
        return Err(invalid("token", "must not be empty: create a token for the service"));
    }
    secrets::check(&request.secret, format.secret_form())?;
    let arguments = json_object("arguments", MAX_ARGUMENTS_BYTES, &request.arguments)?;
    let room = rooms::get(&ctx.actor(), name).await?;

    let mut data = json!({"room_url": request.room_url, "token": request.token, "arguments": arguments});
    let body = match format {
        Format::Standard => {
            data["project"] = json!(ctx.project());
            data["room"] = json!(name);
            data["room_uid"] = json!(room.uid);
            events::envelope(EVENT, ctx.edge.now_ms(), &data)
        }
        Format::MeshAgent => {
            data["room_name"] = json!(meshagent::room_name(Some(&room), name));
            meshagent::envelope(EVENT, &data)
        }
    };
    let secret = Some(request.secret).filter(|secret| !secret.is_empty());
    let credentials = Credentials { secrets: Vec::from_iter(secret), authorization: None };
    let post = Post { url: request.url, id: format!("msg_{}", Uuid::new_v4().simple()), body, format, credentials };
    Ok(SendRoomCallResponse { attempt: Some(post.send(&ctx.edge, TIMEOUT).await?.attempt) })
}
