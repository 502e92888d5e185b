//! The identity that the client of an accepted connection has proved.

use std::sync::Arc;

/// The client of an accepted connection. A tonic server puts this value into the extensions of each request.
#[derive(Clone)]
pub enum Caller {
    /// The connection is plain text, or the server asked for no certificate.
    Anonymous,
    Certified(Arc<dyn CallerCertificate>),
}

/// A client certificate that is signed by a CA that the server trusts.
pub trait CallerCertificate: Send + Sync + 'static {
    /// True if the certificate names the host part of `host:port`.
    fn is_valid_for(&self, address: &str) -> bool;
}
