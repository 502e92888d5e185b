//! Creates the certificate files of test clusters that use TLS.

mod migration;

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};
use conclave_network::Network;
use conclave_tls::{Authority, ClientTls, Issued};

pub use self::migration::{move_to_tls_under_load, restart_hosts_one_by_one};

/// IP address on which every gateway of a test cluster listens.
pub const GATEWAY_IP: &str = "127.0.0.1";

/// A certificate authority (CA) that writes its certificates into one folder.
#[derive(Debug)]
pub struct TestCa {
    pub authority: Authority,
    /// PEM file of the CA's own certificate.
    pub file: PathBuf,
    folder: PathBuf,
}

/// PEM files of a certificate and of its private key.
#[derive(Debug, Clone)]
pub struct CertificateFiles {
    pub cert: PathBuf,
    pub key: PathBuf,
}

/// The certificates of all nodes of a cluster. One CA signs all of them.
#[derive(Debug)]
pub struct ClusterCertificates {
    pub ca: TestCa,
    /// One certificate for each host, valid for that host's IP address.
    pub hosts: Vec<CertificateFiles>,
    /// Certificate that the gateway presents to clients.
    pub gateway: CertificateFiles,
    /// Certificate that gateways and operators present to hosts. It names no node's address.
    pub caller: CertificateFiles,
}

impl TestCa {
    /// Creates a CA whose files are in the new folder `parent/name`.
    pub fn create(parent: &Path, name: &str) -> Result<TestCa> {
        let folder = parent.join(name);
        fs::create_dir(&folder)?;
        let authority = Authority::new(name)?;
        let file = folder.join("ca.pem");
        fs::write(&file, authority.certificate_pem())?;
        Ok(TestCa { authority, file, folder })
    }

    /// Issues a certificate for a DNS name or an IP address. `label` names the files.
    pub fn issue(&self, label: &str, name: &str) -> Result<CertificateFiles> {
        CertificateFiles::create(&self.folder, label, &self.authority.issue(&[name])?)
    }

    /// Like [`TestCa::issue`], but the certificate has already expired.
    pub fn issue_expired(&self, label: &str, name: &str) -> Result<CertificateFiles> {
        CertificateFiles::create(&self.folder, label, &self.authority.issue_expired(&[name])?)
    }

    /// Returns a network that dials with TLS, trusts this CA, and presents `certificate` to a server that asks for one.
    pub fn network(&self, certificate: Option<&CertificateFiles>) -> Result<Network> {
        let cert_and_key = certificate.map(|files| (files.cert.as_path(), files.key.as_path()));
        Ok(ClientTls::from_files(Some(&self.file), cert_and_key)?.network())
    }
}

impl CertificateFiles {
    pub fn create(folder: &Path, label: &str, issued: &Issued) -> Result<CertificateFiles> {
        let files =
            CertificateFiles { cert: folder.join(format!("{label}.pem")), key: folder.join(format!("{label}.key")) };
        fs::write(&files.cert, &issued.certificate_pem)?;
        fs::write(&files.key, &issued.key_pem)?;
        Ok(files)
    }

    /// Overwrites both files with the contents of `other`, as a renewal does.
    pub fn overwrite_with(&self, other: &CertificateFiles) -> Result<()> {
        fs::copy(&other.cert, &self.cert)?;
        fs::copy(&other.key, &self.key)?;
        Ok(())
    }
}

impl ClusterCertificates {
    /// Issues the certificates of a cluster whose hosts have these addresses (`ip:port`).
    pub fn issue(ca: TestCa, host_addresses: &[String]) -> Result<ClusterCertificates> {
        let issue_for_host = |(index, address): (usize, &String)| {
            let (ip, _) = address.rsplit_once(':').context("a host's address has no port")?;
            ca.issue(&format!("host-{index}"), ip)
        };
        let hosts = host_addresses.iter().enumerate().map(issue_for_host).collect::<Result<_>>()?;
        let gateway = ca.issue("gateway", GATEWAY_IP)?;
        let caller = ca.issue("caller", "caller.invalid")?;
        Ok(ClusterCertificates { ca, hosts, gateway, caller })
    }

    /// Returns the environment variables with which a node or an operator presents `certificate` to hosts.
    pub fn node_environment(&self, certificate: &CertificateFiles) -> Vec<(String, String)> {
        vec![
            environment_variable_holding_path("CONCLAVE_CLUSTER_NODE_TLS_CERT", &certificate.cert),
            environment_variable_holding_path("CONCLAVE_CLUSTER_NODE_TLS_KEY", &certificate.key),
            environment_variable_holding_path("CONCLAVE_CLUSTER_NODE_TLS_CA", &self.ca.file),
        ]
    }

    /// Returns the environment variables with which a gateway serves TLS to clients.
    pub fn gateway_environment(&self) -> Vec<(String, String)> {
        vec![
            environment_variable_holding_path("CONCLAVE_GATEWAY_TLS_CERT", &self.gateway.cert),
            environment_variable_holding_path("CONCLAVE_GATEWAY_TLS_KEY", &self.gateway.key),
        ]
    }
}

fn environment_variable_holding_path(name: &str, path: &Path) -> (String, String) {
    (name.to_owned(), path.display().to_string())
}
