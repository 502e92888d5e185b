//! Gives a gateway its `ClusterService`.

use std::sync::Arc;

use anyhow::{Context, Result, anyhow};
use conclave_edge::{Edge, Limits};
use conclave_objects::Objects;
use conclave_operations::{Backups, Observer, Operations};

use super::assembly::Assembly;
use super::backup;
use crate::config::EdgesConfig;

/// `address` is the one on which the gateway listens. Makes no request.
pub(super) fn open(
    assembly: &Assembly,
    config: &EdgesConfig,
    address: &str,
    objects: Option<Objects>,
) -> Result<Arc<Operations>> {
    let open_backups = |place: &String| {
        let location = place.parse().map_err(|rule| anyhow!("{rule}"))?;
        anyhow::Ok(Backups {
            place: place.clone(),
            repository: backup::open_repository(&location, config.backup_key_file.as_deref())?,
            objects,
            edge: Edge::new("backup", assembly.environment.clone(), Limits::default()),
            copy_room: backup::copy_room,
            tasks: Default::default(),
            closing: Default::default(),
        })
    };
    let backups = config.backup_repository.as_ref().map(open_backups).transpose();
    let backups = backups.context("gateway.backup_repository or gateway.backup_key_file")?;
    let name = format!("{}/{address}", rustix::system::uname().nodename().to_string_lossy());
    let observer = Observer::new(&assembly.table, name, assembly.gateway.figures(), assembly.environment.clock.clone());
    Ok(Arc::new(Operations { observer, backups }))
}
