//! Defines the gateway's configuration options.

use std::time::Duration;

use conclave_network::Network;

/// The limits on calls, sessions and streams are those of one participant. Others may add 60%, by the rules of
/// [`conclave_budget`]. Beyond its share, a caller gets OVERLOADED.
#[derive(Debug, Clone)]
pub struct GatewayOptions {
    /// Maximum number of concurrent unary calls. Default 4,096.
    pub max_calls: usize,
    /// Maximum number of unary calls that wait for another client, such as `ReceiveItems`. Default 4,096.
    pub max_waiting_calls: usize,
    /// Maximum number of concurrent sessions. Default 50,000.
    pub max_sessions: usize,
    /// Maximum number of open server streams. Default 50,000.
    pub max_streams: usize,
    /// Age at which the gateway sends HTTP/2 GOAWAY on a connection, to make the client reconnect. Each connection's
    /// limit is lowered at random by up to 10%. Open calls and streams continue.
    ///
    /// Reconnecting spreads clients over newly added gateways, because a Kubernetes Service picks a gateway only when a
    /// client connects. The gateway sends GOAWAY only to clients that use an official gRPC library, because other
    /// clients would report it as an error. Default 10 min.
    pub max_connection_age: Duration,
    /// Time after which an unused HTTP/1 connection is closed. A load balancer must give it up first, or its next request
    /// can fail; Google's waits 600 s. Default 620 s.
    pub max_connection_idle: Duration,
    /// Idle time after which a server stream gets an empty batch. Proxies close idle streams: Envoy after 5 minutes,
    /// AWS's load balancer after 60 s, and not all of them count HTTP/2 pings. Default 45 s.
    pub max_stream_idle: Duration,
    /// Memory for the requests, the waiting output and the caches of all protocols. Default 256 MiB.
    pub memory_bytes: usize,
    /// Maximum number of HTTP/1 requests and WebSockets of all projects together, of which an HTTP/2 connection takes
    /// two. By default, only other limits apply.
    pub max_connections: usize,
    /// Time that a WebSocket may stay open without a valid token. A web page may open the socket long before it opens a
    /// document, and may first have to fetch the token from another server. Default 60 s, as in the Hocuspocus server.
    pub first_token_within: Duration,
    /// Minimum time that the gateway keeps a WebSocket open, except on shutdown. Many editors reconnect immediately
    /// after a close, so delaying the close limits how often a rejected editor reconnects. Default 5 s.
    pub min_socket_age: Duration,
    /// Name of this cluster in the `aud` (audience) claim of participants' tokens. The gateway refuses a token whose
    /// `aud` does not include this name, but accepts a token without `aud`. By default no name is set, and the gateway
    /// ignores `aud`.
    pub token_audience: Option<String>,
    /// Key with which the mounted services sign credentials. It must be random. Default none.
    pub edge_key: Option<conclave_auth::EdgeKey>,
    /// Store for the content of large files. By default there is none, and rooms embed all content.
    pub objects: Option<conclave_objects::Objects>,
    /// Enables the gRPC reflection service. Default false.
    pub reflection: bool,
    /// Serves Prometheus metrics at `/metrics` on the client port, so any client can read them. Default false.
    pub metrics: bool,
    /// Seed for the retry jitter. Each gateway should have a different seed; a simulation uses a fixed one. Default 0.
    pub seed: u64,
    /// The network used to connect to hosts. Default is the operating system's network.
    pub network: Network,
}

impl Default for GatewayOptions {
    fn default() -> Self {
        GatewayOptions {
            max_calls: 4_096,
            max_waiting_calls: 4_096,
            max_sessions: 50_000,
            max_streams: 50_000,
            max_connection_age: Duration::from_secs(10 * 60),
            max_connection_idle: Duration::from_secs(620),
            max_stream_idle: Duration::from_secs(45),
            memory_bytes: 256 << 20,
            max_connections: usize::MAX,
            first_token_within: Duration::from_secs(60),
            min_socket_age: Duration::from_secs(5),
            token_audience: None,
            edge_key: None,
            objects: None,
            reflection: false,
            metrics: false,
            seed: 0,
            network: Network::System,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn default_keep_alive_interval_is_below_the_usual_proxy_idle_timeout() {
        // By default, AWS's Application Load Balancer closes a connection after 60 s without traffic. Allow 10 s for
        // the gateway's keep-alive message, an empty event batch, to reach the load balancer.
        const CLOSED_AFTER: Duration = Duration::from_secs(60);
        const ON_ITS_WAY: Duration = Duration::from_secs(10);
        assert!(GatewayOptions::default().max_stream_idle + ON_ITS_WAY < CLOSED_AFTER);
    }
}
