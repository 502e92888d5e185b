//! Creates the certificates of `conclave dev --tls`, and keeps them in the data folder.
//!
//! The CA's private key is never written to disk. A developer who adds the CA to a browser thus trusts only the
//! certificates made here, which name only loopback addresses.

use std::fs::{self, OpenOptions};
use std::io::Write;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};
use conclave_tls::{Authority, NodeTlsFiles, NodeTlsMode, PlainTextPolicy};

use crate::config::{GatewayTlsConfig, NodeTlsConfig};
use crate::verbs::print;

/// Names for which the certificates are valid.
const NAMES: [&str; 3] = ["localhost", "127.0.0.1", "::1"];
const CA: &str = "ca.pem";
const GATEWAY_CERT: &str = "gateway.pem";
const GATEWAY_KEY: &str = "gateway-key.pem";
const NODE_CERT: &str = "node.pem";
const NODE_KEY: &str = "node-key.pem";

/// The certificate and key files in the subfolder `tls` of the data folder.
pub(super) struct Certificates {
    folder: PathBuf,
}

impl Certificates {
    /// Uses the certificates in the data folder. Creates all of them anew if any file is missing.
    pub fn open_or_create(data: &Path) -> Result<Certificates> {
        let folder = std::path::absolute(data.join("tls"))?;
        if ![CA, GATEWAY_CERT, GATEWAY_KEY, NODE_CERT, NODE_KEY].iter().all(|name| folder.join(name).exists()) {
            create(&folder).with_context(|| format!("cannot create certificates in {}", folder.display()))?;
        }
        Ok(Certificates { folder })
    }

    pub fn ca(&self) -> PathBuf {
        self.folder.join(CA)
    }

    pub fn gateway(&self) -> GatewayTlsConfig {
        let [cert, key] = [GATEWAY_CERT, GATEWAY_KEY].map(|name| self.folder.join(name));
        GatewayTlsConfig { cert, key, client_ca: None, plain_text: PlainTextPolicy::Refuse }
    }

    /// Returns the TLS settings that all hosts, the gateway and the operator commands share.
    pub fn node(&self) -> NodeTlsConfig {
        let [cert, key, ca] = [NODE_CERT, NODE_KEY, CA].map(|name| self.folder.join(name));
        NodeTlsConfig { files: NodeTlsFiles { cert, key, ca }, mode: NodeTlsMode::Require }
    }

    /// Returns the settings of a context that client and operator commands need.
    pub fn context_settings(&self) -> [(&'static str, PathBuf); 4] {
        let settings = [("tls_ca", CA), ("node_tls_cert", NODE_CERT), ("node_tls_key", NODE_KEY), ("node_tls_ca", CA)];
        settings.map(|(key, name)| (key, self.folder.join(name)))
    }

    /// Returns the TLS environment variables that client and operator commands need, as a shell prefix: `NAME=value`
    /// pairs, each followed by a space.
    pub fn tls_variables_as_shell_assignments(&self) -> String {
        let variables = [
            ("CONCLAVE_TLS_CA", CA),
            ("CONCLAVE_CLUSTER_NODE_TLS_CERT", NODE_CERT),
            ("CONCLAVE_CLUSTER_NODE_TLS_KEY", NODE_KEY),
            ("CONCLAVE_CLUSTER_NODE_TLS_CA", CA),
        ];
        variables.map(|(variable, name)| format!("{variable}={} ", quote_for_shell(&self.folder.join(name)))).concat()
    }

    /// Returns the assignments that make MeshAgent's libraries for Python and Node trust the CA.
    pub fn meshagent_variables_as_shell_assignments(&self) -> String {
        let ca = quote_for_shell(&self.folder.join(CA));
        format!("MESHAGENT_EXTRA_CA_FILE={ca} NODE_EXTRA_CA_CERTS={ca} ")
    }
}

fn create(folder: &Path) -> Result<()> {
    fs::create_dir_all(folder)?;
    // The CA file marks the set of certificates as complete. Remove it first and write it last, so that the next start
    // creates all certificates again if this run is interrupted.
    if folder.join(CA).exists() {
        fs::remove_file(folder.join(CA))?;
    }
    let authority = Authority::new("Conclave development CA")?;
    for (cert, key) in [(GATEWAY_CERT, GATEWAY_KEY), (NODE_CERT, NODE_KEY)] {
        let issued = authority.issue(&NAMES)?;
        fs::write(folder.join(cert), issued.certificate_pem)?;
        let mut file = OpenOptions::new().write(true).create(true).truncate(true).mode(0o600).open(folder.join(key))?;
        file.write_all(issued.key_pem.as_bytes())?;
    }
    Ok(fs::write(folder.join(CA), authority.certificate_pem())?)
}

fn quote_for_shell(path: &Path) -> String {
    print::quote_for_shell(&path.display().to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn certificates_are_usable_and_are_kept_across_starts() {
        let data = tempfile::tempdir().unwrap();
        let first = Certificates::open_or_create(data.path()).unwrap();
        first.gateway().load().unwrap();
        first.node().load_for_host("127.0.0.1:7100").unwrap();
        let ca = fs::read(first.ca()).unwrap();
        assert_eq!(fs::read(Certificates::open_or_create(data.path()).unwrap().ca()).unwrap(), ca);
    }

    #[test]
    fn path_is_shell_quoted_only_if_it_contains_special_characters() {
        assert_eq!(quote_for_shell(Path::new("/data/tls/ca.pem")), "/data/tls/ca.pem");
        assert_eq!(quote_for_shell(Path::new("/Ann's data")), r"'/Ann'\''s data'");
    }
}
