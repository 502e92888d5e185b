//! TLS settings of a client that connects to a gateway or to a telemetry collector.

use std::path::Path;
use std::sync::Arc;

use conclave_network::Network;

use crate::credentials::{Files, Requirements, Trust};
use crate::reload::Reloading;
use crate::{Destination, TlsError, dial};

#[derive(Debug, Clone)]
pub struct ClientTls {
    credentials: Arc<Reloading>,
}

impl ClientTls {
    /// Loads the CA certificates that the client trusts, or the system's if `ca` is `None`. `cert_and_key` is needed
    /// only for a gateway that requires client certificates. This function leaves it to the gateway to check that the
    /// client certificate is valid.
    pub fn from_files(ca: Option<&Path>, cert_and_key: Option<(&Path, &Path)>) -> Result<ClientTls, TlsError> {
        let files = Files {
            trust: ca.map_or(Trust::System, |ca| Trust::File(ca.to_owned())),
            cert_and_key: cert_and_key.map(|(cert, key)| (cert.to_owned(), key.to_owned())),
            requirements: Requirements::None,
        };
        Ok(ClientTls { credentials: Reloading::start(files)? })
    }

    /// Returns a network that dials HTTP/2 servers with TLS, and checks their certificates against the dialed name.
    pub fn network(&self) -> Network {
        dial::network(self.credentials.clone(), Destination::Gateway)
    }

    /// Like [`ClientTls::network`], but errors name OpenTelemetry's variables instead of the client's flags.
    pub fn network_to_collector(&self) -> Network {
        dial::network(self.credentials.clone(), Destination::Collector)
    }
}
