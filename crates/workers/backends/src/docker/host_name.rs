//! Gives a running container the host name that its spec has deferred.
//!
//! The engines take a name only when a container joins a network. So the container leaves its network for a moment,
//! and returns with the same address, which keeps its connections.

use bollard::models::{EndpointIpamConfig, EndpointSettings, NetworkConnectRequest, NetworkDisconnectRequest};
use serde_json::Value;

use super::engine::failure;
use super::{Docker, lock, state};
use crate::BackendError;

/// The label with the deferred name. Every container has it, so that none inherits it from its image.
pub const DEFERRED_NAME: &str = "conclave-deferred-name";

impl Docker {
    /// Can be repeated, also after an attempt that has left the container without a network.
    pub(super) async fn add_deferred_name(&self, id: &str) -> Result<(), BackendError> {
        if missing_name(&self.details(id).await?).is_none() {
            return Ok(());
        }
        let _lock = lock(&self.locks(), "names").await?;
        let details = self.details(id).await?;
        let (Some(name), Some(found)) = (missing_name(&details), state::of_details(&details)) else { return Ok(()) };
        let (client, container, network) =
            (self.engine.client().await?, self.name(id)?, self.project_name(&found.project));
        let _network = self.use_network(&found.project).await?;
        let address = state::address(&details, "IPAddress").filter(|address| !address.is_empty());
        if address.is_some() {
            let request = NetworkDisconnectRequest { container: container.clone(), force: None };
            client.disconnect_network(&network, request).await.map_err(failure)?;
        }
        let join = async |address: Option<&str>| {
            let fixed = EndpointIpamConfig { ipv4_address: address.map(String::from), ..Default::default() };
            let endpoint =
                EndpointSettings { aliases: Some(vec![name.into()]), ipam_config: Some(fixed), ..Default::default() };
            let request = NetworkConnectRequest { container: container.clone(), endpoint_config: Some(endpoint) };
            Box::pin(client.connect_network(&network, request)).await.map_err(failure)
        };
        match join(address).await {
            // Another container has taken the address meanwhile.
            Err(BackendError::Failed(_) | BackendError::Exists) => join(None).await,
            joined => joined,
        }
    }
}

/// Returns the deferred name of a running container that does not have it yet.
fn missing_name(details: &Value) -> Option<&str> {
    let name = details["Config"]["Labels"][DEFERRED_NAME].as_str().filter(|name| !name.is_empty())?;
    let networks =
        details["NetworkSettings"]["Networks"].as_object().into_iter().flat_map(|networks| networks.values());
    let has_name = networks.filter_map(|network| network["Aliases"].as_array()).flatten().any(|alias| alias == name);
    (details["State"]["Running"] == true && !has_name).then_some(name)
}
