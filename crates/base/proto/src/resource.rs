//! Parses and formats resource names: rooms, the resources inside a room, and subscription targets.

use std::fmt;
use std::str::FromStr;

use conclave_types::{
    DocumentPath, EntryKey, FilePath, JobId, NameError, ParticipantName, QueueName, RoomKeyNumber, RoomName, StreamPath,
};

/// `rooms/{room}`.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct RoomPath {
    pub room: RoomName,
}

/// `rooms/{room}/queues/{queue}`.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct QueuePath {
    pub room: RoomName,
    pub queue: QueueName,
}

/// Parsed resource name of a document: `rooms/{room}/documents/{path}`. The path may contain slashes.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct DocumentResource {
    pub room: RoomName,
    pub path: DocumentPath,
}

/// Parsed resource name of an entry in a room's key-value state: `rooms/{room}/state/{key}`. The key may contain
/// slashes.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct EntryPath {
    pub room: RoomName,
    pub key: EntryKey,
}

/// Parsed resource name of a file: `rooms/{room}/files/{path}`. The path may contain slashes.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct FileResource {
    pub room: RoomName,
    pub path: FilePath,
}

/// Parsed resource name of a secret: `rooms/{room}/secrets/{secret}`. The secret's name may contain slashes.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct SecretPath {
    pub room: RoomName,
    pub name: EntryKey,
}

/// `rooms/{room}/keys/{number}`.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct RoomKeyPath {
    pub room: RoomName,
    pub number: RoomKeyNumber,
}

/// `rooms/{room}/participants/{participant}`.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ParticipantPath {
    pub room: RoomName,
    pub participant: ParticipantName,
}

/// A resource that a session can subscribe to.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum SubscribedResource {
    /// `rooms/{room}`.
    Room(RoomName),
    /// `rooms/{room}/messages`.
    Messages(RoomName),
    /// `rooms/{room}/ephemeral`.
    Ephemeral(RoomName),
    /// `rooms/{room}/participants`.
    Participants(RoomName),
    /// `rooms/{room}/state`.
    State(RoomName),
    /// `rooms/{room}/documents/{path}`.
    Document(RoomName, DocumentPath),
    /// `rooms/{room}/queues/{queue}`.
    Queue(RoomName, QueueName),
    Stream(RoomName, StreamPath),
    Job(RoomName, JobId),
}

