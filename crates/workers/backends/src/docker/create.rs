//! Creates a container with a tenant's limits, and the content of its mounts.

use std::fs::Permissions;
use std::io::ErrorKind;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use bollard::models::{ContainerCreateBody, HostConfig, HostConfigLogConfig};
use bollard::query_parameters::CreateContainerOptions;
use futures::{StreamExt, TryStreamExt};
use tokio::fs;

use super::engine::failure;
use super::{Docker, archive};
use crate::labels::{self, IDENTITY, Identity};
use crate::reference::Reference;
use crate::{BackendError, ContainerSpec, GATEWAY_HOST, Limits, Source};

/// The period of CPU quotas.
pub const CPU_PERIOD_MICROS: i64 = 100_000;
/// The size at which the engine drops a container's log, so that endless output cannot fill the disk.
const MAX_LOG: &str = "8m";

impl Docker {
    /// Returns the engine's id of the new container.
    pub(super) async fn create(&self, spec: &ContainerSpec) -> Result<String, BackendError> {
        let image = self.resolve(spec, &spec.image).await?;
        let machine = self.prepare_network(&spec.project).await?;
        // Each attempt has its own folder, so that one which loses the id does not touch the winner's files.
        let attempts = self.mounts_folder(&self.name(&spec.id)?);
        let folder = attempts.join(uuid::Uuid::new_v4().to_string());
        let created = Box::pin(async {
            let host = HostConfig {
                binds: Some(self.prepare_mounts(spec, &folder).await?),
                network_mode: Some(self.project_name(&spec.project)),
                extra_hosts: Some(vec![format!("{GATEWAY_HOST}:{machine}")]),
                readonly_rootfs: Some(!spec.writable_root),
                tmpfs: (!spec.mounts_tmp()).then(|| [("/tmp".into(), "rw,exec,mode=1777".into())].into()),
                ..confinement(self.options.limits)
            };
            let body = ContainerCreateBody {
                entrypoint: (!spec.command.is_empty()).then(|| spec.command.clone()),
                working_dir: spec.working_dir.clone(),
                env: Some(spec.environment.iter().map(|(name, value)| format!("{name}={value}")).collect()),
                host_config: Some(host),
                ..Default::default()
            };
            self.create_labelled(spec, image, body).await
        })
        .await;
        if created.is_err() {
            remove_folder(&folder).await;
            let _ = fs::remove_dir(attempts).await;
        }
        created
    }

    pub(super) fn mounts_folder(&self, container: &str) -> PathBuf {
        self.options.folder.join("mounts").join(container)
    }

    async fn resolve(&self, spec: &ContainerSpec, image: &str) -> Result<String, BackendError> {
        Box::pin(self.images(&spec.project).await?.resolve(&Reference::parse(image)?, &spec.credentials)).await
    }

    async fn create_labelled(
        &self,
        spec: &ContainerSpec,
        image: String,
        mut body: ContainerCreateBody,
    ) -> Result<String, BackendError> {
        let labels = labels::of(&self.options.cluster, spec);
        body.labels = Some(labels.into_iter().chain([(IDENTITY.into(), Identity::encode(spec))]).collect());
        body.image = Some(image);
        // Podman waits this long before a forced removal.
        body.stop_timeout = Some(0);
        let options = CreateContainerOptions { name: Some(self.name(&spec.id)?), ..Default::default() };
        Ok(Box::pin(self.engine.client().await?.create_container(Some(options), body)).await.map_err(failure)?.id)
    }

    /// Returns the mounts as `source:target:mode`. Any user of the container can use the content, while `folder` keeps
    /// the machine's users out.
    async fn prepare_mounts(&self, spec: &ContainerSpec, folder: &Path) -> Result<Vec<String>, BackendError> {
        let mut binds = Vec::new();
        for (index, mount) in spec.mounts.iter().enumerate() {
            fs::DirBuilder::new().recursive(true).mode(0o700).create(folder).await?;
            let path = folder.join(index.to_string());
            let source = match &mount.source {
                Source::Empty => {
                    fs::create_dir(&path).await?;
                    open_to_all(path).await?
                }
                Source::File(content) => {
                    fs::write(&path, content).await?;
                    open_to_all(path).await?
                }
                Source::Image { image, subpath } => Box::pin(self.copy_image(spec, image, subpath, path)).await?,
                Source::WorkerFolder(path) => path.clone(),
                Source::Sidecar { .. } => {
                    let remedy = "mount a folder of the worker";
                    return Err(BackendError::Unsupported { backend: "Docker", operation: "run sidecars", remedy });
                }
            };
            let mode = if mount.read_only { "ro" } else { "rw" };
            binds.push(format!("{}:{}:{mode}", std::path::absolute(source)?.display(), mount.path));
        }
        Ok(binds)
    }

    /// Copies an image's files out of a container that never starts. That container has the spec's id, so that a crash
    /// leaves only what any interrupted run leaves.
    async fn copy_image(
        &self,
        spec: &ContainerSpec,
        image: &str,
        subpath: &str,
        root: PathBuf,
    ) -> Result<PathBuf, BackendError> {
        let client = self.engine.client().await?;
        let body = ContainerCreateBody { entrypoint: Some(vec!["/none".into()]), ..Default::default() };
        let container = self.create_labelled(spec, self.resolve(spec, image).await?, body).await?;
        let files = client.export_container(&container).map_err(failure).boxed();
        let unpacked = archive::unpack(&self.options.folder, files, root.clone()).await;
        self.remove_container(&container).await?;
        unpacked?;
        // The image's links must not lead to the machine's files.
        let root = fs::canonicalize(root).await?;
        let source = fs::canonicalize(root.join(subpath.trim_start_matches('/'))).await.ok();
        let Some(source) = source.filter(|path| path.starts_with(&root)) else {
            return Err(BackendError::invalid("mounts", format!("the image {image} has no `{subpath:.200}`")));
        };
        // No name from the image may become part of the mount's text.
        let renamed = root.with_extension("part");
        fs::rename(source, &renamed).await?;
        Ok(renamed)
    }
}

pub fn cpu_quota_micros(limits: Limits) -> i64 {
    i64::from(limits.cpu_millis) * CPU_PERIOD_MICROS / 1000
}

pub async fn remove_folder(folder: &Path) {
    if let Err(error) = fs::remove_dir_all(folder).await
        && error.kind() != ErrorKind::NotFound
    {
        tracing::warn!(folder = %folder.display(), %error, "cannot remove the mounts of a container");
    }
}

fn confinement(limits: Limits) -> HostConfig {
    HostConfig {
        cap_drop: Some(vec!["ALL".into()]),
        security_opt: Some(vec!["no-new-privileges".into()]),
        sysctls: Some([("net.ipv4.ip_unprivileged_port_start".into(), "0".into())].into()),
        memory: Some(limits.memory_bytes as i64),
        memory_swap: Some(limits.memory_bytes as i64),
        cpu_period: Some(CPU_PERIOD_MICROS),
        cpu_quota: Some(cpu_quota_micros(limits)),
        pids_limit: Some(limits.processes.into()),
        log_config: Some(HostConfigLogConfig {
            typ: Some("json-file".into()),
            config: Some([("max-size".into(), MAX_LOG.into())].into()),
        }),
        ..Default::default()
    }
}

async fn open_to_all(path: PathBuf) -> std::io::Result<PathBuf> {
    fs::set_permissions(&path, Permissions::from_mode(0o777)).await.map(|()| path)
}
