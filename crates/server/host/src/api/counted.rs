//! Makes the responses of a service count against their callers' [shares of memory](crate::memory::output).

use std::sync::Arc;
use std::task::{Context, Poll};

use futures::future::BoxFuture;
use futures::{Stream, TryFutureExt, stream};
use http::{Request, Response};
use parking_lot::Mutex;
use prost::Message;
use tonic::Status;
use tonic::body::Body;
use tonic::codegen::BoxStream;
use tonic::server::NamedService;
use tower::Service;

use super::message_body::MessageBody;
use crate::memory::{HostMemory, MemoryShare};

/// Returns a response that [`CountOutput`] counts against `share`.
pub fn counted<T>(message: T, share: MemoryShare) -> tonic::Response<T> {
    let mut response = tonic::Response::new(message);
    response.extensions_mut().insert(share);
    response
}

/// The body that takes the place of the one that tonic makes.
#[derive(Clone)]
struct Replacement(Arc<Mutex<Body>>);

/// Like [`counted`], for a stream. The messages bypass tonic's encoder; [`MessageBody`] says why.
pub fn counted_stream<M: Message + 'static>(
    messages: impl Stream<Item = Result<M, Status>> + Send + 'static,
    share: MemoryShare,
) -> tonic::Response<BoxStream<M>> {
    let mut response = counted::<BoxStream<M>>(Box::pin(stream::empty()), share);
    let body = Body::new(MessageBody::Open(Box::pin(messages)));
    response.extensions_mut().insert(Replacement(Arc::new(Mutex::new(body))));
    response
}

/// Completes a response that a handler has made with [`counted`] or [`counted_stream`].
pub fn count_output(memory: &Arc<HostMemory>, mut response: Response<Body>) -> Response<Body> {
    if let Some(Replacement(body)) = response.extensions_mut().remove() {
        *response.body_mut() = std::mem::take(&mut body.lock());
    }
    memory.count_output(response)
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
        Box::pin(self.0.call(request).map_ok(move |response| count_output(&memory, response)))
    }
}
