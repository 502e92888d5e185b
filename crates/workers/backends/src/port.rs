//! The port that both back ends implement.
//!
//! All state is in the engine, so a new worker finds what an earlier one started. A back end sees only the containers
//! of its cluster. It checks no permissions: the caller compares the project and labels of a container first.

use std::path::Path;
use std::time::{Duration, SystemTime};

use async_trait::async_trait;
use bytes::Bytes;
use futures::TryStreamExt;
use futures::channel::mpsc;
use futures::stream::BoxStream;
use tokio::io::{AsyncRead, AsyncWrite};

use crate::{BackendError, ContainerSpec, Credential, Labels};

/// Bytes in pieces of any size, which may split lines and characters. An error is the last element.
pub type Chunks = BoxStream<'static, Result<Bytes, BackendError>>;

#[async_trait]
pub trait Backend: Images + Send + Sync + 'static {
    /// True if room files are mounted as `Source::Sidecar`, false if as `Source::WorkerFolder`.
    fn has_sidecars(&self) -> bool;

    /// Pulls the image if necessary, and returns once the container has started. The engine never restarts it.
    ///
    /// A failed run removes its container. An interrupted one may leave it in [`State::Created`].
    async fn run(&self, spec: ContainerSpec) -> Result<Container, BackendError>;

    /// Lets a deferred host name lead to the container. Does nothing if it has none, or has ended.
    async fn announce(&self, id: &str) -> Result<(), BackendError>;

    /// Lists the containers, also ended ones, that have all the labels, ordered by id.
    async fn list(&self, labels: &Labels) -> Result<Vec<Container>, BackendError>;

    async fn inspect(&self, id: &str) -> Result<Container, BackendError>;

    /// Waits until the container has ended, and returns its exit code.
    async fn wait(&self, id: &str) -> Result<i32, BackendError>;

    /// Returns standard output and standard error together. The engine keeps only the last megabytes.
    async fn logs(&self, id: &str, logs: Logs) -> Result<Chunks, BackendError>;

    async fn exec(&self, id: &str, exec: Exec) -> Result<Process, BackendError>;

    /// Returns once the container has ended. Its log and exit code stay. Succeeds if it had ended before.
    async fn stop(&self, id: &str, stop: Stop) -> Result<(), BackendError>;

    /// Kills the container if it runs, and frees its id. Succeeds if it does not exist.
    async fn remove(&self, id: &str) -> Result<(), BackendError>;

    /// Opens a TCP connection to a port on the container's own address.
    async fn connect(&self, id: &str, port: u16) -> Result<Box<dyn Connection>, BackendError>;

    /// Removes the containers, the images and the network of a deleted project.
    async fn remove_project(&self, project: &str) -> Result<(), BackendError>;

    /// Lets the container's sidecars bring their folders in step now.
    async fn sync_sidecars(&self, _id: &str) -> Result<(), BackendError> {
        Ok(())
    }

    /// Frees the address ranges of the projects without running containers, and renews the packet filter of the others.
    async fn tidy_networks(&self) -> Result<(), BackendError> {
        Ok(())
    }

    /// Runs a tool of the [toolbox](crate::toolbox) in a container of its own, and returns its output at its end.
    async fn run_tool(&self, _tool: Tool<'_>) -> Result<String, BackendError> {
        Err(BackendError::Failed("only a Docker engine runs tools".into()))
    }
}

#[derive(Clone, Copy)]
pub enum Tool<'a> {
    /// Works on the files of all users in `folder`, for the process that owns `sockets`. Has no network.
    Files { folder: &'a Path, sockets: &'a Path },
    /// Connects to `host:port` as a container of the project would.
    Reach { project: &'a str, address: &'a str },
    /// Installs a [`PacketFilter`](crate::PacketFilter), given as JSON, in the machine's network.
    Filter { rules: &'a str },
}

/// The images of each project. Kubernetes keeps none, and refuses to list or change them.
///
/// Long operations return their progress as text. They have succeeded when it ends without an error.
#[async_trait]
pub trait Images {
    /// Lists the images, ordered by id.
    async fn list_images(&self, scope: &ImageScope) -> Result<Vec<Image>, BackendError>;

    async fn pull_image(
        &self,
        scope: &ImageScope,
        tag: &str,
        credentials: &[Credential],
    ) -> Result<Chunks, BackendError>;

    async fn build_image(&self, scope: &ImageScope, build: Build) -> Result<Chunks, BackendError>;

    /// Returns an archive in the format of `docker save`, and no progress.
    async fn save_image(&self, scope: &ImageScope, tag: &str) -> Result<Chunks, BackendError>;

    async fn load_image(&self, scope: &ImageScope, archive: Chunks) -> Result<Chunks, BackendError>;

