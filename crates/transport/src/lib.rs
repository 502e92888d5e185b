//! Peer transport: calls between the replicas of two nodes, over a few long-lived gRPC streams.
//!
//! Implements the peer traits of `conclave-raft`. There is one stream, on its own connection, for each ordered node
//! pair and lane (traffic class). All groups share it, and each message carries the frames that queued up while the
//! previous one was being sent. Heartbeats of many groups are thus batched without a timer.
//!
//! This crate must not know openraft, what a call means, or the cluster table: the host gives [`GrpcTransport`] the
//! addresses and reads other nodes' clocks from [`PeerClocks`].
//!
//! Start with [`handshake`] (peer authentication), then [`grpc_transport`] (the client side) and [`service`] (the
//! server side).

pub mod clocks;
mod frames;
pub mod grpc_transport;
pub mod handshake;
mod link;
pub mod options;
pub mod service;

pub use clocks::{ClockReading, PeerClocks};
pub use grpc_transport::GrpcTransport;
pub use handshake::{HandshakeError, LocalIdentity, PROTOCOL_VERSION};
pub use options::PeerTransportOptions;
pub use service::{PeerMux, peer_service};
