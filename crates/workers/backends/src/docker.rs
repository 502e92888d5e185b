//! The back end for one machine: Docker or Podman, through the Docker API.

mod archive;
mod create;
mod dockerfile;
mod engine;
mod exec;
mod images;
mod network;
mod project_images;

use std::collections::HashMap;
use std::fs::{File, TryLockError};
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use async_trait::async_trait;
use bollard::container::LogOutput;
use bollard::models::{ContainerInspectResponse, ContainerStateStatusEnum, ContainerSummaryStateEnum};
use bollard::query_parameters::{ListContainersOptions, LogsOptions, RemoveContainerOptions, StopContainerOptions};
use futures::{StreamExt, TryStreamExt};
use parking_lot::Mutex;

use self::engine::{Engine, failure, patient};
use crate::error::or_gone;
use crate::labels::{self, IDENTITY, Identity};
use crate::{
    Backend, BackendError, Chunks, Connection, Container, ContainerSpec, DockerOptions, Exec, Images, Labels, Logs,
    Process, State, Stop, streams,
};

/// Pause before the engine is asked again about something that is about to change.
const PAUSE: Duration = Duration::from_millis(50);
const MAX_CACHED_CONTAINERS: usize = 10_000;
/// The most lines of a log in one chunk.
const LINES_PER_CHUNK: usize = 64;

/// Returns the back end. It connects at its first call.
pub fn docker(options: DockerOptions) -> Arc<dyn Backend> {
    Arc::new(Docker {
        engine: Engine::new(&options.socket),
        relays: Default::default(),
        ended: Default::default(),
        options,
    })
}

