//! An authenticated connection to a gateway, for unary calls and event streams.

use std::sync::Arc;
use std::time::Duration;

use conclave_network::{HTTP2_FRAME_BYTES, Network};
use conclave_proto::codec::MessageCodec;
use conclave_proto::methods::{Call, Repeat};
use conclave_proto::v1;
use conclave_tls::ClientTls;
use conclave_types::limits::MAX_BUNDLED_REQUEST_BYTES;
use http::uri::PathAndQuery;
use prost::Message;
use tonic::client::Grpc;
use tonic::metadata::{Ascii, MetadataValue};
use tonic::transport::{Channel, Endpoint};
use tonic::{Code, Request, Status, Streaming};

use crate::bundles::Bundler;
use crate::{ClientError, EventStream};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// Interval between HTTP/2 keepalive pings. Pings are needed because a crashed machine does not close its connections.
/// A silent connection counts as lost after this interval plus `PING_TIMEOUT`.
const PING_INTERVAL: Duration = Duration::from_secs(10);
const PING_TIMEOUT: Duration = Duration::from_secs(5);
/// Flow-control windows large enough for many replies in flight; the HTTP/2 default is 64 KiB.
const STREAM_WINDOW_BYTES: u32 = 1 << 20;
const CONNECTION_WINDOW_BYTES: u32 = 4 << 20;
/// The largest window of HTTP/2. An edge's clients share its connections, so a few unread streams must not fill one.
const SHARED_CONNECTION_WINDOW_BYTES: u32 = u32::MAX / 2;
/// Maximum size of one response or session frame. The limit is only a safeguard: servers of this version send at most 4
/// MiB.
pub(crate) const MAX_ANSWER_BYTES: usize = 40 << 20;

/// A connection to a gateway. The connection is reopened automatically if it breaks. Clones are cheap and share the
/// connection.
#[derive(Debug, Clone)]
pub struct Client {
    channel: Channel,
    authorization: Option<MetadataValue<Ascii>>,
    headers: Option<Box<http::HeaderMap>>,
    gives_request_ids: bool,
    bundler: Arc<Bundler>,
}

impl Client {
    /// Connects to a gateway at `host:port` (plain text) or a URL, with a participant token. For an `https://` URL,
    /// the gateway's certificate must be signed by a CA that the system trusts.
    pub async fn connect(address: &str, token: &str) -> Result<Client, ClientError> {
        Client::connect_over(&Network::System, address, token).await
    }

    /// Like [`Client::connect`], but uses `network` instead of the operating system's network. If `network` comes from
    /// a [`ClientTls`], the client uses TLS whatever the address is.
    pub async fn connect_over(network: &Network, address: &str, token: &str) -> Result<Client, ClientError> {
        let authorization = Some(bearer(token)?);
        let (network, endpoint) = network_and_endpoint(network, address)?;
        let channel = network.connect(&with_keepalive(endpoint)).await;
        let channel = channel
            .map_err(|error| ClientError::new(Code::Unavailable, None, format!("{address}: {}", chain(&error))))?;
        Ok(Client { channel, authorization, headers: None, gives_request_ids: false, bundler: Arc::default() })
    }

    /// Returns a client that connects on its first call and has no token; see [`Client::with_token`]. Must be called
    /// inside a tokio runtime.
    ///
    /// Over [`Network::Other`] the client sends no keepalive pings, because it assumes that the server runs in the same
    /// process.
    pub fn connect_lazy_over(network: &Network, address: &str) -> Result<Client, ClientError> {
        let (network, endpoint) = network_and_endpoint(network, address)?;
        let endpoint = match network {
            Network::Other(_) => endpoint.initial_connection_window_size(SHARED_CONNECTION_WINDOW_BYTES),
            _ => with_keepalive(endpoint),
        };
        let channel = network.connect_lazy(&endpoint);
        Ok(Client { channel, authorization: None, headers: None, gives_request_ids: false, bundler: Arc::default() })
    }

    /// Returns a client that shares this client's connection and makes its calls with `token`.
    pub fn with_token(&self, token: &str) -> Result<Client, ClientError> {
        Ok(Client { authorization: Some(bearer(token)?), bundler: Arc::default(), ..self.clone() })
    }

    /// Returns a client that adds a random `request_id` to each unary write that has none. The id lets the gateway
    /// safely retry a write whose outcome it does not know, for instance because a host was killed.
    #[must_use]
    pub fn with_request_ids(self) -> Client {
        Client { gives_request_ids: true, ..self }
    }

    /// Returns a client that also sends `headers`, such as a trace context, with each call.
    #[must_use]
    pub fn with_headers(mut self, headers: http::HeaderMap) -> Client {
        if !headers.is_empty() {
            self.headers.get_or_insert_default().extend(headers);
            self.bundler = Arc::default();
        }
        self
    }

    pub(crate) fn identify(&self, request_id: &mut String) {
        let mut random = [0; 16];
        // If no random bytes are available, send the write without an id instead of failing it.
        if self.gives_request_ids && request_id.is_empty() && getrandom::fill(&mut random).is_ok() {
            *request_id = random.iter().map(|byte| format!("{byte:02x}")).collect();
        }
    }

    /// Returns the HTTP/2 connection to the gateway. It adds no credential to requests.
    pub fn channel(&self) -> Channel {
        self.channel.clone()
    }

