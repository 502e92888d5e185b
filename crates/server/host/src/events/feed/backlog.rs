//! Buffers the events that were read from storage until they are sent to a subscriber, in revision order.
//!
//! A document update stays in its stored form until it leaves the buffer, and is encoded only at that point. Large
//! updates are split into parts. All buffered events of a commit leave the buffer in one batch.

use std::collections::VecDeque;

use conclave_proto::events::{EncodedEvent, EventBatch};
use conclave_proto::v1;
use conclave_types::Revision;

use super::element::{ELEMENT_BYTES, ELEMENT_EVENTS};
use crate::events::commits::CommitLookup;
use crate::events::update::{PART_BYTES, Update};
use crate::faults::Fault;

/// One element's content.
pub enum Next {
    Events(EventBatch),
    Gap(v1::Gap),
}

#[derive(Debug)]
enum Item {
    Event(Revision, EncodedEvent),
    Update(Update),
    Gap(Revision, v1::Gap),
}

#[derive(Debug, Default)]
pub struct Backlog {
    /// The buffered events, updates and gaps. Each comes with the last revision of its commit, or with 0 if it is not
    /// part of a commit.
    items: VecDeque<(Item, Revision)>,
    /// Total bytes of the buffered events.
    bytes: usize,
    /// Number of parts of the first buffered update that were already handed out for sending. Only a large update is
    /// sent in several parts.
    parts: u32,
    /// The buffer accepts events up to this revision even if it is full, because they complete a commit.
    accepts_upto: Revision,
}

impl Item {
    fn revision(&self) -> Revision {
        match self {
            Item::Event(revision, _) | Item::Gap(revision, _) => *revision,
            Item::Update(update) => update.revision,
        }
    }

    /// True if this item reports a gap in the events, or holds a document's compacted state. Both stand in for changes
    /// that are no longer stored individually.
    fn stands_for_trimmed_changes(&self) -> bool {
        matches!(self, Item::Gap(..) | Item::Update(Update { state: true, .. }))
    }

    fn bytes(&self) -> usize {
        match self {
            Item::Event(_, event) => event.len(),
            Item::Update(update) => update.estimated_event_bytes(),
            Item::Gap(..) => 0,
        }
    }
}

impl Backlog {
    pub fn push_event(&mut self, revision: Revision, event: EncodedEvent) {
        self.push(Item::Event(revision, event));
    }

    pub fn push_update(&mut self, update: Update) {
        self.push(Item::Update(update));
    }

    /// Queues a gap marker at position `revision`. The marker tells the subscriber that it has missed events that are
    /// no longer stored.
    pub fn push_gap(&mut self, revision: Revision, gap: v1::Gap) {
        self.push(Item::Gap(revision, gap));
    }

    fn push(&mut self, item: Item) {
        if let Item::Update(Update { state: true, .. }) = item {
            // The item holds a document's whole compacted state, which can be large. From now on, enforce the buffer's
            // size limit even in the middle of a commit, so that the buffer does not collect several such states.
            self.accepts_upto = Revision(0);
        }
        self.bytes += item.bytes();
        self.items.push_back((item, Revision(0)));
    }

    /// If the newest buffered event belongs to a commit, lets the buffer accept the remaining events of that commit
    /// too.
    pub fn accept_rest_of_commit(&mut self, commits: &mut CommitLookup<'_>) -> Result<(), Fault> {
        if let Some((newest, _)) = self.items.back().filter(|(newest, _)| !newest.stands_for_trimmed_changes()) {
            self.accepts_upto = commits.commit_revision(newest.revision())?;
        }
        Ok(())
    }

    /// Records for each buffered event the multi-write commit that produced it, if any. Call this after filling the
    /// buffer.
    pub fn look_up_commit_revisions(&mut self, commits: &mut CommitLookup<'_>) -> Result<(), Fault> {
        for (item, commit_revision) in self.items.iter_mut().filter(|(item, _)| !item.stands_for_trimmed_changes()) {
            *commit_revision = commits.commit_revision(item.revision())?;
        }
        Ok(())
    }

    pub fn is_empty(&self) -> bool {
        self.items.is_empty()
    }

    /// True if the buffer cannot take the event at revision `next` yet, because it already holds enough events for one
    /// batch.
    pub fn must_defer_event(&self, next: Revision) -> bool {
        next > self.accepts_upto && (self.bytes >= ELEMENT_BYTES || self.items.len() >= ELEMENT_EVENTS)
    }

