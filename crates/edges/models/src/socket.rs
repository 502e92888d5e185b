//! Relays a WebSocket of OpenAI's Responses or Realtime API.
//!
//! For a provider without WebSockets, each `response.create` becomes an HTTP request, and each event a message.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use conclave_edge::Body;
use conclave_edge::websocket::{Offer, PING_INTERVAL, Payload, ReadError, Socket, Upgrade};
use http::header::{ACCEPT, CONTENT_TYPE};
use http::request::Parts;
use http::{HeaderValue, Method, Request, Response, StatusCode};
use parking_lot::Mutex;
use tokio::sync::mpsc;
use tokio::time::{sleep, timeout};

use crate::events::{Events, data_of, read_text};
use crate::exchange::Exchange;
use crate::failure::Failure;
use crate::limits::{MAX_ERROR_BYTES, MAX_MESSAGE_BYTES};
use crate::meter::{DONE, Meter};
use crate::object::Object;

const CLOSE_POLICY: u16 = 1008;
const CLOSE_SERVER_ERROR: u16 = 1011;
/// Time in which a client must take the last error event.
const ERROR_TIMEOUT: Duration = Duration::from_secs(2);
/// The statuses with which servers that have no WebSockets answer a handshake.
const NO_WEBSOCKETS: [u16; 7] = [200, 400, 403, 404, 405, 426, 501];
const CREATE: &str = "response.create";

/// The reason why a relay ends.
enum End {
    ClientLeft,
    Failed(Failure),
}

impl From<Failure> for End {
    fn from(failure: Failure) -> End {
        End::Failed(failure)
    }
}

struct Relay {
    exchange: Arc<Exchange>,
    client: Socket,
    meter: Mutex<Meter>,
}

/// Connects to the provider, and then accepts the client's handshake.
pub async fn open(exchange: &Arc<Exchange>, head: Parts) -> Result<Response<Body>, Failure> {
    let mut handshake = Request::from_parts(head, ());
    let accepted = exchange.shared.edge.upgrade(&mut handshake);
    let (response, upgrade) = accepted.map_err(|refused| Failure::new(refused.status, refused.text))?;
    let model = model_of_query(handshake.uri().query().unwrap_or_default())?;
    if is_realtime(exchange) {
        exchange.require_model(&model)?;
    }
    let mut request = exchange.template.clone();
    let offer = Offer::add_to(request.headers_mut());
    let answer = exchange.send(request).await?;
    let provider = match answer.status().as_u16() {
        101 => Some(offer.socket(answer, MAX_MESSAGE_BYTES).await.ok_or_else(Failure::broke_off)?),
        status if !is_realtime(exchange) && NO_WEBSOCKETS.contains(&status) => None,
        _ => return Err(refusal(exchange, answer).await),
    };
    tokio::spawn(serve(exchange.clone(), upgrade, provider, model));
    Ok(response)
}

fn model_of_query(query: &str) -> Result<String, Failure> {
    let mut models = form_urlencoded::parse(query.as_bytes()).filter(|(name, _)| name == "model");
    match (models.next(), models.next()) {
        (model, None) => Ok(model.map(|(_, model)| model.into_owned()).unwrap_or_default()),
        _ => Err(Failure::invalid("the query may name only one model")),
    }
}

fn is_realtime(exchange: &Exchange) -> bool {
    exchange.endpoint.path == "realtime"
}

async fn refusal(exchange: &Exchange, answer: Response<Body>) -> Failure {
    let status = answer.status();
    let text = exchange.provider.hide_key(read_text(answer.into_body(), MAX_ERROR_BYTES).await.unwrap_or_default());
    let failure = Failure::of_provider(&format!("answered {status}: {text}"));
    if status.is_client_error() { Failure { status, ..failure } } else { failure }
}

async fn serve(exchange: Arc<Exchange>, upgrade: Upgrade, provider: Option<Socket>, model: String) {
    let Some(client) = upgrade.socket(MAX_MESSAGE_BYTES).await else { return };
    let relay = Relay { meter: Mutex::new(exchange.meter(model)), exchange, client };
    let relaying = async {
        match provider {
            Some(provider) => relay.over_socket(&provider).await,
            None => relay.over_http().await,
        }
    };
    let ended = tokio::select! {
        ended = Box::pin(relaying) => ended,
        failure = Box::pin(relay.exchange.ended()) => Err(End::Failed(failure)),
        () = keep_alive(&relay.client) => Err(End::ClientLeft),
    };
    if let Err(End::Failed(failure)) = ended {
        // The socket closes whether or not the client takes the event.
        let _ = timeout(ERROR_TIMEOUT, relay.write_text(failure.json().to_string())).await;
        let code = if failure.status.is_client_error() { CLOSE_POLICY } else { CLOSE_SERVER_ERROR };
        relay.client.close(code, &failure.message).await;
    }
}

