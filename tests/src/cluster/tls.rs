//! Starts a test cluster with TLS, and holds the TLS settings with which a test calls the cluster.

use std::net::Ipv4Addr;

use anyhow::Result;
use conclave_client::Client;
use conclave_network::Network;

use super::{Cluster, NodeConfig, free_address, free_address_on};
use crate::tls::{ClusterCertificates, TestCa};

/// TLS settings with which a test calls its cluster. The default is plain text.
#[derive(Debug, Default)]
pub(super) struct TlsClientSettings {
    /// Environment variables with which operator commands and additional gateways reach the hosts.
    pub operator_environment: Vec<(String, String)>,
    pub to_hosts: Network,
    /// Network through which clients reach the gateway with TLS. `None` if clients use plain text.
    pub to_gateway: Option<Network>,
}

impl Cluster {
    /// Starts a cluster with TLS for clients and mutual TLS between nodes. Each host listens on its own IP address
    /// (127.0.0.2, 127.0.0.3 and so on). A certificate is issued for one address, so it is not valid for any other
    /// node.
    pub fn start_with_tls(hosts: usize, shards: u16) -> Result<(Cluster, ClusterCertificates)> {
        let folder = tempfile::tempdir()?;
        let addresses = (2..=u8::MAX).take(hosts).map(|last| free_address_on(Ipv4Addr::new(127, 0, 0, last)));
        let addresses = addresses.collect::<Result<Vec<String>>>()?;
        let certificates = ClusterCertificates::issue(TestCa::create(folder.path(), "cluster-ca")?, &addresses)?;
        let host = |(index, address): (usize, String)| NodeConfig {
            address,
            data: folder.path().join(format!("host-{index}")),
            environment: certificates.node_environment(&certificates.hosts[index]),
            ..NodeConfig::default()
        };
        let hosts = addresses.into_iter().enumerate().map(host).collect();
        let mut environment = certificates.node_environment(&certificates.caller);
        environment.extend(certificates.gateway_environment());
        environment.push(("CONCLAVE_GATEWAY_PAGE".to_owned(), "true".to_owned()));
        let gateway = NodeConfig { address: free_address()?, environment, ..NodeConfig::default() };
        let mut cluster = Cluster::start_with_node_configs(folder, hosts, gateway, shards)?;
        cluster.enable_tls_for_host_calls(&certificates)?;
        cluster.use_tls_to_gateway(&certificates.ca)?;
        Ok((cluster, certificates))
    }

    /// Makes the test's operator commands, status requests and additional gateways use mutual TLS from now on.
    pub fn enable_tls_for_host_calls(&mut self, certificates: &ClusterCertificates) -> Result<()> {
        self.caller_tls.operator_environment = certificates.node_environment(&certificates.caller);
        self.caller_tls.to_hosts = certificates.ca.network(Some(&certificates.caller))?;
        Ok(())
    }

    /// Makes the clients that [`Cluster::connect`] creates from now on use TLS.
    pub fn use_tls_to_gateway(&mut self, ca: &TestCa) -> Result<()> {
        self.caller_tls.to_gateway = Some(ca.network(None)?);
        Ok(())
    }

    /// Returns the network through which the test reaches the hosts' internal ports.
    pub fn network_to_hosts(&self) -> &Network {
        &self.caller_tls.to_hosts
    }

    /// Returns the internal addresses of all hosts.
    pub fn host_addresses(&self) -> &[String] {
        &self.host_addresses
    }

    /// Returns the gateway's `ip:port`.
    pub fn gateway_address(&self) -> &str {
        &self.gateway_address
    }

    /// Connects a client to the gateway, with TLS if the cluster's clients use TLS. Does not retry.
    pub async fn connect(&self, token: &str) -> Result<Client> {
        let network = self.caller_tls.to_gateway.clone().unwrap_or_default();
        Ok(Client::connect_over(&network, &self.address(), token).await?)
    }
}
