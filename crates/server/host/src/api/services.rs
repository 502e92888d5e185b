//! Maps every gRPC method in the proto files to its handler, and adds the services to a host's server.

use std::collections::HashMap;
use std::convert::Infallible;
use std::sync::{Arc, LazyLock};

use bytes::Bytes;
use conclave_proto::codec::MessageCodec;
use conclave_proto::internal::v1::bundle_service_server::BundleServiceServer;
use conclave_proto::internal::v1::consumer_service_server::ConsumerServiceServer;
use conclave_proto::internal::v1::directory_service_server::DirectoryServiceServer;
use conclave_proto::internal::v1::host_pool_service_server::HostPoolServiceServer;
use conclave_proto::internal::v1::permit_service_server::PermitServiceServer;
use conclave_proto::internal::v1::room_key_lookup_service_server::RoomKeyLookupServiceServer;
use conclave_proto::internal::v1::room_lives_service_server::RoomLivesServiceServer;
use conclave_proto::methods::{Call, Kind};
use conclave_proto::received::session_service_server::SessionServiceServer;
use conclave_proto::v1;
use conclave_types::limits::{MAX_FRAME_BYTES, MAX_UNARY_BYTES};
use futures::future::BoxFuture;
use tonic::body::Body;
use tonic::server::Grpc;
use tonic::service::Routes;
use tonic::{Request, Response, Status};
use tower::{ServiceExt, service_fn};

use super::bundles::Bundles;
use super::calls::PublicApi;
use super::cancel_as_error::PeerCancellationAsStreamError;
use super::counted::{CountOutput, count_output, counted};
use super::encoded::{self, BytesCodec, Start};
use super::handler::StreamHandler;
use super::shed::Shed;
use crate::events::feed::Element;
use crate::pools::limits;
use crate::serving::Serving;

/// Bytes allowed for a message's other fields, in addition to a body of maximum size.
const ENVELOPE_BYTES: usize = 64 << 10;
const MAX_REQUEST_BYTES: usize = MAX_UNARY_BYTES + ENVELOPE_BYTES;
/// Maximum concurrent calls of a service that no client calls directly; further calls are rejected as overloaded.
const MAX_UNARY_CALLS: usize = 8_192;

/// Adds all services that gateways call.
pub fn add_services(routes: Routes, serving: Arc<Serving>) -> Routes {
    let api = PublicApi { serving };
    let consumers = ConsumerServiceServer::new(api.clone()).max_decoding_message_size(MAX_REQUEST_BYTES);
    let sessions = SessionServiceServer::new(api.clone()).max_decoding_message_size(MAX_FRAME_BYTES + ENVELOPE_BYTES);
    let memory = api.serving.memory.clone();
    // The shares of memory refuse a client's calls first, so that no project can use up this number.
    let max_calls = MAX_UNARY_CALLS.max(memory.max_calls());
    add_public_services(routes, &api, max_calls)
        .add_service(BundleServiceServer::new(Bundles::new(api.clone(), max_calls)))
        .add_service(CountOutput(Shed::new(HostPoolServiceServer::new(api.clone()), max_calls), memory.clone()))
        .add_service(PermitServiceServer::new(api.clone()).max_decoding_message_size(limits::MAX_MESSAGE_BYTES))
        .add_service(Shed::new(consumers, MAX_UNARY_CALLS))
        .add_service(CountOutput(Shed::new(DirectoryServiceServer::new(api.clone()), max_calls), memory.clone()))
        .add_service(Shed::new(RoomLivesServiceServer::new(api.clone()), MAX_UNARY_CALLS))
        .add_service(Shed::new(RoomKeyLookupServiceServer::new(api), MAX_UNARY_CALLS))
        .add_service(CountOutput(PeerCancellationAsStreamError(sessions), memory))
}

/// Returns the write with this gRPC path, or `None` if there is no such write.
pub fn find_write(path: &[u8]) -> Option<Start> {
    match HANDLERS.get(path)? {
        Serve::Unary(Kind::Write, start) => Some(*start),
        _ => None,
    }
}

enum Serve {
    Unary(Kind, Start),
    /// Streams keep their types, because encoding them ahead would copy each event once more.
    Stream(for<'a> fn(&'a PublicApi, http::Request<Body>) -> BoxFuture<'a, http::Response<Body>>),
}

/// Gives each service a route of its own, and thereby its own limit of concurrent calls.
fn add_public_services(routes: Routes, api: &PublicApi, max_calls: usize) -> Routes {
    let router = SERVICES.iter().fold(routes.into_axum_router(), |router, name| {
        let api = api.clone();
        let service = Shed::new(service_fn(move |request| serve(api.clone(), request)), max_calls);
        let service = service.map_request(|request: axum::extract::Request| request.map(Body::new));
        router.route_service(&format!("/{name}/{{*rest}}"), service)
    });
    router.into()
}

async fn serve(api: PublicApi, request: http::Request<Body>) -> Result<http::Response<Body>, Infallible> {
    let response = match HANDLERS.get(request.uri().path().as_bytes()) {
        Some(Serve::Unary(_, start)) => serve_unary(&api, *start, request).await,
        Some(Serve::Stream(open)) => open(&api, request).await,
        None => Status::unimplemented("").into_http(),
    };
    Ok(count_output(&api.serving.memory, response))
}

async fn serve_unary(api: &PublicApi, start: Start, request: http::Request<Body>) -> http::Response<Body> {
    let method = service_fn(|request: Request<Bytes>| {
        let (metadata, _, request) = request.into_parts();
        let claims = api.serving.claims(&metadata);
        async move {
            let mut response = start(api, claims?, request).await?;
            Ok::<_, Status>(match response.1.take() {
                Some(share) => counted(response, share),
                None => Response::new(response),
            })
        }
    });
    Grpc::new(BytesCodec).max_decoding_message_size(MAX_REQUEST_BYTES).unary(method, request).await
}

fn serve_stream<R>(api: &PublicApi, request: http::Request<Body>) -> BoxFuture<'_, http::Response<Body>>
where
    R: StreamHandler<Response: From<Element>>,
{
    Box::pin(async move {
        let method = service_fn(|request: Request<R>| api.stream(request));
        let codec = MessageCodec::<R::Response, R>::default();
        Grpc::new(codec).max_decoding_message_size(MAX_REQUEST_BYTES).server_streaming(method, request).await
    })
}

macro_rules! services {
    ($($module:ident::$service:ident as $server:ident {
        unary { $($method:ident($request:ident) -> $response:ident;)* }
        streams { $($stream:ident($stream_request:ident) -> $element:ident in $element_module:ident;)* }
    })*) => {
        const SERVICES: &[&str] = &[$(v1::$module::SERVICE_NAME),*];

        /// The handler of each public method, by its gRPC path.
        static HANDLERS: LazyLock<HashMap<&[u8], Serve>> = LazyLock::new(|| HashMap::from([$(
            $((
                v1::$request::METHOD.path.as_bytes(),
                Serve::Unary(v1::$request::METHOD.kind, encoded::start::<v1::$request>),
            ),)*
            $((v1::$stream_request::METHOD.path.as_bytes(), Serve::Stream(serve_stream::<v1::$stream_request>)),)*
        )*]));
    };
}

conclave_proto::for_each_service!(services);
