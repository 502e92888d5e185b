//! Reads a request's body within limits of size, time and memory.

use std::time::Duration;

use axum::Router;
use axum::extract::Request;
use axum::middleware::{Next, from_fn};
use axum::response::IntoResponse;
use bytes::Bytes;
use conclave_budget::Footprint;
use http_body::Body as _;
use http_body_util::{BodyExt, Limited};
use tokio::time::timeout;

use super::{Body, Refusal, Refuse};

/// Time in which a client must have sent the whole body of its request.
pub const BODY_TIMEOUT: Duration = Duration::from_secs(30);
/// Maximum number of bytes of a refused request body that the gateway reads and discards before it sends the refusal.
const MAX_DISCARDED_BYTES: usize = 16 << 20;
/// Maximum time for reading and discarding the body of a refused request, before the refusal is sent.
const DISCARD_TIMEOUT: Duration = Duration::from_secs(2);

/// Adds a layer that reads each body before the handler runs. Handlers can then extract it as `Bytes`.
///
/// A client therefore cannot authenticate, delay its body, and have the request run after its key was revoked.
pub fn limit_body(router: Router, max_bytes: usize, refuse: Refuse) -> Router {
    let read = move |request: Request, next: Next| async move {
        let (head, body) = request.into_parts();
        match read_body(Body::new(body), max_bytes).await {
            Ok(bytes) => next.run(Request::from_parts(head, bytes.into())).await,
            Err(refusal) => refuse(refusal).into_response(),
        }
    };
    router.layer(axum::extract::DefaultBodyLimit::disable()).layer(from_fn(read))
}

/// Reads a whole body of at most `max_bytes`, within [`BODY_TIMEOUT`]. The bytes count in the
/// [current footprint](Footprint::current) until they are dropped.
pub async fn read_body(mut body: Body, max_bytes: usize) -> Result<Bytes, Refusal> {
    let read = timeout(BODY_TIMEOUT, collect(&mut body, max_bytes)).await.map_err(|_| Refusal::TooSlow)?;
    if let Err(Refusal::TooLarge { .. } | Refusal::NoMemory(_)) = read {
        discard(body).await;
    }
    read
}

async fn collect(body: &mut Body, max_bytes: usize) -> Result<Bytes, Refusal> {
    let footprint = Footprint::current();
    let mut charge = footprint.waiting();
    let announced = usize::try_from(body.size_hint().lower()).unwrap_or(usize::MAX);
    // A stranger must not reserve memory by announcing a size.
    let reserved = if footprint.is_assigned() { announced } else { 0 };
    let mut fit = |bytes: usize| {
        if bytes.max(announced) > max_bytes {
            return Err(Refusal::TooLarge { limit: max_bytes });
        }
        charge.note_progress();
        charge.try_set(bytes.max(reserved)).map_err(Refusal::NoMemory)
    };
    fit(0)?;
    let mut bytes = Vec::with_capacity(reserved);
    while let Some(frame) = body.frame().await {
        let data = frame.map_err(|_| Refusal::CutOff)?.into_data().unwrap_or_default();
        fit(bytes.len() + data.len())?;
        bytes.extend_from_slice(&data);
    }
    Ok(charge.into_kept().attach(bytes.into()))
}

/// Reads and drops the rest of a refused body.
///
/// Closing a connection with unread data resets it, and a client that is still sending would miss the status 413.
async fn discard(body: Body) {
    let mut rest = Limited::new(body, MAX_DISCARDED_BYTES);
    let _ = timeout(DISCARD_TIMEOUT, async { while let Some(Ok(_)) = rest.frame().await {} }).await;
}