    /// Returns the revision just before the first buffered event, or `None` if nothing is buffered. All events up to
    /// the returned revision have already left the buffer.
    pub fn revision_before_first_buffered_event(&self) -> Option<Revision> {
        self.items.front().map(|(item, _)| Revision(item.revision().0.saturating_sub(1)))
    }

    /// Removes and returns as many events as fit in one batch.
    pub fn next(&mut self) -> Option<Next> {
        let (mut batch, mut previous_commit) = (EventBatch::default(), Revision(0));
        while let Some((first, commit)) = self.items.front() {
            let is_in_commit = *commit != Revision(0);
            let continues_commit = is_in_commit && *commit == previous_commit;
            if !batch.is_empty() && !continues_commit && batch.len() + first.bytes() > ELEMENT_BYTES {
                break;
            }
            previous_commit = *commit;
            match first {
                Item::Event(_, event) => batch.push(&event.clone().with_commit_revision(commit.0)),
                Item::Update(update) if is_in_commit => {
                    update.events().into_iter().for_each(|part| batch.push(&part.with_commit_revision(commit.0)));
                }
                Item::Update(update) if update.bytes.len() > PART_BYTES => {
                    // The batch is still empty at this point. An update that must be split into parts is so large that
                    // it never fits into a batch that already holds events.
                    batch.push(&update.part(self.parts));
                    self.parts += 1;
                    if self.parts as usize * PART_BYTES < update.bytes.len() {
                        break;
                    }
                }
                Item::Update(update) => batch.push(&update.event()),
                Item::Gap(_, gap) if batch.is_empty() => {
                    let gap = *gap;
                    self.remove_first_buffered_event();
                    return Some(Next::Gap(gap));
                }
                Item::Gap(..) => break,
            }
            self.remove_first_buffered_event();
        }
        (!batch.is_empty()).then_some(Next::Events(batch))
    }

    fn remove_first_buffered_event(&mut self) {
        self.parts = 0;
        if let Some((first, _)) = self.items.pop_front() {
            self.bytes -= first.bytes();
        }
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use conclave_proto::v1::event::Kind;
    use conclave_types::Timestamp;

    use super::*;

    fn update(revision: u64, bytes: usize) -> Update {
        Update {
            revision: Revision(revision),
            time: Timestamp(1),
            participant: None,
            path: "notes".parse().expect("a path"),
            bytes: (0..bytes).map(|at| at as u8).collect::<Vec<_>>().into(),
            state: false,
        }
    }

    fn updates(next: Option<Next>) -> Vec<(u64, v1::DocumentUpdate)> {
        let Some(Next::Events(batch)) = next else { panic!("events") };
        let update = |event: v1::Event| match event.kind {
            Some(Kind::DocumentUpdate(update)) => (event.revision, update),
            other => panic!("{other:?}"),
        };
        batch.events().expect("events").into_iter().map(update).collect()
    }

    #[test]
    fn large_update_is_split_into_parts_that_together_equal_the_update() {
        let large = update(5, 2 * PART_BYTES + 10);
        let mut backlog = Backlog::default();
        backlog.push_update(update(4, 10));
        backlog.push_update(large.clone());
        backlog.push_update(update(6, 10));
        assert_eq!(updates(backlog.next()).len(), 1);
        assert_eq!(backlog.revision_before_first_buffered_event(), Some(Revision(4)));
        let mut whole = Vec::new();
        for part in 0..2 {
            let taken = updates(backlog.next());
            let [(5, update)] = &taken[..] else { panic!("{taken:?}") };
            assert_eq!((update.part, update.more), (part, true));
            assert_eq!(backlog.revision_before_first_buffered_event(), Some(Revision(4)));
            whole.extend_from_slice(&update.update);
        }
        let taken = updates(backlog.next());
        let [(5, last), (6, _)] = &taken[..] else { panic!("{taken:?}") };
        assert_eq!((last.part, last.more), (2, false));
        whole.extend_from_slice(&last.update);
        assert_eq!(Bytes::from(whole), large.bytes);
        assert!(backlog.is_empty() && backlog.next().is_none() && backlog.bytes == 0);
    }

    #[test]
    fn small_updates_are_grouped_into_batches_within_the_batch_size_limit() {
        let mut backlog = Backlog::default();
        (1..=30).for_each(|revision| backlog.push_update(update(revision, 10 << 10)));
        let mut seen = Vec::new();
        while let Some(Next::Events(batch)) = backlog.next() {
            assert!(batch.len() <= ELEMENT_BYTES);
            seen.extend(batch.events().expect("events").into_iter().map(|event| event.revision));
        }
        assert_eq!(seen, (1..=30).collect::<Vec<_>>());
    }
}