struct Docker {
    options: DockerOptions,
    engine: Engine,
    relays: network::Relays,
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
        let created = Box::pin(self.create(&spec)).await?;
        if let Err(error) = self.engine.client().await?.start_container(&created, None).await {
            let error = failure(error);
            if error != BackendError::NotFound {
                self.remove(&spec.id).await?;
            }
            return Err(error);
        }
        self.inspect(&spec.id).await
    }

    async fn list(&self, labels: &Labels) -> Result<Vec<Container>, BackendError> {
        let client = self.engine.client().await?;
        let filters = Some([("label".to_owned(), labels::selector(&self.options.cluster, labels))].into());
        let options = ListContainersOptions { all: true, filters, ..Default::default() };
        // Podman fails the whole list if one container is removed meanwhile.
        let mut retries = 0..3;
        let summaries = loop {
            match client.list_containers(Some(options.clone())).await.map_err(failure) {
                Err(BackendError::NotFound) if retries.next().is_some() => tokio::time::sleep(PAUSE).await,
                Err(BackendError::NotFound) => return Err(BackendError::Unavailable("its list keeps changing".into())),
                result => break result?,
            }
        };
        let mut containers = Vec::new();
        for summary in summaries {
            let time = SystemTime::UNIX_EPOCH + Duration::from_secs(summary.created.unwrap_or(0).unsigned_abs());
            let found = summary.labels.and_then(|all| Identity::decode(all.get(IDENTITY)?, State::Running, time));
            // Containers inherit the labels of their images, so only the name and the identity are trusted.
            let names = summary.names.unwrap_or_default();
            let found =
                found.filter(|found| self.name(&found.id).is_ok_and(|name| names.contains(&format!("/{name}"))));
            let found = found.filter(|found| labels.iter().all(|(key, value)| found.labels.get(key) == Some(value)));
            let Some(container) = found else { continue };
            if summary.state == Some(ContainerSummaryStateEnum::RUNNING) {
                self.resume_relay(&container.project).await?;
                containers.push(container);
            } else {
                containers.extend(or_gone(self.inspect_cached(summary.id.unwrap_or_default(), &container.id).await)?);
            }
        }
        containers.sort_by(|a, b| a.id.cmp(&b.id));
        Ok(containers)
    }

    async fn inspect(&self, id: &str) -> Result<Container, BackendError> {
        use ContainerStateStatusEnum::{CREATED, DEAD, EXITED, REMOVING, STOPPED};
        let details = self.details(id).await?;
        let status = details.state.unwrap_or_default();
        let state = match status.status {
            Some(CREATED) => State::Created,
            Some(EXITED | STOPPED | DEAD | REMOVING) => State::Exited {
                code: status.exit_code.unwrap_or(-1) as i32,
                time: labels::time(status.finished_at.as_deref()),
            },
            _ => State::Running,
        };
        let time = labels::time(details.created.as_deref());
        let found = details.config.and_then(|config| Identity::decode(config.labels?.get(IDENTITY)?, state, time));
        found.ok_or(BackendError::NotFound)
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
        let tail = logs.tail.map_or("all".into(), |lines| lines.to_string());
        let options = LogsOptions { follow: logs.follow, stdout: true, stderr: true, tail, ..Default::default() };
        let lines = patient(self.engine.client().await?).logs(&self.name(id)?, Some(options));
        let batches = lines.map_ok(LogOutput::into_bytes).try_ready_chunks(LINES_PER_CHUNK);
        Ok(batches.map_ok(|lines| lines.concat().into()).map_err(|error| failure(error.1)).boxed())
    }

    async fn exec(&self, id: &str, exec: Exec) -> Result<Process, BackendError> {
        if self.inspect(id).await?.state != State::Running {
            return Err(BackendError::NotRunning);
        }
        exec::start(self.engine.client().await?, &self.name(id)?, exec).await
    }

    async fn stop(&self, id: &str, stop: Stop) -> Result<(), BackendError> {
        let seconds = if stop == Stop::Now { 0 } else { Stop::GRACE.as_secs() as i32 };
        let options = StopContainerOptions { t: Some(seconds), signal: None };
        self.engine.client().await?.stop_container(&self.name(id)?, Some(options)).await.map(drop).map_err(failure)
    }

    async fn remove(&self, id: &str) -> Result<(), BackendError> {
        let Ok(name) = self.name(id) else { return Ok(()) };
        self.remove_container(&name).await?;
        create::remove_folder(&self.mounts_folder(&name)).await;
        Ok(())
    }

    async fn connect(&self, id: &str, port: u16) -> Result<Box<dyn Connection>, BackendError> {
        let details = self.details(id).await?;
        let running = details.state.and_then(|state| state.running) == Some(true);
        let address = details.network_settings.and_then(|all| all.networks?.into_values().next()?.ip_address);
        streams::connect(address.as_deref().filter(|_| running), port).await
    }

    async fn remove_project(&self, project: &str) -> Result<(), BackendError> {
        for container in self.list(&Labels::new()).await? {
            if container.project == project {
                self.remove(&container.id).await?;
            }
        }
        for image in self.list_images(project).await? {
            for tag in image.tags {
                self.delete_image(project, &tag).await?;
            }
        }
        self.remove_network(project).await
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

    async fn inspect_cached(&self, engine_id: String, id: &str) -> Result<Container, BackendError> {
        if let Some(container) = self.ended.lock().get(&engine_id) {
            return Ok(container.clone());
        }
        let container = self.inspect(id).await?;
        if matches!(container.state, State::Exited { .. }) {
            let mut ended = self.ended.lock();
            if ended.len() >= MAX_CACHED_CONTAINERS {
                ended.clear();
            }
            ended.insert(engine_id, container.clone());
        }
        Ok(container)
    }

    async fn details(&self, id: &str) -> Result<ContainerInspectResponse, BackendError> {
        self.engine.client().await?.inspect_container(&self.name(id)?, None).await.map_err(failure)
    }

    async fn remove_container(&self, name: &str) -> Result<(), BackendError> {
        let options = RemoveContainerOptions { force: true, v: true, ..Default::default() };
        or_gone(self.engine.client().await?.remove_container(name, Some(options)).await.map_err(failure)).map(drop)
    }
}

/// Waits for a lock that all processes with this folder share.
async fn lock(folder: &Path, name: &str) -> std::io::Result<File> {
    tokio::fs::create_dir_all(folder).await?;
    let file = File::create(folder.join(name))?;
    loop {
        match file.try_lock() {
            Ok(()) => return Ok(file),
            Err(TryLockError::WouldBlock) => tokio::time::sleep(PAUSE).await,
            Err(TryLockError::Error(error)) => return Err(error),
        }
    }
}
