//! Relays one HTTP request, in a task that outlives the client so that the answer's tokens are counted.

use std::sync::Arc;

use bytes::Bytes;
use conclave_edge::budget::Footprint;
use conclave_edge::{Body, web};
use http::header::CONTENT_TYPE;
use http::{HeaderMap, Method, Response, StatusCode};
use tokio::sync::mpsc;
use tokio::time::sleep;
use tracing::Instrument;

use crate::call::Call;
use crate::endpoint::Kind;
use crate::estimate::Forecast;
use crate::events::{Events, data_of, next_chunk, read_text};
use crate::exchange::{Exchange, Prompt, is_model_name};
use crate::failure::Failure;
use crate::limits::{ERROR_TIMEOUT, LAST_WRITES, MAX_ANSWER_BYTES, MAX_ERROR_BYTES, MAX_MESSAGE_BYTES, READ_ON};
use crate::meter::DONE;
use crate::object::Object;
use crate::response::{Piece, Pieces};

/// A checked request.
struct Outbound {
    method: Method,
    body: Bytes,
    /// The body with a request for the usage, whose event the client does not expect.
    asking_for_usage: Option<Bytes>,
}

/// The provider's end of an answer.
struct Relay {
    exchange: Arc<Exchange>,
    call: Call,
    client: mpsc::Sender<Piece>,
    is_streamed: bool,
}

pub async fn relay(exchange: &Arc<Exchange>, method: Method, body: Body) -> Result<Response<Body>, Failure> {
    let body = web::read_body(body, MAX_MESSAGE_BYTES).await;
    let body = body.map_err(|refusal| Failure::new(refusal.status(), refusal.to_string()))?;
    exchange.account.received(body.len());

    let (prompt, request) = check(exchange, &body).await?;
    let is_streamed = request.is_set("stream");
    let asking_for_usage = (exchange.endpoint.path == "chat/completions").then_some(request).and_then(ask_for_usage);
    let asking_for_usage = asking_for_usage.map(|copy| Footprint::current().kept().attach(copy));
    let body = if exchange.endpoint.kind == Kind::Catalog { Bytes::new() } else { body };
    let (client, receiver) = mpsc::channel(1);
    let pieces = Pieces { receiver, _connection: is_streamed.then(|| exchange.connect()).transpose()? };
    let relay = Relay { exchange: exchange.clone(), call: Call::new(exchange, prompt), client, is_streamed };
    let serving = Footprint::current().scope(relay.serve(Outbound { method, body, asking_for_usage }));
    exchange.shared.edge.finish_before_stop(exchange.shared.options.drain + LAST_WRITES, serving.in_current_span());
    if is_streamed { pieces.into_streamed_response().await } else { pieces.into_response().await }
}

/// Also returns the fields of a JSON body.
async fn check<'a>(exchange: &Exchange, body: &'a [u8]) -> Result<(Prompt, Object<'a>), Failure> {
    let opaque = |model| (Prompt { model, forecast: Forecast::MEDIA, ids: Default::default() }, Object::default());
    if exchange.endpoint.kind == Kind::Catalog {
        return Ok(opaque(String::new()));
    }
    if has_type(exchange.template.headers(), "multipart/form-data") {
        if !["audio/", "images/"].iter().any(|start| exchange.endpoint.path.starts_with(start)) {
            return Err(Failure::new(StatusCode::UNSUPPORTED_MEDIA_TYPE, "content-type must be application/json"));
        }
        // A provider may read another model from a form than the proxy does.
        exchange.require_model("")?;
        return Ok(opaque(model_of_form(body).unwrap_or_default()));
    }
    let invalid = || Failure::invalid("the body must be one JSON object in which each name occurs once");
    let request = Object::parse(body).ok_or_else(invalid)?;
    Ok((exchange.check_request(&request).await?, request))
}

impl Relay {
    async fn serve(mut self, outbound: Outbound) {
        let exchange = self.exchange.clone();
        let client = self.client.clone();
        let answering = async {
            let last = Box::pin(self.run(outbound)).await.unwrap_or_else(Piece::Failed);
            self.call.close().await;
            self.pass(last).await;
            Ok(())
        };
        if let Err(failure) = exchange.while_allowed(answering).await {
            let _ = client.send_timeout(Piece::Failed(failure), ERROR_TIMEOUT).await;
        }
    }

    /// Returns the answer's last piece.
    async fn run(&mut self, outbound: Outbound) -> Result<Piece, Failure> {
        if self.exchange.endpoint.kind == Kind::Generation {
            self.call.reserve().await?;
        }
        let client = self.client.clone();
        let abandoned = async {
            client.closed().await;
            sleep(READ_ON).await;
        };
        // Hanging up stops a stream. A provider finishes and bills any other answer.
        let is_streamed = self.is_streamed;
        tokio::select! {
            last = self.ask(outbound) => last,
            () = abandoned, if is_streamed => Ok(Piece::End),
        }
    }

