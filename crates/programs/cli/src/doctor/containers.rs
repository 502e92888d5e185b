//! Checks that a container of the Docker engine starts, and reaches the gateway's port.

use conclave_containers::{FIREWALL_REMEDY, probe_gateway};

use super::finding::Finding;
use crate::config::GatewayConfig;

pub async fn check(config: &GatewayConfig) -> Option<Finding> {
    Some(match probe_gateway(config.edges.containers.as_deref()?, &config.listen.to_string()).await? {
        Ok(true) => Finding::ok("containers", "start, and reach the gateway's port"),
        Ok(false) => Finding::problem("containers", "start, but cannot reach the gateway's port", FIREWALL_REMEDY),
        Err(error) => {
            let remedy = "let this user use containers.socket, and write and run programs in containers.folder";
            Finding::warning("containers", format!("cannot be tried: {error}"), remedy)
        }
    })
}
