//! Reads the stored changes of files for a watcher.

use std::collections::VecDeque;

use conclave_proto::events::EncodedEvent;
use conclave_room::{ChangeKind, StoredFileChange};
use conclave_types::Revision;

use crate::events::changes;
use crate::events::feed::Topics;
use crate::events::feed::element::ELEMENT_EVENTS;
use crate::events::feed::place::SubscriptionContext;
use crate::events::files::forms;
use crate::faults::Fault;
use crate::files::reads;
use crate::shard::broken;
use crate::shard::tables::SnapshotTables;

pub struct FileChangeReader {
    pub waiting: VecDeque<(Revision, EncodedEvent)>,
    /// Revision up to which changes have been read from storage.
    read_to: Revision,
}

impl FileChangeReader {
    pub fn after(revision: Revision) -> Self {
        FileChangeReader { waiting: VecDeque::new(), read_to: revision }
    }

    /// Refills `waiting` if it is empty and the reader has not reached `upto`. If the room has discarded changes that
    /// the reader has not read, returns the revision of the newest of them.
    pub fn refill(
        &mut self,
        at: &SubscriptionContext,
        topics: &Topics,
        tables: &SnapshotTables,
        upto: Revision,
    ) -> Result<Option<Revision>, Fault> {
        if !self.waiting.is_empty() || self.read_to >= upto {
            return Ok(None);
        }
        let view = reads::view(at.room_on_leader(), tables)?;
        let trimmed_to = view.header().map_err(broken)?.trimmed_to;
        let lost_to = (self.read_to < trimmed_to).then_some(trimmed_to);
        self.read_to = self.read_to.max(trimmed_to);
        while self.waiting.is_empty() && self.read_to < upto {
            let page = view.changes(self.read_to, ELEMENT_EVENTS).map_err(broken)?;
            self.read_to = page.last().map_or(upto, |(revision, _)| *revision);
            for (revision, stored) in page {
                self.waiting.extend(event(at, topics, revision, &stored).map(|event| (revision, event)));
            }
        }
        Ok(lost_to)
    }
}

/// Encodes a change in the form that the watcher may see, if there is one.
fn event(
    at: &SubscriptionContext,
    topics: &Topics,
    revision: Revision,
    stored: &StoredFileChange,
) -> Option<EncodedEvent> {
    let mut forms = forms(&stored.change).into_iter();
    let (_, form) = forms.find(|(subject, _)| subject.suits(|path| topics.sees_file(path, &at.claims)))?;
    changes::small(revision, Some(stored.time), Some(&stored.participant), &ChangeKind::FileChanged(form))
}
