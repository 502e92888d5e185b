//! Creates a container with a tenant's limits, and the content of its mounts.

use std::fs::Permissions;
use std::io::ErrorKind;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use bollard::models::{ContainerCreateBody, EndpointSettings, HostConfig, HostConfigLogConfig, NetworkingConfig};
use bollard::query_parameters::CreateContainerOptions;
use futures::{StreamExt, TryStreamExt};
use tokio::fs;

use super::engine::failure;
use super::host_name::DEFERRED_NAME;
use super::init::FirstProcess;
use super::{Docker, archive};
use crate::labels::{self, IDENTITY, Identity};
use crate::reference::Reference;
use crate::{BackendError, Capabilities, ContainerSpec, ImageScope, Limits, Source, resolver};

/// The period of CPU quotas.
pub const CPU_PERIOD_MICROS: i64 = 100_000;
/// Bounds a container's log, so that endless output cannot fill the disk. Docker's followers stop at the end of a full
/// file unless there is a second one.
const LOG_LIMITS: [(&str, &str); 2] = [("max-size", "128m"), ("max-file", "2")];
const USUAL_CAPABILITIES: &str =
    "AUDIT_WRITE CHOWN DAC_OVERRIDE FOWNER FSETID KILL NET_BIND_SERVICE SETFCAP SETGID SETPCAP SETUID SYS_CHROOT";

impl Docker {
    /// Returns the engine's id of the new container.
    pub(super) async fn create(&self, spec: &ContainerSpec, first: FirstProcess) -> Result<String, BackendError> {
        let image = self.resolve(spec, &spec.image).await?;
        let network = Box::pin(self.prepare_network(&spec.project)).await?;
        let spec = &mut spec.clone();
        let home = Box::pin(self.add_home(spec, &image)).await?;
        // Each attempt has its own folder, so that one which loses the id does not touch the winner's files.
        let attempts = self.mounts_folder(&self.name(&spec.id)?);
        let folder = attempts.join(uuid::Uuid::new_v4().to_string());
        let domain = format!("{}.internal", labels::group(&self.options.cluster, spec));
        let name = spec.host_name.as_ref().map(|name| format!("{name}.{domain}"));
        let (name, deferred) =
            if spec.defers_host_name && network.keeps_addresses { (None, name) } else { (name, None) };
        let aliases = name.map(|name| vec![name]);
        let endpoint = (network.name.clone(), EndpointSettings { aliases, ..Default::default() });
        let created = Box::pin(async {
            let host = HostConfig {
                binds: Some(self.prepare_mounts(spec, &folder).await?),
                network_mode: Some(network.name.clone()),
                extra_hosts: Some(vec![network.gateway_host()]),
                readonly_rootfs: Some(!spec.writable_root),
                tmpfs: (!spec.mounts_tmp()).then(|| [("/tmp".into(), "rw,exec,mode=1777".into())].into()),
                init: Some(first == FirstProcess::Init),
                dns_search: Some([vec![domain], resolver::search_domains()].concat()),
                // With Docker's own `ndots:0`, musl never searches.
                dns_options: Some(vec!["ndots:1".into()]),
                log_config: Some(log_config(self.engine.is_podman().await?)),
                ..confinement(spec.limits.unwrap_or(self.options.limits), self.options.capabilities)
            };
            let body = ContainerCreateBody {
                entrypoint: (!spec.command.is_empty()).then(|| spec.command.clone()),
                working_dir: spec.working_dir.clone(),
                env: Some(spec.environment.iter().map(|(name, value)| format!("{name}={value}")).collect()),
                labels: Some([(DEFERRED_NAME.into(), deferred.unwrap_or_default())].into()),
                volumes: home.map(|home| vec![home]),
                host_config: Some(host),
                networking_config: Some(NetworkingConfig { endpoints_config: Some([endpoint].into()) }),
                ..Default::default()
            };
            self.create_labelled(spec, image, body).await
        })
        .await;
        if created.is_err() {
            self.remove_folder(&folder).await;
            let _ = fs::remove_dir(attempts).await;
        }
        created
    }

    pub(super) fn mounts_folder(&self, container: &str) -> PathBuf {
        self.options.folder.join("mounts").join(container)
    }