    async fn ask(&mut self, mut outbound: Outbound) -> Result<Piece, Failure> {
        let (head, mut body) = loop {
            let (head, body) = self.send(&outbound).await?.into_parts();
            if head
                .headers
                .get("content-encoding")
                .is_some_and(|encoding| ["gzip", "br", "zstd", "deflate"].iter().any(|name| encoding == name))
            {
                let message = "the provider compresses its answers despite `Accept-Encoding: identity`: turn that off";
                return Err(Failure::new(StatusCode::BAD_GATEWAY, message));
            }
            if head.status.is_success() {
                break (head, body);
            }
            let text = read_text(body, MAX_ERROR_BYTES).await?;
            let refuses_addition = matches!(head.status.as_u16(), 400 | 422)
                && ["stream_options", "include_usage"].iter().any(|name| text.contains(name));
            if !refuses_addition || outbound.asking_for_usage.take().is_none() {
                return Ok(Piece::Whole(head, self.exchange.provider.hide_key(text)));
            }
        };
        let hides_usage = outbound.asking_for_usage.is_some();
        drop(outbound);
        let last = if has_type(&head.headers, "application/json") {
            let text = read_text(body, MAX_ANSWER_BYTES).await?;
            self.call.observe(&Object::parse(text.as_bytes()).unwrap_or_default());
            Piece::Whole(head, self.exchange.provider.hide_key(text))
        } else if has_type(&head.headers, "text/event-stream") {
            self.pass(Piece::EventsHead(head)).await;
            self.pass_events(Events::new(body), |data| hides_usage && has_only_usage(data)).await?;
            Piece::End
        } else {
            self.pass(Piece::BytesHead(head)).await;
            while let Some(chunk) = next_chunk(&mut body).await? {
                self.pass(Piece::Data(chunk)).await;
            }
            Piece::End
        };
        self.call.meter.has_ended = true;
        Ok(last)
    }

    async fn send(&mut self, outbound: &Outbound) -> Result<Response<Body>, Failure> {
        let body = outbound.asking_for_usage.as_ref().unwrap_or(&outbound.body);
        let mut request = self.exchange.template.clone().map(|_| body.clone());
        *request.method_mut() = outbound.method.clone();
        self.call.is_billed = self.exchange.endpoint.kind == Kind::Generation;
        let answer = self.exchange.send(request).await;
        self.call.is_billed &= may_have_run(&answer);
        answer
    }

    async fn pass_events(&mut self, mut events: Events, is_hidden: impl Fn(&str) -> bool) -> Result<(), Failure> {
        loop {
            let event = match events.next().await {
                Ok(Some(event)) => event,
                Ok(None) if self.call.meter.has_finished_choices() => return Ok(()),
                _ if self.call.meter.has_ended => return Ok(()),
                end => return Err(end.err().unwrap_or_else(Failure::broke_off)),
            };
            let data = data_of(&event);
            self.call.observe(&Object::parse(data.as_bytes()).unwrap_or_default());
            self.call.meter.has_ended |= data == DONE;
            // A client may make its next call as soon as it has this event.
            if self.call.meter.has_ended {
                self.call.close().await;
            }
            if !is_hidden(&data) {
                self.pass(Piece::Data(self.exchange.provider.hide_key(event).into())).await;
            }
        }
    }

    /// Does nothing once the client has left.
    async fn pass(&self, piece: Piece) {
        let Ok(slot) = self.client.reserve().await else { return };
        match &piece {
            Piece::Whole(_, text) => self.exchange.account.sent(text.len()),
            Piece::Data(bytes) => self.exchange.account.sent(bytes.len()),
            _ => {}
        }
        slot.send(piece);
    }
}

/// False if the provider has refused a request, or was not reached.
pub fn may_have_run(answer: &Result<Response<Body>, Failure>) -> bool {
    answer
        .as_ref()
        .map_or_else(|failure| failure.status == StatusCode::GATEWAY_TIMEOUT, |answer| answer.status().is_success())
}

/// Returns the request with `stream_options.include_usage`, if its answer would otherwise report no tokens.
fn ask_for_usage(request: Object<'_>) -> Option<Bytes> {
    let mut options = request.object("stream_options").unwrap_or_default();
    if !request.is_set("stream") || options.get("include_usage") == Some(true) {
        return None;
    }
    options.0.insert("include_usage".into(), b"true");
    let options = options.to_vec();
    let mut changed = request;
    changed.0.insert("stream_options".into(), &options);
    Some(changed.to_vec().into())
}

fn model_of_form(form: &[u8]) -> Option<String> {
    const FIELD: &[u8] = b" name=\"model\"\r\n";
    let start = form.windows(FIELD.len()).position(|window| window == FIELD)? + FIELD.len();
    let lines = form[start..].split(|byte| *byte == b'\n').map(<[u8]>::trim_ascii);
    let value = lines.skip_while(|header| !header.is_empty()).nth(1)?;
    str::from_utf8(value).ok().filter(|model| is_model_name(model)).map(str::to_owned)
}

fn has_type(headers: &HeaderMap, media_type: &str) -> bool {
    headers.get(CONTENT_TYPE).is_some_and(|value| value.as_bytes().starts_with(media_type.as_bytes()))
}

/// True for the event of a chat completion that has the usage and no choices.
fn has_only_usage(data: &str) -> bool {
    Object::parse(data.as_bytes())
        .is_some_and(|chunk| chunk.is_set("usage") && chunk.get::<[(); 0]>("choices").is_some())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn streamed_chat_is_asked_for_its_usage_unless_the_client_has_asked() {
        let changed = |text: &str| ask_for_usage(Object::parse(text.as_bytes()).unwrap());
        let asking = r#"{"stream":true,"stream_options":{"a":1,"include_usage":true}}"#;
        assert_eq!(changed(r#"{"stream":true,"stream_options":{"a":1,"include_usage":false}}"#).unwrap(), asking);
        assert_eq!([changed(asking), changed(r#"{"stream":false}"#)], [None, None]);
        assert!(has_only_usage(r#"{"choices":[ ],"usage":{}}"#) && !has_only_usage(r#"{"choices":[{}],"usage":{}}"#));
    }

    #[test]
    fn model_of_a_form_follows_the_headers_of_its_part() {
        let form = b"--b\r\nContent-Disposition: form-data; name=\"model\"\r\nContent-Length: 4\r\n\r\near1\r\n--b--";
        assert_eq!(model_of_form(form).as_deref(), Some("ear1"));
        assert_eq!(model_of_form(&form[..52]), None);
    }
}
