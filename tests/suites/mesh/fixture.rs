//! A cluster with two gateways and an account, and the steps that many checks share.

use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};
use conclave_tests::cluster::{Cluster, Gateway};
use conclave_tests::mesh::{self, Answer, Window};
use conclave_workload::patience::eventually;
use serde_json::{Value, json};
use tokio::task::JoinHandle;
use tokio::time::timeout;

/// Time limit for something that must happen immediately. It is far below the timeout of the tests' `wait` calls.
pub const AT_ONCE: Duration = Duration::from_secs(5);
/// Timeout for a `wait` call that the test expects to end early, before this timeout.
pub const LONG_WAIT_SECONDS: u32 = 45;

pub struct Fixture {
    pub cluster: Cluster,
    second_gateway: Gateway,
    /// API key of the account that owns the tests' meshworks (teams of agents).
    pub key: String,
    /// A client of the first gateway that uses the owning account's key and names no meshwork or agent.
    pub owner: Window,
}

impl Fixture {
    /// Starts a cluster in which agents' claims on tasks last so long that none expires during a test.
    pub async fn start() -> Result<Fixture> {
        Fixture::with_claim_ttl(Duration::from_secs(30 * 60)).await
    }

    pub async fn with_claim_ttl(claim_ttl: Duration) -> Result<Fixture> {
        let cluster = mesh::start_cluster(1, 2, claim_ttl).await?;
        let second_gateway = mesh::start_extra_gateway(&cluster, claim_ttl)?;
        let key = mesh::create_account_key(&cluster, "owner").await;
        mesh::wait_until_gateway_lists_meshworks(&second_gateway.address, &key).await?;
        let owner = Window::new(&cluster.address(), &key);
        Ok(Fixture { cluster, second_gateway, key, owner })
    }

    /// Creates a meshwork (a team of agents). Returns a simulated editor window for each agent, which calls the first
    /// gateway.
    pub async fn team<const N: usize>(&self, mesh: &str, agents: [&str; N]) -> Result<[Window; N]> {
        self.owner.create_meshwork(mesh, &agents).await?;
        Ok(agents.map(|agent| self.window(mesh, agent)))
    }

    /// Returns a new simulated editor window that acts as `agent` and calls the first gateway.
    pub fn window(&self, mesh: &str, agent: &str) -> Window {
        Window::of_agent(&self.cluster.address(), &self.key, mesh, agent)
    }

    /// Returns a copy of the test client `window` that sends its requests to the second gateway.
    pub fn copy_using_second_gateway(&self, window: &Window) -> Window {
        window.through(&self.second_gateway.address)
    }

    /// Fails if a check has failed or a process has panicked.
    pub fn finish(&self, outcomes: impl IntoIterator<Item = (&'static str, Result<()>)>) -> Result<()> {
        let describe = |(check, outcome): (&str, Result<()>)| outcome.err().map(|error| format!("{check}: {error:#}"));
        let mut failures: Vec<String> = outcomes.into_iter().filter_map(describe).collect();
        failures.extend(self.cluster.panics());
        ensure!(failures.is_empty(), "{}\n{}", failures.join("\n"), self.cluster.last_lines(20));
        Ok(())
    }
}

/// A call of `meshcode_wait` that is in progress. Dropping it closes the call's connection.
pub struct PendingWaitCall(JoinHandle<Result<Answer>>);

impl PendingWaitCall {
    /// Starts a long `wait` call, and returns once the status board shows the agent as waiting.
    pub async fn begin(window: &Window) -> Result<PendingWaitCall> {
        let wait = PendingWaitCall::start(window, 1);
        wait_for_agent_status(window, |status| status == "waiting").await?;
        Ok(wait)
    }

    /// Starts a long `meshcode_wait` call in the background, with the JSON-RPC id `id`.
    pub fn start(window: &Window, id: u64) -> PendingWaitCall {
        let window = window.clone();
        let params = json!({"name": "meshcode_wait", "arguments": {"seconds": LONG_WAIT_SECONDS}});
        PendingWaitCall(tokio::spawn(async move { window.rpc(Some(id), "tools/call", params).await }))
    }

    /// Returns the HTTP response to the `wait` call. Fails unless the response arrives promptly.
    pub async fn end(mut self) -> Result<Answer> {
        timeout(AT_ONCE, &mut self.0).await.context("the wait is still open")??
    }