    async fn push_image(
        &self,
        scope: &ImageScope,
        tag: &str,
        credentials: &[Credential],
    ) -> Result<Chunks, BackendError>;

    /// Deletes a tag, or all tags of the image with this id.
    async fn delete_image(&self, scope: &ImageScope, image: &str) -> Result<(), BackendError>;

    /// Deletes all images of the scope's owner, and none of its project.
    async fn delete_own_images(&self, _scope: &ImageScope) -> Result<(), BackendError> {
        Ok(())
    }

    /// Lets the next use of an image look its tag up again, if the image came from a registry.
    async fn outdate_image(&self, _scope: &ImageScope, _image: &str) -> Result<(), BackendError> {
        Ok(())
    }

    /// Returns the id of the image that a container would get now, unless only a start can tell. May pull it.
    async fn image_id(
        &self,
        scope: &ImageScope,
        image: &str,
        credentials: &[Credential],
    ) -> Result<Option<String>, BackendError>;
}

/// The images that a caller sees: first those that its project shares, then those of one owner within the project.
#[derive(Clone, Debug, Default)]
pub struct ImageScope {
    pub project: String,
    /// Any text. An empty one owns no images.
    pub owner: String,
    /// True if the caller builds, loads, pushes and deletes the project's images; otherwise only the owner's.
    pub shares: bool,
}

impl ImageScope {
    pub fn of_project(project: &str) -> Self {
        Self { project: project.into(), owner: String::new(), shares: true }
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Container {
    pub id: String,
    pub project: String,
    pub labels: Labels,
    /// The image as the spec named it.
    pub image: String,
    pub state: State,
    pub create_time: SystemTime,
    pub stop_time: Duration,
    /// See [`Images::image_id`].
    pub image_id: Option<String>,
    pub exit_reason: Option<String>,
    /// The reason why a sidecar did not save the last files.
    pub lost_files: Option<String>,
}

pub(crate) const OUT_OF_MEMORY: &str = "the container ran out of memory: raise its memory_mib";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum State {
    Created,
    Running,
    Exited { code: i32, time: SystemTime },
}

#[derive(Clone, Copy, Debug, Default)]
pub struct Logs {
    /// Goes on until the container ends.
    pub follow: bool,
    /// Starts this many lines before the end.
    pub tail: Option<u32>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stop {
    /// SIGTERM, and SIGKILL after the container's time to stop.
    Gracefully,
    /// SIGKILL. Kubernetes grants the grace period even so.
    Now,
}

impl Stop {
    pub const GRACE: Duration = Duration::from_secs(5);
}

#[derive(Clone, Debug, Default)]
pub struct Exec {
    /// Program and arguments. If empty, `sh`.
    pub command: Vec<String>,
    /// With a terminal, all output is standard output.
    pub terminal: Option<TerminalSize>,
    /// A unique word by which [`kill`](crate::kill()) finds the program.
    pub mark: Option<String>,
}

impl Exec {
    pub(crate) fn of(words: &[&str]) -> Exec {
        Exec { command: words.iter().map(|word| word.to_string()).collect(), ..Exec::default() }
    }

    pub(crate) fn command_or_shell(&self) -> Vec<String> {
        if self.command.is_empty() { vec!["sh".into()] } else { self.command.clone() }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TerminalSize {
    pub width: u16,
    pub height: u16,
}

/// A program started by [`Backend::exec`]. Dropping it closes the program's input, but does not kill it.
pub struct Process {
    /// Delivered only while `output` is polled. Dropping the sender ends the program's input.
    pub input: mpsc::Sender<Input>,
    /// Ends with [`ExecOutput::Exit`] or an error.
    pub output: BoxStream<'static, Result<ExecOutput, BackendError>>,
}

impl Process {
    /// Discards the output, and returns the exit code.
    pub(crate) async fn finish(mut self) -> Result<i32, BackendError> {
        while let Some(output) = self.output.try_next().await? {
            if let ExecOutput::Exit(code) = output {
                return Ok(code);
            }
        }
        Err(BackendError::NotRunning)
    }
}

#[derive(Clone, Debug)]
pub enum Input {
    Bytes(Bytes),
    Resize(TerminalSize),
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ExecOutput {
    Stdout(Bytes),
    Stderr(Bytes),
    Exit(i32),
}

pub trait Connection: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> Connection for T {}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Image {
    pub id: String,
    pub tags: Vec<String>,
    pub size_bytes: u64,
    pub labels: Labels,
}

pub struct Build {
    pub tag: String,
    /// An uncompressed tar archive.
    pub context: Chunks,
    /// The text of the Dockerfile.
    pub dockerfile: String,
    pub credentials: Vec<Credential>,
}
