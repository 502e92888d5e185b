//! The gateway's entry point: applies load shedding and authentication, and dispatches each request by kind.

use std::convert::Infallible;
use std::future::ready;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use conclave_budget::{Footprint, SharedConnection};
use conclave_network::Peer;
use conclave_proto::methods::{Kind, Method};
use conclave_proto::status::ApiError;
use conclave_proto::v1::ErrorReason;
use conclave_telemetry::{Figures, page};
use conclave_types::limits::MAX_UNARY_BYTES;
use futures::TryFutureExt;
use http::header::CONTENT_TYPE;
use http::{HeaderValue, Request, Response, Version};
use http_body_util::{BodyStream, StreamBody};
use tonic::body::Body;
use tonic::service::Routes;
use tonic_web::GrpcWebLayer;
use tower::{Service, ServiceBuilder, ServiceExt, service_fn};
use tower_http::cors::{AllowHeaders, Any, CorsLayer};

use crate::auth::{Admit, Authority, Caller};
use crate::core::Core;
use crate::inflate::{Messages, inflate};
use crate::mounts::{HttpService, Mounts};
use crate::output::count_response;
use crate::places::CALL_RETRY_DELAY;
use crate::reply::Reply;
use crate::server::OwnConnection;
use crate::session;
use crate::signal_page;
use crate::socket_calls;
use crate::stream;
use crate::unary::Call;
use crate::{answer, client_bundles, websocket, wire};

type Handled = Pin<Box<dyn Future<Output = Result<Response<Body>, Infallible>> + Send>>;

/// Prefix of all gRPC content types.
const GRPC: &[u8] = b"application/grpc";
/// Prefix of the gRPC-Web content types.
const GRPC_WEB: &[u8] = b"application/grpc-web";
/// Time for which a browser may cache a CORS preflight response.
const PREFLIGHT_MAX_AGE: Duration = Duration::from_secs(24 * 60 * 60);

/// The gateway's HTTP service. It serves:
/// - `conclave.v1` over gRPC, gRPC-Web and WebSockets, with load shedding and authentication;
/// - other HTTP services that are mounted under their own paths, and have their own limits and authentication;
/// - Yjs editors over WebSockets, which have their own limits;
/// - health checks and reflection, without load shedding, so that an overloaded gateway still reports that it is alive.
///
/// Every request gets a [`Footprint`] here, in which its memory counts.
#[derive(Clone)]
pub struct Entrance {
    core: Arc<Core>,
    authority: Arc<Authority>,
    guarded: Arc<HttpService>,
    /// `guarded`, wrapped for gRPC-Web. `guarded` serves the API calls, with load shedding and authentication.
    web: Arc<HttpService>,
    mounts: Arc<Mounts>,
    beside: Arc<Routes>,
}

impl Entrance {
    pub fn new(
        core: Arc<Core>,
        authority: Arc<Authority>,
        guarded: HttpService,
        mut mounts: Mounts,
        beside: Routes,
    ) -> Self {
        mounts.add(signal_page::PATH, signal_page::service(&core, &authority));
        let web = HttpService::new(with_grpc_web_and_cors(guarded.clone()));
        Entrance {
            core,
            authority,
            guarded: guarded.into(),
            web: web.into(),
            mounts: mounts.into(),
            beside: beside.into(),
        }
    }
}

impl Service<Request<Body>> for Entrance {
    type Response = Response<Body>;
    type Error = Infallible;
    type Future = Handled;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        // Always ready: overload is reported as a gRPC status instead of backpressure.
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, mut request: Request<Body>) -> Handled {
        let peer = Peer::current();
        let footprint = Footprint::new(&self.core.memory, peer.forwarded_for.or(peer.address));
        if let Some(OwnConnection { buffer_bytes }) = request.extensions().get() {
            footprint.note_own_connection();
            footprint.kept().of(*buffer_bytes).keep_until_end();
        }
        if let Some(connection) = request.extensions_mut().remove::<SharedConnection>() {
            footprint.note_shared_connection(connection);
        }
        let answer = footprint.clone().enter(|| self.route(request));
        Box::pin(footprint.clone().scope(answer).map_ok(|response| count_response(response, footprint)))
    }
}

impl Entrance {
    fn route(&self, request: Request<Body>) -> Handled {
        if let Some(mounted) = self.mounts.find_by_host(&request) {
            Box::pin(mounted.clone().oneshot(request))
        } else if request.uri().path().starts_with("/conclave.v1.") {
            let calls = if is_native_grpc_request(&request) { &self.guarded } else { &self.web };
            Box::pin(HttpService::clone(calls).oneshot(request))
        } else if let Some(method) = socket_calls::method_at(request.uri().path()) {
            Box::pin(ready(Ok(socket_calls::accept(&self.core, (*self.guarded).clone(), method, request))))
        } else if let Some(mounted) = self.mounts.find(request.uri().path()) {
            Box::pin(mounted.clone().oneshot(request))
        } else if websocket::is_editor_endpoint(request.uri().path()) {
            let answer = websocket::accept(&self.core, &self.authority, request);
            Box::pin(ready(Ok(answer)))
        } else if self.core.options.metrics && request.uri().path() == page::PATH {
            let answer = page::response(&Figures::of(&*self.core));
            Box::pin(ready(Ok(answer.map(Body::new))))
        } else if request.headers().get(CONTENT_TYPE).is_some_and(|kind| kind.as_bytes().starts_with(GRPC)) {
            Box::pin(Routes::clone(&self.beside).oneshot(request))
        } else {
            Box::pin(ready(Ok(not_found())))
        }
    }
}

