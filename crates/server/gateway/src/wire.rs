//! Builds and reads raw gRPC headers, trailers and bodies, without a message codec.

use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::Bytes;
use conclave_budget::Charge;
use conclave_proto::envelope::STREAM_HEADER;
use conclave_proto::status::requested_retry_delay;
use http::header::{CONTENT_TYPE, TE};
use http::{HeaderMap, HeaderName, HeaderValue};
use http_body::Frame;
use http_body_util::{BodyExt, Full};
use tokio::sync::mpsc;
use tonic::Status;
use tonic::body::Body;
use tonic::metadata::MetadataValue;

use crate::auth::ClaimsSigner;

const GRPC: HeaderValue = HeaderValue::from_static("application/grpc");
const GRPC_TIMEOUT: HeaderName = HeaderName::from_static("grpc-timeout");
const STREAM: HeaderName = HeaderName::from_static(STREAM_HEADER);
const TRACEPARENT: HeaderName = HeaderName::from_static("traceparent");
const TRACESTATE: HeaderName = HeaderName::from_static("tracestate");
/// Request headers that are forwarded to the host: only the trace context.
const FORWARDED_HEADERS: [HeaderName; 2] = [TRACEPARENT, TRACESTATE];

/// Header with the delay in milliseconds before gRPC's automatic retry; -1 disables the retry. gRPC libraries decide on
/// retries by this header, and read neither Conclave's error reasons nor `RetryInfo`.
const RETRY_PUSHBACK: &str = "grpc-retry-pushback-ms";

/// Builds a gRPC response that has only a status and no messages ("trailers-only").
pub fn refused(status: &Status) -> http::Response<Body> {
    let mut response: http::Response<Body> = status.clone().into_http();
    if let Some(delay) = requested_retry_delay(status) {
        response.headers_mut().entry(RETRY_PUSHBACK).or_insert_with(|| HeaderValue::from(delay.as_millis() as u64));
    }
    response
}

/// Disables gRPC's own retry of a call that ends with this status.
pub fn disable_grpc_retry(mut status: Status) -> Status {
    status.metadata_mut().insert(RETRY_PUSHBACK, MetadataValue::from_static("-1"));
    status
}

/// Builds a gRPC response with the given body.
pub fn response(body: Body) -> http::Response<Body> {
    let mut response = http::Response::new(body);
    response.headers_mut().insert(CONTENT_TYPE, GRPC);
    response
}

/// Builds a successful gRPC response that contains one message.
pub fn answered(framed: Bytes) -> http::Response<Body> {
    let trailers = trailers(&Status::ok(""));
    response(Body::new(Full::new(framed).with_trailers(async move { Some(Ok(trailers)) })))
}

/// Encodes a status as trailers.
pub fn trailers(status: &Status) -> HeaderMap {
    let mut trailers = HeaderMap::with_capacity(4);
    if status.add_header(&mut trailers).is_err() {
        // This fallback should never run. Encoding a status fails only on an invalid header value, and escaping makes
        // every status message valid.
        trailers.clear();
        trailers.insert("grpc-status", HeaderValue::from(status.code() as i32));
    }
    trailers
}

/// The headers and claims that the gateway adds to each request that it forwards for a caller.
#[derive(Clone)]
pub struct Onward {
    headers: HeaderMap,
    signer: ClaimsSigner,
}

impl Onward {
    /// Copies the headers listed in `FORWARDED_HEADERS` from the caller's request. The host receives claims signed by
    /// `signer` instead of the caller's token.
    pub fn new(caller: &HeaderMap, signer: ClaimsSigner) -> Self {
        let mut headers = HeaderMap::new();
        for name in FORWARDED_HEADERS {
            if let Some(value) = caller.get(&name) {
                headers.insert(name, value.clone());
            }
        }
        Onward { headers, signer }
    }

    /// Makes the hosts' spans children of `span`, if that is sampled.
    pub fn continue_trace(&mut self, span: &tracing::Span) {
        conclave_telemetry::trace::inject(span, &mut self.headers);
    }

    /// Returns the same headers with other claims.
    pub fn signed_by(&self, signer: ClaimsSigner) -> Self {
        Onward { headers: self.headers.clone(), signer }
    }

