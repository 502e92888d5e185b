//! The kinds of resources, such as rooms, queues and documents, that a request can name in its first protobuf field.

use conclave_proto::resource::{
    DocumentResource, EntryPath, FileResource, ParticipantPath, QueuePath, RoomKeyPath, RoomPath, SecretPath,
    parse_job, parse_stream,
};
use conclave_types::{
    DocumentPath, EntryKey, FilePath, JobId, ParticipantName, QueueName, RoomKeyNumber, RoomName, StreamPath,
};

use crate::faults::Fault;
use crate::scope::Resource;

/// The target of a request: a room, or a resource inside a room.
pub trait Target: Sized + Send + Sync {
    /// Splits a resource name into the room's name and the resource within that room.
    fn parse(name: &str) -> Result<(RoomName, Self), Fault>;

    /// Returns the resource that the request accesses. The caller's token must grant the method's scope (permission)
    /// for this resource.
    fn resource(&self) -> Resource<'_> {
        Resource::Room
    }
}

/// The room itself.
pub struct Room;

impl Target for Room {
    fn parse(name: &str) -> Result<(RoomName, Self), Fault> {
        Ok((name.parse::<RoomPath>()?.room, Room))
    }
}

impl Target for QueueName {
    fn parse(name: &str) -> Result<(RoomName, Self), Fault> {
        let QueuePath { room, queue } = name.parse()?;
        Ok((room, queue))
    }

    fn resource(&self) -> Resource<'_> {
        Resource::Queue(self)
    }
}

impl Target for DocumentPath {
    fn parse(name: &str) -> Result<(RoomName, Self), Fault> {
        let DocumentResource { room, path } = name.parse()?;
        Ok((room, path))
    }

    fn resource(&self) -> Resource<'_> {
        Resource::Document(self)
    }
}

impl Target for EntryKey {
    fn parse(name: &str) -> Result<(RoomName, Self), Fault> {
        let EntryPath { room, key } = name.parse()?;
        Ok((room, key))
    }

    fn resource(&self) -> Resource<'_> {
        Resource::Entry(self)
    }
}

impl Target for FilePath {
    fn parse(name: &str) -> Result<(RoomName, Self), Fault> {
        let FileResource { room, path } = name.parse()?;
        Ok((room, path))
    }

    fn resource(&self) -> Resource<'_> {
        Resource::File(self)
    }
}

/// The name of a secret. It has the same format as a key of the room's key-value state, but access to it needs
/// different permissions (scopes).
pub struct SecretName(pub EntryKey);

impl Target for SecretName {
    fn parse(name: &str) -> Result<(RoomName, Self), Fault> {
        let SecretPath { room, name } = name.parse()?;
        Ok((room, SecretName(name)))
    }

    fn resource(&self) -> Resource<'_> {
        Resource::Secret(&self.0)
    }
}

impl Target for RoomKeyNumber {
    fn parse(name: &str) -> Result<(RoomName, Self), Fault> {
        let RoomKeyPath { room, number } = name.parse()?;
        Ok((room, number))
    }
}

impl Target for ParticipantName {
    fn parse(name: &str) -> Result<(RoomName, Self), Fault> {
        let ParticipantPath { room, participant } = name.parse()?;
        Ok((room, participant))
    }
}

impl Target for StreamPath {
    fn parse(name: &str) -> Result<(RoomName, Self), Fault> {
        Ok(parse_stream(name)?)
    }

    fn resource(&self) -> Resource<'_> {
        Resource::Stream(self)
    }
}

impl Target for JobId {
    fn parse(name: &str) -> Result<(RoomName, Self), Fault> {
        Ok(parse_job(name)?)
    }

    fn resource(&self) -> Resource<'_> {
        Resource::Queue(&self.queue)
    }
}
