//! The connection to the engine, and the meaning of its errors.

use std::path::Path;
use std::time::Duration;

pub use bollard::Docker as Client;
use bollard::errors::Error;
use bytes::Bytes;
use http_body_util::{BodyExt, Empty};
use hyper_util::rt::TokioIo;
use serde_json::Value;
use tokio::net::UnixStream;
use tokio::sync::OnceCell;

use crate::BackendError;

pub const CALL_TIMEOUT: Duration = Duration::from_secs(60);
/// Podman sends the headers of a stream only with its first element, and a container may be silent for long.
const STREAM_TIMEOUT: Duration = Duration::from_secs(30 * 24 * 3600);

pub struct Engine {
    socket: String,
    client: OnceCell<Client>,
    is_podman: OnceCell<bool>,
}

impl Engine {
    pub fn new(socket: &Path) -> Self {
        Self { socket: socket.display().to_string(), client: OnceCell::new(), is_podman: OnceCell::new() }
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

    pub async fn is_podman(&self) -> Result<bool, BackendError> {
        let ask = || Box::pin(async { Ok(self.get("/version").await?["Components"].to_string().contains("Podman")) });
        self.is_podman.get_or_try_init(ask).await.copied()
    }

    /// Reads plain JSON. The client's types refuse a whole list if one container has a state that only Podman knows.
    pub async fn get(&self, path: &str) -> Result<Value, BackendError> {
        self.get_whole_path(format!("/v{}{path}", self.client().await?.client_version())).await
    }

    /// Reads from Podman's own API.
    pub async fn get_from_podman(&self, path: &str) -> Result<Value, BackendError> {
        self.get_whole_path(format!("/v4.0.0/libpod{path}")).await
    }

    async fn get_whole_path(&self, path: String) -> Result<Value, BackendError> {
        let answer = tokio::time::timeout(CALL_TIMEOUT, Box::pin(self.exchange(path))).await;
        match answer.unwrap_or_else(|late| Err(late.into())).map_err(|error| BackendError::unavailable(&*error))? {
            (200, value) => Ok(value),
            (status_code, value) => {
                let message = value["message"].as_str().unwrap_or_default().to_owned();
                Err(failure(Error::DockerResponseServerError { status_code, message }))
            }
        }
    }

    async fn exchange(&self, path: String) -> Result<(u16, Value), Box<dyn std::error::Error + Send + Sync>> {
        let socket = TokioIo::new(UnixStream::connect(&self.socket).await?);
        let (mut sender, connection) = hyper::client::conn::http1::handshake(socket).await?;
        let request = http::Request::get(path).header("host", "engine").body(Empty::<Bytes>::new())?;
        let answer = async move {
            let (head, body) = sender.send_request(request).await?.into_parts();
            Ok((head.status.as_u16(), serde_json::from_slice(&body.collect().await?.to_bytes())?))
        };
        tokio::join!(answer, connection).0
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
            BackendError::Failed(reason_in(&message))
        }
        error => BackendError::unavailable(&error),
    }
}

/// Podman 5 answers a failed push with a line of the progress stream, which is JSON, as the whole body.
fn reason_in(message: &str) -> String {
    let line: Value = serde_json::from_str(message).unwrap_or_default();
    line["errorDetail"]["message"].as_str().unwrap_or(message).trim().to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reason_is_taken_from_a_progress_line_and_other_text_stays() {
        assert_eq!(reason_in("{\"errorDetail\":{\"message\":\"denied\"},\"error\":\"denied\"}\n"), "denied");
        assert_eq!(reason_in("no such image\n"), "no such image");
        assert_eq!(reason_in("404"), "404");
    }
}
