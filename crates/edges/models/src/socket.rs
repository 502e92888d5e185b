//! Relays a WebSocket of OpenAI's Responses or Realtime API.
//!
//! For a provider without WebSockets, each `response.create` becomes an HTTP request, and each event a message.

mod calls;
mod session_models;

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use conclave_edge::websocket::{Offer, PING_INTERVAL, Payload, ReadError, Socket, Upgrade};
use conclave_edge::{Account, Body};
use http::header::{ACCEPT, CONTENT_TYPE};
use http::request::Parts;
use http::{HeaderValue, Method, Request, Response, StatusCode};
use tokio::sync::{Mutex, mpsc};
use tokio::time::{sleep, timeout};

use crate::call::Call;
use crate::events::{Events, data_of, read_text};
use crate::exchange::Exchange;
use crate::failure::Failure;
use crate::limits::{ERROR_TIMEOUT, LAST_WRITES, MAX_ERROR_BYTES, MAX_MESSAGE_BYTES, READ_ON};
use crate::meter::DONE;
use crate::object::Object;
use crate::request::may_have_run;
use calls::Calls;

const CLOSE_POLICY: u16 = 1008;
const CLOSE_SERVER_ERROR: u16 = 1011;
/// Pause between two looks whether the answers of a socket that is about to end are complete.
const IDLE_POLL: Duration = Duration::from_millis(50);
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
    /// Locked while an answer over HTTP is in progress, and while an event is passed on.
    calls: Mutex<Calls>,
}

/// Connects to the provider, and then accepts the client's handshake.
pub async fn open(exchange: &Arc<Exchange>, head: Parts) -> Result<Response<Body>, Failure> {
    let mut handshake = Request::from_parts(head, ());
    let accepted = exchange.shared.edge.upgrade(&mut handshake);
    let (response, upgrade) = accepted.map_err(|refused| Failure::new(refused.status, refused.text))?;
    let model = model_of_query(handshake.uri().query().unwrap_or_default())?;
    if exchange.endpoint.is_realtime() {
        exchange.require_model(&model)?;
        // The provider begins these calls, so a budget can refuse them only once they have cost something.
        let prompt = crate::exchange::Prompt {
            model: model.clone(),
            forecast: crate::estimate::Forecast::MEDIA,
            ids: Default::default(),
        };
        let mut trial = Call::new(exchange, prompt);
        trial.reserve().await?;
        trial.close().await;
    }
    let connection = exchange.connect()?;
    let mut request = exchange.template.clone();
    let offer = Offer::add_to(request.headers_mut());
    let answer = exchange.send(request).await?;
    let provider = match answer.status().as_u16() {
        101 => Some(offer.socket(answer, MAX_MESSAGE_BYTES).await.ok_or_else(Failure::broke_off)?),
        status if !exchange.endpoint.is_realtime() && NO_WEBSOCKETS.contains(&status) => None,
        _ => return Err(refusal(exchange, answer).await),
    };
    let serving = serve(exchange.clone(), connection, upgrade, provider, model);
    exchange.shared.edge.finish_before_stop(exchange.shared.options.drain + LAST_WRITES, serving);
    Ok(response)
}

fn model_of_query(query: &str) -> Result<String, Failure> {
    let mut models = form_urlencoded::parse(query.as_bytes()).filter(|(name, _)| name == "model");
    match (models.next(), models.next()) {
        (model, None) => Ok(model.map(|(_, model)| model.into_owned()).unwrap_or_default()),
        _ => Err(Failure::invalid("the query may name only one model")),
    }
}

async fn refusal(exchange: &Exchange, answer: Response<Body>) -> Failure {
    let status = answer.status();
    let text = exchange.provider.hide_key(read_text(answer.into_body(), MAX_ERROR_BYTES).await.unwrap_or_default());
    Failure::answered(status, &text)
}

async fn serve(
    exchange: Arc<Exchange>,
    _connection: Arc<dyn Account>,
    upgrade: Upgrade,
    provider: Option<Socket>,
    model: String,
) {
    let Some(client) = upgrade.socket(MAX_MESSAGE_BYTES).await else { return };
    let relay = Relay { calls: Mutex::new(Calls::new(exchange.clone(), model)), exchange, client };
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
        () = relay.drained() => Err(Failure::stopping().into()),
    };
    if let Err(End::Failed(failure)) = ended {
        // The socket closes whether or not the client takes the event.
        let _ = timeout(ERROR_TIMEOUT, relay.write_text(failure.json().to_string())).await;
        let code = if failure.status.is_client_error() { CLOSE_POLICY } else { CLOSE_SERVER_ERROR };
        relay.client.close(code, &failure.message).await;
    }
}

