//! Makes the responses of a service count against their callers' [shares of memory](crate::memory::output).

use std::sync::Arc;
use std::task::{Context, Poll};

use futures::TryFutureExt;
use futures::future::BoxFuture;
use http::{Request, Response};
use tonic::body::Body;
use tonic::server::NamedService;
use tower::Service;

use crate::memory::{HostMemory, MemoryShare};

/// Returns a response that [`CountOutput`] counts against `share`.
pub fn counted<T>(message: T, share: MemoryShare) -> tonic::Response<T> {
    let mut response = tonic::Response::new(message);
    response.extensions_mut().insert(share);
    response
}

#[derive(Clone)]
pub struct CountOutput<S>(pub S, pub Arc<HostMemory>);

impl<S: NamedService> NamedService for CountOutput<S> {
    const NAME: &'static str = S::NAME;
}

impl<S> Service<Request<Body>> for CountOutput<S>
where
    S: Service<Request<Body>, Response = Response<Body>>,
    S::Future: Send + 'static,
{
    type Response = Response<Body>;
    type Error = S::Error;
    type Future = BoxFuture<'static, Result<Response<Body>, S::Error>>;

    fn poll_ready(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), S::Error>> {
        self.0.poll_ready(cx)
    }

    fn call(&mut self, request: Request<Body>) -> Self::Future {
        let memory = self.1.clone();
        Box::pin(self.0.call(request).map_ok(move |response| memory.count_output(response)))
    }
}
