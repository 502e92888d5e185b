//! A fake OpenID Connect provider on the loopback interface, and keys that sign its tokens. The tests choose the
//! provider's HTTP responses.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use conclave_auth::Claims;
use conclave_proto::status::ApiError;
use conclave_proto::v1::{ErrorReason, IdentityProvider, IdentityRule};
use conclave_types::Timestamp;
use jsonwebtoken::jwk::Jwk;
use jsonwebtoken::{Algorithm, EncodingKey};
use parking_lot::Mutex;
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio_util::task::AbortOnDropHandle;

use crate::Verifier;

pub const NOW_SECONDS: u64 = 1_000_000;
pub const DISCOVERY: &str = "/.well-known/openid-configuration";
pub const KEYS: &str = "/keys";

/// An ES256 key.
pub struct SigningKey {
    id: &'static str,
    key: EncodingKey,
}

impl SigningKey {
    pub fn new(id: &'static str) -> SigningKey {
        let pair = rcgen::KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap();
        SigningKey { id, key: EncodingKey::from_ec_der(&pair.serialize_der()) }
    }

    pub fn public(&self) -> Value {
        let public = Jwk::from_encoding_key(&self.key, Algorithm::ES256).unwrap();
        merged(serde_json::to_value(public).unwrap(), json!({"kid": self.id}))
    }

    pub fn sign(&self, claims: &Value) -> String {
        self.sign_with_header(&json!({"alg": "ES256", "kid": self.id}), claims)
    }

    pub fn sign_with_header(&self, header: &Value, claims: &Value) -> String {
        let signed = [header, claims].map(|part| URL_SAFE_NO_PAD.encode(part.to_string())).join(".");
        format!("{signed}.{}", jsonwebtoken::crypto::sign(signed.as_bytes(), &self.key, Algorithm::ES256).unwrap())
    }
}

/// Returns `object` with the fields of `changes`. A null in `changes` removes the field.
pub fn merged(mut object: Value, changes: Value) -> Value {
    let fields = object.as_object_mut().unwrap();
    fields.extend(changes.as_object().unwrap().clone());
    fields.retain(|_, value| !value.is_null());
    object
}

/// Advances Tokio's clock by `by`. Pauses the clock only during this call, because a paused clock would jump ahead
/// whenever a test waits for a real socket.
pub async fn advance_clock(by: Duration) {
    tokio::time::pause();
    tokio::time::advance(by).await;
    tokio::time::resume();
}

/// The HTTP response for each path. The server never answers a request for another path.
type Responses = Arc<Mutex<HashMap<&'static str, String>>>;

/// A fake identity provider that publishes the public part of `key`, together with a verifier for the provider's
/// tokens.
pub struct TestProvider {
    pub settings: IdentityProvider,
    pub key: SigningKey,
    /// Number of requests for [`KEYS`].
    pub key_requests: watch::Receiver<usize>,
    pub responses: Responses,
    verifier: Verifier,
    _server: AbortOnDropHandle<()>,
}

impl TestProvider {
    pub async fn start() -> TestProvider {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let issuer = format!("http://{}", listener.local_addr().unwrap());
        let responses = Responses::default();
        let (counter, key_requests) = watch::channel(0);
        let rules = vec![IdentityRule { scopes: vec!["sync".into()], ..Default::default() }];
        let settings = IdentityProvider { issuer, audience: "rooms".into(), rules, ..Default::default() };
        let _server = AbortOnDropHandle::new(tokio::spawn(serve(listener, responses.clone(), counter)));
        let key = SigningKey::new("first");
        let provider = TestProvider { settings, key, key_requests, responses, verifier: Verifier::new(), _server };
        provider.publish_discovery_document(&provider.settings.issuer);
        provider.publish_keys(&[provider.key.public()]);
        provider
    }

    pub fn url(&self, path: &str) -> String {
        format!("{}{path}", self.settings.issuer.trim_end_matches('/'))
    }

    pub fn publish_discovery_document(&self, issuer: &str) {
        self.respond(DISCOVERY, "200 OK", &json!({"issuer": issuer, "jwks_uri": self.url(KEYS)}));
    }

    pub fn publish_keys(&self, keys: &[Value]) {
        self.respond(KEYS, "200 OK", &json!({"keys": keys}));
    }

    /// Sets the response for a path. `status` holds the HTTP status, optionally followed by extra header lines.
    pub fn respond(&self, path: &'static str, status: &str, body: &Value) {
        let body = body.to_string();
        let response = format!("HTTP/1.1 {status}\r\ncontent-length: {}\r\n\r\n{body}", body.len());
        self.responses.lock().insert(path, response);
    }

    /// Returns the claims of a valid token, with `changes` applied as in [`merged`].
    pub fn claims(&self, changes: Value) -> Value {
        merged(json!({"iss": self.settings.issuer, "aud": "rooms", "sub": "ada", "exp": NOW_SECONDS + 1}), changes)
    }

    pub fn token(&self, changes: Value) -> String {
        self.key.sign(&self.claims(changes))
    }

    pub async fn verify(&self, token: &str) -> Result<Claims, ApiError> {
        self.verifier
            .verify(token, &"acme".parse().unwrap(), &self.settings, Timestamp(NOW_SECONDS * 1000))
            .await
            .map(|(claims, _)| claims)
    }

    /// Returns the reason for which the token is refused, or `None` if the token is accepted.
    pub async fn refusal(&self, token: &str) -> Option<ErrorReason> {
        self.verify(token).await.err().map(|error| error.reason)
    }
}

async fn serve(listener: TcpListener, responses: Responses, key_requests: watch::Sender<usize>) {
    let mut unanswered = Vec::new();
    while let Ok((mut stream, _)) = listener.accept().await {
        let path = read_request_path(&mut stream).await.unwrap_or_default();
        key_requests.send_modify(|count| *count += usize::from(path == KEYS));
        let response = responses.lock().get(path.as_str()).cloned();
        match response {
            // Ignore write errors, because the client closes the connection early if the response is too large.
            Some(response) => drop(stream.write_all(response.as_bytes()).await),
            None => unanswered.push(stream),
        }
    }
}

async fn read_request_path(stream: &mut TcpStream) -> Option<String> {
    let mut lines = BufReader::new(stream).lines();
    let request_line = lines.next_line().await.ok()??;
    while !lines.next_line().await.ok()??.is_empty() {}
    request_line.split(' ').nth(1).map(str::to_owned)
}
