//! Delivers a room's durable messages to one subscriber. The subscriber gets every message after its starting revision,
//! and a gap marker for messages that are no longer stored.

use std::sync::Arc;

use bytes::Bytes;
use conclave_proto::events::{EncodedEvent, EventBatch};
use conclave_proto::v1;
use conclave_room::read::{self, StoredMessage};
use conclave_types::Revision;
use tokio::sync::Notify;

use super::element::{Cursor, ELEMENT_BYTES, ELEMENT_EVENTS, Element};
use super::place::SubscriptionContext;
use crate::events::commits::CommitLookup;
use crate::events::hub::{Channel, ListenerHandle, Taken};
use crate::faults::Fault;
use crate::shard::broken;
use crate::shard::tables::SnapshotTables;

pub struct MessagesFeed {
    at: SubscriptionContext,
    listening: ListenerHandle,
    cursor: Cursor,
    caught_up: bool,
    said_live: bool,
}

impl MessagesFeed {
    /// Opens the feed. The feed subscribes to live messages before it reads from storage, so that it misses no message
    /// posted in between.
    pub fn open(at: SubscriptionContext, after: Revision, wake: Arc<Notify>) -> Self {
        let listening = at.join(Channel::Messages, &wake);
        MessagesFeed { at, listening, cursor: Cursor::at(after), caught_up: false, said_live: false }
    }

    pub fn is_pending(&self) -> bool {
        !self.caught_up || !self.said_live || self.listening.is_pending()
    }

    pub fn next(&mut self) -> Result<Option<Element>, Fault> {
        loop {
            if !self.caught_up {
                if let Some(element) = self.catch_up()? {
                    return Ok(Some(element));
                }
            } else if !self.said_live {
                self.said_live = true;
                return Ok(Some(Element::live(self.cursor.sent(), Bytes::new())));
            } else {
                let mut taken = Vec::new();
                match self.listening.take(ELEMENT_BYTES, |_| true, &mut taken) {
                    Taken::Nothing => return Ok(None),
                    Taken::Ended => return Err(self.at.room_not_found()),
                    Taken::Behind { .. } => self.caught_up = false,
                    Taken::Some => {
                        let batch = self.cursor.batch(&taken);
                        if !batch.is_empty() {
                            return Ok(Some(Element::events(self.cursor.sent(), batch)));
                        }
                    }
                }
            }
        }
    }

    /// Reads the next batch of messages from storage, or returns a gap marker if the next messages were already
    /// trimmed. Returns `None` once the subscriber has caught up.
    fn catch_up(&mut self) -> Result<Option<Element>, Fault> {
        let (tables, shard_id, room) = (self.at.shard.snapshot_tables(), self.at.shard.id(), self.at.room);
        let revision =
            read::revision(&tables, shard_id, room).map_err(broken)?.ok_or_else(|| self.at.room_not_found())?;
        let after = self.cursor.sent();
        let trimmed_to = read::message_log(&tables, shard_id, room).map_err(broken)?.trimmed_to;
        if after < trimmed_to {
            self.cursor = Cursor::at(trimmed_to);
            return Ok(Some(Element::gap(trimmed_to, after, trimmed_to)));
        }
        let mut commits = CommitLookup::new(&self.at.shard, &tables, room);
        let (stored, read_to) = self.read_messages_to_commit_boundary(&tables, &mut commits, after)?;
        self.caught_up = stored.is_empty();
        let sent = if stored.is_empty() { revision.max(after) } else { read_to };
        self.cursor = Cursor::at(sent);
        let mut batch = EventBatch::default();
        for message in stored.iter().filter(|message| !self.at.is_session_of_subscriber(message.session)) {
            batch.push(&encoded(message).with_commit_revision(commits.commit_revision(message.revision)?.0));
        }
        match batch.is_empty() {
            // Every message just read was posted by the subscriber's own session, so none is sent. Return an empty
            // batch instead of `None`, because storage may hold more messages.
            true if !stored.is_empty() => self.empty_batch_with_revision(sent),
            true => Ok(None),
            false => Ok(Some(Element::events(sent, batch))),
        }
    }

    /// Reads one batch of the messages after `after`. If the batch ends in the middle of a commit, reads the rest of
    /// that commit's messages too. Also returns the revision up to which all messages were read.
    fn read_messages_to_commit_boundary(
        &self,
        tables: &SnapshotTables,
        commits: &mut CommitLookup<'_>,
        after: Revision,
    ) -> Result<(Vec<StoredMessage>, Revision), Fault> {
        let (shard_id, room) = (self.at.shard.id(), self.at.room);
        let read = |after, count| read::messages(tables, shard_id, room, after, count, ELEMENT_BYTES).map_err(broken);
        let mut stored = read(after, ELEMENT_EVENTS)?;
        let Some(mut read_to) = stored.last().map(|last| last.revision) else { return Ok((stored, after)) };
        let end = commits.commit_revision(read_to)?;
        while read_to < end {
            let rest = read(read_to, (end.0 - read_to.0) as usize)?;
            read_to = rest.last().map_or(end, |last| last.revision.min(end));
            stored.extend(rest.into_iter().take_while(|message| message.revision <= end));
        }
        Ok((stored, read_to))
    }

    /// Returns a batch without events, which only tells the subscriber the revision that the feed has reached. The feed
    /// returns such a batch to interrupt a long scan, so that one call does not read an unbounded number of messages.
    fn empty_batch_with_revision(&self, sent: Revision) -> Result<Option<Element>, Fault> {
        Ok(Some(Element::events(sent, EventBatch::default())))
    }
}

/// Encodes a stored message as an event for subscribers.
pub fn encoded(message: &StoredMessage) -> EncodedEvent {
    let StoredMessage { revision, time, sender, message, .. } = message;
    EncodedEvent::message(revision.0, *time, sender.as_str(), message, v1::Lane::Durable, &[])
}
