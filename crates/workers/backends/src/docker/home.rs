//! Makes the home folder of a container writable, although its root file system is not.
//!
//! The engine fills a new volume with the files that the image has in its place, and keeps their owners.

use std::collections::HashMap;
use std::io::Read;

use bollard::query_parameters::{ContainerArchiveInfoOptions, DownloadFromContainerOptions};
use futures::{StreamExt, TryStreamExt};
use parking_lot::Mutex;

use super::Docker;
use super::engine::failure;
use crate::error::or_gone;
use crate::validation::is_mount_path;
use crate::{BackendError, ContainerSpec, Mount, Source};

const MAX_REMEMBERED_HOMES: usize = 1_000;
const MAX_PASSWD_BYTES: usize = 1 << 20;
/// The bits of a mode in Go, as which the engines report it.
const FOLDER_OR_LINK: u32 = 1 << 31 | 1 << 27;
const OWNER_WRITES: u32 = 0o200;

/// The homes by the id of the image and the spec's own `HOME`.
pub type Homes = Mutex<HashMap<(String, Option<String>), Home>>;

#[derive(Clone)]
pub struct Home {
    path: String,
    /// `None` if the image has nothing there.
    mode: Option<u32>,
}

impl Docker {
    /// Adds `HOME` to the spec, and perhaps a mount for it. Returns the path if it needs a volume instead.
    pub(super) async fn add_home(&self, spec: &mut ContainerSpec, image: &str) -> Result<Option<String>, BackendError> {
        if spec.writable_root {
            return Ok(None);
        }
        let Home { mut path, mode } = Box::pin(self.find_home(spec, image)).await?;
        if !is_mount_path(&path) || mode.is_some_and(|mode| mode & FOLDER_OR_LINK == 0) {
            path = "/tmp".into();
        }
        spec.environment.entry("HOME".into()).or_insert_with(|| path.clone());
        let source = match mode {
            _ if spec.has_mount_at(&path) => return Ok(None),
            Some(mode) if mode & OWNER_WRITES != 0 => return Ok(Some(path)),
            // Red Hat's `/root` is such a folder, and root has no capability here to override that.
            Some(_) => Source::Image { image: spec.image.clone(), subpath: path.clone() },
            None => Source::Empty,
        };
        spec.mounts.push(Mount { path, read_only: false, source });
        Ok(None)
    }

    async fn find_home(&self, spec: &ContainerSpec, image: &str) -> Result<Home, BackendError> {
        let details = self.engine.get(&format!("/images/{image}/json")).await?;
        let given = spec.environment.get("HOME").cloned();
        let key = (details["Id"].to_string(), given.clone());
        if let Some(home) = self.homes.lock().get(&key) {
            return Ok(home.clone());
        }
        let variables = details["Config"]["Env"].as_array().into_iter().flatten();
        let of_image = variables.filter_map(|variable| variable.as_str()?.strip_prefix("HOME=")).next_back();
        let user = details["Config"]["User"].as_str().unwrap_or_default();
        let container = self.create_unstarted(spec, image.into()).await?;
        let home = Box::pin(self.read_home(&container, given.or(of_image.map(String::from)), user)).await;
        self.remove_container(&container).await?;
        let home = home?;
        let mut homes = self.homes.lock();
        if homes.len() >= MAX_REMEMBERED_HOMES {
            homes.clear();
        }
        homes.insert(key, home.clone());
        Ok(home)
    }

    async fn read_home(&self, container: &str, path: Option<String>, user: &str) -> Result<Home, BackendError> {
        let path = match path.filter(|path| !path.is_empty()) {
            Some(path) => path,
            None => home_in(&self.read_passwd(container).await?, user).unwrap_or_default().to_owned(),
        };
        if !is_mount_path(&path) {
            return Ok(Home { path, mode: None });
        }
        let options = Some(ContainerArchiveInfoOptions { path: path.clone() });
        match self.engine.client().await?.get_container_archive_info(container, options).await.map_err(failure) {
            // The path leads through a file.
            Err(BackendError::Failed(_)) => Ok(Home { path, mode: Some(0) }),
            found => Ok(Home { path, mode: or_gone(found)?.map(|found| found.file_mode) }),
        }
    }

    /// Returns nothing for an image without that file.
    async fn read_passwd(&self, container: &str) -> Result<String, BackendError> {
        let options = Some(DownloadFromContainerOptions { path: "/etc/passwd".into() });
        let mut chunks = self.engine.client().await?.download_from_container(container, options).boxed();
        let mut archive = Vec::new();
        while archive.len() < MAX_PASSWD_BYTES {
            match chunks.try_next().await.map_err(failure) {
                Ok(Some(chunk)) => archive.extend(chunk),
                Ok(None) | Err(BackendError::NotFound | BackendError::Failed(_)) => break,
                Err(error) => return Err(error),
            }
        }
        let mut text = Vec::new();
        if let Some(Ok(mut file)) = tar::Archive::new(&archive[..]).entries()?.next() {
            // A file beyond the limit counts as far as it was read.
            let _ = file.read_to_end(&mut text);
        }
        Ok(String::from_utf8_lossy(&text).into_owned())
    }
}

/// `user` is a name or a number, perhaps with a group. Nothing stands for root.
fn home_in<'a>(passwd: &'a str, user: &str) -> Option<&'a str> {
    let user = user.split(':').next().filter(|user| !user.is_empty()).unwrap_or("0");
    passwd.lines().find_map(|line| match Vec::from_iter(line.split(':'))[..] {
        [name, _, number, _, _, home, ..] if name == user || number == user => Some(home),
        _ => None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn home_is_found_by_name_or_number() {
        let passwd = "# note\nroot:x:0:0:root:/root:/bin/sh\nnode:x:1000:0::/home/node:/bin/sh";
        let homes = ["", "node", "1000:5", "7"].map(|user| home_in(passwd, user));
        assert_eq!(homes, [Some("/root"), Some("/home/node"), Some("/home/node"), None]);
    }
}
