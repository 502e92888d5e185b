//! Serves the URLs of incoming webhooks. A request gets the status 200 only after its item is committed.

use std::collections::HashMap;
use std::io::Read;
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::extract::{Request, State};
use axum::response::IntoResponse;
use axum::routing::post;
use bytes::Bytes;
use conclave_client::ClientError;
use conclave_edge::budget::{Budget, Charge, Footprint, Held};
use conclave_edge::{Body, Edge, HttpService, Peer, refusal, web};
use conclave_proto::v1::incoming_webhook_settings::Sender;
use conclave_proto::v1::{IncomingWebhook, IncomingWebhookSettings, WebhookArrival};
use conclave_records::Store;
use conclave_records::fields::time_of;
use conclave_types::ProjectId;
use conclave_types::limits::MAX_ITEM_BYTES;
use flate2::read::MultiGzDecoder;
use http::header::ALLOW;
use http::request::Parts;
use http::{Method, Response, StatusCode};
use http_body_util::BodyExt;
use parking_lot::Mutex;
use serde_json::json;
use tokio::sync::oneshot;
use tonic::Code;
use tracing::Instrument;

use super::arrivals::{self, Arrivals};
use super::enqueue::enqueue;
use super::verify::{self, Verified};
use super::{INCOMING, headers, open};
use crate::secrets;

/// The path under which a gateway mounts [`service`].
pub const PATHS: [&str; 1] = ["/hooks"];
/// Maximum number of requests in progress at one gateway. Other webhooks may add 60% to those of the first.
const MAX_REQUESTS: usize = 2_048;
/// The most that GitHub sends.
const MAX_BODY_BYTES: usize = 25 << 20;
/// Number of unverified requests that a gateway logs for one webhook in a minute. Any stranger can send them.
const MAX_UNVERIFIED: u32 = 10;
const STOP_GRACE: Duration = Duration::from_secs(5);
const CONTENT_ENCODING: &str = "content-encoding";
const BUSY: &str = "the gateway is busy: try again";

struct Shared {
    edge: Edge,
    requests: Budget,
    /// A minute, and the unverified requests in it by the webhook's uid.
    unverified: Mutex<(u64, HashMap<String, u32>)>,
}

/// A request to a webhook that exists.
struct Visit {
    shared: Arc<Shared>,
    store: Store<IncomingWebhook>,
    webhook: IncomingWebhook,
    arrival: WebhookArrival,
    /// Empty until the request is verified.
    body: Bytes,
    memory: Charge,
    _place: Held,
}

struct Failure(StatusCode, String);

type Answer = Result<Response<Body>, Failure>;

/// Returns the HTTP service for the URLs of all incoming webhooks.
pub fn service(edge: Edge) -> HttpService {
    let requests = Budget::for_one(MAX_REQUESTS);
    let shared = Arc::new(Shared { edge, requests, unverified: Mutex::default() });
    web::service(Router::new().route("/hooks/{project}/{room}/{webhook}", post(answer).get(answer)).with_state(shared))
}

async fn answer(State(shared): State<Arc<Shared>>, request: Request) -> Response<Body> {
    let operation = shared.edge.operation("receive", request.headers());
    let refuse = |Failure(status, text): Failure| web::json(status, &json!({"error": text}));
    operation.answer(Box::pin(async { receive(&shared, request).await.unwrap_or_else(refuse) })).await
}

async fn receive(shared: &Arc<Shared>, request: Request) -> Answer {
    let (head, body) = request.map(Body::new).into_parts();
    let visit = match Visit::open(shared.clone(), &head).await {
        Ok(visit) => visit,
        Err(failure) => return discard(body, failure).await,
    };
    // Only Meta's handshake is a GET. A program that merely follows a link must send no item.
    if head.method != Method::POST && (head.method != Method::GET || visit.sender() != Sender::Meta) {
        return Ok((StatusCode::METHOD_NOT_ALLOWED, [(ALLOW, "POST")]).into_response().map(Body::new));
    }
    let (reply, answer) = oneshot::channel();
    // A sender that hangs up must not stop the work between the item and its mark. Each call has a time limit.
    shared.edge.finish_before_stop(STOP_GRACE, visit.serve(head, body, reply).in_current_span());
    answer.await.map_err(|_| unavailable("the gateway is stopping: try again"))?
}

