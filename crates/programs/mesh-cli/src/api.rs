//! Calls a gateway over HTTP: the management API below `/mesh/v1`, and the tools at `/mcp`.

mod answer;
mod connector;

use std::fmt;
use std::time::Duration;

use anyhow::{Context, Result, anyhow};
use bytes::Bytes;
use http::header::{ACCEPT, AUTHORIZATION, CONTENT_TYPE, USER_AGENT};
use http::{HeaderValue, Method, Request, Response};
use http_body_util::{BodyExt, Full, Limited};
use hyper::body::Incoming;
use hyper_util::client::legacy;
use serde_json::{Value, json};
use tokio::time::Instant;

use crate::login::Login;

/// Time limit for one attempt, from connecting to the end of the answer.
const ATTEMPT_LIMIT: Duration = Duration::from_secs(15);
/// Time during which a call that is safe to repeat is tried again. It is long enough to outlast a leader election.
const RETRY_LIMIT: Duration = Duration::from_secs(20);
/// Time during which a failed connection is tried again. Short, because the usual cause is a wrong address.
const RECONNECT_LIMIT: Duration = Duration::from_secs(2);
const FIRST_PAUSE: Duration = Duration::from_millis(100);
const LONGEST_PAUSE: Duration = Duration::from_secs(1);
/// Time after which the client closes an idle connection. It is below the 60 seconds after which load balancers usually
/// close one.
const IDLE_LIMIT: Duration = Duration::from_secs(30);
/// Maximum size of an answer. Leaves room for 100 messages of 32 KiB in which every character is escaped.
const MAX_ANSWER_BYTES: usize = 32 << 20;
/// MCP version that this client uses for tool calls. The gateway accepts calls in this version without a preceding
/// `initialize` request.
const PROTOCOL_VERSION: &str = "2025-06-18";

/// An HTTP client for one gateway and one key. It follows no redirects, so the key goes nowhere else.
#[derive(Clone)]
pub(crate) struct Api {
    client: connector::Route,
    address: String,
    authorization: Option<HeaderValue>,
}

/// An error that the gateway answered with.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Refusal {
    /// HTTP status. A tool's error has status 200, except that this client gives the error `unavailable` status 503.
    pub status: u16,
    /// Error code, such as `agent_unknown`. Empty if the answer has none.
    pub error: String,
    pub message: String,
}

impl fmt::Display for Refusal {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.error.as_str() {
            "" => formatter.write_str(&self.message),
            error => write!(formatter, "{} ({error})", self.message),
        }
    }
}

impl std::error::Error for Refusal {}

/// A call that got no complete answer.
#[derive(Debug)]
enum NoAnswer {
    /// The request was not sent.
    NotConnected(String),
    /// The response was lost, so the request may or may not have taken effect.
    Lost(String),
}

impl fmt::Display for NoAnswer {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (NoAnswer::NotConnected(message) | NoAnswer::Lost(message)) = self;
        formatter.write_str(message)
    }
}

impl std::error::Error for NoAnswer {}

/// Tells whether sending a request twice is harmless or duplicates its effect.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Repeating {
    Harmless,
    Duplicates,
}

impl Api {
    pub fn new(login: &Login) -> Result<Api> {
        let header = HeaderValue::try_from(format!("Bearer {}", login.key));
        let mut authorization = header.context("the key has a character that is not allowed; copy the key again")?;
        authorization.set_sensitive(true);
        Ok(Api { authorization: Some(authorization), ..Api::without_key(&login.address)? })
    }

    pub fn without_key(address: &str) -> Result<Api> {
        let client = connector::for_address(address)?;
        Ok(Api { client, address: address.to_owned(), authorization: None })
    }

    /// Reads a path below `/mesh/v1`, such as `/me`.
    pub async fn get(&self, path: &str) -> Result<Value> {
        self.manage(Method::GET, path, Bytes::new(), Repeating::Harmless).await
    }

    /// Posts to a path below `/mesh/v1`. A request that may have reached the gateway is retried only if the body has a
    /// `key` or a `request_id`, which makes the retry safe.
    pub async fn post(&self, path: &str, body: Value) -> Result<Value> {
        let has_id = body["key"].is_string() || body["request_id"].is_string();
        let repeating = if has_id { Repeating::Harmless } else { Repeating::Duplicates };
        self.manage(Method::POST, path, body.to_string().into(), repeating).await
    }