/// Error for an invalid resource name.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ResourceError {
    #[error("resource must be written as {expected}")]
    Form { expected: &'static str },
    #[error(transparent)]
    Name(#[from] NameError),
}

const ROOM_FORM: &str = "rooms/{room}";
const QUEUE_FORM: &str = "rooms/{room}/queues/{queue}";
const DOCUMENT_FORM: &str = "rooms/{room}/documents/{path}";
const ENTRY_FORM: &str = "rooms/{room}/state/{key}";
const FILE_FORM: &str = "rooms/{room}/files/{path}";
const SECRET_FORM: &str = "rooms/{room}/secrets/{secret}";
const ROOM_KEY_FORM: &str = "rooms/{room}/keys/{number}";
const PARTICIPANT_FORM: &str = "rooms/{room}/participants/{participant}";
const SUBSCRIBED_FORM: &str = "rooms/{room}, alone or followed by /messages, /ephemeral, /participants, /state, \
     /documents/{path}, /streams/{path}, /jobs/{job} or /queues/{queue}";

/// Returns the room part of a resource name, which is all that routing needs.
pub fn parse_room_from_resource_name(resource: &str) -> Result<RoomName, ResourceError> {
    Ok(split_room_from_resource_name(resource, "rooms/{room} or a resource of a room")?.0)
}

pub fn parse_stream(name: &str) -> Result<(RoomName, StreamPath), ResourceError> {
    let (room, path) = split_room_and_child_name(name, "streams/", "rooms/{room}/streams/{path}")?;
    Ok((room, path.parse()?))
}

pub fn parse_job(name: &str) -> Result<(RoomName, JobId), ResourceError> {
    let (room, job) = split_room_and_child_name(name, "jobs/", "rooms/{room}/jobs/{job}")?;
    Ok((room, job.parse()?))
}

pub fn parse_pool(name: &str) -> Result<QueueName, ResourceError> {
    Ok(name.strip_prefix("pools/").ok_or(ResourceError::Form { expected: "pools/{queue}" })?.parse()?)
}

impl FromStr for RoomPath {
    type Err = ResourceError;

    fn from_str(text: &str) -> Result<Self, ResourceError> {
        match split_room_from_resource_name(text, ROOM_FORM)? {
            (room, None) => Ok(RoomPath { room }),
            (_, Some(_)) => Err(ResourceError::Form { expected: ROOM_FORM }),
        }
    }
}

impl FromStr for QueuePath {
    type Err = ResourceError;

    fn from_str(text: &str) -> Result<Self, ResourceError> {
        let (room, queue) = split_room_and_child_name(text, "queues/", QUEUE_FORM)?;
        Ok(QueuePath { room, queue: queue.parse()? })
    }
}

impl FromStr for DocumentResource {
    type Err = ResourceError;

    fn from_str(text: &str) -> Result<Self, ResourceError> {
        let (room, path) = split_room_and_child_name(text, "documents/", DOCUMENT_FORM)?;
        Ok(DocumentResource { room, path: path.parse()? })
    }
}

impl FromStr for EntryPath {
    type Err = ResourceError;

    fn from_str(text: &str) -> Result<Self, ResourceError> {
        let (room, key) = split_room_and_child_name(text, "state/", ENTRY_FORM)?;
        Ok(EntryPath { room, key: key.parse()? })
    }
}

impl FromStr for FileResource {
    type Err = ResourceError;

    fn from_str(text: &str) -> Result<Self, ResourceError> {
        let (room, path) = split_room_and_child_name(text, "files/", FILE_FORM)?;
        Ok(FileResource { room, path: path.parse()? })
    }
}

impl FromStr for SecretPath {
    type Err = ResourceError;

    fn from_str(text: &str) -> Result<Self, ResourceError> {
        let (room, name) = split_room_and_child_name(text, "secrets/", SECRET_FORM)?;
        Ok(SecretPath { room, name: name.parse().map_err(|error| NameError { field: "secret", ..error })? })
    }
}

impl FromStr for RoomKeyPath {
    type Err = ResourceError;

    fn from_str(text: &str) -> Result<Self, ResourceError> {
        let (room, digits) = split_room_and_child_name(text, "keys/", ROOM_KEY_FORM)?;
        // Require that the number formats back to the same digits. This rejects a sign and leading zeros, so each key
        // has only one name.
        let number = digits.parse().ok().filter(|number: &u32| number.to_string() == digits);
        Ok(RoomKeyPath { room, number: RoomKeyNumber(number.ok_or(ResourceError::Form { expected: ROOM_KEY_FORM })?) })
    }
}

impl FromStr for ParticipantPath {
    type Err = ResourceError;

    fn from_str(text: &str) -> Result<Self, ResourceError> {
        let (room, participant) = split_room_and_child_name(text, "participants/", PARTICIPANT_FORM)?;
        Ok(ParticipantPath { room, participant: participant.parse()? })
    }
}

impl FromStr for SubscribedResource {
    type Err = ResourceError;

    fn from_str(text: &str) -> Result<Self, ResourceError> {
        let (room, rest) = split_room_from_resource_name(text, SUBSCRIBED_FORM)?;
        match rest {
            None => Ok(SubscribedResource::Room(room)),
            Some("messages") => Ok(SubscribedResource::Messages(room)),
            Some("ephemeral") => Ok(SubscribedResource::Ephemeral(room)),
            Some("participants") => Ok(SubscribedResource::Participants(room)),
            Some("state") => Ok(SubscribedResource::State(room)),
            Some(rest) => match rest.split_once('/') {
                Some(("documents", path)) => Ok(SubscribedResource::Document(room, path.parse()?)),
                Some(("queues", queue)) => Ok(SubscribedResource::Queue(room, queue.parse()?)),
                Some(("streams", path)) => Ok(SubscribedResource::Stream(room, path.parse()?)),
                Some(("jobs", job)) => Ok(SubscribedResource::Job(room, job.parse()?)),
                _ => Err(ResourceError::Form { expected: SUBSCRIBED_FORM }),
            },
        }
    }
}

impl SubscribedResource {
    /// Returns the room that the resource belongs to.
    pub fn room(&self) -> &RoomName {
        match self {
            SubscribedResource::Room(room)
            | SubscribedResource::Messages(room)
            | SubscribedResource::Ephemeral(room)
            | SubscribedResource::Participants(room)
            | SubscribedResource::State(room)
            | SubscribedResource::Document(room, _)
            | SubscribedResource::Stream(room, _)
            | SubscribedResource::Job(room, _)
            | SubscribedResource::Queue(room, _) => room,
        }
    }
}

/// Splits a resource name into its room and the name that follows `collection`. For example, with the collection
/// `queues/`, the name `rooms/lab/queues/jobs` gives `lab` and `jobs`.
fn split_room_and_child_name<'a>(
    text: &'a str,
    collection: &str,
    expected: &'static str,
) -> Result<(RoomName, &'a str), ResourceError> {
    let (room, rest) = split_room_from_resource_name(text, expected)?;
    let child = rest.and_then(|rest| rest.strip_prefix(collection)).ok_or(ResourceError::Form { expected })?;
    Ok((room, child))
}