impl Visit {
    async fn open(shared: Arc<Shared>, head: &Parts) -> Result<Visit, Failure> {
        let (project, name) = target(head.uri.path()).ok_or_else(|| INCOMING.not_found())?;
        let place = shared.requests.share(project, &name).take(1).map_err(|_| unavailable(BUSY))?;
        let store = open(&shared.edge, project);
        let webhook = store.find(&name).await?.value;
        let footprint = Footprint::current();
        footprint.assign(project, &name);
        let memory = footprint.kept();
        let content_type = head.headers.get("content-type").and_then(|value| value.to_str().ok());
        let arrival = WebhookArrival {
            name: arrivals::new_name(&shared.edge, &webhook),
            receive_time: Some(time_of(shared.edge.now_ms())),
            status: StatusCode::OK.as_u16().into(),
            content_type: content_type.map(headers::shortened).unwrap_or_default(),
            queue: webhook.settings.clone().unwrap_or_default().queue,
            address: Peer::current().address.map(|address| address.to_string()).unwrap_or_default(),
            ..Default::default()
        };
        Ok(Visit { shared, store, webhook, arrival, body: Bytes::new(), memory, _place: place })
    }

    fn sender(&self) -> Sender {
        self.webhook.settings.as_ref().map_or(Sender::Unspecified, IncomingWebhookSettings::sender)
    }

    /// Logs a refusal before the answer, because the log then has the only copy. An accepted sender need not wait.
    async fn serve(mut self, head: Parts, body: Body, reply: oneshot::Sender<Answer>) {
        let answer = Box::pin(self.accept(&head, body)).await;
        if let Err(Failure(status, error)) = &answer {
            self.arrival.status = status.as_u16().into();
            self.arrival.error.clone_from(error);
            self.log().await;
        }
        let is_accepted = answer.is_ok() && self.arrival.verified;
        let _ = reply.send(answer);
        if is_accepted {
            self.log().await;
        }
    }

    async fn accept(&mut self, head: &Parts, body: Body) -> Answer {
        let body =
            tokio::time::timeout(web::BODY_TIMEOUT, self.read(body)).await.map_err(|_| web::Refusal::TooSlow)??;
        let edge = self.shared.edge.clone();
        let settings = self.webhook.settings.clone().unwrap_or_default();
        let secret =
            secrets::get(&self.store.room, &self.webhook.uid).await?.ok_or_else(|| unavailable(secrets::MISSING))?;
        let request = verify::Request { head, body: &body, now_seconds: edge.now_seconds() };
        self.arrival.event_id = match request.verify(settings.sender(), &secret) {
            Err(remedy) => return Err(Failure(StatusCode::UNAUTHORIZED, remedy.into())),
            Ok(Verified::Challenge(challenge)) if settings.sender() == Sender::Slack => {
                return Ok(web::json(StatusCode::OK, &json!({"challenge": challenge})));
            }
            Ok(Verified::Challenge(challenge)) => return Ok(web::plain_text(challenge)),
            Ok(Verified::Event(id)) => id.unwrap_or_default(),
        };
        self.arrival.verified = true;
        self.arrival.headers = headers::kept(head, &secret);
        let mut body = self.decode(head, body).await?;
        if settings.sender() == Sender::MicrosoftGraph {
            body = verify::without_client_state(&body).into();
        }
        self.body = body.clone();
        if settings.paused {
            return Err(unavailable("the webhook is paused"));
        }
        let account = edge.account(&self.store.room.actor.project, INCOMING.parse(&self.webhook.name)?.room, "");
        account.request("webhook").map_err(refusal)?;
        account.received(body.len());
        self.arrival.duplicate = !Box::pin(enqueue(&self.store, &self.webhook, &self.arrival, body)).await?;
        // Slack would show a body to its user.
        Ok(Response::new(Body::empty()))
    }

