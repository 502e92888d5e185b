//! Relays one HTTP request. A client never takes a part of an answer for the whole:
//!
//! | answer | if the provider breaks off |
//! | --- | --- |
//! | JSON | the status 502 |
//! | events | an `error` event after the last whole event |
//! | other, such as audio | the response is aborted |

use std::sync::Arc;

use bytes::Bytes;
use conclave_edge::{Body, web};
use futures::{FutureExt, Stream, StreamExt, TryStreamExt, stream};
use http::header::CONTENT_TYPE;
use http::{HeaderMap, Method, Response, StatusCode};
use http_body::{Body as _, Frame};
use http_body_util::{Full, StreamBody};

use crate::endpoint::Kind;
use crate::events::{Events, data_of, next_chunk, read_text};
use crate::exchange::{Exchange, is_model_name};
use crate::failure::Failure;
use crate::limits::{MAX_ANSWER_BYTES, MAX_ERROR_BYTES, MAX_MESSAGE_BYTES};
use crate::meter::Meter;
use crate::object::Object;
use crate::provider::response_headers;

/// A checked request.
#[derive(Default)]
struct Prompt {
    body: Bytes,
    model: String,
    /// True if the proxy has asked for an event with the usage, which the client does not expect.
    hides_usage: bool,
}

/// An answer that is passed on while it arrives.
struct Answer {
    exchange: Arc<Exchange>,
    meter: Meter,
    source: Source,
}

enum Source {
    Events { events: Events, hides_usage: bool },
    Chunks(Body),
}

pub async fn relay(exchange: &Arc<Exchange>, method: Method, body: Body) -> Result<Response<Body>, Failure> {
    let size_bytes = body.size_hint().upper().unwrap_or(u64::MAX).min(MAX_MESSAGE_BYTES as u64);
    let mut space = exchange.shared.body_space.acquire_many(size_bytes as u32).await.ok();
    let body = web::read_body(body, MAX_MESSAGE_BYTES).await;
    let body = body.map_err(|refusal| Failure::new(refusal.status(), refusal.to_string()))?;
    // A body of unknown length has reserved the maximum.
    let used_space = space.as_mut().and_then(|space| space.split(body.len()));
    drop(space);
    let Prompt { body, model, hides_usage } = check(exchange, body)?;
    let mut request = exchange.template.clone().map(|_| body);
    *request.method_mut() = method;
    let (head, body) = exchange.send(request).await?.into_parts();
    drop(used_space);

    let mut meter = exchange.meter(model);
    if head.status.is_success() && exchange.endpoint.kind == Kind::Generation {
        meter.begin();
    }
    let mut response = if !head.status.is_success() {
        text_response(exchange, read_text(body, MAX_ERROR_BYTES).await?)
    } else if has_type(&head.headers, "application/json") {
        let text = read_text(body, MAX_ANSWER_BYTES).await?;
        meter.observe(&text);
        meter.finish();
        text_response(exchange, text)
    } else if has_type(&head.headers, "text/event-stream") {
        let source = Source::Events { events: Events::new(body), hides_usage };
        let events = Answer { exchange: exchange.clone(), meter, source }.into_stream();
        web::event_stream(events.map(|event| event.unwrap_or_else(error_event)))
    } else {
        let chunks = Answer { exchange: exchange.clone(), meter, source: Source::Chunks(body) }.into_stream();
        Response::new(Body::new(StreamBody::new(chunks.map_ok(Frame::data))))
    };
    *response.status_mut() = head.status;
    response.headers_mut().extend(response_headers(&head.headers));
    Ok(response)
}

fn check(exchange: &Exchange, body: Bytes) -> Result<Prompt, Failure> {
    if exchange.endpoint.kind == Kind::Catalog {
        return Ok(Prompt::default());
    }
    if has_type(exchange.template.headers(), "multipart/form-data") {
        if !["audio/", "images/"].iter().any(|start| exchange.endpoint.path.starts_with(start)) {
            return Err(Failure::new(StatusCode::UNSUPPORTED_MEDIA_TYPE, "content-type must be application/json"));
        }
        // A provider may read another model from a form than the proxy does.
        exchange.require_model("")?;
        return Ok(Prompt { model: model_of_form(&body).unwrap_or_default(), body, hides_usage: false });
    }
    let invalid = || Failure::invalid("the body must be one JSON object in which each name occurs once");
    let request = Object::parse(&body).ok_or_else(invalid)?;
    let model = exchange.check_request(&request)?;
    let changed = Some(request).filter(|_| exchange.endpoint.path == "chat/completions").and_then(ask_for_usage);
    Ok(Prompt { hides_usage: changed.is_some(), body: changed.unwrap_or_else(|| body.clone()), model })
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

fn text_response(exchange: &Exchange, text: String) -> Response<Body> {
    Response::new(Body::new(Full::new(Bytes::from(exchange.provider.hide_key(text)))))
}

fn error_event(failure: Failure) -> Bytes {
    web::event(None, Some("error"), &failure.json().to_string())
}

impl Answer {
    /// Returns a stream that ends after its first error.
    fn into_stream(self) -> impl Stream<Item = Result<Bytes, Failure>> + Send + 'static {
        let exchange = self.exchange.clone();
        let ended = async move { exchange.ended().await }.boxed();
        stream::try_unfold((self, ended), |(mut answer, mut ended)| async move {
            let next = tokio::select! {
                failure = &mut ended => Err(failure),
                next = answer.next() => next,
            };
            next.map(|bytes| bytes.map(|bytes| (bytes, (answer, ended))))
        })
    }

    async fn next(&mut self) -> Result<Option<Bytes>, Failure> {
        match &mut self.source {
            Source::Chunks(body) => {
                let chunk = next_chunk(body).await?;
                if chunk.is_none() {
                    self.meter.finish();
                }
                Ok(chunk)
            }
            Source::Events { events, hides_usage } => loop {
                let event = match events.next().await {
                    Ok(Some(event)) => event,
                    _ if !self.meter.is_answering() => return Ok(None),
                    end => return Err(end.err().unwrap_or_else(Failure::broke_off)),
                };
                let data = data_of(&event);
                self.meter.observe(&data);
                if !(*hides_usage && has_only_usage(&data)) {
                    return Ok(Some(self.exchange.provider.hide_key(event).into()));
                }
            },
        }
    }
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
