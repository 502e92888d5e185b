//! Maps every gRPC method in the proto files to its handler, and adds the services to a host's server.

use std::sync::Arc;

use bytes::Bytes;
use conclave_proto::internal::v1::bundle_service_server::BundleServiceServer;
use conclave_proto::internal::v1::consumer_service_server::ConsumerServiceServer;
use conclave_proto::internal::v1::directory_service_server::DirectoryServiceServer;
use conclave_proto::internal::v1::host_pool_service_server::HostPoolServiceServer;
use conclave_proto::internal::v1::room_key_lookup_service_server::RoomKeyLookupServiceServer;
use conclave_proto::methods::{Call, Kind};
use conclave_proto::received::session_service_server::SessionServiceServer;
use conclave_proto::v1;
use conclave_types::limits::{MAX_FRAME_BYTES, MAX_UNARY_BYTES};
use futures::future::BoxFuture;
use tonic::codegen::BoxStream;
use tonic::service::Routes;
use tonic::{Request, Response, Status};

use super::bundles::{self, Bundles};
use super::calls::PublicApi;
use super::cancel_as_error::PeerCancellationAsStreamError;
use super::shed::Shed;
use crate::serving::Serving;

/// Bytes allowed for a message's other fields, in addition to a body of maximum size.
const ENVELOPE_BYTES: usize = 64 << 10;
const MAX_REQUEST_BYTES: usize = MAX_UNARY_BYTES + ENVELOPE_BYTES;
/// Maximum concurrent unary calls per service; further calls are rejected as overloaded.
const MAX_UNARY_CALLS: usize = 8_192;

/// Adds all services that gateways call.
pub fn add_services(routes: Routes, serving: Arc<Serving>) -> Routes {
    let api = PublicApi { serving };
    let consumers = ConsumerServiceServer::new(api.clone()).max_decoding_message_size(MAX_REQUEST_BYTES);
    let sessions = SessionServiceServer::new(api.clone()).max_decoding_message_size(MAX_FRAME_BYTES + ENVELOPE_BYTES);
    add_public_services(routes, &api)
        .add_service(BundleServiceServer::new(Bundles::new(api.clone(), MAX_UNARY_CALLS)))
        .add_service(Shed::new(HostPoolServiceServer::new(api.clone()), MAX_UNARY_CALLS))
        .add_service(Shed::new(consumers, MAX_UNARY_CALLS))
        .add_service(Shed::new(DirectoryServiceServer::new(api.clone()), MAX_UNARY_CALLS))
        .add_service(Shed::new(RoomKeyLookupServiceServer::new(api), MAX_UNARY_CALLS))
        .add_service(PeerCancellationAsStreamError(sessions))
}

macro_rules! services {
    ($($module:ident::$service:ident as $server:ident {
        unary { $($method:ident($request:ident) -> $response:ident;)* }
        streams { $($stream:ident($stream_request:ident) -> $element:ident in $element_module:ident;)* }
    })*) => {
        $(#[tonic::async_trait]
        impl v1::$module::$service for PublicApi {
            $(async fn $method(&self, request: Request<v1::$request>) -> Result<Response<v1::$response>, Status> {
                self.unary(request).await
            })*

            $(async fn $stream(
                &self,
                request: Request<v1::$stream_request>,
            ) -> Result<Response<BoxStream<v1::$element>>, Status> {
                self.stream(request).await
            })*
        })*

        /// Starts the write with this gRPC path on an encoded request. Returns `None` if there is no such write.
        pub fn start_write<'a>(
            api: &'a PublicApi,
            path: &[u8],
            request: Request<Bytes>,
        ) -> Option<BoxFuture<'a, Result<Bytes, Status>>> {
            $($(if const { matches!(v1::$request::METHOD.kind, Kind::Write) } {
                let serve = |request| v1::$module::$service::$method(api, request);
                if path == v1::$request::METHOD.path.as_bytes() {
                    return Some(Box::pin(bundles::transcode(request, serve)));
                }
            })*)*
            None
        }

        fn add_public_services(routes: Routes, api: &PublicApi) -> Routes {
            routes$(.add_service(Shed::new(
                v1::$module::$server::new(api.clone()).max_decoding_message_size(MAX_REQUEST_BYTES),
                MAX_UNARY_CALLS,
            )))*
        }
    };
}

conclave_proto::for_each_service!(services);
