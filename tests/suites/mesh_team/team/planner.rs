//! Acts as the planner, the agent that adds the tasks. Also reads the server's state, which the test then checks.
//!
//! This agent (the planner) calls the gateway that was started with the cluster, which the test never kills. The
//! planner retries its calls during a failover.

use std::collections::BTreeMap;

use anyhow::{Context, Result};
use conclave_tests::mesh::Window;
use conclave_workload::patience::eventually;
use serde::Deserialize;
use serde_json::{Value, json};

use super::{AGENTS, MESH};

const NAME: &str = "planner";

/// A message as the server stores it.
#[derive(Debug, Deserialize)]
pub struct Message {
    pub id: u64,
    pub kind: String,
    #[serde(default)]
    pub from: String,
    pub to: Vec<String>,
    pub text: String,
    pub reply_to: Option<u64>,
}

pub struct Planner {
    window: Window,
    added_tasks: usize,
}

impl Planner {
    /// Creates the meshwork with the planner and the scripted agents.
    pub async fn create_meshwork(address: &str, key: &str) -> Result<Planner> {
        Window::new(address, key).create_meshwork(MESH, &[&AGENTS[..], &[NAME]].concat()).await?;
        Ok(Planner { window: Window::of_agent(address, key, MESH, NAME), added_tasks: 0 })
    }

    /// Adds tasks that any agent may claim, and returns their ids.
    pub async fn add_tasks(&mut self, count: usize) -> Result<Vec<String>> {
        let mut ids = Vec::new();
        for _ in 0..count {
            self.added_tasks += 1;
            let title = format!("task-{}", self.added_tasks);
            let answer = self.call("add_task", json!({"title": title, "key": title})).await?;
            ids.push(answer["task"]["id"].as_str().context("a task without an id")?.to_owned());
        }
        Ok(ids)
    }

    pub async fn broadcast(&self, text: &str) -> Result<()> {
        self.call("send", json!({"to": "*", "text": text, "key": text.replace(' ', "-")})).await.map(drop)
    }

    /// Returns all tasks, whatever their state.
    pub async fn tasks(&self) -> Result<Vec<Value>> {
        Ok(serde_json::from_value(self.call("tasks", json!({"state": "all"})).await?["tasks"].take())?)
    }

    pub async fn task(&self, id: &str) -> Result<Value> {
        self.tasks().await?.into_iter().find(|task| task["id"] == id).with_context(|| format!("{id} is not listed"))
    }

    pub async fn board(&self) -> Result<Value> {
        self.call("status", json!({})).await
    }

    /// Returns the messages that the scripted agents sent or were sent, by id. Leaves out the server's notices.
    pub async fn messages(&self) -> Result<BTreeMap<u64, Message>> {
        let mut messages = BTreeMap::new();
        for agent in AGENTS {
            let mut after = 0;
            loop {
                let path = format!("/meshworks/{MESH}/agents/{agent}/messages?after={after}&limit=100");
                let get = || async { self.window.get(&path).await?.expect_status(200) };
                let page: Vec<Message> = serde_json::from_value(eventually(&path, get).await?["messages"].take())?;
                let Some(last) = page.last() else { break };
                after = last.id;
                messages.extend(page.into_iter().map(|message| (message.id, message)));
            }
        }
        messages.retain(|_, message| message.kind == "message");
        Ok(messages)
    }

    async fn call(&self, tool: &str, arguments: Value) -> Result<Value> {
        eventually(tool, || self.window.call(tool, arguments.clone())).await
    }
}
