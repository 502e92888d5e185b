//! Limits and timeouts of the peer transport. They may differ between the nodes of a cluster.

use std::time::Duration;

use conclave_network::Network;

/// Maximum size of a call's body. The transport rejects a larger call without sending it. The limit is large enough for
/// a Raft append whose single entry holds the largest unary client request, including all overhead.
pub const MAX_BODY_BYTES: usize = (4 << 20) + (512 << 10);

/// Maximum size of one gRPC message between nodes. A message may carry several calls, so the limit allows for the
/// largest call body plus a full batch of small calls. Earlier releases of Conclave have the same limit.
pub(crate) const MAX_MESSAGE_BYTES: usize = 5 << 20;

#[derive(Debug, Clone)]
pub struct PeerTransportOptions {
    /// Time allowed for each round trip of connecting and of the handshake. Default 2 s.
    pub connect_timeout: Duration,
    /// Interval of HTTP/2 pings, sent on idle connections too, to detect dead nodes. Default 5 s.
    pub keepalive_interval: Duration,
    /// Time after which an unanswered ping closes the connection. Default 3 s.
    pub keepalive_timeout: Duration,
    /// Minimum and maximum reconnect delay; the delay doubles after each attempt. Default 20 ms and 1 s.
    pub backoff: (Duration, Duration),
    /// Maximum number of calls that wait to be sent on one stream to a peer. Further calls fail with `PeerError::Busy`.
    /// Range 64 to 1,024, default 1,024.
    pub queue_frames: usize,
    /// Maximum number of unanswered calls on one stream to a peer. Default 8,192, which allows two calls for each of
    /// 4,096 Raft groups.
    pub pending_calls: usize,
    /// Size at which the sender stops adding calls or answers to a gRPC message. Default 256 KiB: large enough to
    /// amortise the overhead per message, and small enough not to block the stream for long.
    pub message_bytes: usize,
    /// Maximum number of received calls that are queued for one Raft group. Default 64.
    pub group_frames: usize,
    /// Maximum number of calls received on one stream that are queued or running. Default 4,096.
    pub stream_frames: usize,
    /// Maximum total body size of the calls received on one stream that are queued or running. Default 64 MiB.
    pub stream_bytes: usize,
    /// Interval at which a node sends its wall clock time to peers, and measures the round trip. Default 1 s.
    pub clock_interval: Duration,
    /// Time after which the state of a peer stream is removed, if the stream is down and has no calls. Default 10 min.
    pub forget_after: Duration,
    /// Network used to connect to peers. Default: the system's TCP.
    pub network: Network,
}

impl Default for PeerTransportOptions {
    fn default() -> Self {
        PeerTransportOptions {
            connect_timeout: Duration::from_secs(2),
            keepalive_interval: Duration::from_secs(5),
            keepalive_timeout: Duration::from_secs(3),
            backoff: (Duration::from_millis(20), Duration::from_secs(1)),
            queue_frames: 1_024,
            pending_calls: 8_192,
            message_bytes: 256 << 10,
            group_frames: 64,
            stream_frames: 4_096,
            stream_bytes: 64 << 20,
            clock_interval: Duration::from_secs(1),
            forget_after: Duration::from_secs(600),
            network: Network::System,
        }
    }
}
