//! Sends individual HTTP requests to the gateway's `/mcp` endpoint, on behalf of one window.

use std::cell::{Cell, RefCell};
use std::time::Duration;

use anyhow::{Context, Result};
use bytes::Bytes;
use http::{Method, Response, StatusCode};
use http_body_util::Full;
use hyper::body::Incoming;
use serde_json::{Value, json};
use tokio::sync::{Mutex, oneshot};
use tokio::time::{sleep, timeout};

use super::failure::Failure;
use super::request::Request;
use super::stdio::start_thread;
use crate::api::{Api, random_id};
use crate::headers::{client_header_value, host_name};
use crate::login::AgentKeys;
use crate::slot::Slot;

/// Maximum size of a request that a gateway accepts. The gateway may close the connection on a larger request, which
/// would look like an outage. This MCP bridge therefore checks the limit before it sends a request.
const MAX_REQUEST_BYTES: usize = 1 << 20;
/// Time limit for a ping or a cancellation.
const NOTIFY_WITHIN: Duration = Duration::from_secs(10);
/// Number of attempts to tell the gateway that this editor no longer acts as the agent, and the pause between two
/// attempts.
const FREE_ATTEMPTS: usize = 3;
const FREE_PAUSE: Duration = Duration::from_millis(200);

pub(super) struct Gateway {
    pub(super) hold: Duration,
    /// The MCP version that `initialize` agreed on. Stays `None` if the editor uses the stateless MCP version, which
    /// has no `initialize`.
    pub(super) negotiated_version: RefCell<Option<String>>,
    /// True while the editor's tool list is the bridge's built-in copy. [`Failure::fallback_response`] gives the editor
    /// that list when the bridge cannot use the gateway.
    pub(super) has_stand_in_tools: Cell<bool>,
    slot: Slot,
    answer_bytes: Option<u32>,
    address: Option<String>,
    /// Random name that identifies this editor window to the gateway.
    window: String,
    host: String,
    editor: RefCell<String>,
    /// Number of call ids handed out.
    calls: Cell<u64>,
    /// API client that holds the user's key. `None` until the first request, and reset to `None` when the gateway
    /// refuses the key. The next request then reads the key again, so a new login takes effect without a restart of the
    /// editor.
    api: RefCell<Option<Api>>,
    /// Held while the key is read, so that concurrent calls do not each open a keychain dialog.
    reading_key: Mutex<()>,
}

impl Gateway {
    pub(super) fn new(slot: Slot, hold: Duration, answer_bytes: Option<u32>, address: Option<&str>) -> Result<Gateway> {
        Ok(Gateway {
            hold,
            negotiated_version: RefCell::default(),
            has_stand_in_tools: Cell::new(false),
            slot,
            answer_bytes,
            address: address.map(str::to_owned),
            window: random_id()?,
            host: host_name(),
            editor: RefCell::new("editor".to_owned()),
            calls: Cell::new(0),
            api: RefCell::default(),
            reading_key: Mutex::new(()),
        })
    }

    /// Remembers the editor's name, if the request states it.
    pub(super) fn remember_editor_name(&self, request: &Request) {
        if let Some(name) = request.editor_name() {
            self.editor.replace(name.to_owned());
        }
    }

    /// Returns a new call id for the header `Conclave-Call`. The id is unique among the calls of all editor windows.
    pub(super) fn new_call_id(&self) -> String {
        self.calls.set(self.calls.get() + 1);
        format!("{}-{}", self.window, self.calls.get())
    }

    /// Returns an API client that authenticates with the user's key. If no client is cached yet, looks up the key and
    /// creates one.
    pub(super) async fn get_or_create_api_client(&self) -> Result<Api> {
        let _reading = self.reading_key.lock().await;
        if let Some(api) = self.cached_api() {
            return Ok(api);
        }
        let (tx, rx) = oneshot::channel();
        let address = self.address.clone();
        let slot = self.slot.clone();
        // Read the keychain on a separate thread, because the read blocks for as long as the keychain shows a dialog.
        start_thread("keychain", move || drop(tx.send(AgentKeys::read(address.as_deref(), &slot))))?;
        let keys = rx.await.context("reading the keychain failed")??;
        let api = Api::new(&keys.choose(&self.slot).await)?;
        self.api.replace(Some(api.clone()));
        Ok(api)
    }

