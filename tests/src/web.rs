//! A small HTTP/1 client for the JSON APIs of a gateway.

use anyhow::Result;
use bytes::Bytes;
use http::Request;
use http::header::AUTHORIZATION;
use http::request::Builder;
use http_body_util::Full;
use hyper_util::client::legacy::Client;
use hyper_util::client::legacy::connect::HttpConnector;
use hyper_util::rt::TokioExecutor;
use serde_json::Value;

use crate::mesh::{Answer, Events};

/// A base URL and a token. Clones share a pool of connections.
#[derive(Clone)]
pub struct Web {
    client: Client<HttpConnector, Full<Bytes>>,
    base: String,
    token: String,
}

impl Web {
    /// With an empty token, requests have no `Authorization` header.
    pub fn new(base: &str, token: &str) -> Web {
        let mut tcp = HttpConnector::new();
        tcp.set_nodelay(true);
        Web { client: Client::builder(TokioExecutor::new()).build(tcp), base: base.into(), token: token.into() }
    }

    /// Makes a request that must succeed, and returns its JSON. A null body is left out.
    pub async fn call(&self, method: &str, path: &str, body: &Value) -> Result<Value> {
        let body = if body.is_null() { String::new() } else { body.to_string() };
        let answer = self.send(self.request(method, path), body.into()).await?;
        anyhow::ensure!(answer.status < 300, "{method} {path}: {} {:.500}", answer.status, answer.text);
        Ok(answer.json)
    }

    pub async fn get(&self, path: &str) -> Result<Value> {
        self.call("GET", path, &Value::Null).await
    }

    pub fn request(&self, method: &str, path: &str) -> Builder {
        let request = Request::builder().method(method).uri(format!("{}{path}", self.base));
        if self.token.is_empty() { request } else { request.header(AUTHORIZATION, format!("Bearer {}", self.token)) }
    }

    pub async fn send(&self, request: Builder, body: Bytes) -> Result<Answer> {
        Answer::read(self.client.request(request.body(Full::new(body))?).await?).await
    }

    /// Opens a stream of server-sent events.
    pub async fn events(&self, request: Builder) -> Result<Events> {
        let response = self.client.request(request.body(Full::default())?).await?;
        anyhow::ensure!(response.status() == 200, "{:?}", Answer::read(response).await?);
        Ok(Events::new(response))
    }
}
