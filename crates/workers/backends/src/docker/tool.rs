//! Runs a tool of the [`toolbox`] in an empty image. The engine removes its container when it ends.

use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::{fs, io};

use bollard::models::{ContainerCreateBody, HostConfig};
use bollard::query_parameters::{AttachContainerOptions, CreateContainerOptions, CreateImageOptions};
use futures::{StreamExt, TryStreamExt};

use super::engine::{patient, verbatim};
use super::network::Network;
use super::{Docker, lock};
use crate::{BackendError, Tool, toolbox};

const EMPTY_IMAGE: &str = "conclave.invalid/empty:1";
const MAX_OUTPUT_BYTES: usize = 4 << 10;

impl Docker {
    pub(super) async fn tool_output(&self, tool: Tool<'_>, network: Option<&Network>) -> Result<String, BackendError> {
        let preparing = lock(&self.locks(), "toolbox").await?;
        let parent = std::path::absolute(self.options.folder.join("toolbox"))?;
        let installed = tokio::task::spawn_blocking(move || install(&parent)).await.map_err(io::Error::from)??;
        Box::pin(self.import_empty_image()).await?;
        let body = describe(tool, network, &installed);
        let client = patient(self.engine.client().await?);
        let name = format!("conclave-tool-{}", uuid::Uuid::new_v4().simple());
        let options = CreateContainerOptions { name: Some(name.clone()), ..Default::default() };
        Box::pin(client.create_container(Some(options), body)).await.map_err(verbatim)?;
        let options = AttachContainerOptions { stream: true, stdout: true, stderr: true, ..Default::default() };
        let mut output = Box::pin(client.attach_container(&name, Some(options))).await.map_err(verbatim)?.output;
        client.start_container(&name, None).await.map_err(verbatim)?;
        drop(preparing);
        let mut text = Vec::new();
        while let Some(Ok(piece)) = output.next().await {
            text.extend(piece.into_bytes());
            text.truncate(MAX_OUTPUT_BYTES);
        }
        Ok(String::from_utf8_lossy(&text).trim().to_owned())
    }

    async fn import_empty_image(&self) -> Result<(), BackendError> {
        if self.engine.get(&format!("/images/{EMPTY_IMAGE}/json")).await.is_ok() {
            return Ok(());
        }
        let options =
            CreateImageOptions { from_src: Some("-".into()), repo: Some(EMPTY_IMAGE.into()), ..Default::default() };
        let archive = bollard::body_full(tar::Builder::new(Vec::new()).into_inner()?.into());
        let steps = self.engine.client().await?.create_image(Some(options), Some(archive), None);
        steps.try_collect::<Vec<_>>().await.map(drop).map_err(verbatim)
    }
}

fn describe(tool: Tool<'_>, network: Option<&Network>, installed: &Path) -> ContainerCreateBody {
    let mut host = HostConfig {
        auto_remove: Some(true),
        binds: Some(vec![format!("{}:{}:ro", installed.display(), toolbox::FOLDER)]),
        cap_drop: Some(vec!["ALL".into()]),
        extra_hosts: network.map(|network| vec![network.gateway_host()]),
        network_mode: Some(network.map_or("none", |network| &network.name).into()),
        readonly_rootfs: Some(true),
        security_opt: Some(vec!["no-new-privileges".into(), "label=disable".into()]),
        ..Default::default()
    };
    let command = match tool {
        Tool::Files { folder, sockets } => {
            host.binds.get_or_insert_default().push(format!("{0}:{0}", folder.display()));
            host.cap_add = Some(vec!["DAC_OVERRIDE".into(), "FOWNER".into(), "LEASE".into()]);
            host.userns_mode = Some("host".into());
            toolbox::command(&["files", &sockets.to_string_lossy()])
        }
        Tool::Reach { address, .. } => toolbox::command(&["reach", address]),
        Tool::Filter { rules } => {
            host.cap_add = Some(vec!["NET_ADMIN".into()]);
            host.network_mode = Some("host".into());
            host.userns_mode = Some("host".into());
            toolbox::command(&["filter", rules])
        }
    };
    let image = Some(EMPTY_IMAGE.into());
    ContainerCreateBody { image, entrypoint: Some(command), host_config: Some(host), ..Default::default() }
}

/// Returns the toolbox of this build. It replaces those of other builds, whose running tools keep their files open.
fn install(parent: &Path) -> io::Result<PathBuf> {
    let program = fs::metadata(toolbox::PROGRAM)?;
    let folder = parent.join(format!("{}-{}", program.size(), program.mtime()));
    if !folder.exists() {
        let _ = fs::remove_dir_all(parent);
        let draft = parent.join("draft");
        fs::create_dir_all(&draft)?;
        fs::set_permissions(&draft, fs::Permissions::from_mode(0o755))?;
        toolbox::install(&draft)?;
        fs::read_dir(&draft)?.try_for_each(|entry| fs::File::open(entry?.path())?.sync_all())?;
        fs::rename(draft, &folder)?;
    }
    Ok(folder)
}
