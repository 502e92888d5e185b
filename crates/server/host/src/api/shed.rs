//! Middleware for a host's unary calls. A call passes through load shedding and then a concurrency limit before it
//! reaches the service.
//!
//! Load shedding is the outermost layer, so a call above the concurrency limit is rejected at once. A call that waited
//! instead would be answered too late to be useful. The concurrency limit bounds the memory held by calls in progress.
//! A server stream counts against the limit only while it is being opened. Open streams and sessions have their own
//! limits.

use std::convert::Infallible;
use std::future::Future;
use std::pin::Pin;
use std::task::{Context, Poll};

use conclave_telemetry::trace;
use http::{Request, Response};
use tonic::body::Body;
use tonic::server::NamedService;
use tower::limit::ConcurrencyLimit;
use tower::load_shed::LoadShed;
use tower::{BoxError, Service, ServiceBuilder};
use tracing::Instrument;

use crate::faults::{Fault, OVERLOADED_RETRY};

#[derive(Clone)]
pub struct Shed<S> {
    inner: LoadShed<ConcurrencyLimit<S>>,
}

impl<S> Shed<S> {
    pub fn new(service: S, at_once: usize) -> Self {
        Shed { inner: ServiceBuilder::new().load_shed().concurrency_limit(at_once).service(service) }
    }
}

impl<S: NamedService> NamedService for Shed<S> {
    const NAME: &'static str = S::NAME;
}

impl<S> Service<Request<Body>> for Shed<S>
where
    S: Service<Request<Body>, Response = Response<Body>, Error = Infallible>,
    S::Future: Send + 'static,
{
    type Response = Response<Body>;
    type Error = Infallible;
    type Future = Pin<Box<dyn Future<Output = Result<Response<Body>, Infallible>> + Send>>;

    fn poll_ready(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        // The result can be ignored: `LoadShed` is always ready, and the inner service never fails.
        let _: Poll<Result<(), BoxError>> = self.inner.poll_ready(cx);
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: Request<Body>) -> Self::Future {
        let span = trace::host_call_span(request.uri().path(), request.headers());
        let answer = self.inner.call(request).instrument(span);
        Box::pin(async move {
            Ok(answer.await.unwrap_or_else(|_| tonic::Status::from(Fault::overloaded(OVERLOADED_RETRY)).into_http()))
        })
    }
}