fn split_room_from_resource_name<'a>(
    text: &'a str,
    expected: &'static str,
) -> Result<(RoomName, Option<&'a str>), ResourceError> {
    let path = text.strip_prefix("rooms/").ok_or(ResourceError::Form { expected })?;
    let (room, rest) = match path.split_once('/') {
        Some((room, rest)) => (room, Some(rest)),
        None => (path, None),
    };
    Ok((room.parse()?, rest))
}

impl fmt::Display for RoomPath {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "rooms/{}", self.room)
    }
}

impl fmt::Display for QueuePath {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "rooms/{}/queues/{}", self.room, self.queue)
    }
}

impl fmt::Display for DocumentResource {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "rooms/{}/documents/{}", self.room, self.path)
    }
}

impl fmt::Display for EntryPath {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "rooms/{}/state/{}", self.room, self.key)
    }
}

impl fmt::Display for FileResource {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "rooms/{}/files/{}", self.room, self.path)
    }
}

impl fmt::Display for SecretPath {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "rooms/{}/secrets/{}", self.room, self.name)
    }
}

impl fmt::Display for RoomKeyPath {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "rooms/{}/keys/{}", self.room, self.number.0)
    }
}

impl fmt::Display for ParticipantPath {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "rooms/{}/participants/{}", self.room, self.participant)
    }
}

impl fmt::Display for SubscribedResource {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            SubscribedResource::Room(room) => write!(f, "rooms/{room}"),
            SubscribedResource::Messages(room) => write!(f, "rooms/{room}/messages"),
            SubscribedResource::Ephemeral(room) => write!(f, "rooms/{room}/ephemeral"),
            SubscribedResource::Participants(room) => write!(f, "rooms/{room}/participants"),
            SubscribedResource::State(room) => write!(f, "rooms/{room}/state"),
            SubscribedResource::Document(room, path) => write!(f, "rooms/{room}/documents/{path}"),
            SubscribedResource::Stream(room, path) => write!(f, "rooms/{room}/streams/{path}"),
            SubscribedResource::Job(room, job) => write!(f, "rooms/{room}/jobs/{job}"),
            SubscribedResource::Queue(room, queue) => write!(f, "rooms/{room}/queues/{queue}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn queue_path_round_trips_through_text(room in "[a-z0-9]{1,63}", queue in "[a-zA-Zäß ]{1,64}") {
            let path = QueuePath { room: room.parse().expect("a room"), queue: queue.parse().expect("a queue") };
            prop_assert_eq!(path.to_string().parse(), Ok(path.clone()));
            prop_assert_eq!(parse_room_from_resource_name(&path.to_string()), Ok(path.room));
        }

        #[test]
        fn document_and_participant_paths_round_trip_through_text(
            room in "[a-z0-9]{1,63}",
            path in "[a-zA-Zäß ]{1,30}(/[a-z ]{1,30}){0,4}",
            participant in "[a-zA-Zäß# ]{1,64}",
        ) {
            let room: RoomName = room.parse().expect("a room");
            let document = DocumentResource { room: room.clone(), path: path.parse().expect("a path") };
            prop_assert_eq!(document.to_string().parse(), Ok(document.clone()));
            prop_assert_eq!(parse_room_from_resource_name(&document.to_string()), Ok(room.clone()));
            let subscribed = SubscribedResource::Document(document.room.clone(), document.path.clone());
            prop_assert_eq!(document.to_string().parse(), Ok(subscribed));
            let participant = participant.parse().expect("a participant");
            let participant = ParticipantPath { room: room.clone(), participant };
            prop_assert_eq!(participant.to_string().parse(), Ok(participant.clone()));
            prop_assert_eq!(parse_room_from_resource_name(&participant.to_string()), Ok(room));
        }

        #[test]
        fn entry_path_round_trips_through_text(room in "[a-z0-9]{1,63}", key in "(state/)?[a-zä/.* ]{1,40}") {
            let path = EntryPath { room: room.parse().expect("a room"), key: key.parse().expect("a key") };
            prop_assert_eq!(path.to_string(), format!("rooms/{room}/state/{key}"));
            prop_assert_eq!(path.to_string().parse(), Ok(path.clone()));
            prop_assert_eq!(parse_room_from_resource_name(&path.to_string()), Ok(path.room));
        }

        #[test]
        fn subscribed_resource_round_trips_through_text(rest in "(/(messages|ephemeral|participants|state|documents/[a-z/.]{1,9}))?") {
            let text = format!("rooms/a{rest}");
            if let Ok(subscribed) = text.parse::<SubscribedResource>() {
                prop_assert_eq!(subscribed.to_string(), text.clone());
                prop_assert_eq!(Ok(subscribed.room().clone()), parse_room_from_resource_name(&text));
            } else {
                prop_assert!(rest.starts_with("/documents/"), "{text}");
            }
        }

