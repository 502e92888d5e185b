//! Converts archived records to and from `ArchiveRecord`, their form in archives and in the log.
//!
//! Invariant: a record that was parsed once can be written and parsed again. Parsing therefore checks no limit that a
//! later version could change; the leader does that.

mod jobs;
mod parse;

use bytes::Bytes;
use conclave_proto::time::{duration_of_ms, timestamp};
use conclave_proto::v1::archive_record::Kind;
use conclave_proto::v1::{self, queue_settings};
use conclave_proto::wire::Malformed;
use conclave_room::archive::{Archived, RoomSettings};
use conclave_room::{File, Overflow, QueueSettings, QueueState, VersionView};
use conclave_types::{ContentId, FilePath, RoomUid};
use prost::Message;

pub use parse::parse;

use crate::{entries, files, items, output};

/// Fails only if a stored item or message is damaged.
pub fn record(room: RoomUid, archived: Archived) -> Result<v1::ArchiveRecord, Malformed> {
    let job_flow = if let Archived::Job(_, job) = &archived { jobs::flow(&job.flow) } else { None };
    let (name, kind) = match archived {
        Archived::Room(settings) => (String::new(), Kind::Room(room_settings(*settings))),
        Archived::Entry(key, entry) => (String::new(), Kind::Entry(entries::entry(&key, entry))),
        Archived::Message(message) => {
            let content =
                v1::NewMessage::decode(message.message).map_err(|_| Malformed("a stored message is not readable"))?;
            let message = v1::ArchivedMessage {
                content: Some(content),
                revision: message.revision.0,
                time: Some(timestamp(message.time)),
                sender: message.sender.to_string(),
            };
            (String::new(), Kind::Message(message))
        }
        Archived::Queue(name, queue) => {
            let queue = v1::ArchivedQueue {
                settings: Some(queue_settings(&queue.settings)),
                create_time: Some(timestamp(queue.create_time)),
                automatic: queue.automatic,
                pinned_settings: queue.settings.origins.pinned_names(),
            };
            (name.to_string(), Kind::Queue(queue))
        }
        Archived::Item(queue, item) => (queue.to_string(), Kind::Item(items::queue_item_to_wire(*item)?)),
        Archived::MessageId(queue, id) => {
            let id = v1::ArchivedMessageId { id: id.id, item: id.item, expire_time: Some(timestamp(id.forget_at)) };
            (queue.to_string(), Kind::MessageId(id))
        }
        Archived::Version(path, view) => (path.to_string(), Kind::Version(version(&view))),
        Archived::Document { path, create_time, update_time } => {
            let document = v1::ArchivedDocument {
                create_time: Some(timestamp(create_time)),
                update_time: Some(timestamp(update_time)),
            };
            (path.to_string(), Kind::Document(document))
        }
        Archived::File(path, stored, data) => (path.to_string(), Kind::File(file(room, &path, *stored, data))),
        Archived::Job(id, job) => (String::new(), Kind::Job(output::job(&id, *job)?)),
        Archived::JobStep(id, name, step, value) => (id.to_string(), Kind::JobStep(output::step(name, *step, value)?)),
        Archived::JobSignals(id, name, signals) => (id.to_string(), Kind::JobSignals(jobs::signals(name, signals)?)),
        Archived::JobResult(id, step, result) => {
            (id.to_string(), Kind::JobResult(v1::ArchivedJobResult { step, result: Some(output::value(result)?) }))
        }
        Archived::Stream(path, stream) => (String::new(), Kind::Stream(output::stream(&path, stream))),
        Archived::StreamData(path, data) => (path.to_string(), Kind::StreamData(data)),
        Archived::Secret(name, description, value) => {
            let secret = v1::ArchivedSecret {
                value: value.0,
                version: description.version.0,
                update_time: Some(timestamp(description.update_time)),
                updated_by: description.updated_by.to_string(),
            };
            (name.to_string(), Kind::Secret(secret))
        }
    };
    Ok(v1::ArchiveRecord { name, kind: Some(kind), job_flow })
}

fn version(view: &VersionView) -> v1::DocumentVersion {
    v1::DocumentVersion {
        version: view.version.0,
        create_time: Some(timestamp(view.create_time)),
        change_time: Some(timestamp(view.change_time)),
        author: view.author.as_ref().map(ToString::to_string).unwrap_or_default(),
        label: view.label.clone(),
        automatic: view.automatic,
        size_bytes: view.bytes,
    }
}

fn queue_settings(settings: &QueueSettings) -> v1::QueueSettings {
    let state = match settings.state {
        QueueState::Active => queue_settings::State::Active,
        QueueState::Paused => queue_settings::State::Paused,
        QueueState::Closed => queue_settings::State::Closed,
    };
    let overflow = match settings.overflow {
        Overflow::Reject => queue_settings::Overflow::Reject,
        Overflow::DropOldest => queue_settings::Overflow::DropOldest,
    };
    v1::QueueSettings {
        state: Some(state.into()),
        lease: Some(duration_of_ms(settings.lease_ms)),
        max_attempts: Some(settings.max_attempts),
        backoff: Some(duration_of_ms(settings.backoff_ms)),
        max_backoff: Some(duration_of_ms(settings.max_backoff_ms)),
        deduplication_window: Some(duration_of_ms(settings.deduplication_window_ms)),
        max_items: Some(settings.max_items),
        max_bytes: Some(settings.max_bytes),
        overflow: Some(overflow.into()),
        retention: settings.retention_ms.map(duration_of_ms),
        max_in_flight: Some(settings.max_in_flight),
        max_in_flight_per_consumer: Some(settings.max_in_flight_per_consumer),
        dead_letter_queue: settings.dead_letter_queue.as_ref().map(ToString::to_string),
    }
}

fn room_settings(settings: RoomSettings) -> v1::ArchivedRoom {
    let retention = v1::MessageRetention {
        max_messages: settings.retention.max_messages,
        max_bytes: settings.retention.max_bytes,
        max_age: settings.retention.max_age_ms.map(duration_of_ms),
    };
    let room = v1::Room {
        metadata: settings.metadata,
        annotations: settings.annotations,
        revision: settings.revision.0,
        message_retention: Some(retention),
        ..Default::default()
    };
    v1::ArchivedRoom {
        room: Some(room),
        state_limits: Some(entries::limits(settings.state_limits)),
        file_limits: Some(files::limits(settings.file_limits)),
        trimmed_messages: settings.trimmed_messages,
        last_key: settings.last_key,
        trimmed_revision: settings.trimmed_to.0,
        skipped_revisions: settings.skipped.iter().flat_map(|range| [range.start.0, range.end.0]).collect(),
    }
}

fn file(room: RoomUid, path: &FilePath, file: File, data: Bytes) -> v1::ArchivedFile {
    let upload = if file.content.id == ContentId(0) { String::new() } else { file.content.id.to_string() };
    let file = v1::File { path: String::new(), etag: String::new(), object: None, ..files::file(room, path, file) };
    v1::ArchivedFile { file: Some(file), data, upload }
}