fn parse(text: &str) -> Result<Object<'_>, Failure> {
    Object::parse(text.as_bytes())
        .ok_or_else(|| Failure::invalid("a message must be one JSON object in which each name occurs once"))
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
            ended = self.read_on_after(self.pass_requests(provider)) => ended,
            ended = self.pass_events(provider) => ended,
            () = keep_alive(provider) => Err(Failure::broke_off().into()),
        }
    }

    /// Completes once the gateway stops, and no answer is in progress.
    async fn drained(&self) {
        self.exchange.shared.edge.closing().cancelled().await;
        self.idle().await;
    }

    async fn idle(&self) {
        while !self.calls.try_lock().is_ok_and(|calls| calls.is_empty()) {
            sleep(IDLE_POLL).await;
        }
    }

    /// Gives the open answers a moment to report their tokens after the client's side has ended.
    async fn read_on_after(&self, reading: impl Future<Output = Result<(), End>>) -> Result<(), End> {
        let ended = reading.await;
        let _ = timeout(READ_ON, self.idle()).await;
        ended
    }

    async fn pass_requests(&self, provider: &Socket) -> Result<(), End> {
        loop {
            let text = self.read_text().await?;
            let message = parse(&text)?;
            if let Some(call) = self.admit(&message).await? {
                self.calls.lock().await.add(call, &message)?;
            }
            provider.write_payload(Payload::Text(text)).await.map_err(|_| Failure::broke_off())?;
        }
    }

    async fn pass_events(&self, provider: &Socket) -> Result<(), End> {
        loop {
            match provider.read_payload().await {
                Ok(Payload::Text(event)) => {
                    let mut calls = self.calls.lock().await;
                    let admitted = calls.observe(&Object::parse(event.as_bytes()).unwrap_or_default()).await;
                    // The event is paid for, also if it closes the socket.
                    self.pass_event(event).await;
                    admitted?;
                }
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
                let _busy = self.calls.lock().await;
                let message = parse(&text)?;
                let call =
                    self.admit(&message).await?.ok_or_else(|| Failure::invalid(format!("type must be {CREATE}")))?;
                let request = self.http_request(message);
                drop(text);
                self.post(request, call).await?;
            }
            Ok::<(), End>(())
        };
        tokio::try_join!(self.read_on_after(reading), answering).map(drop)
    }

    fn http_request(&self, mut message: Object<'_>) -> Request<Bytes> {
        message.0.remove("type");
        message.0.insert("stream".into(), b"true");
        let mut request = self.exchange.template.clone().map(|_| Bytes::from(message.to_vec()));
        *request.method_mut() = Method::POST;
        request.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static("application/json"));
        request.headers_mut().insert(ACCEPT, HeaderValue::from_static("text/event-stream"));
        request
    }

    async fn post(&self, request: Request<Bytes>, mut call: Call) -> Result<(), End> {
        call.is_billed = true;
        let answer = self.exchange.send(request).await;
        call.is_billed = may_have_run(&answer);
        let answer = answer?;
        if !answer.status().is_success() {
            call.close().await;
            return self.write_text(refusal(&self.exchange, answer).await.json().to_string()).await;
        }
        let mut events = Events::new(answer.into_body());
        while !call.meter.has_ended {
            let data = data_of(&events.next().await?.ok_or_else(Failure::broke_off)?);
            call.observe(&Object::parse(data.as_bytes()).unwrap_or_default());
            if call.meter.has_ended {
                call.close().await;
            }
            if !data.is_empty() && data != DONE {
                self.pass_event(data).await;
            }
        }
        Ok(())
    }

    /// Checks a client's message, and returns the call that it begins. In the Realtime API, only the provider begins one.
    async fn admit(&self, message: &Object<'_>) -> Result<Option<Call>, Failure> {
        let creates = message.text("type").as_deref() == Some(CREATE);
        if creates {
            sleep(self.exchange.account.book()).await;
            self.exchange.account.performed(1);
        }
        if !creates || self.exchange.endpoint.is_realtime() {
            return self.exchange.check_names(message).await.map(|_| None);
        }
        let mut call = Call::new(&self.exchange, self.exchange.check_request(message).await?);
        call.reserve().await?;
        Ok(Some(call))
    }

    async fn read_text(&self) -> Result<String, End> {
        match self.client.read_payload().await {
            Ok(Payload::Text(text)) => {
                self.exchange.account.received(text.len());
                Ok(text)
            }
            Ok(Payload::Binary(_)) => Err(Failure::invalid("a message must be text").into()),
            Err(ReadError::TooLarge { size, limit }) => {
                let text = format!("a message has {size} bytes, and the limit is {limit}: send less");
                Err(Failure::new(StatusCode::PAYLOAD_TOO_LARGE, text).into())
            }
            Err(_) => Err(End::ClientLeft),
        }
    }

    async fn pass_event(&self, event: String) {
        self.exchange.account.sent(event.len());
        // The reading side notices that the client has left.
        let _ = self.write_text(self.exchange.provider.hide_key(event)).await;
    }

    async fn write_text(&self, text: String) -> Result<(), End> {
        self.client.write_payload(Payload::Text(text)).await.map_err(|_| End::ClientLeft)
    }
}
