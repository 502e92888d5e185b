//! A web server on loopback whose answers the test gives, for webhooks and model providers.

use anyhow::{Context, Result};
use bytes::Bytes;
use http::{Request, Response};
use http_body_util::{BodyExt, Full};
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use parking_lot::Mutex;
use tokio::net::TcpListener;
use tokio::time::timeout;

use crate::MINUTE;

/// It uses a real socket, so the cluster must call it [in real time](crate::in_real_time).
pub struct WebServer {
    pub url: String,
    listener: TcpListener,
}

impl WebServer {
    pub async fn start() -> Result<WebServer> {
        let listener = TcpListener::bind("127.0.0.1:0").await?;
        Ok(WebServer { url: format!("http://{}", listener.local_addr()?), listener })
    }

    /// Answers the next request with `response`, and returns that request.
    pub async fn answer(&self, response: Response<impl Into<Bytes>>) -> Result<Request<Bytes>> {
        let (socket, _) = timeout(MINUTE, self.listener.accept()).await.context("no request arrived")??;
        let response = response.map(|body| Full::<Bytes>::new(body.into()));
        let received = Mutex::new(None);
        let service = service_fn(|request: Request<Incoming>| async {
            let (head, body) = request.into_parts();
            let body = body.collect().await?.to_bytes();
            *received.lock() = Some(Request::from_parts(head, body));
            Ok::<_, hyper::Error>(response.clone())
        });
        http1::Builder::new().keep_alive(false).serve_connection(TokioIo::new(socket), service).await?;
        received.into_inner().context("the connection ended without a request")
    }
}
