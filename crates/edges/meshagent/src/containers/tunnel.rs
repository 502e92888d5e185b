//! Serves `/tunnel/{container}/{port}/`: one WebSocket for each TCP connection. Only the token names the room.

use std::sync::Arc;

use axum::extract::{Request, State};
use conclave_edge::containers::{Attachment, Input, Output, Target};
use conclave_edge::websocket::{Gone, PING_INTERVAL, Upgrade};
use conclave_edge::{Body, web};
use futures::{SinkExt, StreamExt};
use http::request::Parts;
use http::{Response, StatusCode};
use serde_json::{Value, json};

use crate::Shared;
use crate::aliases::admit_to_existing;
use crate::error::{Code, Error, Result};
use crate::grants::Grants;
use crate::room_call::scope_of;
use crate::serve::CLOSE_FINAL;

const MAX_MESSAGE_BYTES: usize = 1 << 20;

pub async fn answer(State(shared): State<Arc<Shared>>, mut request: Request) -> Response<Body> {
    let (accepted, upgrade) = match shared.edge.upgrade(&mut request) {
        Ok(accepted) => accepted,
        Err(refused) => return refused.into_response(),
    };
    let (head, _) = request.into_parts();
    let opening = async {
        let opened = Box::pin(open(&shared, &head)).await;
        opened.map(|attachment| tokio::spawn(relay(upgrade, attachment))).map_or_else(refuse, |_| accepted)
    };
    shared.edge.operation("tunnel", &head.headers).answer(opening).await
}

fn refuse(error: Error) -> Response<Body> {
    let status = match error.code {
        Code::PermissionDenied => StatusCode::FORBIDDEN,
        Code::InvalidRequest => StatusCode::BAD_REQUEST,
        Code::NotFound => StatusCode::NOT_FOUND,
        Code::InvalidState => StatusCode::CONFLICT,
        _ => StatusCode::SERVICE_UNAVAILABLE,
    };
    web::json(status, &json!({"error": error.text}))
}

async fn open(shared: &Shared, head: &Parts) -> Result<Attachment> {
    let place = head.uri.path().trim_start_matches("/meshagent/tunnel/").trim_end_matches('/').split_once('/');
    let place = place.and_then(|(id, port)| Some((id, port.parse::<u16>().ok()?)));
    let (id, port) = place.ok_or_else(|| Error::invalid("the path must be /tunnel/CONTAINER/PORT/"))?;
    let caller = shared.edge.authenticate(web::bearer(&head.headers).unwrap_or_default()).await?;
    let claims = caller.token_claims().unwrap_or_default();
    let grants = Grants::new(caller.scopes.clone(), &claims);
    let no_room = || Error::new(Code::PermissionDenied, "a tunnel needs a token for one room");
    let caller = if grants.is_meshagent_token {
        let older_grant = scope_of(&claims, "tunnel_ports").and_then(Value::as_str).unwrap_or_default();
        if !older_grant.split(',').any(|listed| listed.trim().parse() == Ok(port)) {
            grants.require_listed("tunnels", "ports", &port.to_string())?;
        }
        let room = scope_of(&claims, "room").and_then(Value::as_str).ok_or_else(no_room)?;
        admit_to_existing(caller, room).await?.caller.actor_with_scopes(&["manage=containers"]).caller().await?
    } else {
        caller
    };
    let name = format!("rooms/{}/containers/{id}", caller.room.as_ref().ok_or_else(no_room)?);
    Ok(shared.containers.attach(caller, name, Target::Port(port)).await?)
}

async fn relay(upgrade: Upgrade, Attachment { mut input, mut output }: Attachment) {
    let Some(socket) = upgrade.socket(MAX_MESSAGE_BYTES).await else { return };
    let to_container = async {
        while let Ok(bytes) = socket.read().await {
            // The container may still answer after it has stopped reading.
            let _ = input.send(Input::Bytes(bytes)).await;
        }
        input.disconnect();
        // The last bytes are still on their way. The container then sees their end, and closes.
        tokio::time::sleep(PING_INTERVAL).await;
    };
    let to_client = async {
        let mut pings = tokio::time::interval(PING_INTERVAL);
        loop {
            tokio::select! {
                _ = pings.tick() => socket.ping().await?,
                next = output.next() => match next {
                    Some(Ok(Output::Bytes(bytes))) => socket.write([bytes]).await?,
                    _ => return Ok::<_, Gone>(()),
                },
            }
        }
    };
    tokio::select! {
        () = to_container => {}
        _ = to_client => {}
    }
    socket.close(CLOSE_FINAL, "").await;
}