    /// Adds the header that identifies a client's stream. The gateway sends the same id each time it reopens that
    /// stream on a host.
    pub fn with_stream_id(mut self, number: u64) -> Self {
        let name = HeaderValue::try_from(format!("{number:016x}")).expect("digits are a header value");
        self.headers.insert(STREAM, name);
        self
    }

    /// Returns the signed claims, unless the host also needs a trace context.
    pub fn claims_if_untraced(&self) -> Option<HeaderValue> {
        (!self.headers.contains_key(TRACEPARENT)).then(|| self.signer.header().1)
    }

    /// Builds a request to a host. `timeout` is the time remaining until the caller's deadline.
    pub fn request(&self, path: &'static str, timeout: Option<Duration>, body: Body) -> http::Request<Body> {
        let mut request = request(path, body);
        let headers = request.headers_mut();
        headers.extend(self.headers.clone());
        let (name, claims) = self.signer.header();
        headers.insert(name, claims);
        if let Some(timeout) = timeout {
            headers.insert(GRPC_TIMEOUT, format_grpc_timeout(timeout));
        }
        request
    }
}

/// Builds a gRPC request without claims.
pub fn request(path: &'static str, body: Body) -> http::Request<Body> {
    let mut request = http::Request::new(body);
    *request.method_mut() = http::Method::POST;
    *request.version_mut() = http::Version::HTTP_2;
    *request.uri_mut() = http::Uri::from_static(path);
    request.headers_mut().extend([(TE, HeaderValue::from_static("trailers")), (CONTENT_TYPE, GRPC)]);
    request
}

/// Joins several `tracestate` headers into one, as W3C Trace Context specifies.
pub fn join_tracestate(headers: &mut HeaderMap) {
    let parts: Vec<&[u8]> = headers.get_all(TRACESTATE).iter().map(HeaderValue::as_bytes).collect();
    if parts.len() > 1
        && let Ok(whole) = HeaderValue::from_bytes(&parts.join(&b','))
    {
        headers.insert(TRACESTATE, whole);
    }
}

/// A body of one message.
pub fn single(framed: Bytes) -> Body {
    Body::new(Full::new(framed))
}

/// Parses the caller's `grpc-timeout` header. Returns `None` if it is absent or malformed.
pub fn timeout(headers: &HeaderMap) -> Option<Duration> {
    let text = headers.get(GRPC_TIMEOUT)?.to_str().ok()?;
    let (digits, unit) = text.split_at_checked(text.len().checked_sub(1)?)?;
    if digits.len() > 8 {
        return None;
    }
    let count: u64 = digits.parse().ok()?;
    match unit {
        "H" => Some(Duration::from_secs(count * 3_600)),
        "M" => Some(Duration::from_secs(count * 60)),
        "S" => Some(Duration::from_secs(count)),
        "m" => Some(Duration::from_millis(count)),
        "u" => Some(Duration::from_micros(count)),
        "n" => Some(Duration::from_nanos(count)),
        _ => None,
    }
}

/// Formats a `grpc-timeout` value of at most eight digits: in milliseconds if that fits, otherwise in seconds.
fn format_grpc_timeout(timeout: Duration) -> HeaderValue {
    const MOST: u128 = 99_999_999;
    let text = match timeout.as_millis() {
        ms if ms <= MOST => format!("{ms}m"),
        ms => format!("{}S", (ms / 1_000).min(MOST)),
    };
    HeaderValue::try_from(text).expect("digits and a letter are a header value")
}

/// Returns the gRPC status in these headers or trailers, if any.
pub fn status_of(headers: &HeaderMap) -> Option<Status> {
    Status::from_header_map(headers)
}

/// One piece of an outgoing HTTP body.
#[derive(Debug)]
pub enum Part {
    Data(Bytes),
    /// Data that counts for as long as it waits in the channel.
    Counted {
        bytes: Bytes,
        _charge: Charge,
    },
    /// The end of a response.
    Trailers(HeaderMap),
    /// The end of a request.
    End,
}

/// Capacity of the channel that carries a streaming HTTP body. With this buffer, the writer can produce further parts
/// while the connection sends earlier ones. The buffer is small, so that a slow connection soon blocks the writer.
const PARTS_WAITING: usize = 8;

