//! Describes a container to run. It cannot express privileges, devices or the host's network.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

use crate::Limits;

/// The caller's notes on a container. Keys are short words such as `room` or `started-by`; values are any text.
pub type Labels = BTreeMap<String, String>;

#[derive(Clone, Default)]
pub struct ContainerSpec {
    /// Unique in the cluster: 1 to 48 of `a-z`, `0-9` and inner `-`. Of two runs with one id, only one succeeds.
    pub id: String,
    /// Containers of one project share images. Any text.
    pub project: String,
    pub labels: Labels,
    pub image: String,
    /// The [owner](crate::ImageScope::owner) whose images the container may use beside those of its project.
    pub image_owner: String,
    pub credentials: Vec<Credential>,
    /// Program and arguments, which replace the image's entry point. If empty, the image decides.
    pub command: Vec<String>,
    pub working_dir: Option<String>,
    pub environment: BTreeMap<String, String>,
    pub mounts: Vec<Mount>,
    /// `/tmp`, `/dev/shm` and `$HOME` are writable in any case.
    pub writable_root: bool,
    /// Replaces the limits of the back end.
    pub limits: Option<Limits>,
    /// Time from SIGTERM to SIGKILL; by default 5 s.
    pub stop_time: Option<Duration>,
    /// The containers of a project that have the same group reach each other. Any text.
    pub group: String,
    /// The DNS label by which the container's group finds it.
    pub host_name: Option<String>,
    /// True if that label leads here only after [`Backend::announce`](crate::Backend::announce).
    pub defers_host_name: bool,
}

impl ContainerSpec {
    pub(crate) fn mounts_tmp(&self) -> bool {
        self.mounts.iter().any(|mount| Path::new(&mount.path) == Path::new("/tmp"))
    }

    /// True if the path is `/tmp`, or lies in a mount.
    pub(crate) fn has_mount_at(&self, path: &str) -> bool {
        let path = Path::new(path);
        path == Path::new("/tmp") || self.mounts.iter().any(|mount| path.starts_with(&mount.path))
    }
}

/// Login at a registry.
#[derive(Clone, Default)]
pub struct Credential {
    /// Host and optional port. If empty, the login is for the registry of the image.
    pub registry: String,
    pub username: String,
    pub password: String,
}

#[derive(Clone)]
pub struct Mount {
    /// Absolute path in the container.
    pub path: String,
    pub read_only: bool,
    pub source: Source,
}

#[derive(Clone)]
pub enum Source {
    /// An empty folder that lives as long as the container.
    Empty,
    /// A file with this content.
    File(Vec<u8>),
    /// A folder of another image. An empty `subpath` is its root.
    Image { image: String, subpath: String },
    /// A folder that the worker made and keeps in step; never a path from a tenant. Only without
    /// [`Backend::has_sidecars`](crate::Backend::has_sidecars).
    WorkerFolder(PathBuf),
    /// A folder that `conclave` keeps in step from a sidecar, which sees it at [`Source::SIDECAR_FOLDER`].
    Sidecar {
        /// The arguments of the tools `fill` and `follow` that select the files.
        arguments: Vec<String>,
        environment: BTreeMap<String, String>,
    },
}

impl Source {
    pub const SIDECAR_FOLDER: &str = "/files";
    /// Time that a sidecar has for the last files, after the program's time to stop.
    pub const SAVE_TIME: Duration = Duration::from_secs(300);
    /// Sidecars, too, see a [`Source::File`] that is mounted here.
    pub const GATEWAY_CA: &str = "/etc/conclave/ca.crt";
}
