//! Abstracts how the processes of a cluster open and accept connections.
//!
//! Production uses TCP as tonic and hyper provide it, or TLS as `conclave-tls` provides it. A simulation supplies its
//! own network, so that it can drop, delay and cut traffic. This crate must not know the messages that run over a
//! connection.

mod accepted;
mod caller;
mod coalescing;
mod dial;
mod frame_count;
mod peer;
mod shared_task;
mod warning_limit;

pub use accepted::{Accepted, Incoming, accept_tcp};
pub use caller::{Caller, CallerCertificate};
pub use coalescing::Coalescing;
pub use dial::{Dial, Dialing, Network};
pub use peer::Peer;
pub use shared_task::{Beside, share_task, spawn_beside};
pub use warning_limit::WarningRateLimiter;

use tokio::io::{AsyncRead, AsyncWrite};

/// Maximum HTTP/2 frame size on every connection. The default of 16 KiB is too small: a batch of a few hundred queue
/// sends would take two socket writes and wake the reader twice.
pub const HTTP2_FRAME_BYTES: u32 = 64 << 10;

/// One end of a byte stream supplied by a custom network.
pub trait Connection: AsyncRead + AsyncWrite + Send + Unpin + 'static {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin + 'static> Connection for T {}

#[cfg(test)]
mod tests;
