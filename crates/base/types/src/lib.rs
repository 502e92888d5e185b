//! Basic types shared by all crates: ids, names, positions and limits.
//!
//! This crate has no clock, randomness, async runtime, serialisation or I/O. Its values are validated once, when they
//! are parsed, and are valid from then on. Start with [`ids`].

pub mod clock;
pub mod document;
pub mod file;
pub mod ids;
pub mod job;
pub mod level;
pub mod limits;
pub mod mail;
pub mod markup;
pub mod names;
pub mod position;
pub mod selector;
pub mod system;
pub mod text;
pub mod trash;

pub use clock::Clock;
pub use document::{AddedClocks, Clocks, DocumentNumber, Fit, RequiredClock, UpdateClocks, YjsClient};
pub use file::ContentId;
pub use ids::{
    AttachmentNumber, ClusterUuid, DeliveryId, Epoch, Generation, GroupId, NodeUuid, ReplicaId, RoomKeyNumber,
    RoomNumber, RoomUid, SessionId, ShardId, Slot,
};
pub use job::{JobAttempt, JobId};
pub use level::{FeatureLevel, OldPeer};
pub use names::{
    DocumentPath, EntryKey, FilePath, KeyPrefix, NameError, ParticipantName, ProjectId, QueueName, RoomName, StreamPath,
};
pub use position::{Revision, Sequence, Timestamp};
pub use selector::KeySelector;
pub use trash::TrashId;
