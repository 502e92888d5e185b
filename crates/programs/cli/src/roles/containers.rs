//! Connects a gateway or a worker to its container engine.

use std::path::Path;
use std::time::Duration;

use anyhow::Result;
use conclave_cluster::TableWatch;
use conclave_containers::{BackendOptions, Containers};
use conclave_edge::{Edge, Environment, Limits};
use tracing::warn;

use crate::config::{DevConfig, DevDataLocation, EdgesConfig};

/// Signals within this time count as one, because `timeout` signals both its child and the process group.
const REPEATED_SIGNAL_WINDOW: Duration = Duration::from_secs(1);

/// Makes no request, so a node starts while its engine is away.
pub(super) fn open(environment: &Environment, config: &EdgesConfig, tables: TableWatch) -> Containers {
    let edge = Edge::new("containers", environment.clone(), Limits::default());
    let cluster =
        move || tables.borrow().as_ref().map(|table| format!("{:032x}", u128::from_be_bytes(table.cluster.0)));
    Containers::new(edge, config.containers.as_deref().cloned(), Box::new(cluster), crate::verbs::open_mounted)
}

/// Fills in the settings that follow from the address and the data folder of `conclave dev`.
pub(super) fn complete_dev(mut config: DevConfig, url: &str, data: &Path) -> Result<DevConfig> {
    config.edges.route_login_url = Some(url.to_owned());
    let Some(options) = &mut config.edges.containers else { return Ok(config) };
    if options.gateway_url.is_empty() {
        options.gateway_url = url.to_owned();
    }
    if let BackendOptions::Docker { socket, folder } = &mut options.backend {
        if folder.as_os_str().is_empty() {
            *folder = std::path::absolute(data.join("containers"))?;
        }
        if let Err(error) = std::os::unix::net::UnixStream::connect(&socket) {
            warn!(%error, ?socket, "no container engine answers: start Docker or Podman, or set --container-socket");
        }
    }
    Ok(config)
}

/// Removes the containers of `conclave dev`. An ephemeral cluster also removes its images and networks.
pub(super) async fn end_dev(containers: Containers, config: &DevConfig, tables: TableWatch) {
    let removal = async {
        containers.shut_down().await?;
        let table = tables.borrow().clone().filter(|_| config.data == DevDataLocation::Ephemeral);
        for project in table.iter().flat_map(|table| &table.projects) {
            containers.delete_project(project.as_str()).await?;
        }
        anyhow::Ok(())
    };
    let second_signal = async {
        tokio::time::sleep(REPEATED_SIGNAL_WINDOW).await;
        super::shutdown_signal().await
    };
    if containers.has_backend() {
        tokio::select! {
            removed = Box::pin(removal) => removed.unwrap_or_else(|error| warn!(%error, "containers may remain")),
            _ = second_signal => warn!("containers may remain, because a second signal ended their removal"),
        }
    }
}
