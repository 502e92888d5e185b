//! Starts a container below the engine's init process, which reaps orphans.

use std::collections::HashSet;
use std::path::Path;

use bollard::query_parameters::ContainerArchiveInfoOptions;
use parking_lot::Mutex;
use serde_json::Value;

use super::Docker;
use super::engine::failure;
use crate::{Backend, BackendError, ContainerSpec};

const DEFAULT_PATH: &str = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";
const MAX_REMEMBERED_PROGRAMS: usize = 1_000;
const MAX_SEARCHED_FOLDERS: usize = 32;
/// The names by which the engines say that their init is not installed.
const INIT_PROGRAMS: [&str; 3] = ["docker-init", "container-init", "catatonit"];

/// The ids of images, each with a program that was found in it.
pub type Programs = Mutex<HashSet<(String, String)>>;

#[derive(Clone, Copy, PartialEq)]
pub enum FirstProcess {
    Init,
    Program,
}

impl Docker {
    pub(super) async fn start(&self, spec: &ContainerSpec) -> Result<(), BackendError> {
        match Box::pin(self.try_start(spec, FirstProcess::Init)).await {
            Err(BackendError::Failed(reason)) if INIT_PROGRAMS.iter().any(|name| reason.contains(name)) => {
                tracing::warn!(reason, "container runs without an init process: install tini or catatonit");
            }
            Ok(false) => self.remove(&spec.id).await?,
            started => return started.map(drop),
        }
        Box::pin(self.try_start(spec, FirstProcess::Program)).await.map(drop)
    }

    /// Returns false, and leaves the container as created, if it must not have an init.
    async fn try_start(&self, spec: &ContainerSpec, first: FirstProcess) -> Result<bool, BackendError> {
        let created = Box::pin(self.create(spec, first)).await?;
        if first == FirstProcess::Init && !Box::pin(self.fits_init(spec, &created)).await? {
            return Ok(false);
        }
        let started = self.engine.client().await?.start_container(&created, None).await.map_err(failure);
        if started.as_ref().is_err_and(|error| *error != BackendError::NotFound) {
            self.remove(&spec.id).await?;
        }
        started.map(|_| true)
    }

    /// False for a missing program, which an init would turn from a refused start into an exit status. Also false for
    /// s6, which insists on being the first process.
    async fn fits_init(&self, spec: &ContainerSpec, container: &str) -> Result<bool, BackendError> {
        let details = self.details(&spec.id).await?;
        let config = &details["Config"];
        let Some(program) = spec.command.first() else { return Ok(config["Entrypoint"][0] != "/init") };
        let known = (details["Image"].to_string(), program.clone());
        if self.programs.lock().contains(&known) {
            return Ok(true);
        }
        for path in places(config, program) {
            let is_mounted = spec.mounts.iter().any(|mount| Path::new(&path).starts_with(&mount.path));
            let options = Some(ContainerArchiveInfoOptions { path });
            let found = self.engine.client().await?.get_container_archive_info(container, options).await;
            if found.map_err(failure).err() != Some(BackendError::NotFound) {
                let mut programs = self.programs.lock();
                if programs.len() >= MAX_REMEMBERED_PROGRAMS {
                    programs.clear();
                }
                programs.extend((!is_mounted).then_some(known));
                return Ok(true);
            }
        }
        Ok(false)
    }
}

/// Returns the paths at which a program may be, the system's folders first.
fn places(config: &Value, program: &str) -> Vec<String> {
    let variables = config["Env"].as_array().into_iter().flatten();
    let path = variables.filter_map(|variable| variable.as_str()?.strip_prefix("PATH=")).next_back();
    let folders = if program.contains('/') { "" } else { path.unwrap_or(DEFAULT_PATH) };
    let start = Path::new("/").join(config["WorkingDir"].as_str().unwrap_or_default());
    folders
        .rsplit(':')
        .take(MAX_SEARCHED_FOLDERS)
        .map(|folder| start.join(folder).join(program).display().to_string())
        .collect()
}