    /// Sends a change to a path below `/mesh/v1`. The route must be idempotent, or honour `Conclave-Call`.
    pub async fn change(&self, method: Method, path: &str, body: Value) -> Result<Value> {
        self.manage(method, path, body.to_string().into(), Repeating::Harmless).await
    }

    pub async fn delete(&self, path: &str) -> Result<Value> {
        self.manage(Method::DELETE, path, Bytes::new(), Repeating::Harmless).await
    }

    /// Calls an MCP tool without acting as an agent. `name` is the tool's name without the prefix `meshcode_`.
    pub async fn tool(&self, name: &str, arguments: Value) -> Result<Value> {
        let params = json!({"name": format!("meshcode_{name}"), "arguments": arguments});
        let body = json!({"jsonrpc": "2.0", "id": 1, "method": "tools/call", "params": params});
        let request = self
            .request(Method::POST, "/mcp")
            .header(CONTENT_TYPE, "application/json")
            .header(ACCEPT, "application/json, text/event-stream")
            .header("mcp-protocol-version", PROTOCOL_VERSION)
            .header("conclave-call", random_id()?)
            .body(Full::from(body.to_string()))?;
        self.call(request, Repeating::Harmless, answer::parse_tool_response).await
    }

    /// Returns a request builder with the gateway's full URI and, if there is a key, the `Authorization` header.
    pub fn request(&self, method: Method, path_and_query: &str) -> http::request::Builder {
        let request = Request::builder().method(method).uri(format!("{}{path_and_query}", self.address));
        let request = request.header(USER_AGENT, concat!("conclave-mesh/", env!("CARGO_PKG_VERSION")));
        match &self.authorization {
            Some(authorization) => request.header(AUTHORIZATION, authorization),
            None => request,
        }
    }

    /// Sends a request once. Only connecting has a time limit.
    pub async fn send(&self, request: Request<Full<Bytes>>) -> Result<Response<Incoming>> {
        self.client.request(request).await.map_err(|error| self.describe(&error).into())
    }

    async fn manage(&self, method: Method, path: &str, body: Bytes, repeating: Repeating) -> Result<Value> {
        let mut request = self.request(method, &format!("/mesh/v1{path}")).header(ACCEPT, "application/json");
        request = request.header("conclave-call", random_id()?);
        if !body.is_empty() {
            request = request.header(CONTENT_TYPE, "application/json");
        }
        self.call(request.body(Full::new(body))?, repeating, answer::parse_management_api_response).await
    }

    async fn call(
        &self,
        request: Request<Full<Bytes>>,
        repeating: Repeating,
        parse: fn(&Response<Bytes>) -> Result<Value>,
    ) -> Result<Value> {
        let start = Instant::now();
        let mut pause = FIRST_PAUSE;
        let mut limit = Duration::ZERO;
        loop {
            let error = match self.attempt(request.clone()).await.and_then(|response| parse(&response)) {
                Ok(answer) => return Ok(answer),
                Err(error) => error,
            };
            let Some(limit_of_error) = retry_limit(&error, repeating) else { return Err(error) };
            // Each kind of error has its own time limit for retries. Use the longest limit among the errors so far. For
            // example, a gateway that was reached once and now refuses connections is probably restarting, so the short
            // limit for a failed connection must not apply.
            limit = limit.max(limit_of_error);
            if start.elapsed() + pause > limit {
                return Err(error);
            }
            tokio::time::sleep(pause).await;
            pause = LONGEST_PAUSE.min(pause * 2);
        }
    }

    async fn attempt(&self, request: Request<Full<Bytes>>) -> Result<Response<Bytes>> {
        let exchange = async {
            let (head, body) = self.send(request).await?.into_parts();
            let body = Limited::new(body, MAX_ANSWER_BYTES).collect().await.map_err(|error| self.lost(&error))?;
            Ok(Response::from_parts(head, body.to_bytes()))
        };
        let answered = tokio::time::timeout(ATTEMPT_LIMIT, exchange).await;
        answered.map_err(|_| self.lost(&format!("nothing came for {ATTEMPT_LIMIT:?}")))?
    }

