//! Peer transport: calls between the replicas of two nodes, over a few long-lived gRPC streams.
//!
//! Implements the peer traits of `conclave-raft`. A node opens one stream to each peer for each traffic class (`Lane`):
//! votes and heartbeats, appends, and snapshots. Each stream has its own connection, and all Raft groups share the
//! stream. Each gRPC message carries all the calls or answers that queued up while the previous message was being sent.
//! This batches the heartbeats of many groups without a timer.
//!
//! This crate must not depend on openraft, on the contents of a call, or on the cluster's table of nodes. The host
//! passes the peers' addresses to [`GrpcTransport`], and reads the peers' clocks from [`PeerClocks`].
//!
//! Start with [`handshake`] (peer authentication), then [`grpc_transport`] (the client side) and [`service`] (the
//! server side).

mod caller_check;
pub mod clocks;
mod frames;
mod gate;
pub mod grpc_transport;
pub mod handshake;
mod link;
pub mod options;
pub mod round_trips;
mod service;

pub use caller_check::NodeDirectory;
pub use clocks::{ClockReading, PeerClocks};
pub use gate::{PeerGate, PeerProcess};
pub use grpc_transport::GrpcTransport;
pub use handshake::{HandshakeError, LocalIdentity, PROTOCOL_VERSION};
pub use options::PeerTransportOptions;
pub use round_trips::RoundTrips;
pub use service::{PeerMultiplexer, peer_service, peer_service_checking_certificates};