    pub(crate) fn request<M>(&self, message: M) -> Request<M> {
        let mut request = Request::new(message);
        if let Some(headers) = &self.headers {
            *request.metadata_mut() = tonic::metadata::MetadataMap::from_headers((**headers).clone());
        }
        if let Some(authorization) = &self.authorization {
            request.metadata_mut().insert("authorization", authorization.clone());
        }
        request
    }

    /// Makes a unary call of any kind. Methods such as [`Client::get_room`] are wrappers around this method.
    /// Small calls that clones of this client make at the same moment share one request.
    pub async fn call<R: Call>(&self, mut request: R) -> Result<R::Response, ClientError> {
        // A receipt costs two writes, and a gateway never repeats such a call.
        if let Some(request_id) = request.request_id_mut().filter(|_| R::METHOD.repeat != Repeat::Receipt) {
            self.identify(request_id);
        }
        let can_be_bundled = R::METHOD.can_be_bundled() && request.encoded_len() <= MAX_BUNDLED_REQUEST_BYTES;
        let in_flight = can_be_bundled.then(|| self.bundler.begin());
        if in_flight.as_ref().is_some_and(|call| !call.is_alone)
            && let Some(response) = self.bundler.call(self, &R::METHOD, request.encode_to_vec().into()).await
        {
            return R::Response::decode(response?).map_err(|error| Status::internal(error.to_string()).into());
        }
        let (path, codec) = (PathAndQuery::from_static(R::METHOD.path), MessageCodec::default());
        Ok(self.ready().await?.unary(self.request(request), path, codec).await?.into_inner())
    }

    /// Opens a server stream.
    pub async fn stream<R: Call>(&self, request: R) -> Result<Streaming<R::Response>, Status> {
        let (path, codec) = (PathAndQuery::from_static(R::METHOD.path), MessageCodec::default());
        Ok(self.ready().await?.server_streaming(self.request(request), path, codec).await?.into_inner())
    }

    async fn ready(&self) -> Result<Grpc<Channel>, Status> {
        let mut grpc = Grpc::new(self.channel()).max_decoding_message_size(MAX_ANSWER_BYTES);
        grpc.ready().await.map_err(|error| Status::unknown(format!("Service was not ready: {error}")))?;
        Ok(grpc)
    }
}

macro_rules! unary_methods {
    ($($method:ident($request:ident) -> $response:ident;)*) => {
        /// One method for each unary call. See `proto/conclave/v1` for their behaviour and errors.
        impl Client {
            $(pub async fn $method(&self, request: v1::$request) -> Result<v1::$response, ClientError> {
                self.call(request).await
            })*
        }
    };
}

conclave_proto::for_each_unary!(unary_methods);

macro_rules! stream_methods {
    ($($method:ident($request:ident) -> $element:ident in $module:ident;)*) => {
        /// One method for each server-streaming RPC.
        impl Client {
            $(pub async fn $method(&self, request: v1::$request) -> Result<EventStream<v1::$request>, ClientError> {
                EventStream::open(self, request).await
            })*
        }
    };
}

conclave_proto::for_each_stream!(stream_methods);

/// Returns the value of the `authorization` header for `token`.
fn bearer(token: &str) -> Result<MetadataValue<Ascii>, ClientError> {
    let mut authorization: MetadataValue<Ascii> =
        format!("Bearer {token}").parse().map_err(|_| invalid("the token must be printable ASCII"))?;
    authorization.set_sensitive(true);
    Ok(authorization)
}

/// Returns the endpoint for `address`, and the network through which to connect. If `network` is the operating system's
/// plain TCP and `address` is an `https://` URL, the returned network uses TLS.
fn network_and_endpoint(network: &Network, address: &str) -> Result<(Network, Endpoint), ClientError> {
    let scheme = if matches!(network, Network::Tls(_)) { "https" } else { "http" };
    let url = if address.contains("://") { address.to_owned() } else { format!("{scheme}://{address}") };
    let endpoint = Endpoint::from_shared(url)
        .map_err(|_| invalid("the address must be host:port or a URL"))?
        .connect_timeout(CONNECT_TIMEOUT)
        .tcp_nodelay(true)
        .initial_stream_window_size(STREAM_WINDOW_BYTES)
        .initial_connection_window_size(CONNECTION_WINDOW_BYTES)
        .max_frame_size(HTTP2_FRAME_BYTES);
    let network = match network {
        Network::System if endpoint.uri().scheme() == Some(&http::uri::Scheme::HTTPS) => {
            ClientTls::from_files(None, None).map_err(|error| invalid(&error.to_string()))?.network()
        }
        _ => network.clone(),
    };
    Ok((network, endpoint))
}

fn with_keepalive(endpoint: Endpoint) -> Endpoint {
    endpoint.http2_keep_alive_interval(PING_INTERVAL).keep_alive_timeout(PING_TIMEOUT).keep_alive_while_idle(true)
}

fn invalid(message: &str) -> ClientError {
    ClientError::new(Code::InvalidArgument, None, message)
}

/// Formats an error and all its causes on one line. The causes are needed because tonic's outermost error only says
/// "transport error".
fn chain(error: &dyn std::error::Error) -> String {
    let mut text = error.to_string();
    let mut next = error.source();
    while let Some(error) = next {
        // An error's message often ends with the message of its cause. Skip the cause in that case.
        let cause = error.to_string();
        if !text.ends_with(&cause) {
            text = format!("{text}: {cause}");
        }
        next = error.source();
    }
    text
}
