//! Simulates an editor window that runs an AI agent. It calls tools at `/mcp`, and the management API at `/mesh/v1`.

use std::sync::atomic::{AtomicU64, Ordering};

use anyhow::{Result, anyhow, bail};
use bytes::Bytes;
use http::header::{ACCEPT, AUTHORIZATION, CONTENT_TYPE};
use http::{Method, Request, Response};
use http_body_util::Full;
use hyper::body::Incoming;
use hyper_util::client::legacy::Client;
use hyper_util::client::legacy::connect::HttpConnector;
use hyper_util::rt::TokioExecutor;
use serde_json::{Value, json};

use super::answer::Answer;

/// The MCP version that a `Window` (a test client) uses by default.
pub const NEWEST_PROTOCOL: &str = "2026-07-28";

/// A simulated editor window: a client of one gateway, over HTTP/1.1 without TLS. It never retries and has no time
/// limit. Dropping the future of a call closes the call's connection. Clones act as the same window and share their
/// connections.
#[derive(Clone)]
pub struct Window {
    client: Client<HttpConnector, Full<Bytes>>,
    address: String,
    key: String,
    /// Parameters of `/mcp`, each like `agent=alice`.
    query: Vec<String>,
    headers: Vec<(&'static str, String)>,
    protocol: &'static str,
}

impl Window {
    /// Creates a client that acts as one editor window. The window gets a unique name, but is not yet tied to a team
    /// (meshwork) or an agent. If `key` is empty, requests have no `Authorization` header.
    pub fn new(address: &str, key: &str) -> Window {
        let mut connector = HttpConnector::new();
        connector.set_nodelay(true);
        Window {
            client: Client::builder(TokioExecutor::new()).build(connector),
            address: address.to_owned(),
            key: key.to_owned(),
            query: Vec::new(),
            headers: vec![("conclave-window", format!("window-{}", unique_number()))],
            protocol: NEWEST_PROTOCOL,
        }
    }

    /// Creates a simulated editor window that has a unique name and acts as `agent`.
    pub fn of_agent(address: &str, key: &str, mesh: &str, agent: &str) -> Window {
        Window::new(address, key).acting_as_agent(mesh, agent)
    }

    /// Returns a copy of this test client that calls as `agent` of the meshwork (team) `mesh`. The copy shares this
    /// client's connections, and has the same window name, by which the gateway tells running editors apart.
    pub fn acting_as_agent(&self, mesh: &str, agent: &str) -> Window {
        Window { query: vec![format!("mesh={mesh}"), format!("agent={agent}")], ..self.clone() }
    }

    /// Returns a copy of this window (a test client) that calls the gateway at `address`.
    pub fn through(&self, address: &str) -> Window {
        Window { address: address.to_owned(), ..self.clone() }
    }

    /// Returns a copy that sends the query parameter `hold`, the longest time for which a call may wait.
    pub fn with_max_wait_seconds(&self, seconds: u32) -> Window {
        let mut window = self.clone();
        window.query.push(format!("hold={seconds}"));
        window
    }

    /// Returns a copy that sends the query parameter `answer_bytes`, as for an editor that cuts long results.
    pub fn with_answer_bytes(&self, bytes: usize) -> Window {
        let mut window = self.clone();
        window.query.push(format!("answer_bytes={bytes}"));
        window
    }

    /// Returns a copy of this test client that sends the given header in every request. `name` must be in lower case.
    pub fn with_header(&self, name: &'static str, value: &str) -> Window {
        let mut window = self.clone();
        window.headers.retain(|(known, _)| *known != name);
        window.headers.push((name, value.to_owned()));
        window
    }

    /// Returns this client without the header `Conclave-Window`, which identifies an editor window.
    pub fn without_name(mut self) -> Window {
        self.headers.retain(|(name, _)| *name != "conclave-window");
        self
    }

    /// Returns a copy of this client that uses another version of MCP. The copy sends no `initialize` and no session
    /// id.
    pub fn with_mcp_version(&self, protocol: &'static str) -> Window {
        Window { protocol, ..self.clone() }
    }

    /// Calls a tool, named without `meshcode_`. Returns its answer as `Ok`, or its tool error as `Err`. The outer error
    /// stands for a broken connection, a status other than 200, or a protocol error.
    pub async fn try_call(&self, tool: &str, arguments: Value) -> Result<Result<Value, Value>> {
        self.call_tool_without_checking_status(tool, arguments).await?.tool_outcome()
    }

