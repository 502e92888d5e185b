//! Applies an operation only if the record that it changes is still as the client has read it.
//!
//! An etag is a digest of the record's relevant fields, so nothing is stored for it. Replicas compare it while they
//! apply the log, so a released digest must never change.

use std::fmt;

use conclave_types::{DocumentNumber, Timestamp};

use crate::codec::Writer;
use crate::document::Document;
use crate::queue::Queue;
use crate::state::State;
use crate::transaction::{Apply, ApplyError, Target};
use crate::{
    Conclusion, DocumentView, FileLimits, FilesHeader, Job, Operation, Outcome, OutputRefusal, QueueSettings, Refusal,
    Retries, StateLimits, Stream, TableError,
};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Etag(pub u64);

/// Needs feature level 5. A retry is recognised as one of `operation`, and so gets the first outcome.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Conditional {
    pub etag: Etag,
    pub operation: Box<Operation>,
}

impl Apply for Conditional {
    fn target(&self) -> Target<'_> {
        self.operation.target()
    }

    fn payload_bytes(&self) -> usize {
        self.operation.payload_bytes()
    }

    fn apply(self, state: &mut State<'_>) -> Result<Outcome, ApplyError> {
        if present_etag(state, &self.operation)? != self.etag {
            return Err(Refusal::EtagMismatch.into());
        }
        Operation::apply(*self.operation, state)
    }
}

/// Returns the etag of the record that `operation` changes. A missing record is refused as by the operation itself.
fn present_etag(state: &mut State<'_>, operation: &Operation) -> Result<Etag, ApplyError> {
    let unfit = || TableError("a condition is on an operation that the leader must refuse".to_owned());
    let room = operation.room().ok_or_else(unfit)?;
    state.active_room(room)?.ok_or(Refusal::RoomNotFound)?;
    Ok(match operation {
        Operation::ConfigureQueue(update) => Queue::find(state, room, &update.queue)?.header.settings.etag(),
        Operation::DeleteQueue(delete) => Queue::find(state, room, &delete.queue)?.header.settings.etag(),
        Operation::PurgeItems(purge) => Queue::find(state, room, &purge.queue)?.header.settings.etag(),
        Operation::UpdateStateLimits(_) => state.state_header(room)?.limits.etag(),
        Operation::UpdateFileLimits(_) => FilesHeader::load(&state.overlay, &state.keys, room)?.limits.etag(),
        Operation::DeleteStream(delete) => {
            Stream::find(state, room, &delete.path)?.ok_or(OutputRefusal::StreamNotFound)?.etag()
        }
        Operation::CancelJob(cancel) => {
            let is_visible = |job: &Job| cancel.if_sender.as_ref().is_none_or(|caller| *caller == job.sender);
            Job::find(state, room, &cancel.job)?.filter(is_visible).ok_or(OutputRefusal::JobNotFound)?.etag()
        }
        Operation::RenameDocument(rename) => {
            let document = Document::find(state, room, &rename.from)?;
            Etag::of_document(document.number, document.header.create_time)
        }
        _ => return Err(unfit().into()),
    })
}

impl Etag {
    /// Etags are opaque to clients, so any other text is no error, but matches no record.
    pub fn parse(text: &str) -> Etag {
        Etag(u64::from_str_radix(text, 16).unwrap_or(0))
    }

    fn of(write: impl FnOnce(&mut Writer)) -> Etag {
        let mut writer = Writer::default();
        write(&mut writer);
        Etag(xxhash_rust::xxh3::xxh3_64(&writer.finish()).max(1))
    }

    fn of_numbers(numbers: &[u64]) -> Etag {
        Etag::of(|writer| numbers.iter().for_each(|number| writer.varint(*number)))
    }

    fn of_document(number: DocumentNumber, create_time: Timestamp) -> Etag {
        Etag::of_numbers(&[number.0.into(), create_time.0])
    }
}

impl fmt::Display for Etag {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}", self.0)
    }
}

impl QueueSettings {
    /// Leaves out the settings of the pool, because the queue inherits them during a receive.
    pub fn etag(&self) -> Etag {
        let mut own = self.clone();
        own.inherit(Retries::default());
        Etag::of(|writer| own.write(writer))
    }
}

impl StateLimits {
    pub fn etag(&self) -> Etag {
        let StateLimits { max_entries, max_bytes, max_changes, max_change_bytes } = *self;
        Etag::of_numbers(&[max_entries, max_bytes, max_changes, max_change_bytes])
    }
}

impl FileLimits {
    pub fn etag(&self) -> Etag {
        let FileLimits { max_files, max_embedded_bytes, max_object_bytes, download_grace_ms } = *self;
        Etag::of_numbers(&[max_files, max_embedded_bytes, max_object_bytes, download_grace_ms])
    }
}

impl Stream {
    pub fn etag(&self) -> Etag {
        Etag::of(|writer| {
            writer.varint(self.start);
            writer.varint(self.end);
            Conclusion::write(self.conclusion.as_ref(), writer);
        })
    }
}

impl Job {
    /// Leaves out the text of an error, which not every reader may see.
    pub fn etag(&self) -> Etag {
        Etag::of_numbers(&[match self.conclusion {
            None => 0,
            Some(Conclusion::Complete) => 1,
            Some(Conclusion::Cancelled) => 2,
            Some(Conclusion::Failed(_)) => 3,
        }])
    }
}

impl DocumentView {
    /// Leaves out the content, so that a document can be renamed while people type in it.
    pub fn etag(&self) -> Etag {
        Etag::of_document(self.number, self.create_time)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn etags_are_stable() {
        let etags = [
            QueueSettings::default().etag(),
            StateLimits::default().etag(),
            FileLimits::default().etag(),
            Stream { start: 1, end: 2, conclusion: Some(Conclusion::Complete), ..Stream::default() }.etag(),
            Job::new("ada".parse().unwrap(), 0).etag(),
            Etag::of_document(DocumentNumber(1), Timestamp(2)),
        ];
        assert_eq!(etags.map(|etag| Etag::parse(&etag.to_string())), etags);
        let stable =
            "e501df485e926bd2 ced2e0edc2141b21 62da9d61b1eca81f ef7c7c7983de9258 c44bdff4074eecdb 08130b77ddef5807";
        assert_eq!(etags.map(|etag| etag.to_string()).join(" "), stable);
    }

    #[test]
    fn settings_from_the_pool_leave_the_etag_of_a_queue_alone() {
        let mut settings = QueueSettings { backoff_ms: 5, ..QueueSettings::default() };
        let before = settings.etag();
        settings.inherit(Retries { max_attempts: Some(3), backoff_ms: Some(7), max_backoff_ms: None });
        assert_eq!((settings.max_attempts, settings.etag()), (3, before));
        assert_ne!(before, QueueSettings::default().etag());
    }
}