/// Pings until the peer is gone.
async fn keep_alive(socket: &Socket) {
    loop {
        sleep(PING_INTERVAL).await;
        if socket.ping().await.is_err() {
            return;
        }
    }
}

impl Relay {
    async fn over_socket(&self, provider: &Socket) -> Result<(), End> {
        tokio::select! {
            ended = self.pass_requests(provider) => ended,
            ended = self.pass_events(provider) => ended,
            () = keep_alive(provider) => Err(Failure::broke_off().into()),
        }
    }

    async fn pass_requests(&self, provider: &Socket) -> Result<(), End> {
        loop {
            let text = self.read_text().await?;
            self.check(&text)?;
            provider.write_payload(Payload::Text(text)).await.map_err(|_| Failure::broke_off())?;
        }
    }

    async fn pass_events(&self, provider: &Socket) -> Result<(), End> {
        loop {
            match provider.read_payload().await {
                Ok(Payload::Text(event)) => self.pass_event(event).await?,
                Ok(binary) => self.client.write_payload(binary).await.map_err(|_| End::ClientLeft)?,
                Err(ReadError::TooLarge { limit, .. }) => return Err(Failure::answer_too_large(limit).into()),
                Err(_) => return Err(Failure::broke_off().into()),
            }
        }
    }

    /// Answers one request at a time. Reads on meanwhile, to answer pings and to notice that the client has left.
    async fn over_http(&self) -> Result<(), End> {
        let (tx, mut requests) = mpsc::channel::<String>(1);
        let reading = async {
            while let Ok(slot) = tx.reserve().await {
                slot.send(self.read_text().await?);
            }
            Ok::<(), End>(())
        };
        let answering = async {
            while let Some(text) = requests.recv().await {
                let request = self.http_request(&text)?;
                drop(text);
                self.post(request).await?;
            }
            Ok::<(), End>(())
        };
        tokio::try_join!(reading, answering).map(drop)
    }

    fn http_request(&self, text: &str) -> Result<Request<Bytes>, Failure> {
        let mut message = self.check(text)?;
        if message.text("type").as_deref() != Some(CREATE) {
            return Err(Failure::invalid(format!("type must be {CREATE}")));
        }
        message.0.remove("type");
        message.0.insert("stream".into(), b"true");
        let mut request = self.exchange.template.clone().map(|_| Bytes::from(message.to_vec()));
        *request.method_mut() = Method::POST;
        request.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static("application/json"));
        request.headers_mut().insert(ACCEPT, HeaderValue::from_static("text/event-stream"));
        Ok(request)
    }

    async fn post(&self, request: Request<Bytes>) -> Result<(), End> {
        let answer = self.exchange.send(request).await?;
        if !answer.status().is_success() {
            let failure = refusal(&self.exchange, answer).await;
            return self.write_text(failure.json().to_string()).await;
        }
        self.meter.lock().begin();
        let mut events = Events::new(answer.into_body());
        while self.is_answering() {
            let data = data_of(&events.next().await?.ok_or_else(Failure::broke_off)?);
            if !data.is_empty() && data != DONE {
                self.pass_event(data).await?;
            }
        }
        Ok(())
    }

    fn is_answering(&self) -> bool {
        self.meter.lock().is_answering()
    }

    /// Checks the model that a client's message names.
    fn check<'a>(&self, text: &'a str) -> Result<Object<'a>, Failure> {
        let invalid = || Failure::invalid("a message must be one JSON object in which each name occurs once");
        let message = Object::parse(text.as_bytes()).ok_or_else(invalid)?;
        if !is_realtime(&self.exchange) && message.text("type").as_deref() == Some(CREATE) {
            self.meter.lock().model = self.exchange.check_request(&message)?;
        }
        for field in ["session", "response"].into_iter().filter(|field| message.is_set(field)) {
            if let Some(model) = message.object(field).ok_or_else(invalid)?.text("model") {
                self.exchange.require_model(&model)?;
            }
        }
        Ok(message)
    }

    async fn read_text(&self) -> Result<String, End> {
        match self.client.read_payload().await {
            Ok(Payload::Text(text)) => Ok(text),
            Ok(Payload::Binary(_)) => Err(Failure::invalid("a message must be text").into()),
            Err(ReadError::TooLarge { size, limit }) => {
                let text = format!("a message has {size} bytes, and the limit is {limit}: send less");
                Err(Failure::new(StatusCode::PAYLOAD_TOO_LARGE, text).into())
            }
            Err(_) => Err(End::ClientLeft),
        }
    }

    async fn pass_event(&self, event: String) -> Result<(), End> {
        self.meter.lock().observe(&event);
        self.write_text(self.exchange.provider.hide_key(event)).await
    }

    async fn write_text(&self, text: String) -> Result<(), End> {
        self.client.write_payload(Payload::Text(text)).await.map_err(|_| End::ClientLeft)
    }
}