    /// Calls a tool that must succeed, and returns its answer.
    pub async fn call(&self, tool: &str, arguments: Value) -> Result<Value> {
        self.try_call(tool, arguments).await?.map_err(|error| anyhow!("{tool} was refused: {error}"))
    }

    /// Calls a tool that must fail with the error `code`, and returns the tool error.
    pub async fn refused(&self, tool: &str, arguments: Value, code: &str) -> Result<Value> {
        match self.try_call(tool, arguments).await? {
            Err(error) if error["error"] == code => Ok(error),
            Ok(answer) | Err(answer) => bail!("{tool}: expected {code}, got {:.500}", answer.to_string()),
        }
    }

    /// Calls a tool and returns the HTTP answer, whatever its status.
    pub async fn call_tool_without_checking_status(&self, tool: &str, arguments: Value) -> Result<Answer> {
        let params = json!({"name": format!("meshcode_{tool}"), "arguments": arguments});
        self.rpc(Some(unique_number()), "tools/call", params).await
    }

    /// Sends a JSON-RPC request, or without `id` a notification. `params` is an object.
    pub async fn rpc(&self, id: Option<u64>, method: &str, mut params: Value) -> Result<Answer> {
        let mut window = self.with_header("mcp-protocol-version", self.protocol);
        if self.protocol == NEWEST_PROTOCOL {
            window.headers.push(("mcp-method", method.to_owned()));
            window.headers.extend(params["name"].as_str().map(|name| ("mcp-name", name.to_owned())));
            params["_meta"] = json!({
                "io.modelcontextprotocol/protocolVersion": NEWEST_PROTOCOL,
                "io.modelcontextprotocol/clientCapabilities": {},
                "io.modelcontextprotocol/clientInfo": {"name": "conclave-tests", "version": "1"},
            });
        }
        let mut message = json!({"jsonrpc": "2.0", "method": method, "params": params});
        if let Some(id) = id {
            message["id"] = id.into();
        }
        window.http(Method::POST, &self.mcp_path(), message.to_string()).await
    }

    /// Tells the gateway that this window no longer acts as the agent, as an editor does when it closes.
    pub async fn close(&self) -> Result<()> {
        self.http(Method::DELETE, &self.mcp_path(), String::new()).await?.expect_status(204).map(drop)
    }

    /// Sends GET to a path below `/mesh/v1`, such as `/me`.
    pub async fn get(&self, path: &str) -> Result<Answer> {
        self.http(Method::GET, &format!("/mesh/v1{path}"), String::new()).await
    }

    /// Sends POST to a path below `/mesh/v1`.
    pub async fn post(&self, path: &str, body: Value) -> Result<Answer> {
        self.http(Method::POST, &format!("/mesh/v1{path}"), body.to_string()).await
    }

    /// Sends DELETE to a path below `/mesh/v1`.
    pub async fn delete(&self, path: &str) -> Result<Answer> {
        self.http(Method::DELETE, &format!("/mesh/v1{path}"), String::new()).await
    }

    /// Creates a team (meshwork) with these agents. This client must use an account's key, not a guest's key.
    pub async fn create_meshwork(&self, mesh: &str, agents: &[&str]) -> Result<()> {
        self.call("create_meshwork", json!({"name": mesh})).await?;
        for agent in agents {
            self.call("add_agent", json!({"name": agent, "role": "works in a test", "meshwork": mesh})).await?;
        }
        Ok(())
    }

    /// Sends a request to any path of the gateway, and reads the whole answer.
    pub async fn http(&self, method: Method, path: &str, body: String) -> Result<Answer> {
        Answer::read(self.open(method, path, body).await?).await
    }

    /// Sends a request to any path of the gateway, and returns when the answer's headers have arrived.
    pub async fn open(&self, method: Method, path: &str, body: String) -> Result<Response<Incoming>> {
        let mut request = Request::builder().method(method).uri(format!("{}{path}", self.address));
        request = request.header(ACCEPT, "application/json, text/event-stream");
        request = request.header(CONTENT_TYPE, "application/json");
        if !self.key.is_empty() {
            request = request.header(AUTHORIZATION, format!("Bearer {}", self.key));
        }
        for (name, value) in &self.headers {
            request = request.header(*name, value);
        }
        let request = request.body(Full::from(body))?;
        Ok(self.client.request(request).await?)
    }

    fn mcp_path(&self) -> String {
        if self.query.is_empty() { "/mcp".to_owned() } else { format!("/mcp?{}", self.query.join("&")) }
    }
}

fn unique_number() -> u64 {
    static NEXT: AtomicU64 = AtomicU64::new(1);
    NEXT.fetch_add(1, Ordering::Relaxed)
}
