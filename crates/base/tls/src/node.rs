//! Settings for mutual TLS on the hosts' internal port.

use std::path::PathBuf;
use std::str::FromStr;
use std::sync::Arc;

use conclave_network::{Incoming, Network};
use tokio::net::TcpListener;

use crate::credentials::{Files, Requirements, Trust};
use crate::reload::Reloading;
use crate::{Destination, PlainTextPolicy, Port, TlsError, TlsStatus, accept, dial};

/// A node's certificate chain and key, and the CA certificates that sign the certificates of all nodes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NodeTlsFiles {
    pub cert: PathBuf,
    pub key: PathBuf,
    pub ca: PathBuf,
}

/// One step in a cluster's migration from plain text to TLS. Two nodes that are one step apart can still talk to each
/// other, so a cluster can take each step with a rolling restart.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum NodeTlsMode {
    /// Accepts both TLS and plain-text connections, and opens its own connections in plain text.
    Accept,
    /// Serves TLS and plain text, and dials with TLS.
    Prefer,
    /// Serves and dials only TLS.
    Require,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("must be accept, prefer or require")]
pub struct UnknownTlsModeError;

impl FromStr for NodeTlsMode {
    type Err = UnknownTlsModeError;

    fn from_str(text: &str) -> Result<NodeTlsMode, UnknownTlsModeError> {
        match text {
            "accept" => Ok(NodeTlsMode::Accept),
            "prefer" => Ok(NodeTlsMode::Prefer),
            "require" => Ok(NodeTlsMode::Require),
            _ => Err(UnknownTlsModeError),
        }
    }
}

#[derive(Debug, Clone)]
pub struct NodeTls {
    credentials: Arc<Reloading>,
    mode: NodeTlsMode,
}

impl NodeTls {
    /// Loads the files of a host, whose certificate must be valid for its `advertised` address (`host:port`).
    pub fn for_host(files: &NodeTlsFiles, mode: NodeTlsMode, advertised: &str) -> Result<NodeTls, TlsError> {
        NodeTls::load(files, mode, Requirements::Host { address: advertised.to_owned() })
    }

    /// Loads the TLS files of a gateway or an operator. Both connect to hosts only as clients, so any client
    /// certificate that the CA has signed is sufficient.
    pub fn for_gateway_or_operator(files: &NodeTlsFiles, mode: NodeTlsMode) -> Result<NodeTls, TlsError> {
        NodeTls::load(files, mode, Requirements::Client)
    }

    /// Returns the network through which this node dials hosts.
    pub fn network(&self) -> Network {
        match self.mode {
            NodeTlsMode::Accept => Network::System,
            NodeTlsMode::Prefer | NodeTlsMode::Require => dial::network(self.credentials.clone(), Destination::Host),
        }
    }

    pub fn status(&self) -> TlsStatus {
        self.credentials.status()
    }

    /// Returns the connections of a host's internal listener, each after its handshake.
    pub fn incoming(&self, listener: TcpListener) -> Incoming {
        let plain_text = match self.mode {
            NodeTlsMode::Accept | NodeTlsMode::Prefer => PlainTextPolicy::Accept,
            NodeTlsMode::Require => PlainTextPolicy::Refuse,
        };
        accept::incoming(vec![listener], self.credentials.clone(), Port::Node, plain_text)
    }

    fn load(files: &NodeTlsFiles, mode: NodeTlsMode, requirements: Requirements) -> Result<NodeTls, TlsError> {
        let files = Files {
            trust: Trust::File(files.ca.clone()),
            cert_and_key: Some((files.cert.clone(), files.key.clone())),
            requirements,
        };
        Ok(NodeTls { credentials: Reloading::start(files)?, mode })
    }
}
