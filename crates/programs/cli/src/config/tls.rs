//! The TLS options: their validation, and the loading of the files that they name.
//!
//! Loading a configuration checks only that the options fit together. The files are read when a role starts.

use std::path::PathBuf;

use conclave_network::Network;
use conclave_tls::{FileKind, NodeTls, NodeTlsFiles, NodeTlsMode, PlainTextPolicy, ServerTls, TlsError};

use super::options::{self, Spec};
use super::{Address, ConfigError, Layers, parse};

/// Mutual TLS on the hosts' internal port.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NodeTlsConfig {
    pub files: NodeTlsFiles,
    pub mode: NodeTlsMode,
}

/// TLS on a gateway's port for clients.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct GatewayTlsConfig {
    pub cert: PathBuf,
    pub key: PathBuf,
    /// CA whose certificates clients must present; `None` if clients need no certificate.
    pub client_ca: Option<PathBuf>,
    pub plain_text: PlainTextPolicy,
}

/// The options that name the certificate, the key and the CA of one kind of port.
type FileOptions = [&'static Spec; 3];

static NODE_FILES: FileOptions =
    [&options::CLUSTER_NODE_TLS_CERT, &options::CLUSTER_NODE_TLS_KEY, &options::CLUSTER_NODE_TLS_CA];
static GATEWAY_FILES: FileOptions =
    [&options::GATEWAY_TLS_CERT, &options::GATEWAY_TLS_KEY, &options::GATEWAY_TLS_CLIENT_CA];

impl NodeTlsConfig {
    /// Combines the options for TLS between nodes. Returns `None` if no file is given.
    pub fn from_options(
        cert: Option<PathBuf>,
        key: Option<PathBuf>,
        ca: Option<PathBuf>,
        mode: NodeTlsMode,
    ) -> Result<Option<NodeTlsConfig>, ConfigError> {
        if cert.is_none() && key.is_none() && ca.is_none() && mode == NodeTlsMode::Require {
            return Ok(None);
        }
        let reason = "TLS between nodes needs a certificate, a key and a CA";
        let files = NodeTlsFiles {
            cert: cert.ok_or_else(|| missing(&options::CLUSTER_NODE_TLS_CERT, reason))?,
            key: key.ok_or_else(|| missing(&options::CLUSTER_NODE_TLS_KEY, reason))?,
            ca: ca.ok_or_else(|| missing(&options::CLUSTER_NODE_TLS_CA, reason))?,
        };
        Ok(Some(NodeTlsConfig { files, mode }))
    }

    pub(super) fn from_layers(layers: &Layers) -> Result<Option<NodeTlsConfig>, ConfigError> {
        let [cert, key, ca] = NODE_FILES.map(|spec| layers.optional(spec, parse::file));
        let mode = layers.required(&options::CLUSTER_NODE_TLS_MODE, parse::node_tls_mode)?;
        NodeTlsConfig::from_options(cert?, key?, ca?, mode)
    }

    pub fn load_for_gateway_or_operator(&self) -> Result<NodeTls, ConfigError> {
        NodeTls::for_gateway_or_operator(&self.files, self.mode).map_err(|error| unusable(error, NODE_FILES))
    }

    /// Loads the TLS certificate and key files of a host that advertises the address `advertised`.
    pub fn load_for_host(&self, advertised: &str) -> Result<NodeTls, ConfigError> {
        NodeTls::for_host(&self.files, self.mode, advertised).map_err(|error| unusable(error, NODE_FILES))
    }
}

impl GatewayTlsConfig {
    pub(super) fn from_layers(layers: &Layers) -> Result<Option<GatewayTlsConfig>, ConfigError> {
        let [cert, key, client_ca] = GATEWAY_FILES.map(|spec| layers.optional(spec, parse::file));
        let (cert, key, client_ca) = (cert?, key?, client_ca?);
        let accepts_plain_text = layers.required(&options::GATEWAY_TLS_ACCEPT_PLAIN, parse::boolean)?;
        if cert.is_none() && key.is_none() && client_ca.is_none() && !accepts_plain_text {
            return Ok(None);
        }
        let reason = "TLS for clients needs a certificate and a key";
        Ok(Some(GatewayTlsConfig {
            cert: cert.ok_or_else(|| missing(&options::GATEWAY_TLS_CERT, reason))?,
            key: key.ok_or_else(|| missing(&options::GATEWAY_TLS_KEY, reason))?,
            client_ca,
            plain_text: if accepts_plain_text { PlainTextPolicy::Accept } else { PlainTextPolicy::Refuse },
        }))
    }

    pub fn load(&self) -> Result<ServerTls, ConfigError> {
        ServerTls::from_files(&self.cert, &self.key, self.client_ca.as_deref())
            .map_err(|error| unusable(error, GATEWAY_FILES))
    }
}

/// Returns the way in which a gateway or an operator connects to hosts: as the TLS settings in `config` say, or by
/// plain TCP if there are none.
pub fn network_to_hosts(config: Option<&NodeTlsConfig>) -> Result<Network, ConfigError> {
    let Some(config) = config else { return Ok(Network::System) };
    Ok(config.load_for_gateway_or_operator()?.network())
}

/// Fails if a listener that accepts plain text is reachable from other machines. `tls_remedy` says how to require TLS.
pub(super) fn require_loopback_for_plain_text(
    address: &Address,
    listen: &Spec,
    insecure: &Spec,
    tls_remedy: &str,
) -> Result<(), ConfigError> {
    if address.is_loopback() {
        return Ok(());
    }
    Err(ConfigError::Conflict {
        problem: format!(
            "{} = {address} is reachable from other machines, and traffic is not encrypted",
            listen.field()
        ),
        remedy: format!(
            "listen on 127.0.0.1, or set {} when the network is trusted, or {tls_remedy}",
            insecure.field()
        ),
    })
}

/// Fails if a gateway would forward its clients' encrypted traffic to another machine in plain text.
pub(super) fn check_forwarding_is_encrypted(
    hosts: &[Address],
    node_tls: Option<&NodeTlsConfig>,
) -> Result<(), ConfigError> {
    let dials_plain_text = node_tls.is_none_or(|tls| tls.mode == NodeTlsMode::Accept);
    match hosts.iter().find(|host| !host.is_loopback()) {
        Some(host) if dials_plain_text => Err(ConfigError::Conflict {
            problem: format!("clients use TLS, but the gateway's traffic to the host {host} is not encrypted"),
            remedy: "set cluster.node_tls_cert, node_tls_key and node_tls_ca in mode prefer or require, or set \
                     gateway.insecure when the network is trusted"
                .to_owned(),
        }),
        _ => Ok(()),
    }
}

fn missing(spec: &Spec, reason: &str) -> ConfigError {
    let remedy =
        format!("{reason}; set [{}] {}, {} or --{}", spec.section.name(), spec.name, spec.variable(), spec.flag);
    ConfigError::Missing { field: spec.field(), remedy }
}

fn unusable(error: TlsError, [cert, key, ca]: FileOptions) -> ConfigError {
    let spec = match &error {
        TlsError::File { kind: FileKind::Key, .. } => key,
        TlsError::File { kind: FileKind::Ca, .. } => ca,
        _ => cert,
    };
    ConfigError::Tls { field: spec.field(), flag: spec.flag, reason: error.to_string() }
}

#[cfg(test)]
mod tests;
