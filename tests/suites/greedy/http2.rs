//! A gRPC client that stops sending or reading.

use std::convert::Infallible;
use std::future::pending;
use std::net::SocketAddr;

use anyhow::Result;
use bytes::Bytes;
use futures::stream::{self, BoxStream, StreamExt};
use http::{HeaderMap, Request};
use http_body_util::{BodyExt, StreamBody};
use hyper::body::Frame;
use hyper::client::conn::http2::{Builder, SendRequest};
use hyper_util::rt::{TokioExecutor, TokioIo};
use tokio::net::TcpStream;
use tokio::task::JoinSet;
use tokio::time::sleep;

use super::crowd::{End, MISSING_BYTES, Script, Start, TRICKLE, Verdict};

/// Bounds what this process buffers for each call.
const STREAM_WINDOW_BYTES: u32 = 1 << 10;

pub type Calls = SendRequest<StreamBody<BoxStream<'static, Result<Frame<Bytes>, Infallible>>>>;

pub async fn connect(address: SocketAddr, tasks: &mut JoinSet<()>) -> Result<Calls> {
    let socket = TokioIo::new(TcpStream::connect(address).await?);
    let mut builder = Builder::new(TokioExecutor::new());
    let (calls, connection) = builder.initial_stream_window_size(STREAM_WINDOW_BYTES).handshake(socket).await?;
    tasks.spawn(async move { _ = connection.await });
    Ok(calls)
}

pub async fn call(mut calls: Calls, Script { address, start, mut body, end }: Script, is_slow: bool, verdict: Verdict) {
    let Start::Grpc { path, token } = start else { return };
    let rest = match end {
        End::Complete => stream::empty().boxed(),
        End::Open => stream::pending().boxed(),
        End::Unfinished => {
            let missing = body.split_off(body.len() - MISSING_BYTES);
            let trickled = stream::iter(missing).take(if is_slow { MISSING_BYTES - 1 } else { 0 });
            let trickled = trickled.then(|byte| async move {
                sleep(TRICKLE).await;
                Bytes::from(vec![byte])
            });
            trickled.chain(stream::pending()).boxed()
        }
    };
    let frames = stream::iter([body]).chain(rest).map(|data| Ok(Frame::data(data))).boxed();
    let request = Request::post(format!("http://{address}{path}"))
        .header("content-type", "application/grpc")
        .header("authorization", format!("Bearer {token}"));
    let Ok(request) = request.body(StreamBody::new(frames)) else { return };
    let Ok(response) = calls.send_request(request).await else { return };
    let (head, mut answer) = response.into_parts();
    // A stream is refused after its head.
    let refusal = match refusal_in(&head.headers) {
        None => answer.frame().await.and_then(|frame| refusal_in(frame.ok()?.trailers_ref()?)),
        refusal => refusal,
    };
    let _ = verdict.send(refusal);
    while is_slow && answer.frame().await.is_some() {
        sleep(TRICKLE).await;
    }
    pending().await
}

fn refusal_in(headers: &HeaderMap) -> Option<String> {
    let status = headers.get("grpc-status").filter(|status| *status != "0")?;
    Some(format!("{status:?} {:?}", headers.get("grpc-message")))
}
