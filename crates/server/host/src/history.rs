//! Answers reads of a room's past.
//!
//! Nothing is stored for these reads. They use the logs from which subscribers catch up, and the [`queue_writes`] that
//! each replica keeps in memory. They may pass over many records, so they run on a blocking thread.

mod count;
mod entries;
mod list;
pub mod queue_writes;
mod summary;

use std::sync::Arc;

use conclave_auth::Claims;
use conclave_proto::v1::{ErrorReason, Topic};
use conclave_room::TableError;
use conclave_room::read::{EventLog, History};
use conclave_types::{Revision, RoomUid, Timestamp};

use crate::events::feed::Topics;
use crate::faults::Fault;
use crate::shard::Shard;
use crate::shard::offset::Offset;
use crate::shard::tables::SnapshotTables;

/// One caller's view of a room's past.
pub struct Past {
    pub shard: Arc<Shard>,
    pub claims: Arc<Claims>,
    pub room: RoomUid,
    pub tables: SnapshotTables,
    /// The room's revision in `tables`.
    pub revision: Revision,
    pub now: Timestamp,
    pub offset: Offset,
}

impl Past {
    fn history(&self) -> History<'_> {
        History { reads: &self.tables, shard: self.shard.id(), room: self.room }
    }

    /// Returns the requested topics, or all that the caller may read.
    fn topics(&self, named: &[i32]) -> Result<Vec<Topic>, Fault> {
        let Topics { documents, queues, state, messages, files, .. } =
            Topics::of(&self.claims, &Topics::named(named)?)?;
        let all = [
            (Topic::Documents, documents),
            (Topic::Queues, queues),
            (Topic::State, state),
            (Topic::Messages, messages),
            (Topic::Files, files),
        ];
        Ok(all.into_iter().filter_map(|(topic, is_wanted)| is_wanted.then_some(topic)).collect())
    }

    /// Returns the stored logs of a topic that may have events after a revision.
    fn logs(&self, topic: Topic, after: Revision) -> Result<Vec<EventLog>, TableError> {
        let history = self.history();
        Ok(match topic {
            Topic::Documents => history.document_logs(after, &|path| self.claims.may_open_document(path))?,
            Topic::State => vec![history.entry_log()?],
            Topic::Messages => vec![history.message_log()?],
            Topic::Files => vec![history.file_log()?],
            Topic::Queues | Topic::Participants | Topic::Unspecified => Vec::new(),
        })
    }

    /// Returns the queue writes after a revision that the caller may see, oldest first.
    fn queue_writes(&self, after: Revision) -> Vec<queue_writes::QueueWrite> {
        let mut writes = self.shard.queue_writes().after(self.room, after);
        writes.retain(|write| write.revision <= self.revision && self.claims.rights.may_read_queue(&write.queue));
        writes
    }
}

/// Checks the field `at_revision` against the room's present revision.
pub fn requested_revision(at_revision: u64, present: Revision) -> Result<Revision, Fault> {
    if at_revision == 0 {
        return Err(Fault::field_invalid("at_revision", "must be a revision of the room, 1 or more"));
    }
    if at_revision > present.0 {
        let message = format!("at_revision {at_revision} is beyond the room's revision {present}");
        let fault = Fault::new(ErrorReason::CursorAhead, message).with("field", "at_revision");
        return Err(fault.with("after_revision", at_revision).with("revision", present.0));
    }
    Ok(Revision(at_revision))
}

fn invalid_page_token() -> Fault {
    Fault::field_invalid("page_token", "is not one that a list of this room returned")
}
