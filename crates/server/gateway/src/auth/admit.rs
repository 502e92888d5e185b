//! Refuses gRPC calls without a valid credential.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use conclave_auth::{TokenError, file_url};
use conclave_proto::status::ApiError;
use http::header::AUTHORIZATION;
use http::{HeaderMap, Request};
use tonic::body::Body;
use tower::Service;

use super::Authority;
use crate::reply::Reply;
use crate::wire;

/// Returns the bearer token, or an empty string if there is no `authorization` header.
pub fn bearer(headers: &HeaderMap) -> Result<&str, ApiError> {
    let Some(value) = headers.get(AUTHORIZATION) else { return Ok("") };
    let text = value.to_str().map_err(|_| TokenError::Invalid)?;
    match text.split_once(' ') {
        Some((scheme, token)) if scheme.eq_ignore_ascii_case("bearer") => Ok(token.trim()),
        _ => Err(TokenError::Invalid.into()),
    }
}

/// Tower service that rejects unauthenticated requests and adds the `Caller` to the extensions of the others.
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

    fn call(&mut self, request: Request<Body>) -> Self::Future {
        let authority = self.authority.clone();
        // tower requires calling the same service instance on which `poll_ready` succeeded. Move that instance into the
        // future, and keep the clone for the next call.
        let copy = self.inner.clone();
        let mut inner = std::mem::replace(&mut self.inner, copy);
        Box::pin(async move {
            authority.wait_for_token_verification_keys().await;
            let (mut head, body) = request.into_parts();
            let caller = async {
                let credential = bearer(&head.headers)?;
                if credential.starts_with(file_url::PREFIX) {
                    return Box::pin(authority.authenticate_file_url(credential, head.uri.path())).await;
                }
                authority.authenticate(credential).await
            };
            match caller.await {
                Ok(caller) => {
                    head.extensions.insert(caller);
                    inner.call(Request::from_parts(head, body)).await
                }
                Err(error) => {
                    authority.core.metering.meter().unauthenticated(head.uri.path(), &error);
                    Ok(wire::refused(&error.into()).into())
                }
            }
        })
    }
}
