//! Parses an `ArchiveRecord`. A setting that is absent gets its default.

use std::str::FromStr;

use bytes::Bytes;
use conclave_proto::time::{ms_of_duration, timestamp_from_protobuf};
use conclave_proto::v1::archive_record::Kind;
use conclave_proto::v1::{self, dead_letter, failed_delivery, queue_settings};
use conclave_proto::wire::Malformed;
use conclave_room::archive::{Archived, ArchivedMessage, ArchivedMessageId, ArchivedQueue, RoomSettings};
use conclave_room::read::{ItemStatus, ItemView};
use conclave_room::{
    Conclusion, DeadLetter, DeadLetterReason, EncryptedSecret, Entry, Failure, FailureKind, File, FileAttributes,
    FileContent, FileLimits, Home, MessageRetention, Overflow, QueueSettings, QueueState, SecretDescription,
    StateLimits, Stream, VersionView,
};
use conclave_types::file::FILE_PART_BYTES;
use conclave_types::{JobAttempt, Revision, Timestamp};
use prost::Message;

use super::jobs;

/// Start of the year 10000, which the API's JSON cannot express.
const END_OF_TIME: Timestamp = Timestamp(253_402_300_800_000);

pub(super) type Parsed<T> = Result<T, Malformed>;

pub fn parse(record: v1::ArchiveRecord) -> Parsed<Archived> {
    let owner = &record.name;
    Ok(match record.kind {
        Some(Kind::Room(room)) => Archived::Room(Box::new(room_settings(room))),
        Some(Kind::Entry(stored)) => Archived::Entry(name(&stored.key)?, entry(stored)?),
        Some(Kind::Message(message)) => Archived::Message(ArchivedMessage {
            revision: Revision(message.revision),
            time: time(message.time)?,
            sender: name(&message.sender)?,
            message: message.content.unwrap_or_default().encode_to_vec().into(),
        }),
        Some(Kind::Queue(queue)) => {
            let settings = queue_settings(&queue.settings.unwrap_or_default(), &queue.pinned_settings)?;
            Archived::Queue(
                name(owner)?,
                ArchivedQueue { settings, create_time: time(queue.create_time)?, automatic: queue.automatic },
            )
        }
        Some(Kind::Item(stored)) => Archived::Item(name(owner)?, Box::new(item(stored)?)),
        Some(Kind::MessageId(v1::ArchivedMessageId { id, item, expire_time })) => {
            Archived::MessageId(name(owner)?, ArchivedMessageId { id, item, forget_at: time(expire_time)? })
        }
        Some(Kind::Version(stored)) => Archived::Version(name(owner)?, version(stored)?),
        Some(Kind::Document(document)) => Archived::Document {
            path: name(owner)?,
            create_time: time(document.create_time)?,
            update_time: time(document.update_time)?,
        },
        Some(Kind::File(stored)) => {
            Archived::File(name(owner)?, Box::new(file(stored.file.unwrap_or_default(), &stored.upload)?), stored.data)
        }
        Some(Kind::Secret(secret)) => {
            let description = SecretDescription {
                version: Revision(secret.version),
                update_time: time(secret.update_time)?,
                updated_by: name(&secret.updated_by)?,
            };
            Archived::Secret(name(owner)?, description, EncryptedSecret(secret.value))
        }
        Some(Kind::Job(stored)) => {
            Archived::Job(name(&stored.id)?, Box::new(jobs::parse_job(stored, record.job_flow)?))
        }
        Some(Kind::JobStep(stored)) => jobs::parse_step(name(owner)?, stored)?,
        Some(Kind::JobSignals(stored)) => jobs::parse_signals(name(owner)?, stored)?,
        Some(Kind::JobResult(v1::ArchivedJobResult { step, result })) => {
            Archived::JobResult(name(owner)?, step, result.unwrap_or_default().encode_to_vec().into())
        }
        Some(Kind::Stream(stored)) => Archived::Stream(name(&stored.path)?, stream(stored)?),
        Some(Kind::StreamData(data)) => Archived::StreamData(name(owner)?, data),
        Some(Kind::Update(_) | Kind::Content(_)) | None => return Err(Malformed("its kind is unknown")),
    })
}

