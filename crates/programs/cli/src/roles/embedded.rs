//! Runs a gateway or a worker inside another program, on that program's network and clock.
//!
//! The test cluster starts its nodes here, and so has every service, edge and job that the binary has.

use std::sync::Arc;

use anyhow::Result;
use conclave_edge::Environment;
use conclave_gateway::GatewayOptions;
use conclave_network::{Incoming, Network};
use conclave_types::Clock;
use futures::future::BoxFuture;
use tokio_util::sync::CancellationToken;

use super::assembly::{Parts, open_objects};
use super::gateway::{self, Listeners};
use super::worker::Node;
use crate::config::{Address, GatewayConfig, GivenToken, WorkerConfig};

/// A node's work, which ends after [`Embedding::stop`] is cancelled.
pub type Serving = BoxFuture<'static, Result<()>>;

/// The resources that the surrounding program gives to one node.
pub struct Embedding {
    /// The network to the hosts.
    pub network: Network,
    pub clock: Arc<dyn Clock>,
    pub stop: CancellationToken,
}

impl Embedding {
    /// Returns a gateway that serves `clients`, and opens no port.
    pub fn gateway(self, config: GatewayConfig, clients: Incoming) -> Result<Serving> {
        let parts = self.parts(&config.hosts, &config.token, gateway::options(&config, self.network.clone())?);
        let mut listeners = Listeners::plain_text(clients, config.listen.to_string());
        listeners.console = config.page;
        Ok(Box::pin(gateway::serve(parts, config.edges, listeners, |_| (), self.stop)))
    }

    /// Returns a worker, and the environment through which it reaches system rooms.
    pub fn worker(
        self,
        config: &WorkerConfig,
        adapt: impl FnOnce(&mut conclave_worker::Worker),
    ) -> Result<(Serving, Environment)> {
        let objects = open_objects(config.object_store.as_ref())?;
        let options = GatewayOptions { network: self.network.clone(), objects, ..GatewayOptions::default() };
        let parts = self.parts(&config.hosts, &config.token, options);
        let mut node = Node::new(parts, &config.edges, &config.jobs, self.stop)?;
        adapt(&mut node.worker);
        let environment = node.assembly.environment.clone();
        Ok((Box::pin(node.serve()), environment))
    }

    fn parts(&self, hosts: &[Address], token: &GivenToken, options: GatewayOptions) -> Parts {
        let hosts = hosts.iter().map(Address::to_string).collect();
        Parts { hosts, token: token.preferred().clone(), options, clock: self.clock.clone() }
    }
}