    /// Returns the answer to the `wait` call. Fails unless the answer arrives promptly.
    pub async fn answer(self) -> Result<Value> {
        match self.end().await?.tool_outcome()? {
            Ok(answer) => Ok(answer),
            Err(error) => bail!("the wait failed: {error}"),
        }
    }

    /// Fails unless the open `wait` call ends at once with the tool error `code`.
    pub async fn assert_ends_with_error(self, code: &str) -> Result<()> {
        let outcome = self.end().await?.tool_outcome()?;
        ensure!(outcome.as_ref().is_err_and(|error| error["error"] == code), "expected {code}, got {outcome:?}");
        Ok(())
    }
}

impl Drop for PendingWaitCall {
    fn drop(&mut self) {
        self.0.abort();
    }
}

/// Polls the team's status board until `is_wanted` accepts the agent's status. `window` is a client that acts as that
/// agent. The polls do not count as activity of the agent.
pub async fn wait_for_agent_status(window: &Window, is_wanted: impl Fn(&str) -> bool) -> Result<()> {
    let me = window.call("whoami", json!({})).await?;
    let path = format!("/meshworks/{}/board", text(&me["meshwork"])?);
    eventually("the wanted status", || async {
        let board = window.get(&path).await?.expect_status(200)?;
        let agent = list(&board["agents"]).iter().find(|agent| agent["name"] == me["agent"]);
        ensure!(is_wanted(text(&agent.context("the agent is not on the board")?["status"])?), "{board}");
        Ok(())
    })
    .await
}

/// Calls a tool again for as long as the tool answers `unavailable`.
pub async fn retry_tool_while_unavailable(
    window: &Window,
    tool: &str,
    arguments: Value,
) -> Result<Result<Value, Value>> {
    eventually("an answer other than `unavailable`", || async {
        let outcome = window.try_call(tool, arguments.clone()).await?;
        ensure!(!outcome.as_ref().is_err_and(|error| error["error"] == "unavailable"), "{outcome:?}");
        Ok(outcome)
    })
    .await
}

pub async fn send(from: &Window, to: &str, text: &str) -> Result<Value> {
    from.call("send", json!({"to": to, "text": text})).await
}

/// Waits until the agent has received `count` messages, and confirms their receipt. Fails if more messages arrive.
pub async fn receive(window: &Window, count: usize) -> Result<Vec<Value>> {
    let mut messages = Vec::new();
    let mut after = json!(0);
    loop {
        let is_complete = messages.len() >= count;
        let seconds = if is_complete { 0 } else { LONG_WAIT_SECONDS };
        let begun = Instant::now();
        let answer = window.call("wait", json!({"after": after, "seconds": seconds})).await?;
        let given = list(&answer["messages"]);
        ensure!(is_complete || !given.is_empty(), "only {} of {count} messages came", messages.len());
        ensure!(begun.elapsed().as_secs() < u64::from(LONG_WAIT_SECONDS), "{:?} did not end the wait", texts(given));
        messages.extend_from_slice(given);
        ensure!(messages.len() <= count, "more than {count} messages came: {:?}", texts(&messages));
        if is_complete {
            return Ok(messages);
        }
        after = answer["after"].clone();
    }
}

/// Waits until the agent of `window` has received messages with exactly the texts in `expected`. Confirms the messages
/// as received.
pub async fn expect_messages(window: &Window, expected: &[impl AsRef<str>]) -> Result<()> {
    let expected: Vec<&str> = expected.iter().map(AsRef::as_ref).collect();
    let messages = receive(window, expected.len()).await?;
    ensure!(texts(&messages) == expected, "expected {expected:?}, got {:?}", texts(&messages));
    Ok(())
}

/// Reads all pages of the messages that an agent sent or was sent, and returns the messages oldest first.
pub async fn history(window: &Window) -> Result<Vec<Value>> {
    let mut messages = Vec::new();
    let mut arguments = json!({"limit": 100});
    loop {
        let page = window.call("read", arguments.clone()).await?;
        messages = [list(&page["messages"]), &messages].concat();
        let Some(before) = page.get("before") else { return Ok(messages) };
        arguments["before"] = before.clone();
    }
}

pub fn texts(messages: &[Value]) -> Vec<&str> {
    messages.iter().map(|message| message["text"].as_str().unwrap_or_default()).collect()
}

/// Returns the elements of a JSON array. Any other value counts as empty.
pub fn list(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}

pub fn text(value: &Value) -> Result<&str> {
    value.as_str().with_context(|| format!("{value} is not text"))
}
