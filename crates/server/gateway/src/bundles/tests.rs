use std::convert::Infallible;

use futures::future::join_all;
use hyper_util::rt::{TokioExecutor, TokioIo};
use tonic::Status;
use tonic::body::Body;

use super::*;
use crate::frames::prefixed;
use crate::pool::Pool;
use crate::unary::collect;

/// Sends `count` writes at once to a host that answers each bundle with `answer`. Write number `n` is the byte `n`.
async fn send(count: u8, answer: fn(CallBundleRequest) -> http::Response<Body>) -> Vec<Option<Result<Bytes, Failed>>> {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let host = Pool::new(Default::default()).host(&listener.local_addr().unwrap().to_string().into()).unwrap();
    tokio::spawn(async move {
        let serve = hyper::service::service_fn(move |request: http::Request<hyper::body::Incoming>| async move {
            let bundle = collect(Body::new(request.into_body())).await.unwrap();
            Ok::<_, Infallible>(answer(CallBundleRequest::decode(bundle.single()).unwrap()))
        });
        while let Ok((socket, _)) = listener.accept().await {
            let server = hyper::server::conn::http2::Builder::new(TokioExecutor::new());
            tokio::spawn(server.serve_connection(TokioIo::new(socket), serve));
        }
    });
    let writes = (0..count).map(|number| (number, Write::begin(host.clone())));
    join_all(writes.map(async |(number, write)| {
        let claims = || Some(HeaderValue::from(u16::from(number / 3)));
        write.send_in_bundle("/write", claims, &prefixed(&[number])).await
    }))
    .await
}

/// Answers each call with its claims and its request, in reverse order.
fn echo(bundle: CallBundleRequest) -> http::Response<Body> {
    assert!((2..=MAX_WRITES).contains(&bundle.calls.len()));
    let answer = |(index, call): (usize, &BundledCall)| BundledAnswer {
        call_index: index as u32,
        response: [&bundle.claims[call.claims_index as usize][..], &call.request].concat().into(),
        ..Default::default()
    };
    wire::answered(framed(&CallBundleResponse { answers: bundle.calls.iter().enumerate().rev().map(answer).collect() }))
}

#[tokio::test]
async fn each_write_travels_with_its_own_claims_and_gets_its_own_answer() {
    for (number, answer) in (0..).zip(send(150, echo).await) {
        assert_eq!(answer.unwrap().unwrap(), [(number / 3).to_string().as_bytes(), &[number]].concat());
    }
}

#[tokio::test]
async fn few_writes_and_writes_to_an_old_host_travel_alone() {
    assert!(send(3, echo).await.iter().all(Option::is_none));
    assert!(send(20, |_| wire::refused(&Status::unimplemented(""))).await.iter().all(Option::is_none));
}

#[tokio::test]
async fn writes_without_an_answer_may_have_taken_effect() {
    let answers = send(20, |mut bundle| {
        bundle.calls.truncate(5);
        echo(bundle)
    });
    let failures: Vec<_> =
        answers.await.into_iter().map(|answer| answer.unwrap().err().map(|failed| failed.failure)).collect();
    assert_eq!(failures, [vec![None; 5], vec![Some(Failure::Cut); 15]].concat());
}
