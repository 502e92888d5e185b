//! Calls the HTTP API, whose JSON is shorter to write than the messages.

use anyhow::{Result, ensure};
use conclave_auth::{NewTokenContents, Rights, Role};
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

    /// Returns the first page of a list, which is empty if its parent does not exist.
    pub(super) async fn list(&self, path: &str) -> Result<Vec<Value>> {
        let (_, page) =
            self.ask(&self.owner_token(PROJECT)?, &format!("GET {path}?pageSize=1000"), Value::Null).await?;
        Ok(page[conclave_edge::last_path_segment(path)].as_array().cloned().unwrap_or_default())
    }

    /// Waits until a list has exactly `count` elements.
    pub(super) async fn wait_for(&self, count: usize, path: &str) -> Result<Vec<Value>> {
        crate::until(path, async || {
            let list = self.list(path).await?;
            ensure!(list.len() == count, "{} instead of {count}", list.len());
            Ok(list)
        })
        .await
    }

    pub(super) async fn schedule(&self, id: &str, mut settings: Value) -> Result<Value> {
        settings["queue"] = json!("jobs");
        Ok(self.must(&format!("POST rooms/lab/schedules/{id}"), json!({"settings": settings, "replace": true})).await?
            ["schedule"]
            .take())
    }

    /// Returns the time after `delay`, as JSON has it.
    pub(super) fn after(&self, delay: std::time::Duration) -> String {
        conclave_proto::time::timestamp(self.now().plus_ms(delay.as_millis() as u64)).to_string()
    }

    pub(super) async fn status(&self, credential: &str, path: &str) -> Result<u16> {
        Ok(self.ask(credential, &format!("GET {path}"), Value::Null).await?.0)
    }

    pub(super) fn scoped_token(&self, participant: &str, rooms: &str, scopes: &[&str]) -> Result<String> {
        let (participant, rooms, rights) = (participant.parse()?, rooms.parse()?, Rights::from_scopes(scopes)?);
        self.token(PROJECT, &NewTokenContents { participant, role: Role::User, rooms, rights, lifetime: crate::DAY })
    }

    pub(super) async fn admin_token(&self, participant: &str, room: &str) -> Result<String> {
        let request = json!({"participant": participant, "room": room, "scopes": ["admin"]});
        Ok(self.must("POST projects/default/tokens", request).await?["token"].as_str().unwrap().into())
    }
}
