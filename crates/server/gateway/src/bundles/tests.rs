use std::convert::Infallible;

use futures::FutureExt;
use futures::future::join_all;
use http_body_util::BodyExt;
use hyper_util::rt::{TokioExecutor, TokioIo};

use super::*;
use crate::frames::prefixed;
use crate::pool::Pool;

/// Sends `count` writes at once to a host that answers a whole stream with `answer`. Write number `n` is the byte `n`.
async fn send(
    count: u8,
    answer: fn(Vec<CallBundleRequest>) -> http::Response<Body>,
) -> Vec<Option<Result<Bytes, Failed>>> {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let host = Pool::new(Default::default()).host(&listener.local_addr().unwrap().to_string().into()).unwrap();
    tokio::spawn(async move {
        let serve = hyper::service::service_fn(move |request: http::Request<hyper::body::Incoming>| async move {
            let run = Deframer::new(MAX_ANSWER_BYTES).push(request.collect().await.unwrap().to_bytes()).unwrap();
            let bundles = run.messages().map(|message| CallBundleRequest::decode(run.payload(message)).unwrap());
            Ok::<_, Infallible>(answer(bundles.collect()))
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
fn echo(bundles: Vec<CallBundleRequest>) -> http::Response<Body> {
    let mut answers = Vec::new();
    for CallBundleRequest { claims, calls } in bundles {
        assert!((2..=MAX_WRITES).contains(&calls.len()));
        for call in calls {
            let response = [&claims[call.claims_index as usize][..], &call.request].concat().into();
            answers.insert(0, BundledAnswer { call_index: answers.len() as u32, response, ..Default::default() });
        }
    }
    wire::answered(framed(&CallBundleResponse { answers }))
}

#[tokio::test]
async fn each_write_travels_with_its_own_claims_and_gets_its_own_answer() {
    for (number, answer) in (0..).zip(send(150, echo).await) {
        assert_eq!(answer.unwrap().unwrap(), [(number / 3).to_string().as_bytes(), &[number]].concat());
    }
}

#[tokio::test]
async fn few_writes_travel_alone() {
    assert!(send(3, echo).await.iter().all(Option::is_none));
}

#[tokio::test]
async fn writes_without_an_answer_may_have_taken_effect() {
    let answers = send(20, |mut bundles| {
        bundles[0].calls.truncate(5);
        echo(bundles)
    });
    let failures: Vec<_> =
        answers.await.into_iter().map(|answer| answer.unwrap().err().map(|failed| failed.failure)).collect();
    assert_eq!(failures, [vec![None; 5], vec![Some(Failure::Cut); 15]].concat());
}

#[tokio::test]
async fn stream_to_a_silent_host_ends_when_its_callers_have_gone() {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let host = Pool::new(Default::default()).host(&listener.local_addr().unwrap().to_string().into()).unwrap();
    let (queue, writes) = mpsc::channel(1);
    let (waiter, answer) = oneshot::channel();
    queue
        .try_send(Waiting { path: "/write", claims: 0.into(), request: Bytes::new(), has_company: false, waiter })
        .unwrap();
    let stream = tokio::spawn(run_stream(host, Unsent { first: None, writes }));
    queue.closed().await;
    assert!(!stream.is_finished());
    drop(answer);
    // The pings would end the connection only after eight seconds.
    tokio::time::timeout(Duration::from_secs(4), stream).await.unwrap().unwrap();
}

#[tokio::test]
async fn more_abandoned_writes_than_tokios_budget_are_noticed_in_one_poll() {
    let unanswered = Unanswered::new((0..1_000).map(|index| (index, oneshot::channel().0)).collect());
    assert_eq!(wait_until_abandoned(&unanswered).now_or_never(), Some(()));
}
