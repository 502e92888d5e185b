//! TLS settings of a gateway's port for clients.

use std::path::Path;
use std::sync::Arc;

use conclave_network::{Connection, Incoming};
use tokio::net::TcpListener;

use crate::credentials::{Files, Requirements, Trust};
use crate::reload::Reloading;
use crate::{PlainTextPolicy, Port, TlsError, TlsStatus, accept};

#[derive(Debug, Clone)]
pub struct ServerTls {
    credentials: Arc<Reloading>,
}

impl ServerTls {
    /// Loads the server's certificate chain and key. With `client_ca`, a client must present a certificate of that CA.
    pub fn from_files(cert: &Path, key: &Path, client_ca: Option<&Path>) -> Result<ServerTls, TlsError> {
        let files = Files {
            trust: client_ca.map_or(Trust::None, |ca| Trust::File(ca.to_owned())),
            cert_and_key: Some((cert.to_owned(), key.to_owned())),
            requirements: Requirements::Server,
        };
        Ok(ServerTls { credentials: Reloading::start(files)? })
    }

    pub fn status(&self) -> TlsStatus {
        self.credentials.status()
    }

    /// Performs the handshake on a connection that began in plain text, as after SMTP's `STARTTLS`.
    pub async fn upgrade(&self, plain: Box<dyn Connection>) -> std::io::Result<Box<dyn Connection>> {
        accept::upgrade(&self.credentials, plain).await
    }

    /// Returns the connections of `listeners`, each after its handshake.
    pub fn incoming(&self, listeners: Vec<TcpListener>, plain_text: PlainTextPolicy) -> Incoming {
        accept::incoming(listeners, self.credentials.clone(), Port::Client, plain_text)
    }
}