fn room_settings(archived: v1::ArchivedRoom) -> RoomSettings {
    let or = |value: u64, default: u64| if value == 0 { default } else { value };
    let room = archived.room.unwrap_or_default();
    let retention = room.message_retention.unwrap_or_default();
    let state = archived.state_limits.unwrap_or_default();
    let files = archived.file_limits.unwrap_or_default();
    let (ranges, _) = archived.skipped_revisions.as_chunks::<2>();
    RoomSettings {
        revision: Revision(room.revision),
        skipped: ranges.iter().map(|[start, end]| Revision(*start)..Revision(*end)).collect(),
        metadata: room.metadata,
        annotations: room.annotations,
        retention: MessageRetention {
            max_messages: or(retention.max_messages, MessageRetention::default().max_messages),
            max_bytes: or(retention.max_bytes, MessageRetention::default().max_bytes),
            max_age_ms: ms(retention.max_age),
        },
        state_limits: StateLimits {
            max_entries: or(state.max_entries, StateLimits::default().max_entries),
            max_bytes: or(state.max_bytes, StateLimits::default().max_bytes),
            max_changes: or(state.max_changes, StateLimits::default().max_changes),
            max_change_bytes: or(state.max_change_bytes, StateLimits::default().max_change_bytes),
        },
        file_limits: FileLimits {
            max_files: or(files.max_files, FileLimits::default().max_files),
            max_embedded_bytes: or(files.max_embedded_bytes, FileLimits::default().max_embedded_bytes),
            max_object_bytes: or(files.max_object_bytes, FileLimits::default().max_object_bytes),
            download_grace_ms: or(ms(files.download_grace).unwrap_or(0), FileLimits::default().download_grace_ms),
        },
        trimmed_messages: archived.trimmed_messages,
        last_key: archived.last_key,
        trimmed_to: Revision(archived.trimmed_revision),
    }
}

fn entry(entry: v1::Entry) -> Parsed<Entry> {
    Ok(Entry {
        value: entry.value,
        headers: entry.headers,
        revision: Revision(entry.revision),
        create_revision: Revision(entry.create_revision),
        version: entry.version,
        writer: name(&entry.writer)?,
        update_time: time(entry.update_time)?,
        expire_time: optional_time(entry.expire_time)?,
    })
}

fn queue_settings(settings: &v1::QueueSettings, pinned: &[String]) -> Parsed<QueueSettings> {
    let default = QueueSettings::default();
    Ok(QueueSettings {
        state: match settings.state() {
            queue_settings::State::Active | queue_settings::State::Unspecified => QueueState::Active,
            queue_settings::State::Paused => QueueState::Paused,
            queue_settings::State::Closed => QueueState::Closed,
        },
        lease_ms: ms(settings.lease).unwrap_or(default.lease_ms),
        max_attempts: settings.max_attempts.unwrap_or(default.max_attempts),
        backoff_ms: ms(settings.backoff).unwrap_or(default.backoff_ms),
        max_backoff_ms: ms(settings.max_backoff).unwrap_or(default.max_backoff_ms),
        origins: conclave_room::RetryOrigins::pinning(pinned),
        deduplication_window_ms: ms(settings.deduplication_window).unwrap_or(default.deduplication_window_ms),
        max_items: settings.max_items.unwrap_or(default.max_items),
        max_bytes: settings.max_bytes(),
        overflow: match settings.overflow() {
            queue_settings::Overflow::Reject | queue_settings::Overflow::Unspecified => Overflow::Reject,
            queue_settings::Overflow::DropOldest => Overflow::DropOldest,
        },
        retention_ms: ms(settings.retention).filter(|ms| *ms > 0),
        max_in_flight: settings.max_in_flight.unwrap_or(default.max_in_flight),
        max_in_flight_per_consumer: settings.max_in_flight_per_consumer(),
        dead_letter_queue: optional_name(settings.dead_letter_queue())?,
    })
}

fn item(item: v1::QueueItem) -> Parsed<ItemView> {
    // Only a commit binds files to an item, and a replica below feature level 5 would drop the field.
    let content = v1::NewItem { files: Vec::new(), ..item.content.unwrap_or_default() };
    Ok(ItemView {
        number: item.item,
        place: ItemStatus::Ready,
        item: content.encode_to_vec().into(),
        sender: name(&item.sender)?,
        send_time: time(item.send_time)?,
        revision: Revision(item.revision),
        priority: content.priority.try_into().map_err(|_| Malformed("its priority is too high"))?,
        group: group(content.group).filter(|_| item.dead_letter.is_none()),
        expires: optional_time(item.expire_time)?,
        attempts: item.attempts,
        uncounted: item.uncounted_attempts,
        origin: optional_name(&item.origin_room_uid)?,
        due: optional_time(item.ready_time)?,
        held: None,
        dead: item.dead_letter.map(dead_letter).transpose()?,
    })
}