    /// Sends a request of the editor once, and returns when the response begins. Has no time limit.
    pub(super) async fn post(
        &self,
        api: &Api,
        request: &Request,
        call_id: &str,
    ) -> Result<Response<Incoming>, Failure> {
        let body = request.body();
        if body.len() > MAX_REQUEST_BYTES {
            let message = format!("The request has {} bytes; send at most {MAX_REQUEST_BYTES}.", body.len());
            return Err(Failure::new("message_too_long", message));
        }
        let mut headers = request.mcp_headers(self.negotiated_version.borrow().as_deref());
        if request.is_tool_call() {
            headers.push(("conclave-call", call_id.to_owned()));
        }
        let response = self.send(api, Method::POST, headers, body).await;
        let response = response.map_err(|error| Failure::unavailable(&format!("{error:#}")))?;
        if response.status() == StatusCode::UNAUTHORIZED {
            self.api.replace(None);
        }
        Ok(response)
    }

    /// Tells the gateway that a request is cancelled. Sends nothing if the request uses the stateless version of MCP.
    /// In that version, the client cancels a request by closing its HTTP response stream.
    pub(super) async fn cancel(&self, request: &Request) {
        if request.declared_protocol_version().is_none() {
            let params = json!({"requestId": request.id()});
            self.notify(&json!({"jsonrpc": "2.0", "method": "notifications/cancelled", "params": params})).await;
        }
    }

    /// Pings the gateway, so that the gateway keeps this window active as the agent, and renews the agent's claims on
    /// tasks. Returns true if the gateway accepted the ping.
    pub(super) async fn ping(&self) -> bool {
        self.notify(&json!({"jsonrpc": "2.0", "id": self.new_call_id(), "method": "ping"})).await
    }

    /// Releases the lease that entitles this editor window to act as the agent, so that another window can take over.
    /// Has no effect if this window does not hold the lease.
    pub(super) async fn release_agent_lease(&self) {
        let Some(api) = self.cached_api() else { return };
        for _ in 0..FREE_ATTEMPTS {
            match self.send(&api, Method::DELETE, Vec::new(), String::new()).await {
                Ok(response) if !response.status().is_server_error() => return,
                _ => sleep(FREE_PAUSE).await,
            }
        }
    }

    /// Sends a message that comes from this bridge instead of the editor, such as a ping. Does not retry, and does not
    /// read the key from the keychain. Returns true on success.
    async fn notify(&self, message: &Value) -> bool {
        let Some(api) = self.cached_api() else { return false };
        let version = self.negotiated_version.borrow().clone();
        let headers = version.map(|version| ("mcp-protocol-version", version)).into_iter().collect();
        let exchange = async {
            let response = self.send(&api, Method::POST, headers, message.to_string()).await.ok()?;
            let status = response.status();
            // Read the response to its end, because closing it early could cancel the gateway's handling of the
            // message.
            super::call::read_body(response.into_body()).await.ok()?;
            Some(status.is_success())
        };
        timeout(NOTIFY_WITHIN, exchange).await == Ok(Some(true))
    }

    async fn send(
        &self,
        api: &Api,
        method: Method,
        headers: Vec<(&'static str, String)>,
        body: String,
    ) -> Result<Response<Incoming>> {
        let query = form_urlencoded::Serializer::new(String::new())
            .append_pair("mesh", &self.slot.mesh)
            .append_pair("agent", &self.slot.agent)
            .append_pair("hold", &self.hold.as_secs().to_string())
            .extend_pairs(self.answer_bytes.map(|bytes| ("answer_bytes", bytes.to_string())))
            .finish();
        let client = client_header_value(&self.editor.borrow(), &self.host);
        let mut request = api
            .request(method, &format!("/mcp?{query}"))
            .header("content-type", "application/json")
            .header("accept", "application/json, text/event-stream")
            .header("conclave-window", &self.window)
            .header("conclave-client", client);
        for (name, value) in headers {
            request = request.header(name, value);
        }
        api.send(request.body(Full::new(Bytes::from(body)))?).await
    }

    fn cached_api(&self) -> Option<Api> {
        self.api.borrow().clone()
    }
}
