//! Serves the URLs of incoming webhooks. A request gets the status 200 only after its item is committed.
//!
//! The item's `message_id` drops the repeats that come within the queue's deduplication window. A mark in the system
//! room, which is written after the item, drops the later ones.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::extract::{Request, State};
use axum::routing::post;
use bytes::Bytes;
use conclave_client::ClientError;
use conclave_edge::{Body, Edge, HttpService, Transaction, web};
use conclave_proto::v1::{IncomingWebhook, NewItem, SendItemsRequest};
use conclave_records::{Store, put, rooms};
use conclave_types::ProjectId;
use conclave_types::limits::MAX_ITEM_BYTES;
use http::{HeaderMap, Response, StatusCode};
use ring::digest::{SHA256, digest};
use serde_json::json;
use tokio::sync::Semaphore;
use tonic::Code;

use super::verify::{self, Verified};
use super::{INCOMING, open};
use crate::{secrets, standard};

/// The path under which a gateway mounts [`service`].
pub const PATHS: [&str; 1] = ["/hooks"];
/// Maximum number of requests in progress at one gateway. It bounds the memory for bodies that are not verified yet.
const MAX_REQUESTS: usize = 2_048;
/// Time for which an event's id is remembered. Stripe retries for three days.
const MARK_LIFETIME: Duration = Duration::from_secs(4 * 24 * 60 * 60);
/// The request headers that the item keeps. Others may hold credentials.
const KEPT_HEADERS: [&str; 4] = ["x-github-event", "user-agent", "traceparent", "tracestate"];
const MAX_HEADER_CHARACTERS: usize = 512;

struct Shared {
    edge: Edge,
    requests: Arc<Semaphore>,
}

struct Failure(StatusCode, String);

/// Returns the HTTP service for the URLs of all incoming webhooks.
pub fn service(edge: Edge) -> HttpService {
    let shared = Arc::new(Shared { edge, requests: Arc::new(Semaphore::new(MAX_REQUESTS)) });
    web::service(Router::new().route("/hooks/{project}/{room}/{webhook}", post(answer)).with_state(shared))
}

async fn answer(State(shared): State<Arc<Shared>>, request: Request) -> Response<Body> {
    let operation = shared.edge.operation("receive", request.headers());
    let refuse = |Failure(status, text): Failure| web::json(status, &json!({"error": text}));
    operation.answer(Box::pin(async { receive(&shared, request).await.unwrap_or_else(refuse) })).await
}

async fn receive(shared: &Shared, request: Request) -> Result<Response<Body>, Failure> {
    let permit =
        shared.requests.clone().try_acquire_owned().map_err(|_| unavailable("the gateway is busy: try again"))?;
    let (head, body) = request.into_parts();
    let body = web::read_body(Body::new(body), MAX_ITEM_BYTES).await;
    let body = body.map_err(|refusal| Failure(refusal.status(), refusal.to_string()))?;
    let (project, name) = target(head.uri.path()).ok_or_else(|| INCOMING.not_found())?;
    let store = open(&shared.edge, project);
    let webhook = store.find(&name).await?.value;
    let settings = webhook.settings.clone().unwrap_or_default();
    let secret = secrets::get(&store.room, &webhook.uid).await?.ok_or_else(|| unavailable(secrets::MISSING))?;

    let request = verify::Request { head: &head, body: &body, now_seconds: shared.edge.now_seconds() };
    let id = match request.verify(settings.sender(), &secret) {
        Err(remedy) => return Err(Failure(StatusCode::UNAUTHORIZED, remedy.into())),
        Ok(Verified::Challenge(challenge)) => return Ok(web::json(StatusCode::OK, &json!({"challenge": challenge}))),
        Ok(Verified::Event(_)) if settings.paused => return Err(unavailable("the webhook is paused")),
        Ok(Verified::Event(id)) => id,
    };
    let item = item(&webhook, id, &head.headers, body);
    // A sender that hangs up must not stop the work between the item and its mark. Each call has a time limit.
    let sending = tokio::spawn(async move {
        let _permit = permit;
        Box::pin(send_once(&store, &webhook, &settings.queue, item)).await
    });
    sending.await.map_err(|_| unavailable("the gateway is stopping: try again"))??;
    // Slack would show a body to its user.
    Ok(Response::new(Body::empty()))
}

/// Returns the project and the webhook's name.
fn target(path: &str) -> Option<(&str, String)> {
    let (project, rest) = path.strip_prefix("/hooks/")?.split_once('/')?;
    let (room, id) = rest.split_once('/')?;
    let name = format!("rooms/{room}/{}/{id}", INCOMING.segment);
    (project.parse::<ProjectId>().is_ok() && INCOMING.parse(&name).is_ok()).then_some((project, name))
}

fn item(webhook: &IncomingWebhook, id: Option<String>, request: &HeaderMap, body: Bytes) -> NewItem {
    let shortened = |text: &str| text.chars().take(MAX_HEADER_CHARACTERS).collect::<String>();
    let header = |name: &str| request.get(name)?.to_str().ok().map(shortened);
    let mut headers: BTreeMap<String, String> =
        KEPT_HEADERS.into_iter().filter_map(|name| Some((name.to_owned(), header(name)?))).collect();
    headers.insert("webhook".into(), conclave_edge::last_path_segment(&webhook.name));
    headers.extend(id.as_deref().map(|id| (standard::ID.to_owned(), shortened(id))));
    let hash = id.map(|id| hex::encode(digest(&SHA256, format!("{}/{id}", webhook.uid).as_bytes())));
    let content_type = header("content-type").unwrap_or_default();
    NewItem { body, content_type, headers, message_id: hash.unwrap_or_default(), ..Default::default() }
}

async fn send_once(
    store: &Store<IncomingWebhook>,
    webhook: &IncomingWebhook,
    queue: &str,
    item: NewItem,
) -> Result<(), ClientError> {
    let actor = store.room.actor.edge.own_actor(&store.room.actor.project);
    let room = INCOMING.parse(&webhook.name)?.room;
    actor.edge.account(&actor.project, room, "").request("webhook").map_err(conclave_edge::refusal)?;
    rooms::find(&actor, room, &webhook.room_uid).await?.ok_or_else(|| INCOMING.not_found())?;
    let mark = (!item.message_id.is_empty()).then(|| format!("seen/{}", item.message_id));
    let mut marking = Transaction::default();
    if let Some(mark) = &mark {
        if store.read::<()>(mark).await?.is_some() {
            return Ok(());
        }
        put(&mut marking, mark, &(), Some(MARK_LIFETIME));
    }
    rooms::wake(&actor, room, "webhook").await?;
    let parent = format!("rooms/{room}/queues/{queue}");
    actor.call(SendItemsRequest { parent, items: vec![item], ..Default::default() }).await?;
    // The item is safe, and an error would only make the sender repeat it.
    let _ = store.commit(marking).await;
    Ok(())
}

fn unavailable(text: &str) -> Failure {
    Failure(StatusCode::SERVICE_UNAVAILABLE, text.into())
}

impl From<ClientError> for Failure {
    fn from(error: ClientError) -> Failure {
        let status = match error.code {
            Code::NotFound => StatusCode::NOT_FOUND,
            Code::InvalidArgument => StatusCode::BAD_REQUEST,
            Code::ResourceExhausted => StatusCode::TOO_MANY_REQUESTS,
            _ => StatusCode::SERVICE_UNAVAILABLE,
        };
        Failure(status, error.message)
    }
}
