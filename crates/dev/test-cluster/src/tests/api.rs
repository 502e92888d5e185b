//! Calls the HTTP API, whose JSON is shorter to write than the messages.

use anyhow::{Result, ensure};
use http::Request;
use serde_json::{Value, json};

use crate::{PROJECT, TestCluster};

impl TestCluster {
    /// Makes a request such as `GET rooms/lab`, and returns the status and the body.
    pub(super) async fn ask(&self, credential: &str, line: &str, body: Value) -> Result<(u16, Value)> {
        let (method, path) = line.split_once(' ').unwrap();
        let request = Request::builder().method(method).uri(format!("/v1/{path}"));
        let body = if body.is_null() { String::new() } else { body.to_string() };
        let response =
            self.gateways[0].http(request.header("authorization", format!("Bearer {credential}")).body(body)?).await?;
        Ok((response.status().as_u16(), serde_json::from_slice(response.body()).unwrap_or_default()))
    }

    /// Makes a request as the owner, which must succeed.
    pub(super) async fn must(&self, line: &str, body: Value) -> Result<Value> {
        let (status, answer) = self.ask(&self.owner_token(PROJECT)?, line, body).await?;
        ensure!(status == 200, "{line}: {answer}");
        Ok(answer)
    }

    pub(super) async fn get(&self, path: &str) -> Result<Value> {
        self.must(&format!("GET {path}"), Value::Null).await
    }

    pub(super) async fn status(&self, credential: &str, path: &str) -> Result<u16> {
        Ok(self.ask(credential, &format!("GET {path}"), Value::Null).await?.0)
    }

    pub(super) async fn admin_token(&self, participant: &str, room: &str) -> Result<String> {
        let request = json!({"participant": participant, "room": room, "scopes": ["admin"]});
        Ok(self.must("POST projects/default/tokens", request).await?["token"].as_str().unwrap().into())
    }
}