        #[test]
        fn parsing_arbitrary_text_fails_or_round_trips(text: String) {
            if let Ok(path) = text.parse::<QueuePath>() {
                prop_assert_eq!(path.to_string(), text.clone());
            }
            if let Ok(path) = text.parse::<RoomPath>() {
                prop_assert_eq!(path.to_string(), text);
            }
        }
    }

    #[test]
    fn malformed_resource_path_and_invalid_name_in_it_give_different_errors() {
        for form in ["", "rooms", "room/a", "queues/a", "/rooms/a"] {
            assert!(matches!(form.parse::<RoomPath>(), Err(ResourceError::Form { .. })), "{form}");
        }
        for form in ["rooms/a", "rooms/a/", "rooms/a/documents/b", "rooms/a/queues"] {
            assert!(matches!(form.parse::<QueuePath>(), Err(ResourceError::Form { .. })), "{form}");
        }
        assert!(matches!("rooms/a/queues/b".parse::<RoomPath>(), Err(ResourceError::Form { .. })));
        assert!(matches!("rooms/A".parse::<RoomPath>(), Err(ResourceError::Name(_))));
        assert!(matches!("rooms/".parse::<RoomPath>(), Err(ResourceError::Name(_))));
        assert!(matches!("rooms/a/queues/b/c".parse::<QueuePath>(), Err(ResourceError::Name(_))));
        for name in ["rooms/a/documents/", "rooms/a/documents//b", "rooms/a/documents/b/", "rooms/a/documents/b/../c"] {
            assert!(matches!(name.parse::<DocumentResource>(), Err(ResourceError::Name(_))), "{name}");
            assert!(matches!(name.parse::<SubscribedResource>(), Err(ResourceError::Name(_))), "{name}");
        }
        for form in ["rooms/a", "rooms/a/documents", "rooms/a/queues/b"] {
            assert!(matches!(form.parse::<DocumentResource>(), Err(ResourceError::Form { .. })), "{form}");
        }
        for form in ["", "rooms", "rooms/a/", "rooms/a/messages/", "rooms/a/queues", "rooms/a/participants/b"] {
            assert!(matches!(form.parse::<SubscribedResource>(), Err(ResourceError::Form { .. })), "{form}");
        }
        for name in ["rooms/a/queues/", "rooms/a/queues/b/c"] {
            assert!(matches!(name.parse::<SubscribedResource>(), Err(ResourceError::Name(_))), "{name}");
        }
        assert!(matches!("rooms/a/participants/b/c".parse::<ParticipantPath>(), Err(ResourceError::Name(_))));
    }

    #[test]
    fn entry_path_of_the_wrong_form_or_with_an_invalid_key_is_refused() {
        for form in ["rooms/a", "rooms/a/state", "rooms/a/states/b", "rooms/a/documents/b"] {
            assert_eq!(form.parse::<EntryPath>(), Err(ResourceError::Form { expected: ENTRY_FORM }), "{form}");
        }
        for key in ["", "a\nb", &"x".repeat(513)] {
            let refused = format!("rooms/a/state/{key}").parse::<EntryPath>();
            assert!(matches!(refused, Err(ResourceError::Name(NameError { field: "key", .. }))), "{refused:?}");
        }
    }

    #[test]
    fn secret_and_room_key_paths_round_trip_and_other_forms_are_refused() {
        let (secret, key) = ("rooms/a/secrets/db/password", "rooms/a/keys/17");
        assert_eq!(secret.parse::<SecretPath>().expect("a secret").to_string(), secret);
        assert_eq!(key.parse::<RoomKeyPath>().expect("a key").to_string(), key);
        assert_eq!("rooms/a/state/b".parse::<SecretPath>(), Err(ResourceError::Form { expected: SECRET_FORM }));
        let unnamed = "rooms/a/secrets/".parse::<SecretPath>();
        assert!(matches!(unnamed, Err(ResourceError::Name(NameError { field: "secret", .. }))), "{unnamed:?}");
        for number in ["", "x", "-1", "+1", "01", "1/2", "4294967296"] {
            let refused = format!("rooms/a/keys/{number}").parse::<RoomKeyPath>();
            assert_eq!(refused, Err(ResourceError::Form { expected: ROOM_KEY_FORM }), "{number}");
        }
    }

    #[test]
    fn state_subscription_resource_with_a_key_is_refused() {
        assert_eq!("rooms/a/state".parse(), Ok(SubscribedResource::State("a".parse().expect("a room"))));
        for form in ["rooms/a/state/", "rooms/a/state/b"] {
            assert!(matches!(form.parse::<SubscribedResource>(), Err(ResourceError::Form { .. })), "{form}");
        }
    }
}
