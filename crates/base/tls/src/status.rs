//! The state of one port's TLS, for metrics and `conclave doctor`.

use crate::{Expiry, TlsError};

/// Describes the certificates in use, which differ from the files after a refused reload.
#[derive(Debug, Clone)]
pub struct TlsStatus {
    /// Expiry of the certificate file, and of the CA file if there is one.
    pub expiries: Vec<Expiry>,
    /// Reason why a node's own CA file rejected the node's certificate when both were loaded.
    pub own_ca_rejection: Option<TlsError>,
    /// Number of incoming and outgoing connections that either side has refused for a reason of TLS.
    pub failed_handshakes: u64,
}