    fn describe(&self, error: &legacy::Error) -> NoAnswer {
        // The HTTP client's error message does not say why the connection failed, but the last error in its `source`
        // chain does.
        let causes = std::iter::successors(Some(error as &dyn std::error::Error), |&error| error.source());
        let cause = causes.last().map(ToString::to_string).unwrap_or_default();
        if !error.is_connect() {
            return self.lost(&cause);
        }
        let through = match &self.client {
            connector::Route::Proxied { proxy, .. } => format!(" through the proxy {proxy}"),
            connector::Route::Direct(_) => String::new(),
        };
        let remedy = if cause.contains("certificate") {
            "set CONCLAVE_TLS_CA to the file of the CA that signed the gateway's certificate"
        } else if !through.is_empty() {
            "check HTTPS_PROXY and the address (--address), or add the gateway's host to NO_PROXY"
        } else if self.address.starts_with("https://") {
            "check the address (--address); for a gateway without TLS, the address must start with http://"
        } else {
            "check the address (--address) and that the gateway runs"
        };
        NoAnswer::NotConnected(format!("cannot connect to {}{through}: {cause}; {remedy}", self.address))
    }

    fn lost(&self, cause: &dyn fmt::Display) -> NoAnswer {
        let remedy = "try again, or check the address and whether it needs http:// or https://";
        NoAnswer::Lost(format!("no answer from {}: {cause}; {remedy}", self.address))
    }
}

/// Returns whether the same call may succeed later.
pub(crate) fn is_temporary(error: &anyhow::Error) -> bool {
    retry_limit(error, Repeating::Harmless).is_some()
}

/// Returns 128 random bits in hexadecimal.
pub(crate) fn random_id() -> Result<String> {
    let mut bytes = [0; 16];
    getrandom::fill(&mut bytes).map_err(|error| anyhow!("the system gives no random numbers: {error}"))?;
    Ok(hex::encode(bytes))
}

/// Returns how long a call that fails with `error` is tried again, or `None` if the call must not be repeated.
fn retry_limit(error: &anyhow::Error, repeating: Repeating) -> Option<Duration> {
    // Status 502 or 504 comes from a proxy while the gateway behind it restarts.
    let is_unavailable = error.downcast_ref::<Refusal>().is_some_and(|refusal| matches!(refusal.status, 502..=504));
    match error.downcast_ref::<NoAnswer>() {
        Some(NoAnswer::NotConnected(_)) => Some(RECONNECT_LIMIT),
        lost => (repeating == Repeating::Harmless && (lost.is_some() || is_unavailable)).then_some(RETRY_LIMIT),
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt, AsyncWriteExt};

    use super::*;
    use crate::proxy::ProxySettings;

    #[tokio::test]
    async fn call_starts_tls_through_the_proxy_and_a_failure_names_the_proxy_without_its_password() {
        const TLS_HANDSHAKE: u8 = 22;
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://ada:pw@{}", listener.local_addr().unwrap());
        let proxy = tokio::spawn(async move {
            let mut stream = listener.accept().await.unwrap().0;
            let mut head = String::new();
            while !head.ends_with("\r\n\r\n") {
                head.push(char::from(stream.read_u8().await.unwrap()));
            }
            stream.write_all(b"HTTP/1.1 200 OK\r\n\r\n").await.unwrap();
            (head, stream.read_u8().await.unwrap())
        });
        let address = "https://gateway.invalid:7400".to_owned();
        let proxies = ProxySettings { url, ..Default::default() };
        let client = connector::route(&address, rustls::RootCertStore::empty(), &proxies).unwrap();
        let api = Api { client, address, authorization: None };
        let request = api.request(Method::GET, "/mcp").body(Full::new(Bytes::new())).unwrap();
        let error = api.send(request).await.unwrap_err().to_string();
        assert!(error.contains("through the proxy http://127.0.0.1:") && error.contains("HTTPS_PROXY"), "{error}");
        let (head, first_byte) = proxy.await.unwrap();
        assert!(head.starts_with("CONNECT gateway.invalid:7400 ") && head.contains("Basic YWRhOnB3"), "{head}");
        assert_eq!(first_byte, TLS_HANDSHAKE);
    }

    #[test]
    fn call_that_may_have_taken_effect_is_retried_only_if_a_repeat_is_harmless() {
        let refusal = |status| anyhow::Error::new(Refusal { status, error: String::new(), message: String::new() });
        for (error, harmless, duplicates) in [
            (NoAnswer::NotConnected(String::new()).into(), Some(RECONNECT_LIMIT), Some(RECONNECT_LIMIT)),
            (NoAnswer::Lost(String::new()).into(), Some(RETRY_LIMIT), None),
            (refusal(503), Some(RETRY_LIMIT), None),
            (refusal(401), None, None),
            (refusal(429), None, None),
        ] {
            assert_eq!(retry_limit(&error, Repeating::Harmless), harmless);
            assert_eq!(retry_limit(&error, Repeating::Duplicates), duplicates);
        }
    }
}