/// Creates a streaming body and its sender. Dropping the sender before the last part resets the stream, so the reader
/// cannot mistake an aborted body for a complete one. Sending fails once the reader is dropped.
pub fn written() -> (mpsc::Sender<Part>, Body) {
    written_with_space(PARTS_WAITING)
}

/// Like [`written`], for a writer that must never wait, and sends at most this many parts.
pub fn written_with_space(parts: usize) -> (mpsc::Sender<Part>, Body) {
    let (sender, parts) = mpsc::channel(parts);
    (sender, Body::new(Written { parts, ended: false }))
}

struct Written {
    parts: mpsc::Receiver<Part>,
    /// True once the end of the body has been read from `parts`.
    ended: bool,
}

impl http_body::Body for Written {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        if self.ended {
            return Poll::Ready(None);
        }
        self.parts.poll_recv(context).map(|part| {
            self.ended = !matches!(part, Some(Part::Data(_) | Part::Counted { .. }));
            match part {
                Some(Part::Data(bytes) | Part::Counted { bytes, .. }) => Some(Ok(Frame::data(bytes))),
                Some(Part::Trailers(trailers)) => Some(Ok(Frame::trailers(trailers))),
                Some(Part::End) => None,
                None => Some(Err(Status::cancelled("broken off"))),
            }
        })
    }
}

/// The result of reading from a body.
#[derive(Debug)]
pub enum Read {
    Data(Bytes),
    /// The end of the body, with the trailers if it is a response.
    End(Option<HeaderMap>),
    /// The stream broke.
    Broken,
}

/// Reads the next frame of a body. Cancel-safe: dropping the future loses no data.
pub async fn read(body: &mut Body) -> Read {
    match body.frame().await {
        None => Read::End(None),
        Some(Err(error)) => {
            tracing::debug!(%error, "stream broke");
            Read::Broken
        }
        Some(Ok(frame)) => match frame.into_data() {
            Ok(bytes) => Read::Data(bytes),
            Err(frame) => Read::End(frame.into_trailers().ok()),
        },
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn http_body_is_reset_if_its_sender_is_dropped_without_sending_the_end_or_trailers() {
        let data = || Part::Data(Bytes::from_static(b"data"));
        for (last, ends) in [(Some(Part::End), true), (Some(Part::Trailers(HeaderMap::new())), true), (None, false)] {
            let (sender, mut body) = written();
            for part in [Some(data()), last].into_iter().flatten() {
                sender.send(part).await.unwrap();
            }
            drop(sender);
            assert!(matches!(read(&mut body).await, Read::Data(_)));
            assert_eq!(matches!(read(&mut body).await, Read::End(_)), ends);
            assert!(matches!(read(&mut body).await, Read::End(None)), "nothing follows");
        }
    }

    #[test]
    fn grpc_timeout_header_is_parsed_and_formatted() {
        let read =
            |text: &'static str| timeout(&HeaderMap::from_iter([(GRPC_TIMEOUT, HeaderValue::from_static(text))]));
        assert_eq!(read("250m"), Some(Duration::from_millis(250)));
        assert_eq!(read("3S"), Some(Duration::from_secs(3)));
        assert_eq!(read("2H"), Some(Duration::from_secs(7_200)));
        for bad in ["", "m", "12", "123456789m", "-1S", "1x"] {
            assert_eq!(read(bad), None, "{bad}");
        }
        assert_eq!(format_grpc_timeout(Duration::from_millis(1_500)), "1500m");
        assert_eq!(format_grpc_timeout(Duration::from_secs(1_000_000)), "1000000S");
    }

    #[test]
    fn tracestate_headers_are_joined() {
        let mut headers = HeaderMap::new();
        for part in ["a=1", "b=2,c=3"] {
            headers.append(TRACESTATE, HeaderValue::from_static(part));
        }
        join_tracestate(&mut headers);
        assert_eq!(headers.get_all(TRACESTATE).iter().collect::<Vec<_>>(), ["a=1,b=2,c=3"]);
    }

    #[test]
    fn status_round_trips_through_trailers() {
        let status = Status::with_details(tonic::Code::NotFound, "nö room\n", Bytes::from_static(&[1, 2, 255]));
        let seen = status_of(&trailers(&status)).unwrap();
        assert_eq!((seen.code(), seen.message(), seen.details()), (status.code(), status.message(), status.details()));
    }
}
