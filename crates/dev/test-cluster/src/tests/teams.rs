//! Tests teams of agents that are left alone: holds, waiting tasks, restarted editors, and the trash.

mod etags;
mod holds;
mod trash;
mod waiting_tasks;
mod windows;

use std::cell::Cell;

use anyhow::{Result, ensure};
use http::Request;
use serde_json::{Value, json};

use crate::TestCluster;

/// The meshwork `shop` of the account `ada`.
struct Team {
    cluster: TestCluster,
    key: String,
}

/// An editor that acts as an agent.
struct Window<'a> {
    team: &'a Team,
    agent: &'a str,
    name: &'a str,
    after: Cell<u64>,
}

impl Team {
    async fn start(agents: &[&str]) -> Result<Team> {
        let cluster = TestCluster::start().await?;
        let team = Team { key: cluster.scoped_token("ada", "*", &["mesh"])?, cluster };
        team.create(agents).await?;
        Ok(team)
    }

    async fn create(&self, agents: &[&str]) -> Result<()> {
        self.http(&self.key, "POST /mesh/v1/meshworks", "", json!({"name": "shop"})).await?;
        for agent in agents {
            self.must("POST agents", json!({"name": agent, "role": "works"})).await?;
        }
        Ok(())
    }

    fn window<'a>(&'a self, agent: &'a str) -> Window<'a> {
        Window { team: self, agent, name: agent, after: Cell::new(0) }
    }

    async fn http(&self, key: &str, line: &str, window: &str, body: Value) -> Result<(u16, Value)> {
        let (method, path) = line.split_once(' ').unwrap();
        let request = Request::builder().method(method).uri(path).header("authorization", format!("Bearer {key}"));
        let request = request.header("content-type", "application/json").header("conclave-window", window);
        let body = if body.is_null() { String::new() } else { body.to_string() };
        let response = self.cluster.gateways[0].http(request.body(body)?).await?;
        Ok((response.status().as_u16(), serde_json::from_slice(response.body())?))
    }

    /// Makes a request such as `GET board` to the meshwork's management API.
    async fn ask(&self, key: &str, line: &str, body: Value) -> Result<(u16, Value)> {
        self.http(key, &line.replacen(' ', " /mesh/v1/meshworks/shop/", 1), "", body).await
    }

    async fn must(&self, line: &str, body: Value) -> Result<Value> {
        let (status, answer) = self.ask(&self.key, line, body).await?;
        ensure!(status < 300, "{line}: {answer}");
        Ok(answer)
    }

    async fn get(&self, route: &str) -> Result<Value> {
        self.must(&format!("GET {route}"), Value::Null).await
    }
}

impl Window<'_> {
    /// Returns the tool's answer or error.
    async fn attempt(&self, tool: &str, arguments: Value) -> Result<Value> {
        let params = json!({"name": format!("meshcode_{tool}"), "arguments": arguments});
        let body = json!({"jsonrpc": "2.0", "id": 1, "method": "tools/call", "params": params});
        let line = format!("POST /mcp?mesh=shop&agent={}", self.agent);
        let (_, answer) = self.team.http(&self.team.key, &line, self.name, body).await?;
        answer["result"]["content"][0]["text"].as_str().map_or(Ok(answer.clone()), |text| Ok(text.parse()?))
    }

    async fn call(&self, tool: &str, arguments: Value) -> Result<Value> {
        let answer = self.attempt(tool, arguments).await?;
        ensure!(answer["ok"] == true, "{tool}: {answer}");
        Ok(answer)
    }

    async fn send(&self, to: &str, text: &str) -> Result<Value> {
        self.call("send", json!({"to": to, "text": text})).await
    }

    /// Waits with the `after` of the last answer.
    async fn wait(&self, seconds: u32) -> Result<Value> {
        let answer = self.call("wait", json!({"after": self.after.get(), "seconds": seconds})).await?;
        self.after.set(answer["after"].as_u64().unwrap());
        Ok(answer)
    }

    async fn hear(&self) -> Result<Vec<String>> {
        Ok(texts(&self.wait(1).await?))
    }

    async fn finish(&self, task: &str, state: &str) -> Result<Value> {
        self.call("claim_task", json!({"task": task})).await?;
        self.call("done", json!({"task": task, "state": state, "report": "so"})).await
    }
}

fn texts(answer: &Value) -> Vec<String> {
    answer["messages"].as_array().unwrap().iter().map(|message| message["text"].as_str().unwrap().into()).collect()
}