/// Returns the service for `conclave.v1` over gRPC, with load shedding and authentication.
pub fn guarded_api(core: &Arc<Core>, authority: &Arc<Authority>) -> HttpService {
    let (called, admitting) = ((core.clone(), authority.clone()), authority.clone());
    let calls = service_fn(move |request| {
        let (core, authority) = called.clone();
        async move { Ok::<_, Infallible>(handle(core, &authority, request).await) }
    });
    let guarded = ServiceBuilder::new()
        // Load shedding is outermost, so that a rejection is cheap. A call over the concurrency limit fails at once
        // instead of queueing until its caller times out.
        .load_shed()
        // The time spent verifying a call's token already counts towards the concurrency limit. A session or server
        // stream stops counting once the gateway has spawned its task. The handler enforces the limits of each caller.
        .concurrency_limit(core.places.max_unverified_calls())
        // Authentication is the last layer before the handler, so the handler receives only calls with a verified
        // token.
        .layer_fn(move |inner| Admit::new(admitting.clone(), inner))
        .service(calls);
    HttpService::new(service_fn(move |request: Request<Body>| {
        let guarded = guarded.clone();
        async move {
            Ok(match guarded.oneshot(request).await {
                Ok(reply) => reply.response().await,
                Err(error) => middleware_error_response(error),
            })
        }
    }))
}

/// Answers a call whose extensions hold its verified [`Caller`].
pub async fn handle(core: Arc<Core>, authority: &Arc<Authority>, request: Request<Body>) -> Reply {
    let (mut parts, body) = request.into_parts();
    let Some(method) = Method::by_path(parts.uri.path()) else {
        return wire::refused(&ApiError::unimplemented("the method").into()).into();
    };
    let Some(caller) = parts.extensions.remove::<Caller>() else {
        return wire::refused(&ApiError::token_missing().into()).into();
    };
    let place = match answer::admit(&core, &caller, method) {
        Ok(place) => place,
        Err(error) => return wire::refused(&error.into()).into(),
    };
    let messages = if method.kind == Kind::Session { Messages::Many } else { Messages::One };
    let body = inflate(&parts.headers, body, messages, &caller.footprint);
    wire::join_tracestate(&mut parts.headers);
    let response = match method.kind {
        Kind::Session => Ok(session::connect(&core, Some(authority.clone()), caller, &parts.headers, body)),
        Kind::Stream => return stream::open(&core, caller, method, &parts.headers, body),
        Kind::Call | Kind::CallStream | Kind::ServiceWatch | Kind::PoolStream => {
            return crate::calls::open(&core, caller, method, parts.headers, body);
        }
        Kind::Bundle => Box::pin(client_bundles::open(&core, authority, caller, parts.headers, body)).await,
        _ => {
            let call = Call::new(&core, &caller, method.path, &parts.headers);
            let request = answer::read_request(&caller, body, MAX_UNARY_BYTES);
            answer::answer(authority, call, method, &parts.headers, place, request).await.map(wire::answered)
        }
    };
    response.unwrap_or_else(|status| wire::refused(&status)).into()
}

/// Returns the problem details (RFC 9457) for a path that nothing serves.
fn not_found() -> Response<Body> {
    let problem = r#"{"type":"about:blank","title":"Not Found","status":404,"detail":"there is nothing at this path"}"#;
    let mut response = Response::new(Body::new(problem.to_owned()));
    *response.status_mut() = http::StatusCode::NOT_FOUND;
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static("application/problem+json"));
    response
}

/// True if the request is native gRPC over HTTP/2, and not gRPC-Web.
fn is_native_grpc_request(request: &Request<Body>) -> bool {
    let kind = request.headers().get(CONTENT_TYPE).map(HeaderValue::as_bytes).unwrap_or_default();
    request.version() == Version::HTTP_2 && request.method() == http::Method::POST && !kind.starts_with(GRPC_WEB)
}

/// Wraps the service for gRPC-Web. Any origin is allowed, because callers authenticate with a token and never with a
/// cookie.
fn with_grpc_web_and_cors(
    calls: HttpService,
) -> impl Service<Request<Body>, Response = Response<Body>, Error = Infallible, Future: Send> + Clone + Send + Sync {
    let cors = CorsLayer::new()
        .allow_origin(Any)
        .allow_methods([http::Method::POST])
        // Allow exactly the headers that the browser asks for, because the CORS wildcard `*` does not cover the
        // `authorization` header.
        .allow_headers(AllowHeaders::mirror_request())
        .expose_headers(Any)
        .max_age(PREFLIGHT_MAX_AGE);
    // gRPC-Web appends the trailers to the body, so the body's original length no longer applies.
    let of_unknown_length =
        |response: Response<Body>| response.map(|body| Body::new(StreamBody::new(BodyStream::new(body))));
    ServiceBuilder::new().layer(cors).layer(GrpcWebLayer::new()).map_response(of_unknown_length).service(calls)
}

/// Converts an error from the middleware, such as load shedding, into a gRPC response.
fn middleware_error_response(error: tower::BoxError) -> Response<Body> {
    if error.is::<tower::load_shed::error::Overloaded>() {
        let error = ApiError::new(ErrorReason::Overloaded, "the gateway has as many calls as it takes: try again");
        return wire::refused(&error.retry_after(CALL_RETRY_DELAY).into());
    }
    tracing::error!(%error, "gateway middleware failed");
    wire::refused(&ApiError::internal("entrance").into())
}