    /// Takes memory as the bytes arrive, so that a stranger cannot reserve it by announcing a size.
    async fn read(&mut self, mut body: Body) -> Result<Bytes, Failure> {
        let mut bytes = Vec::new();
        while let Some(frame) = body.frame().await {
            bytes.extend_from_slice(&frame.map_err(|_| web::Refusal::CutOff)?.into_data().unwrap_or_default());
            self.arrival.size_bytes = bytes.len() as u64;
            if let Err(failure) = self.reserve(bytes.len()) {
                return discard(body, failure).await;
            }
        }
        Ok(bytes.into())
    }

    /// Unpacks gzip. Another encoding stays, and is named in the item's headers.
    async fn decode(&mut self, head: &Parts, body: Bytes) -> Result<Bytes, Failure> {
        let encoding = head.headers.get(CONTENT_ENCODING).and_then(|value| value.to_str().ok()).unwrap_or_default();
        if !encoding.eq_ignore_ascii_case("gzip") || body.is_empty() {
            self.arrival
                .headers
                .extend((!encoding.is_empty()).then(|| (CONTENT_ENCODING.into(), headers::shortened(encoding))));
            return Ok(body);
        }
        let damaged = |error| Failure(StatusCode::BAD_REQUEST, format!("the body is not valid gzip: {error}"));
        let mut decoder = MultiGzDecoder::new(&body[..]);
        let mut bytes = Vec::new();
        while decoder.by_ref().take(MAX_ITEM_BYTES as u64).read_to_end(&mut bytes).map_err(damaged)? > 0 {
            self.reserve(bytes.len())?;
            tokio::task::yield_now().await;
        }
        self.arrival.size_bytes = bytes.len() as u64;
        Ok(bytes.into())
    }

    fn reserve(&mut self, body_bytes: usize) -> Result<(), Failure> {
        if body_bytes > MAX_BODY_BYTES {
            return Err(web::Refusal::TooLarge { limit: MAX_BODY_BYTES }.into());
        }
        self.memory.try_set(body_bytes.max(self.memory.bytes())).map_err(|_| unavailable(BUSY))
    }

    async fn log(&self) {
        if !self.arrival.verified && self.count_unverified() > MAX_UNVERIFIED {
            return;
        }
        let log = Arrivals::of(&self.shared.edge, &self.store.room.actor.project, &self.webhook);
        if let Err(error) = Box::pin(log.add(&self.arrival, &self.body)).await {
            tracing::info!(%error, arrival = self.arrival.name, status = self.arrival.status, "an arrival was not logged");
        }
    }

    fn count_unverified(&self) -> u32 {
        let (minute, counts) = &mut *self.shared.unverified.lock();
        if std::mem::replace(minute, self.shared.edge.now_seconds() / 60) != *minute {
            counts.clear();
        }
        *counts.entry(self.webhook.uid.clone()).and_modify(|count| *count += 1).or_insert(1)
    }
}

/// Reads on for a moment, or a sender that is still sending would miss the refusal.
async fn discard<T>(body: Body, failure: Failure) -> Result<T, Failure> {
    let _ = web::read_body(body, 0).await;
    Err(failure)
}

/// Returns the project and the webhook's name.
fn target(path: &str) -> Option<(&str, String)> {
    let (project, rest) = path.strip_prefix("/hooks/")?.split_once('/')?;
    let (room, id) = rest.split_once('/')?;
    let name = format!("rooms/{room}/{}/{id}", INCOMING.segment);
    (project.parse::<ProjectId>().is_ok() && INCOMING.parse(&name).is_ok()).then_some((project, name))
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

impl From<web::Refusal> for Failure {
    fn from(refusal: web::Refusal) -> Failure {
        Failure(refusal.status(), refusal.to_string())
    }
}
