//! The back end for one machine: Docker or Podman, through the Docker API.

mod archive;
mod create;
mod dockerfile;
mod engine;
mod exec;
mod filter;
mod home;
mod host_name;
mod images;
mod init;
mod log;
mod network;
mod project_images;
mod state;
mod tool;

use std::collections::HashMap;
use std::fs::{File, TryLockError};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use bollard::query_parameters::{RemoveContainerOptions, StopContainerOptions};
use parking_lot::Mutex;

use self::engine::{CALL_TIMEOUT, Engine, failure, patient};
use crate::error::or_gone;

use crate::{
    Backend, BackendError, Chunks, Connection, Container, ContainerSpec, DockerOptions, Exec, ImageScope, Labels, Logs,
    Process, State, Stop, Tool, labels, streams,
};

/// Pause before the engine is asked again about something that is about to change.
const PAUSE: Duration = Duration::from_millis(50);

/// Returns the back end. It connects at its first call.
pub fn docker(options: DockerOptions) -> Arc<dyn Backend> {
    Arc::new(Docker {
        engine: Engine::new(&options.socket),
        relays: Default::default(),
        ended: Default::default(),
        programs: Default::default(),
        homes: Default::default(),
        filter: Default::default(),
        options,
    })
}

struct Docker {
    options: DockerOptions,
    engine: Engine,
    relays: network::Relays,
    programs: init::Programs,
    homes: home::Homes,
    filter: tokio::sync::Mutex<filter::Installed>,
    /// Ended containers by the engine's id. They never change, and the engine's list lacks their exit codes.
    ended: Mutex<HashMap<String, Container>>,
}

#[async_trait]
impl Backend for Docker {
    fn has_sidecars(&self) -> bool {
        false
    }

    async fn run(&self, spec: ContainerSpec) -> Result<Container, BackendError> {
        crate::validation::check(&spec)?;
        let _network = self.use_network(&spec.project).await?;
        Box::pin(self.start(&spec)).await?;
        self.inspect(&spec.id).await
    }

    async fn announce(&self, id: &str) -> Result<(), BackendError> {
        Box::pin(self.add_deferred_name(id)).await
    }

    async fn list(&self, labels: &Labels) -> Result<Vec<Container>, BackendError> {
        self.read_list(labels).await
    }

    async fn inspect(&self, id: &str) -> Result<Container, BackendError> {
        state::of_details(&self.details(id).await?).ok_or(BackendError::NotFound)
    }

    /// Polls ever more slowly, because Podman 4.3 keeps a whole core busy for each open call of the API's own `wait`.
    async fn wait(&self, id: &str) -> Result<i32, BackendError> {
        let began = tokio::time::Instant::now();
        loop {
            if let State::Exited { code, .. } = self.inspect(id).await?.state {
                return Ok(code);
            }
            tokio::time::sleep((began.elapsed() / 10).clamp(PAUSE, Duration::from_secs(1))).await;
        }
    }

    async fn logs(&self, id: &str, logs: Logs) -> Result<Chunks, BackendError> {
        self.inspect(id).await?;
        let (client, name) = (patient(self.engine.client().await?), self.name(id)?);
        if logs.follow && logs.tail.is_none() {
            return Ok(log::follow_whole(client, name, self.engine.is_podman().await?));
        }
        Ok(log::read(&client, &name, logs))
    }

    async fn exec(&self, id: &str, exec: Exec) -> Result<Process, BackendError> {
        if self.inspect(id).await?.state != State::Running {
            return Err(BackendError::NotRunning);
        }
        exec::start(self.engine.client().await?, &self.name(id)?, exec).await
    }

    async fn stop(&self, id: &str, stop: Stop) -> Result<(), BackendError> {
        if stop == Stop::Now {
            // Docker's own stop always begins with SIGTERM. It follows, because this fails for an ended container.
            let _ = self.engine.client().await?.kill_container(&self.name(id)?, None).await;
        }
        let time = if stop == Stop::Now { Duration::ZERO } else { self.inspect(id).await?.stop_time };
        let options = StopContainerOptions { t: Some(time.as_secs() as i32), signal: None };
        self.engine
            .client()
            .await?
            .clone()
            .with_timeout(time + CALL_TIMEOUT)
            .stop_container(&self.name(id)?, Some(options))
            .await
            .map(drop)
            .map_err(failure)
    }

    async fn remove(&self, id: &str) -> Result<(), BackendError> {
        let Ok(name) = self.name(id) else { return Ok(()) };
        self.remove_container(&name).await?;
        self.remove_folder(&self.mounts_folder(&name)).await;
        Ok(())
    }

    async fn connect(&self, id: &str, port: u16) -> Result<Box<dyn Connection>, BackendError> {
        let details = self.details(id).await?;
        let is_running = details["State"]["Running"] == true;
        let address = state::address(&details, "IPAddress").filter(|address| is_running && !address.is_empty());
        // An interrupted announcement leaves the container without a network, in which it would never be ready.
        if is_running && address.is_none() {
            self.announce(id).await?;
        }
        streams::connect(address, port).await
    }

    async fn remove_project(&self, project: &str) -> Result<(), BackendError> {
        for container in self.list(&Labels::new()).await? {
            if container.project == project {
                self.remove(&container.id).await?;
            }
        }
        self.images(&ImageScope::of_project(project)).await?.delete_with_all_owners().await?;
        self.remove_network(project).await?;
        self.renew_filter(false).await
    }

    async fn tidy_networks(&self) -> Result<(), BackendError> {
        let creation = lock(&self.locks(), network::CREATION_LOCK).await?;
        self.prune_networks().await?;
        drop(creation);
        let containers = self.list(&Labels::new()).await?;
        self.renew_filter(containers.iter().any(|container| container.state == State::Running)).await
    }

    async fn run_tool(&self, tool: Tool<'_>) -> Result<String, BackendError> {
        let Tool::Reach { project, .. } = tool else { return self.tool_output(tool, None).await };
        let _network = self.use_network(project).await?;
        self.tool_output(tool, Some(&Box::pin(self.prepare_network(project)).await?)).await
    }
}

impl Docker {
    fn name(&self, id: &str) -> Result<String, BackendError> {
        labels::name(&self.options.cluster, id)
    }

    /// Returns the name of a project's network, which is also part of the names of its images.
    fn project_name(&self, project: &str) -> String {
        format!("conclave-{}", labels::digest(&format!("{}\0{project}", self.options.cluster)))
    }

    fn locks(&self) -> PathBuf {
        self.options.folder.join("locks")
    }

    async fn remove_container(&self, name: &str) -> Result<(), BackendError> {
        let options = RemoveContainerOptions { force: true, v: true, ..Default::default() };
        or_gone(self.engine.client().await?.remove_container(name, Some(options)).await.map_err(failure)).map(drop)
    }
}

/// Waits for a lock that all processes with this folder share.
async fn lock(folder: &Path, name: &str) -> std::io::Result<File> {
    lock_by(File::try_lock, folder, name).await
}

async fn lock_by(attempt: fn(&File) -> Result<(), TryLockError>, folder: &Path, name: &str) -> std::io::Result<File> {
    tokio::fs::create_dir_all(folder).await?;
    let file = File::create(folder.join(name))?;
    loop {
        match attempt(&file) {
            Ok(()) => return Ok(file),
            Err(TryLockError::WouldBlock) => tokio::time::sleep(PAUSE).await,
            Err(TryLockError::Error(error)) => return Err(error),
        }
    }
}