    pub(super) async fn remove_folder(&self, folder: &Path) {
        if fs::remove_dir_all(folder).await.is_err_and(|error| error.kind() != ErrorKind::NotFound) {
            let trash = &self.options.trash;
            let _ = fs::DirBuilder::new().recursive(true).mode(0o700).create(trash).await;
            if let Err(error) = fs::rename(folder, trash.join(uuid::Uuid::new_v4().to_string())).await {
                tracing::warn!(folder = %folder.display(), %error, "cannot remove the mounts of a container");
            }
        }
    }

    async fn resolve(&self, spec: &ContainerSpec, image: &str) -> Result<String, BackendError> {
        let scope = ImageScope { project: spec.project.clone(), owner: spec.image_owner.clone(), shares: false };
        Box::pin(self.images(&scope).await?.resolve(&Reference::parse(image)?, &spec.credentials)).await
    }

    async fn create_labelled(
        &self,
        spec: &ContainerSpec,
        image: String,
        mut body: ContainerCreateBody,
    ) -> Result<String, BackendError> {
        let labels = labels::of(&self.options.cluster, spec);
        body.labels
            .get_or_insert_default()
            .extend(labels.into_iter().chain([(IDENTITY.into(), Identity::encode(spec))]));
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
                Source::Image { image, subpath } => {
                    Box::pin(self.copy_image(spec, image, subpath, path, !mount.read_only)).await?
                }
                Source::WorkerFolder(path) => path.clone(),
                Source::Sidecar { .. } => {
                    let remedy = "mount a folder of the worker";
                    return Err(BackendError::Unsupported { backend: "Docker", operation: "run sidecars", remedy });
                }
            };
            // With SELinux, `z` gives the content the label that containers may use.
            let mode = if mount.read_only { "ro,z" } else { "rw,z" };
            binds.push(format!("{}:{}:{mode}", std::path::absolute(source)?.display(), mount.path));
        }
        Ok(binds)
    }

    /// Creates a container from which an image's files can be read. It has the spec's id, so that a crash leaves only
    /// what any interrupted run leaves.
    pub(super) async fn create_unstarted(&self, spec: &ContainerSpec, image: String) -> Result<String, BackendError> {
        let body = ContainerCreateBody { entrypoint: Some(vec!["/none".into()]), ..Default::default() };
        self.create_labelled(spec, image, body).await
    }

    async fn copy_image(
        &self,
        spec: &ContainerSpec,
        image: &str,
        subpath: &str,
        root: PathBuf,
        is_writable: bool,
    ) -> Result<PathBuf, BackendError> {
        let client = self.engine.client().await?;
        let container = self.create_unstarted(spec, self.resolve(spec, image).await?).await?;
        let files = client.export_container(&container).map_err(failure).boxed();
        let unpacked = archive::unpack(&self.options.folder, files, root.clone(), is_writable).await;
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

fn confinement(limits: Limits, capabilities: Capabilities) -> HostConfig {
    HostConfig {
        cap_drop: Some(vec!["ALL".into()]),
        cap_add: (capabilities == Capabilities::Usual)
            .then(|| USUAL_CAPABILITIES.split(' ').map(String::from).collect()),
        security_opt: Some(vec!["no-new-privileges".into()]),
        sysctls: Some([("net.ipv4.ip_unprivileged_port_start".into(), "0".into())].into()),
        memory: Some(limits.memory_bytes as i64),
        memory_swap: Some(limits.memory_bytes as i64),
        // Its pages count as the container's memory, so it needs no lower limit.
        shm_size: Some(limits.memory_bytes as i64),
        cpu_period: Some(CPU_PERIOD_MICROS),
        cpu_quota: Some(cpu_quota_micros(limits)),
        pids_limit: Some(limits.processes.into()),
        ..Default::default()
    }
}

/// Docker's JSON log damages binary output, and a character at each 16 KiB of a line. Podman's is not JSON.
fn log_config(is_podman: bool) -> HostConfigLogConfig {
    let options = LOG_LIMITS.into_iter().chain((!is_podman).then_some(("compress", "false")));
    HostConfigLogConfig {
        typ: Some(if is_podman { "json-file" } else { "local" }.into()),
        config: Some(options.map(|(name, value)| (name.into(), value.into())).collect()),
    }
}

async fn open_to_all(path: PathBuf) -> std::io::Result<PathBuf> {
    fs::set_permissions(&path, Permissions::from_mode(0o777)).await.map(|()| path)
}
