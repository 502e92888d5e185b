//! Refuses gRPC calls without a valid credential.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use conclave_auth::meter::CONTINUATION_HEADER;
use conclave_auth::{TokenError, file_url};
use conclave_proto::methods::{Call, Effect, Method};
use conclave_proto::status::ApiError;
use conclave_proto::v1::GetCallerRequest;
use http::header::AUTHORIZATION;
use http::request::Parts;
use http::{HeaderMap, Request};
use tonic::body::Body;
use tower::Service;

use super::Authority;
use crate::in_process::FromThisProcess;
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

/// True for the calls with which an operator signs in to the console and looks at the cluster. False for an edge's
/// calls, because an edge goes on to act for whom `GetCaller` names.
fn only_examines_cluster(head: &Parts) -> bool {
    let path = head.uri.path();
    head.extensions.get::<FromThisProcess>().is_none()
        && (path == GetCallerRequest::METHOD.path || path.starts_with("/conclave.v1.ClusterService/"))
        && Method::by_path(path).is_some_and(|method| method.effect == Effect::Read)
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
                if !*authority.is_table_current.borrow()
                    && only_examines_cluster(&head)
                    && let Some(operator) = Box::pin(authority.authenticate_operator_without_majority(credential)).await
                {
                    return Ok(operator);
                }
                authority.authenticate(credential).await
            };
            match caller.await {
                Ok(mut caller) => {
                    caller.is_in_this_process = head.extensions.get::<FromThisProcess>().is_some();
                    caller.is_continuation =
                        caller.is_in_this_process && head.headers.contains_key(CONTINUATION_HEADER);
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
