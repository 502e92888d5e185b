//! Lets a process that is not root work on the files of containers, which any user can own with any mode.
//!
//! The *helper* is `conclave container-tool files` in a container that sees only `containers.folder`. It talks to its
//! process through a folder with two sockets, and ends when that process loses its lock on the folder.
//!
//! | socket | served by | carries |
//! | --- | --- | --- |
//! | [`API`] | the process | the helper's calls to the gateway |
//! | [`TASKS`] | the helper | lines of JSON: a [`Task`], again for each repetition, and an [`Answer`] to each |

use std::fs::File;
use std::io::{self, BufRead, BufReader, Write};
use std::os::fd::AsRawFd;
use std::os::unix::net::UnixStream;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use conclave_backends::{Backend, Tool};
use conclave_client::ClientError;
use conclave_edge::{Edge, to_json};
use conclave_proto::v1::ErrorReason;
use serde::{Deserialize, Serialize};
use tokio::net::UnixListener;
use tokio::runtime::Handle;
use tokio::sync::Mutex;
use tokio::task::JoinSet;
use tokio::time::timeout;
use tokio_util::task::AbortOnDropHandle;
use uuid::Uuid;

use super::{SyncPass, SyncedFolder, create_private};
use crate::error::failure;

pub const API: &str = "api";
pub const TASKS: &str = "tasks";
const POLL: Duration = Duration::from_millis(20);
const START_TIMEOUT: Duration = Duration::from_secs(120);

#[derive(Serialize, Deserialize)]
pub enum Task {
    Sync { token: String, folder: SyncedFolder },
    Remove(PathBuf),
}

pub type Answer = Result<(), Failure>;

#[derive(Serialize, Deserialize)]
pub struct Failure {
    code: i32,
    reason: Option<i32>,
    message: String,
}

pub(crate) struct Helper {
    edge: Edge,
    backend: Arc<dyn Backend>,
    root: PathBuf,
    /// The locked folder of the sockets, and the task that serves [`API`].
    running: Mutex<Option<(File, AbortOnDropHandle<String>)>>,
}

impl Helper {
    /// Starts the container only for the first task, and again after its end.
    pub fn new(edge: Edge, backend: Arc<dyn Backend>, root: PathBuf) -> Arc<Helper> {
        Arc::new(Helper { edge, backend, root, running: Mutex::default() })
    }

    pub fn open(self: &Arc<Self>, task: Task) -> SyncPass {
        let helper = self.clone();
        let mut kept = None;
        let mut ask = move || -> io::Result<Answer> {
            let mut stream = kept.take().map_or_else(|| Handle::current().block_on(helper.connect()), Ok)?;
            stream.write_all(&[to_json(&task), b"\n".to_vec()].concat())?;
            let mut line = String::new();
            BufReader::new(&stream).read_line(&mut line)?;
            let answer = serde_json::from_str(&line)?;
            kept = Some(stream);
            Ok(answer)
        };
        // Callers keep a container's files after an error with this reason.
        let away = |error| {
            failure(
                ErrorReason::EngineUnavailable,
                &format!("the helper for the files of containers has ended: {error}"),
            )
        };
        Box::new(move || ask().map_err(away)?.map_err(ClientError::from))
    }

    async fn connect(&self) -> io::Result<UnixStream> {
        let mut running = self.running.lock().await;
        if let Some(Ok(stream)) = running.as_ref().map(|(sockets, _)| UnixStream::connect(socket(sockets, TASKS))) {
            return Ok(stream);
        }
        let (sockets, task) = running.insert(self.start()?);
        let started = async {
            loop {
                if let Ok(output) = timeout(POLL, &mut *task).await {
                    return Err(io::Error::other(output?));
                }
                if let Ok(stream) = UnixStream::connect(socket(sockets, TASKS)) {
                    return Ok(stream);
                }
            }
        };
        timeout(START_TIMEOUT, started).await?
    }

    fn start(&self) -> io::Result<(File, AbortOnDropHandle<String>)> {
        let path = self.root.join("helpers").join(Uuid::new_v4().to_string());
        create_private(&path)?;
        let sockets = File::open(&path)?;
        sockets.lock()?;
        let relaying = relay(UnixListener::bind(socket(&sockets, API))?, self.edge.clone());
        let (backend, root) = (self.backend.clone(), self.root.clone());
        let task = tokio::spawn(async move {
            let output = tokio::select! {
                output = backend.run_tool(Tool::Files { folder: &root, sockets: &path }) => output,
                Err(error) = relaying => Err(error.into()),
            };
            let _ = std::fs::remove_dir_all(path);
            output.unwrap_or_else(|error| error.to_string())
        });
        Ok((sockets, AbortOnDropHandle::new(task)))
    }
}

/// A socket's path has at most 108 bytes, so it starts at the open folder.
fn socket(folder: &File, name: &str) -> String {
    format!("/proc/self/fd/{}/{name}", folder.as_raw_fd())
}

async fn relay(listener: UnixListener, edge: Edge) -> io::Result<()> {
    let mut connections = JoinSet::new();
    loop {
        let (mut helper, _) = listener.accept().await?;
        let mut gateway = edge.dial().await?;
        while connections.try_join_next().is_some() {}
        connections.spawn(async move { tokio::io::copy_bidirectional(&mut helper, &mut gateway).await });
    }
}

impl From<ClientError> for Failure {
    fn from(error: ClientError) -> Failure {
        Failure { code: error.code.into(), reason: error.reason.map(i32::from), message: error.message }
    }
}

impl From<Failure> for ClientError {
    fn from(Failure { code, reason, message }: Failure) -> ClientError {
        ClientError {
            reason: reason.and_then(|reason| reason.try_into().ok()),
            ..tonic::Status::new(code.into(), message).into()
        }
    }
}
