//! Authenticates callers. The gateway verifies a caller's token, and sends hosts signed claims in place of the token.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use conclave_auth::{CLAIMS_HEADER, Claims, KeyLookup, TokenError, TokenKey};
use conclave_cluster::{ClusterTable, TableWatch};
use conclave_proto::status::ApiError;
use conclave_types::{Clock, FeatureLevel, ProjectId};
use http::header::AUTHORIZATION;
use http::{HeaderMap, HeaderName, HeaderValue, Request};
use parking_lot::Mutex;
use tonic::body::Body;
use tower::Service;

use crate::reply::Reply;
use crate::wire::{self, Onward};

/// Maximum time that a call waits for the gateway to receive its first token keys.
const KEYS_TIMEOUT: Duration = Duration::from_secs(10);

/// Verifies tokens with the keys in the cluster table.
pub struct Authority {
    table: TableWatch,
    clock: Arc<dyn Clock>,
    /// See [`GatewayOptions::token_audience`](crate::GatewayOptions::token_audience).
    audience: Option<String>,
}

/// A verified caller.
#[derive(Clone)]
pub struct Caller {
    pub claims: Arc<Claims>,
    signer: ClaimsSigner,
}

/// Signs the claims of a caller's token, so that a host can trust the claims without verifying the token.
#[derive(Clone)]
pub struct ClaimsSigner {
    secret: [u8; 32],
    /// The claims of the caller's newest token.
    claims: Arc<Mutex<Arc<Claims>>>,
    clock: Arc<dyn Clock>,
}

impl Authority {
    pub fn new(table: TableWatch, clock: Arc<dyn Clock>, audience: Option<String>) -> Self {
        Authority { table, clock, audience }
    }

    /// Waits up to `KEYS_TIMEOUT` for a newly started gateway to receive the cluster's keys.
    pub async fn wait_for_token_keys(&self) {
        let mut table = self.table.clone();
        let _ = tokio::time::timeout(KEYS_TIMEOUT, table.wait_for(Option::is_some)).await;
    }

    /// Returns the feature level from the cluster table.
    pub fn feature_level(&self) -> FeatureLevel {
        self.table.borrow().as_ref().map_or(FeatureLevel::FIRST, |table| table.feature_level)
    }

    /// Verifies `authorization: Bearer <token>`.
    pub fn admit(&self, headers: &HeaderMap) -> Result<Caller, ApiError> {
        self.authenticate_token(bearer(headers)?)
    }

    /// Verifies a token.
    pub fn authenticate_token(&self, token: &str) -> Result<Caller, ApiError> {
        let table = self.table.borrow().clone().ok_or_else(ApiError::no_leader)?;
        let keys = Keys { table: &table, audience: self.audience.as_deref() };
        let claims = conclave_auth::verify(token, &keys, self.clock.wall())?;
        let secret = table.secret.bytes().try_into().map_err(|_| ApiError::internal("cluster secret"))?;
        let claims = Arc::new(claims);
        let newest = Arc::new(Mutex::new(claims.clone()));
        Ok(Caller { signer: ClaimsSigner { secret, claims: newest, clock: self.clock.clone() }, claims })
    }
}

impl Caller {
    #[cfg(test)]
    pub fn of(claims: Claims, clock: Arc<dyn Clock>) -> Caller {
        let claims = Arc::new(claims);
        Caller { signer: ClaimsSigner { secret: [0; 32], claims: Arc::new(Mutex::new(claims.clone())), clock }, claims }
    }

    pub fn project(&self) -> &ProjectId {
        &self.claims.project
    }

    /// Waits until the caller's token has expired, including any [renewal](Self::prolong). Reads the wall clock once
    /// and then uses timers, so that a jump of the wall clock does not close open streams.
    pub async fn wait_for_token_expiry(&self) {
        let mut counted = self.signer.clock.wall();
        loop {
            let expires = self.signer.claims.lock().expires;
            if expires <= counted {
                return;
            }
            tokio::time::sleep(Duration::from_millis(expires.0 - counted.0)).await;
            counted = expires;
        }
    }

