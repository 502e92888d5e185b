//! One participant of the demo, which sends JSON to the gateway.

use anyhow::{Result, ensure};
use futures::future::BoxFuture;
use http::header::{ACCEPT, AUTHORIZATION, CONTENT_TYPE};
use http::{Method, Request, StatusCode};
use http_body_util::BodyExt;
use serde_json::Value;
use tonic::body::Body;
use tonic::transport::Channel;
use tower::ServiceExt;

use crate::pause_ms;

/// Attempts and pause of a request to a cluster that is still starting.
const ATTEMPTS: usize = 150;
const RETRY_MS: u64 = 200;
/// Pause after a failed turn, for example because the user has deleted the room.
const FAILED_MS: u64 = 5_000;

#[derive(Clone)]
pub struct Actor {
    pub gateway: Channel,
    pub name: String,
    pub token: String,
}

impl Actor {
    /// Returns `None` if the resource does not exist.
    pub async fn get(&self, path: &str) -> Result<Option<Value>> {
        self.send(Method::GET, path, String::new(), Some(StatusCode::NOT_FOUND)).await
    }

    /// Returns false if the resource exists already.
    pub async fn create(&self, path: &str, body: Value) -> Result<bool> {
        Ok(self.send(Method::POST, path, body.to_string(), Some(StatusCode::CONFLICT)).await?.is_some())
    }

    pub async fn post(&self, path: &str, body: Value) -> Result<Value> {
        Ok(self.send(Method::POST, path, body.to_string(), None).await?.unwrap_or_default())
    }

    /// Returns a program that runs `step` again and again, with the number of the turn. Logs only the first failure.
    pub fn repeat<F>(&self, step: impl Fn(Actor, usize) -> F + Send + 'static) -> BoxFuture<'static, ()>
    where
        F: Future<Output = Result<()>> + Send + 'static,
    {
        let actor = self.clone();
        Box::pin(async move {
            let mut has_failed = false;
            for turn in 0..usize::MAX {
                let stepping = step(actor.clone(), turn);
                if let Err(error) = stepping.await {
                    if !std::mem::replace(&mut has_failed, true) {
                        tracing::warn!(%error, program = actor.name, "a program of the demo failed and tries again");
                    }
                    pause_ms(FAILED_MS).await;
                }
            }
        })
    }

    /// Returns the answer, or `None` for the status `tolerated`.
    async fn send(
        &self,
        method: Method,
        path: &str,
        body: String,
        tolerated: Option<StatusCode>,
    ) -> Result<Option<Value>> {
        let mut attempts = 0;
        loop {
            let (status, answer) = self.send_once(&method, path, &body).await?;
            attempts += 1;
            let is_starting = status == StatusCode::SERVICE_UNAVAILABLE || answer["reason"] == "NOT_YET_AVAILABLE";
            if !is_starting || attempts == ATTEMPTS {
                ensure!(status.is_success() || Some(status) == tolerated, "{method} {path}: {status}: {answer}");
                return Ok(status.is_success().then_some(answer));
            }
            pause_ms(RETRY_MS).await;
        }
    }

    fn send_once(&self, method: &Method, path: &str, body: &str) -> BoxFuture<'static, Result<(StatusCode, Value)>> {
        let request = Request::builder()
            .method(method)
            .uri(path)
            .header(AUTHORIZATION, format!("Bearer {}", self.token))
            .header(CONTENT_TYPE, "application/json")
            .header(ACCEPT, "application/json")
            // An agent keeps its MCP window across restarts.
            .header("conclave-window", "demo")
            .header("conclave-client", "Demo script")
            .body(Body::new(body.to_owned()));
        let gateway = self.gateway.clone();
        Box::pin(async move {
            let (head, body) = gateway.oneshot(request?).await?.into_parts();
            Ok((head.status, serde_json::from_slice(&body.collect().await?.to_bytes())?))
        })
    }
}
