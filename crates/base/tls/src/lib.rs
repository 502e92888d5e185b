//! TLS for clients, and mutual TLS between nodes.
//!
//! The crate hides TLS behind the two types of `conclave-network`: a `Network` that dials with TLS, and an `Incoming`
//! that yields connections whose handshake is complete. Servers and clients therefore contain no TLS code.
//!
//! - [`ClientTls`] dials a gateway or a telemetry collector.
//! - [`ServerTls`] accepts the clients of a gateway.
//! - [`NodeTls`] dials and accepts on the hosts' internal port.
//! - [`TlsStatus`] reports when certificates expire, and how many handshakes have failed.
//! - [`Authority`] issues certificates for development and tests.
//!
//! All files are PEM, and are reloaded when their contents change. A reload affects new connections only. Session
//! resumption is off, so that every new connection is checked against the current CA file and the current time.

mod accept;
mod authority;
mod client;
mod credentials;
mod dial;
mod error;
mod expiry;
mod explain;
mod names;
mod node;
mod plain_text;
mod reload;
mod server;
mod status;

pub use accept::PlainTextPolicy;
pub use authority::{Authority, Issued};
pub use client::ClientTls;
pub use error::{FileKind, FileProblem, TlsError};
pub use expiry::Expiry;
pub use explain::is_tls_failure;
pub use node::{NodeTls, NodeTlsFiles, NodeTlsMode, UnknownTlsModeError};
pub use plain_text::TLS_REQUIRED;
pub use server::ServerTls;
pub use status::TlsStatus;

/// Size of the read buffer between the socket and rustls. Without the buffer, rustls makes one system call for every 4
/// KiB.
const READ_BUFFER_BYTES: usize = 32 << 10;

/// The two kinds of port that use TLS. The kind decides which command-line flags an error message names, and how a
/// refused connection is logged.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Port {
    /// A gateway's port for clients.
    Client,
    /// A host's internal port.
    Node,
}

/// The kind of server that a dialer connects to. The kind decides which settings an error message names.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Destination {
    Gateway,
    Host,
    /// An OpenTelemetry collector.
    Collector,
}

#[cfg(test)]
mod tests;