    /// Extends the caller's token to the expiry time of `newer`, for all of the caller's open streams. The two tokens
    /// must have the same claims, apart from the expiry time. If other claims differ, returns false and changes
    /// nothing.
    pub fn prolong(&self, newer: &Caller) -> bool {
        let mut newest = self.signer.claims.lock();
        let is_the_same = *newer.claims == Claims { expires: newer.claims.expires, ..(**newest).clone() };
        if is_the_same && newer.claims.expires > newest.expires {
            *newest = newer.claims.clone();
        }
        is_the_same
    }

    /// Returns the headers and claims to forward to hosts for this caller.
    pub fn onward(&self, headers: &HeaderMap) -> Onward {
        Onward::new(headers, self.signer.clone())
    }
}

impl ClaimsSigner {
    /// Returns the header that passes the caller's token claims to a host, with the gateway's signature. A host accepts
    /// the signature for only one minute, so the gateway signs the claims again for each retry.
    pub fn header(&self) -> (HeaderName, HeaderValue) {
        let text = conclave_auth::claims_header_value(&self.secret, &self.claims.lock(), self.clock.wall());
        (HeaderName::from_static(CLAIMS_HEADER), HeaderValue::try_from(text).expect("base64 is a header value"))
    }
}

struct Keys<'a> {
    table: &'a ClusterTable,
    audience: Option<&'a str>,
}

impl KeyLookup for Keys<'_> {
    fn key(&self, kid: &str) -> Option<TokenKey> {
        let key = self.table.token_key(&kid.parse().ok()?)?;
        Some(TokenKey { kid: kid.to_owned(), project: key.project.clone(), secret: key.secret.bytes().into() })
    }

    fn audience(&self) -> Option<&str> {
        self.audience
    }
}

/// Returns the bearer token, or an empty string if there is no `authorization` header.
pub fn bearer(headers: &HeaderMap) -> Result<&str, ApiError> {
    let Some(value) = headers.get(AUTHORIZATION) else { return Ok("") };
    let text = value.to_str().map_err(|_| TokenError::Invalid)?;
    match text.split_once(' ') {
        Some((scheme, token)) if scheme.eq_ignore_ascii_case("bearer") => Ok(token.trim()),
        _ => Err(TokenError::Invalid.into()),
    }
}

/// Tower service that rejects unauthenticated requests and adds the [`Caller`] to the extensions of the others.
#[derive(Clone)]
pub struct Admit<S> {
    authority: Arc<Authority>,
    inner: S,
}

impl<S> Admit<S> {
    pub fn new(authority: Arc<Authority>, inner: S) -> Self {
        Admit { authority, inner }
    }
}

type Admitted<E> = Pin<Box<dyn Future<Output = Result<Reply, E>> + Send>>;

impl<S> Service<Request<Body>> for Admit<S>
where
    S: Service<Request<Body>, Response = Reply> + Clone + Send + 'static,
    S::Future: Send + 'static,
    S::Error: Send + 'static,
{
    type Response = Reply;
    type Error = S::Error;
    type Future = Admitted<S::Error>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), S::Error>> {
        self.inner.poll_ready(context)
    }

    fn call(&mut self, mut request: Request<Body>) -> Self::Future {
        let authority = self.authority.clone();
        // Use the service that was polled ready, and keep the clone for the next call.
        let copy = self.inner.clone();
        let mut inner = std::mem::replace(&mut self.inner, copy);
        Box::pin(async move {
            authority.wait_for_token_keys().await;
            match authority.admit(request.headers()) {
                Ok(caller) => {
                    request.extensions_mut().insert(caller);
                    inner.call(request).await
                }
                Err(error) => Ok(wire::refused(&error.into()).into()),
            }
        })
    }
}