fn stream(stream: v1::Stream) -> Parsed<Stream> {
    let attempt = |writer: v1::JobAttempt| name(&writer.job).map(|job| JobAttempt { job, number: writer.attempt });
    Ok(Stream {
        conclusion: match stream.state() {
            v1::StreamState::Open => None,
            v1::StreamState::Complete => Some(Conclusion::Complete),
            v1::StreamState::Failed => Some(Conclusion::Failed(stream.error)),
            v1::StreamState::Cancelled => Some(Conclusion::Cancelled),
            v1::StreamState::Unspecified => return Err(Malformed("its state is unknown")),
        },
        content_type: stream.content_type,
        content: Revision(0),
        start: stream.start_offset,
        end: stream.end_offset,
        writer: stream.writer.map(attempt).transpose()?,
        ttl_ms: ms(stream.ttl),
        create_time: time(stream.create_time)?,
        update_time: time(stream.update_time)?,
        timer: None,
        shift: None,
    })
}

fn dead_letter(dead: v1::DeadLetter) -> Parsed<DeadLetter> {
    let failure = |failure: v1::FailedDelivery| {
        let kind = match failure.kind() {
            failed_delivery::Kind::LeaseEnded | failed_delivery::Kind::Unspecified => FailureKind::LeaseEnded,
            failed_delivery::Kind::Nacked => FailureKind::Nacked,
            failed_delivery::Kind::Rejected => FailureKind::Rejected,
        };
        let v1::FailedDelivery { attempt, consumer, reason, .. } = failure;
        Ok(Failure { attempt, consumer, time: time(failure.time)?, kind, reason })
    };
    Ok(DeadLetter {
        queue: name(&dead.queue)?,
        item: dead.item,
        time: time(dead.time)?,
        reason: match dead.reason() {
            dead_letter::Reason::TooManyAttempts | dead_letter::Reason::Unspecified => {
                DeadLetterReason::TooManyAttempts
            }
            dead_letter::Reason::Rejected => DeadLetterReason::Rejected,
        },
        attempts: dead.attempts,
        group: group(dead.group),
        failures: dead.failures.into_iter().map(failure).collect::<Parsed<_>>()?,
    })
}

fn version(version: v1::DocumentVersion) -> Parsed<VersionView> {
    Ok(VersionView {
        version: Revision(version.version),
        create_time: time(version.create_time)?,
        change_time: time(version.change_time)?,
        author: optional_name(&version.author)?,
        label: version.label,
        automatic: version.automatic,
        bytes: version.size_bytes,
        updates: 0,
    })
}

fn file(file: v1::File, upload: &str) -> Parsed<File> {
    let id = optional_name(upload)?.unwrap_or_default();
    Ok(File {
        content: FileContent {
            id,
            home: Home::Embedded,
            part_bytes: FILE_PART_BYTES,
            size_bytes: file.size_bytes,
            crc32c: file.crc32c,
        },
        attributes: FileAttributes { content_type: file.content_type, metadata: file.metadata },
        sha256: file.sha256,
        revision: Revision(file.revision),
        writer: name(&file.writer)?,
        create_time: time(file.create_time)?,
        update_time: time(file.update_time)?,
    })
}

pub(super) fn name<T: FromStr>(text: &str) -> Parsed<T> {
    text.parse().map_err(|_| Malformed("one of its names is not allowed"))
}

pub(super) fn optional_name<T: FromStr>(text: &str) -> Parsed<Option<T>> {
    (!text.is_empty()).then(|| name(text)).transpose()
}

fn time(time: Option<prost_types::Timestamp>) -> Parsed<Timestamp> {
    let time = time.as_ref().and_then(timestamp_from_protobuf).filter(|time| *time < END_OF_TIME);
    time.ok_or(Malformed("one of its times is missing, or not within the years 1970 to 9999"))
}

pub(super) fn optional_time(given: Option<prost_types::Timestamp>) -> Parsed<Option<Timestamp>> {
    given.map(|_| time(given)).transpose()
}

pub(super) fn ms(duration: Option<prost_types::Duration>) -> Option<u64> {
    ms_of_duration(&duration?)
}

fn group(group: String) -> Option<Bytes> {
    (!group.is_empty()).then(|| group.into())
}
