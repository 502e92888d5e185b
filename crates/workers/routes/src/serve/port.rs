//! Admits a request for a published port, and passes it to the port or to the queue that its annotation names.

mod published;
mod upload;

use conclave_edge::{Body, web};
use conclave_proto::v1::{RouteRule, ServicePort};
use conclave_records::requests::{VALIDATION_METHOD, VALIDATION_SECRET};
use conclave_webhooks::Verified;
use http::{Response, StatusCode};
use http_body_util::Full;

pub use self::published::Published;
use super::failure::{Failure, Result};
use super::visit::{Audience, Visit};
use super::{proxy, queue, signature};
use crate::rules::below;

const QUEUE_ANNOTATION: &str = "meshagent.request.queue";
/// Maximum size of a signed body, which is read whole before its sender is known.
const MAX_SIGNED_BYTES: usize = 4 << 20;

pub async fn answer(mut visit: Box<Visit>, rule: &RouteRule, number: u32, mut body: Body) -> Result<Response<Body>> {
    let recent = visit.shared.awake.recent_port(&visit.route, number);
    let published = match &recent {
        Some(published) => published.clone(),
        None => Box::pin(Published::find(&visit, number)).await?,
    };
    let port = published.port.clone();
    let prefix = if rule.strip_prefix { rule.path.as_str() } else { "" };
    let path = below(&visit.path, prefix).unwrap_or_default().to_owned();
    let setting = |key| annotation(&port, &path, key).or(visit.route.annotations.get(key));
    let mut event_id = None;
    let audience = match setting(VALIDATION_METHOD).map(String::as_str) {
        None if port.public => Audience::Public,
        None | Some("cookie") => Audience::Members,
        Some("bearer" | "jwt") => Audience::Bearers,
        Some(sender) => {
            let bytes = web::read_body(body, MAX_SIGNED_BYTES).await?;
            match Box::pin(signature::verify(&visit, sender, setting(VALIDATION_SECRET), &bytes)).await? {
                Verified::Challenge(text) => return Ok(web::plain_text(text)),
                Verified::Event(id) => event_id = id,
            }
            body = Body::new(Full::new(bytes));
            Audience::Public
        }
    };
    visit.admit(audience).await?;
    // Storing a cached port again could keep it for ever.
    if let (None, Some(room)) = (recent, &visit.room) {
        room.ports.lock().insert(number, published.clone());
    }
    match annotation(&port, &path, QUEUE_ANNOTATION) {
        Some(queue) => Box::pin(queue::send_wrapped(&visit, queue, body, event_id)).await,
        None => Box::pin(pass_on(visit, &published, prefix, body)).await,
    }
}

async fn pass_on(mut visit: Box<Visit>, published: &Published, prefix: &str, body: Body) -> Result<Response<Body>> {
    let interrupted = visit.interrupted();
    let url = &published.port.url;
    let (body, silence) = upload::watch(body);
    let exchange = Box::pin(async {
        let request = proxy::request(&visit, url, prefix, body)?;
        if url.is_empty() {
            published.send(&mut visit, request).await
        } else {
            proxy::send_outside(&visit, request).await
        }
    });
    let response = tokio::select! {
        response = exchange => response?,
        () = silence => return Err(Failure::new(StatusCode::GATEWAY_TIMEOUT, "the service did not answer in time")),
        () = interrupted => return Err(Failure::unavailable("the gateway stops, or the credential has ended")),
    };
    proxy::respond(visit, response)
}

/// Returns an annotation of the longest endpoint that covers the path and has it, or else of the port.
fn annotation<'a>(port: &'a ServicePort, path: &str, key: &str) -> Option<&'a String> {
    let covering = port.endpoints.iter().filter(|endpoint| below(path, &endpoint.path).is_some());
    let values = covering.filter_map(|endpoint| Some((endpoint.path.len(), endpoint.annotations.get(key)?)));
    values.max().map(|(_, value)| value).or(port.annotations.get(key))
}
