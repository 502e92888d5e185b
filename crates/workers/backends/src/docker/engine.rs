//! The connection to the engine, and the meaning of its errors.

use std::path::Path;
use std::time::Duration;

pub use bollard::Docker as Client;
use bollard::errors::Error;
use tokio::sync::OnceCell;

use crate::BackendError;

const CALL_TIMEOUT: Duration = Duration::from_secs(60);
/// Podman sends the headers of a stream only with its first element, and a container may be silent for long.
const STREAM_TIMEOUT: Duration = Duration::from_secs(30 * 24 * 3600);

pub struct Engine {
    socket: String,
    client: OnceCell<Client>,
}

impl Engine {
    pub fn new(socket: &Path) -> Self {
        Self { socket: socket.display().to_string(), client: OnceCell::new() }
    }

    /// Agrees on a version of the API at the first success. Each call opens its own connection.
    pub async fn client(&self) -> Result<&Client, BackendError> {
        let connect = || {
            Box::pin(async {
                let client =
                    Client::connect_with_unix(&self.socket, CALL_TIMEOUT.as_secs(), bollard::API_DEFAULT_VERSION)?;
                client.negotiate_version().await
            })
        };
        let away = |error| BackendError::Unavailable(format!("{error}; start Docker or Podman at {}", self.socket));
        self.client.get_or_try_init(connect).await.map_err(away)
    }
}

pub fn patient(client: &Client) -> Client {
    client.clone().with_timeout(STREAM_TIMEOUT)
}

/// Podman answers 500 for most failures, so the text decides.
pub fn failure(error: Error) -> BackendError {
    match error {
        Error::DockerResponseServerError { status_code, message } => {
            let says = |text| message.contains(text);
            if says("is already in use") {
                BackendError::Exists
            } else if status_code == 404 || says("no such container") || says("has already been removed") {
                BackendError::NotFound
            } else {
                BackendError::Failed(message)
            }
        }
        error => verbatim(error),
    }
}

/// Keeps the engine's words, for calls that are not about a container.
pub fn verbatim(error: Error) -> BackendError {
    match error {
        Error::DockerResponseServerError { message, .. } | Error::DockerStreamError { error: message } => {
            BackendError::Failed(message.trim().to_owned())
        }
        error => BackendError::unavailable(&error),
    }
}
