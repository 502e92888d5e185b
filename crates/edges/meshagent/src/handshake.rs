//! Answers the request that opens a connection. Its URL may hold a token, and must never be logged.
//!
//! The SDKs react to refusals in ways that dictate the answers:
//!
//! | refusal | Python | TypeScript |
//! | --- | --- | --- |
//! | final | 403, because it retries 401 for ever | upgrade and close with 1000, because HTTP errors crash it |
//! | temporary | upgrade and close with 1013 | the same |

use std::sync::Arc;
use std::time::Duration;

use axum::extract::{Request, State};
use conclave_edge::budget::Footprint;
use conclave_edge::websocket::{Upgrade, offered_protocols};
use conclave_edge::{Body, Outcome, web};
use http::header::SEC_WEBSOCKET_PROTOCOL;
use http::request::Parts;
use http::{Response, StatusCode};
use parking_lot::Mutex;
use percent_encoding::percent_decode_str;
use serde_json::json;
use tokio::time::Instant;
use tracing::Instrument;

use crate::Shared;
use crate::join::{Refusal, join};
use crate::limits::PACKET_BYTES;
use crate::serve::{CLOSE_FINAL, CLOSE_TRY_AGAIN, serve};

const ROOMS_PATH: &str = "/meshagent/rooms/";
/// Start of the subprotocol in which a browser sends its token.
const TOKEN_PROTOCOL: &str = "meshagent-room.";
/// Minimum time between two logged refusals. It is short, so that a person sees the reason for each attempt.
const LOG_INTERVAL: Duration = Duration::from_secs(1);
/// Maximum length of a logged reason, which may quote the name of a token's field.
const MAX_LOGGED_CHARACTERS: usize = 512;

/// Logs the reasons for final refusals, because the Python SDK shows only the HTTP status.
#[derive(Default)]
pub struct RefusalLog {
    last_warning: Mutex<Option<Instant>>,
}

impl RefusalLog {
    fn warn(&self, reason: &str) {
        let mut last_warning = self.last_warning.lock();
        if last_warning.is_none_or(|last| last.elapsed() >= LOG_INTERVAL) {
            *last_warning = Some(Instant::now());
            let reason: String = reason.chars().take(MAX_LOGGED_CHARACTERS).collect();
            tracing::warn!(?reason, "MeshAgent connection was refused");
        }
    }
}

pub async fn answer(State(shared): State<Arc<Shared>>, mut request: Request) -> Response<Body> {
    let (mut response, upgrade) = match shared.edge.upgrade(&mut request) {
        Ok(accepted) => accepted,
        Err(refused) => return refused.into_response(),
    };
    let (head, _) = request.into_parts();
    if let Some(Ok(protocol)) = token_protocol(&head).map(str::parse) {
        response.headers_mut().insert(SEC_WEBSOCKET_PROTOCOL, protocol);
    }
    let path = head.uri.path();
    let room = percent_decode_str(path.strip_prefix(ROOMS_PATH).unwrap_or_default()).decode_utf8_lossy();
    let url = web::base_url(&head, shared.edge.tls()).replacen("http", "ws", 1) + path;
    let operation = shared.edge.operation("connect", &head.headers);
    let joined = Box::pin(join(&shared, &token(&head), &room, url)).instrument(operation.span()).await;
    match joined {
        Ok(joined) => {
            operation.finish(Outcome::Ok);
            tokio::spawn(Footprint::current().scope(serve(joined, upgrade, web::query(&head.uri, "v"))));
        }
        Err(Refusal::Temporary(reason)) => {
            operation.finish(Outcome::Failed);
            tokio::spawn(close(upgrade, CLOSE_TRY_AGAIN, reason));
        }
        Err(Refusal::Final(reason)) => {
            operation.finish(Outcome::Refused);
            shared.refusals.warn(&reason);
            if !is_typescript(&head) {
                return web::json(StatusCode::FORBIDDEN, &json!({"error": reason}));
            }
            tokio::spawn(close(upgrade, CLOSE_FINAL, reason));
        }
    }
    response
}

fn token(head: &Parts) -> String {
    let in_header = web::bearer(&head.headers).or_else(|| token_protocol(head)?.strip_prefix(TOKEN_PROTOCOL));
    in_header.map(str::to_owned).or_else(|| web::query(&head.uri, "token")).unwrap_or_default()
}

fn token_protocol(head: &Parts) -> Option<&str> {
    offered_protocols(&head.headers).find(|protocol| protocol.starts_with(TOKEN_PROTOCOL))
}

/// True if the request has neither an authorization header nor the version that every Python SDK sends.
fn is_typescript(head: &Parts) -> bool {
    web::bearer(&head.headers).is_none() && web::query(&head.uri, "v").is_none()
}

async fn close(upgrade: Upgrade, code: u16, reason: String) {
    if let Some(socket) = upgrade.socket(PACKET_BYTES).await {
        socket.close(code, &reason).await;
    }
}
