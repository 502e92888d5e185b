//! Serves a meshwork's events over a WebSocket, which does not occupy one of a browser's six HTTP connections.
//!
//! A browser cannot set headers on a WebSocket, and addresses end up in logs. So the first message carries the key.

use std::sync::Arc;
use std::time::Duration;

use conclave_edge::websocket::{PING_INTERVAL, Payload, ReadError, Socket};
use http::header::UPGRADE;
use http::{Request, Response};
use serde_json::{Value, json};
use tokio::time::{Instant, timeout};

use super::{Feed, Start};
use crate::api::{PREFIX, body};
use crate::caller::Caller;
use crate::error::{Error, Result};
use crate::shared::Shared;
use crate::web::{self, Body};

const MAX_MESSAGE_BYTES: usize = 32 << 10;
const KEY_TIMEOUT: Duration = Duration::from_secs(10);
const NORMAL_CLOSURE: u16 = 1000;

/// Returns the meshwork's name if the request is a handshake for its events.
pub(crate) fn meshwork_of(request: &Request<Body>) -> Option<String> {
    request.headers().get(UPGRADE).filter(|protocol| protocol.as_bytes().eq_ignore_ascii_case(b"websocket"))?;
    Some(request.uri().path().strip_prefix(PREFIX)?.strip_prefix("meshworks/")?.strip_suffix("/events")?.to_owned())
}

pub(crate) fn accept(shared: Arc<Shared>, meshwork: String, request: Request<Body>) -> Result<Response<Body>> {
    let (head, _) = request.into_parts();
    web::check_origin(&head)?;
    let start = Start::of(&head)?;
    let permit = shared.edge.acquire_wait_permit("", "")?;
    let (response, upgrade) = match shared.edge.upgrade(&mut Request::from_parts(head, ())) {
        Ok(accepted) => accepted,
        Err(refused) => return Ok(refused.into_response()),
    };
    tokio::spawn(conclave_edge::budget::Footprint::current().scope(async move {
        let Some(socket) = upgrade.socket(MAX_MESSAGE_BYTES).await else { return };
        let served = Box::pin(async {
            let caller = Caller::authenticate_reader(shared, read_key(&socket).await?, Some(&meshwork)).await?;
            // The feed takes a permit of its own.
            drop(permit);
            let feed = Feed::open(Arc::new(caller), &meshwork, start).await?;
            tokio::select! {
                ended = forward(feed, &socket) => ended,
                () = async { while socket.read_payload().await.is_ok() {} } => Ok(()),
            }
        });
        if let Err(error) = served.await {
            let _ = socket.write_payload(Payload::Text(Value::Object(error.to_json()).to_string())).await;
        }
        socket.close(NORMAL_CLOSURE, "").await;
    }));
    Ok(response)
}

async fn read_key(socket: &Socket) -> Result<String> {
    let mut fields = match timeout(KEY_TIMEOUT, socket.read_payload()).await {
        Ok(Ok(Payload::Text(text))) => body::parse(text.as_bytes())?,
        Ok(Err(ReadError::TooLarge { limit, .. })) => {
            return Err(Error::invalid("key", format!("must fit into a message of {limit} bytes")));
        }
        _ => return Err(Error::invalid("key", r#"is missing; send the text {"key": KEY} within 10 seconds"#)),
    };
    let key = fields.required_text("key", MAX_MESSAGE_BYTES)?;
    fields.finish("key").map(|()| key)
}

/// Sends batches until the feed fails or the client has left.
async fn forward(mut feed: Box<Feed>, socket: &Socket) -> Result<()> {
    let mut last_ping = Instant::now();
    loop {
        let batch = Box::pin(feed.next()).await?;
        let events = Vec::from_iter(batch.events.iter().map(|(event, data)| json!({"event": event, "data": data})));
        let text = json!({"id": batch.revision, "events": events}).to_string();
        let mut sent = socket.write_payload(Payload::Text(text)).await;
        if sent.is_ok() && last_ping.elapsed() >= PING_INTERVAL {
            last_ping = Instant::now();
            sent = socket.ping().await;
        }
        if sent.is_err() {
            return Ok(());
        }
    }
}
