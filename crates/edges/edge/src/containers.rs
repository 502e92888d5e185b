//! The streams of containers, which unary methods cannot carry. Their native service gives them to the other edges.

use bytes::Bytes;
use conclave_client::ClientError;
pub use conclave_network::Connection;
use conclave_proto::v1::{CreateRoomRequest, ErrorReason, GetRoomRequest, Room};
use futures::channel::mpsc;
use futures::future::BoxFuture;
use futures::stream::BoxStream;

use crate::{Actor, Caller};

/// The room whose files are the project's storage, which the containers of other rooms can mount.
pub const PROJECT_STORAGE: &str = "conclave-project-storage";

/// Returns the room [`PROJECT_STORAGE`], which its first use creates.
pub async fn project_storage(actor: &Actor) -> Result<Room, ClientError> {
    let name = format!("rooms/{PROJECT_STORAGE}");
    let get = || Box::pin(actor.call(GetRoomRequest { name: name.clone(), ..Default::default() }));
    match get().await {
        Err(error) if error.reason == Some(ErrorReason::RoomNotFound) => {}
        found => return Ok(found?.room.unwrap_or_default()),
    }
    match Box::pin(actor.call(CreateRoomRequest { name: name.clone(), ..Default::default() })).await {
        Err(error) if error.reason != Some(ErrorReason::RoomExists) => Err(error),
        _ => Ok(get().await?.room.unwrap_or_default()),
    }
}

/// Opens streams to the container with the resource name `name`.
pub trait ContainerStreams: Send + Sync {
    /// Fails with `CONTAINERS_UNSUPPORTED` if the cluster runs no containers.
    fn require_backend(&self) -> Result<(), ClientError>;

    /// Checks the caller's room and its scope `manage=containers`. The stream ends with the caller's credential.
    fn attach(&self, caller: Caller, name: String, target: Target) -> BoxFuture<'_, Result<Attachment, ClientError>>;

    /// Opens a TCP connection, and checks no permission. Fails with `CONTAINER_UNREACHABLE` while nothing listens.
    fn connect(&self, project: &str, name: &str, port: u16) -> BoxFuture<'_, Result<Box<dyn Connection>, ClientError>>;
}

/// The part of a container that a stream leads to.
#[derive(Debug, Clone)]
pub enum Target {
    Log {
        follow: bool,
        tail: Option<u32>,
    },
    /// A further program, with the width and height of its terminal.
    Exec {
        command: Vec<String>,
        terminal: Option<(u16, u16)>,
    },
    Port(u16),
}

/// An open stream.
pub struct Attachment {
    /// Delivered only while `output` is polled. Dropping the sender ends the input.
    pub input: mpsc::Sender<Input>,
    pub output: BoxStream<'static, Result<Output, ClientError>>,
}

#[derive(Debug)]
pub enum Input {
    Bytes(Bytes),
    Resize {
        width: u16,
        height: u16,
    },
    /// Ends the bytes of the input.
    End,
    /// Kills the program of [`Target::Exec`] with its children.
    Kill,
}

#[derive(Debug)]
pub enum Output {
    Bytes(Bytes),
    StandardError(Bytes),
    Exit(i32),
}
