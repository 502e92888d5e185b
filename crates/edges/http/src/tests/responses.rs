use std::time::Duration;

use bytes::Bytes;
use conclave_edge::{Body, HttpService};
use conclave_proto::status::ApiError;
use conclave_proto::v1;
use http::{HeaderMap, Request, Response};
use http_body::Frame;
use http_body_util::{BodyExt, StreamBody};
use tonic::Status;

use crate::call::framed;
use crate::serve::{self, Target};

/// Serves a request whose gRPC call yields `messages`, one byte at a time, and then `status`.
async fn answer(request: http::request::Builder, messages: &[Bytes], status: Status) -> Response<String> {
    let bytes = messages.concat();
    let api = tower::service_fn(move |_: Request<Body>| {
        let mut trailers = HeaderMap::new();
        status.add_header(&mut trailers).unwrap();
        let frames = bytes.clone().into_iter().map(|byte| Frame::data(Bytes::from(vec![byte])));
        let frames = futures::stream::iter(frames.chain([Frame::trailers(trailers)]).map(Ok::<_, Status>));
        let response = Response::new(Body::new(StreamBody::new(frames)));
        std::future::ready(Ok(if bytes.is_empty() { status.clone().into_http() } else { response }))
    });
    let request = request.body(Body::empty()).unwrap();
    let connect: crate::content::Connect = Box::new(|_: &str| Err(Status::unimplemented("a transfer").into()));
    let (head, body) = serve::answer(HttpService::new(api), connect, Target::of(&request), request).await.into_parts();
    Response::from_parts(head, String::from_utf8(body.collect().await.unwrap().to_bytes().into()).unwrap())
}

#[tokio::test]
async fn content_takes_the_requested_form_or_the_nearest_that_fits() {
    let rows: [(&str, &[u8], &str); 6] = [
        ("base64", b"12", r#""value":"MTI=""#),
        ("text", b"12", r#""text":"12""#),
        ("json", b"{\"z\":\r\n123456789012345678901,\"a\":1}", r#""json":{"z":123456789012345678901,"a":1}"#),
        ("json", b"1,\"a\":2", r#""text":"1,\"a\":2""#),
        ("json", b"", r#""text":"""#),
        ("json", b"\xff", r#""value":"/w==""#),
    ];
    for (values, value, expected) in rows {
        let response = v1::GetSecretResponse { revision: u64::MAX, secret: None, value: value.into() };
        let request = Request::get(format!("/v1/rooms/r/secrets/s?values={values}"));
        let answer = answer(request, &[framed(&response)], Status::ok("")).await;
        assert_eq!(*answer.body(), format!("{{\"revision\":\"18446744073709551615\",{expected}}}\n"));
    }
}

#[tokio::test]
async fn event_has_an_id_only_where_the_stream_can_resume_and_a_failure_is_the_last_event() {
    let messages = [0, 7].map(|revision| framed(&v1::WatchEntriesResponse { revision, body: None }));
    for (path, id) in [("/v1/rooms/r/state:watch", "id: 7\n"), ("/v1/rooms/r/queues/q:consume", "")] {
        let events = answer(Request::get(path), &messages, ApiError::token_expired().into()).await.into_body();
        let start = format!("data: {{\"revision\":\"0\"}}\n\n{id}data: {{\"revision\":\"7\"}}\n\nevent: problem\n");
        assert!(events.starts_with(&start) && events.contains("TOKEN_EXPIRED"), "{events}");
    }
}

#[tokio::test]
async fn temporary_refusal_lets_an_event_source_keep_reconnecting() {
    let watch = || Request::get("/v1/rooms/r/state:watch");
    let overloaded = || Status::from(ApiError::overloaded(Duration::from_millis(250)));
    let first = answer(watch(), &[], overloaded()).await;
    assert_eq!(first.status(), 429);
    assert_eq!(first.headers()["retry-after"], "1");
    let again = answer(watch().header("last-event-id", "7"), &[], overloaded()).await;
    assert!(again.status() == 200 && again.body().starts_with("event: problem\n"), "{again:?}");
    let expired = answer(watch().header("last-event-id", "7"), &[], ApiError::token_expired().into()).await;
    assert_eq!(expired.status(), 401);
}
