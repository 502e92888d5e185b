//! Tells a client that uses plain text on a TLS port why it is refused, in the client's own protocol.

use std::convert::Infallible;
use std::future::ready;

use http::header::CONTENT_TYPE;
use http::{HeaderValue, Request, Response, StatusCode};
use hyper::service::service_fn;
use hyper_util::rt::{TokioExecutor, TokioIo};
use hyper_util::server::conn::auto::Builder;
use tokio::net::TcpStream;

use crate::Port;

/// Start of the error message that a client gets for plain text on a TLS port.
pub const TLS_REQUIRED: &str = "this port requires TLS";
/// gRPC's status code UNAVAILABLE. Nodes retry after this code, so they recover once the configuration is corrected.
const GRPC_UNAVAILABLE: HeaderValue = HeaderValue::from_static("14");
const GRPC: &str = "application/grpc";

/// Answers every request on the connection with an error. Has no timeout, so the caller must apply one.
pub(crate) async fn refuse(connection: TcpStream, port: Port) {
    let service = service_fn(move |request| ready(Ok::<_, Infallible>(refusal(&request, port))));
    let mut builder = Builder::new(TokioExecutor::new());
    builder.http1().keep_alive(false);
    // Ignore errors: the connection is closed anyway, even if the client does not receive the error response.
    let _ = builder.serve_connection(TokioIo::new(connection), service).await;
}

fn refusal(request: &Request<hyper::body::Incoming>, port: Port) -> Response<String> {
    let remedy = match port {
        Port::Client => "use an address that starts with https://",
        Port::Node => "give --node-tls-cert, --node-tls-key and --node-tls-ca, in mode prefer or require",
    };
    let message = format!("{TLS_REQUIRED}: {remedy}");
    let is_grpc = request.headers().get(CONTENT_TYPE).is_some_and(|kind| kind.as_bytes().starts_with(GRPC.as_bytes()));
    if !is_grpc {
        let mut response = Response::new(message + "\n");
        *response.status_mut() = StatusCode::BAD_REQUEST;
        return response;
    }
    let mut response = Response::new(String::new());
    let headers = response.headers_mut();
    headers.insert(CONTENT_TYPE, HeaderValue::from_static(GRPC));
    headers.insert("grpc-status", GRPC_UNAVAILABLE);
    if let Ok(message) = HeaderValue::try_from(message) {
        headers.insert("grpc-message", message);
    }
    response
}
