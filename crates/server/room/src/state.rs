//! Presents the shard's state to a batch of log entries: the stored data plus the batch's changes so far.
//!
//! The batch collects its writes in an in-memory buffer, the overlay. Records that many commands touch are cached in
//! decoded form, and are encoded into the overlay once per log entry. These records are the Yjs clocks, the session
//! records, and the headers of the shard, rooms, queues, documents and message logs. All other writes go directly to
//! the overlay. The cache and the overlay both support savepoints, to roll back a single command. A rollback also
//! discards the effects that the command emitted and the revisions that it allocated.

mod effects;
mod records;
mod shard;
mod warm;

use std::collections::BTreeMap;

use conclave_types::{FeatureLevel, JobId, ParticipantName, Revision, RoomUid, SessionId, ShardId, Timestamp};

use crate::codec::Record;
use crate::keys::{Due, Keys, QueueNumber, Tag};
use crate::overlay::{NewValue, Overlay};
use crate::queue::{QueueHeader, QueueStatus};
use crate::request::RequestFilter;
use crate::session::SessionOutcomesInLogEntry;
use crate::{Change, ChangeKind, CommitSpan, Effect, Endings, Role, Stamp, TableError, TableReads, Tables};

use effects::Effects;

pub(crate) use effects::Actor;
pub(crate) use shard::ShardHeader;
use warm::Records;
pub use warm::Warm;

pub(crate) fn load<T: Record>(reads: &(impl TableReads + ?Sized), key: &[u8]) -> Result<Option<T>, TableError> {
    reads.get(key)?.map(T::decode).transpose()
}

pub(crate) struct State<'a> {
    pub keys: Keys,
    pub overlay: Overlay<'a>,
    shard: ShardHeader,
    shard_saved: ShardHeader,
    /// Counts of the leases that expired, the items that expired and the items that were dead-lettered while the
    /// current log entry is applied.
    pub endings: Endings,
    endings_saved: Endings,
    records: Records,
    /// Outcomes of the commands applied so far in the current log entry, by session.
    open_outcomes: BTreeMap<(RoomUid, SessionId), SessionOutcomesInLogEntry>,
    effects: Effects,
    /// Ids of the current log entry's requests whose stored outcomes have no timer yet.
    pub unscheduled_requests: Vec<u8>,
    pub requests: RequestFilter,
    /// Jobs that the current command has yet to [review](crate::job::follow_up).
    pub follow_ups: Vec<(RoomUid, JobId)>,
    /// Participant and session on whose behalf the current command runs.
    actor: Actor,
    /// True if a client on this node waits for the outcomes of the current log entry. If no client waits, applying the
    /// entry skips reading data that only the replies need.
    pub is_awaited: bool,
    /// Feature level at which the current entry is applied.
    pub level: FeatureLevel,
    /// True during a command that fires timers, for which a withdrawn room counts as active.
    pub is_firing_timers: bool,
}

impl<'a> State<'a> {
    /// Creates the state for a batch. Records are read from `warm`, the cache of the previous batch, or else from
    /// storage.
    pub fn new(shard: ShardId, reads: &'a dyn TableReads, warm: Warm) -> Result<Self, TableError> {
        let keys = Keys::new(shard);
        let shard = match warm.shard {
            Some(shard) => shard,
            None => ShardHeader::load(reads, &keys)?,
        };
        Ok(State {
            keys,
            overlay: Overlay::new(reads, warm.buffers),
            shard,
            shard_saved: shard,
            endings: Endings::default(),
            endings_saved: Endings::default(),
            records: warm.records,
            open_outcomes: BTreeMap::new(),
            effects: warm.effects,
            unscheduled_requests: warm.unscheduled_requests,
            requests: warm.requests,
            follow_ups: Vec::new(),
            actor: Actor::default(),
            is_awaited: true,
            level: FeatureLevel::FIRST,
            is_firing_timers: false,
        })
    }

    pub fn begin_log_entry(&mut self, stamp: Stamp, is_awaited: bool) {
        self.is_awaited = is_awaited;
        self.level = stamp.level;
        self.shard.clock = self.shard.clock.max(stamp.time);
    }

    /// Finishes applying a log entry. Writes the changes that the entry made in the cache to the write buffer (the
    /// overlay). Returns the entry's effects, which tell the host what to do next, such as publishing a change.
    pub fn end_entry(&mut self) -> Result<Vec<Effect>, TableError> {
        self.flush();
        self.overlay.set_record(self.keys.inline_shard(), Some(&self.shard));
        let mut changes = Vec::new();
        for ((room, queue), actor) in self.effects.take_changed_queues() {
            // The queue's header is missing if this log entry deleted the room and removed its data.
            if let Some(header) = self.find_queue(room, queue)? {
                let (ready, changed) = (header.ready(), header.changed);
                let QueueHeader { name: queue, leased, standing, .. } = header;
                let kind = match standing {
                    QueueStatus::Counted | QueueStatus::DeadLetterQueue => {
                        ChangeKind::QueueChanged { queue, ready, leased }
                    }
                    QueueStatus::Deleted => ChangeKind::QueueDeleted { queue },
                };
                changes.push(self.change(room, changed, actor, kind));
            }
        }
        Ok(self.effects.take(changes))
    }

    /// Passes the writes of this batch of log entries to `store`, and returns the cache for the next batch. Call this
    /// only after `end_entry` for the batch's last entry.
    pub fn finish(mut self, store: impl FnMut(&[u8], NewValue<'_>)) -> Warm {
        self.requests.forget_deleted(self.shard.due_from);
        self.effects.shrink();
        let State { shard, records, requests, overlay, effects, unscheduled_requests, .. } = self;
        let (shard, records, buffers) = (Some(shard), records.trimmed(), overlay.finish(store));
        Warm { shard, records, requests, buffers, effects, unscheduled_requests }
    }

    /// Selects the effects that the following log entries produce.
    pub fn set_role(&mut self, role: Role) {
        self.effects.role = role;
    }

    /// Opens a savepoint. [`Self::rollback`] undoes all changes since the latest savepoint.
    pub fn savepoint(&mut self) {
        self.overlay.savepoint();
        self.shard_saved = self.shard;
        self.endings_saved = self.endings;
        self.records.savepoint();
        self.effects.discard_command_effects();
    }

    pub fn rollback(&mut self) {
        self.overlay.rollback();
        self.shard = self.shard_saved;
        self.endings = self.endings_saved;
        self.records.rollback();
        self.follow_ups.clear();
        self.effects.discard_command_effects();
    }

    /// Accepts the current command's changes and effects. After this call, no change can be rolled back until a new
    /// savepoint is opened.
    pub fn keep(&mut self) {
        self.overlay.keep();
        self.records.keep();
        self.effects.commit_command_effects(&self.actor);
    }

    /// Begins a change without opening a savepoint. Use this only for a change that cannot be refused, because the
    /// change cannot be rolled back.
    pub fn begin_change_without_savepoint(&mut self) {
        self.effects.discard_command_effects();
    }

    /// Writes all cached records to the batch's write buffer (the overlay) and clears the cache. Scans bypass the
    /// cache, so they see changes to cached records only after this call.
    pub fn settle(&mut self) {
        self.flush();
        self.records.clear();
    }

    fn flush(&mut self) {
        let State { keys, overlay, records, .. } = self;
        for ((room, session), open) in std::mem::take(&mut self.open_outcomes) {
            // The session's record was cached when its outcome was added to `open_outcomes`. The record can be missing
            // only if a later command of this log entry purged the room.
            let Some(record) = records.sessions.peek(&(room, session)) else { continue };
            let mut record = record.clone();
            if open.last() > record.acknowledged {
                overlay.put(keys.stored_outcomes_key(room, session, open.first().0), open.encode());
                record.kept.push(open.range());
                records.sessions.set((room, session), Some(record));
            }
        }
        records.rooms.clean(|room, header| overlay.set_record(keys.inline_room(*room, Tag::Header), header));
        records
            .queue_numbers
            .clean(|(room, name), number| overlay.set_record(keys.queue_directory_key(*room, name), number));
        records.queues.clean(|(room, queue), header| {
            overlay.set_record(keys.inline_queue(*room, Tag::QueueHeader, *queue), header)
        });
        records
            .document_numbers
            .clean(|(room, path), number| overlay.set_record(keys.document_path_index_key(*room, path), number));
        records
            .documents
            .clean(|(room, number), header| overlay.set_record(keys.document_header_key(*room, *number), header));
        records.clocks.clean(|(room, number, client), clock| {
            overlay.set_record(keys.document_clock(*room, *number, *client), clock);
        });
        records.document_changes.clean(|room, changes| overlay.set_record(keys.document_changes(*room), changes));
        records.message_logs.clean(|room, log| overlay.set_record(keys.message_log(*room), log));
        records.state_headers.clean(|room, header| overlay.set_record(keys.state_header(*room), header));
        records.acked.clean(|(room, queue, block), acked| {
            overlay.set_record(keys.inline_item(*room, Tag::Acked, *queue, *block), acked)
        });
        records
            .sessions
            .clean(|(room, id), record| overlay.set_record(keys.inline_session(*room, Tag::Session, *id), record));
    }

    pub fn clock(&self) -> Timestamp {
        self.shard.clock
    }

    /// Returns false only if no outcome is stored for this request id.
    pub fn may_have_stored_request(&mut self, id: &[u8]) -> Result<bool, TableError> {
        self.requests.may_contain(&self.overlay, &self.keys, self.shard.due_from, id)
    }

    pub fn allocate_room_number(&mut self) -> u64 {
        let number = self.shard.next_room;
        self.shard.next_room += 1;
        number
    }

    /// Sets the participant and session to which the following commands are attributed.
    pub fn set_actor(&mut self, actor: Actor) {
        self.actor = actor;
    }

    /// Attributes the current command to `participant`, regardless of the command's origin.
    pub fn attribute_command_to(&mut self, participant: &ParticipantName) {
        if self.actor.participant.as_ref() != Some(participant) {
            self.actor.participant = Some(participant.clone());
        }
    }

    pub fn actor(&self) -> &Actor {
        &self.actor
    }

    pub fn emit(&mut self, effect: Effect) {
        self.effects.emit(effect);
    }

    /// Emits a change event for watchers, attributed to the current command's actor.
    pub fn emit_change(&mut self, room: RoomUid, revision: Revision, kind: ChangeKind) {
        let change = self.change(room, revision, self.actor.clone(), kind);
        self.effects.emit(change);
    }

    /// Records that the changes at the revisions of `span` belong to one commit. A rollback does not undo this call, so
    /// call it only once the commit can no longer be refused.
    pub fn group_changes_into_one_commit(&mut self, room: RoomUid, span: CommitSpan) {
        self.effects.record_commit_revision_range(room, span);
    }

    /// Marks a queue as changed. At the end of the log entry, watchers get the item counts of each marked queue.
    pub fn queue_changed(&mut self, room: RoomUid, queue: QueueNumber) {
        self.effects.queue_changed(room, queue);
    }

    fn change(&self, room: RoomUid, revision: Revision, actor: Actor, kind: ChangeKind) -> Effect {
        let Actor { participant, session } = actor;
        let (commit_revision, time) = (Revision(0), self.clock());
        Effect::Changed(Change { room, revision, commit_revision, time, participant, session, kind })
    }

    /// Returns the outcomes of one session's commands that were applied so far in the current log entry.
    pub fn session_outcomes_in_log_entry(
        &mut self,
        room: RoomUid,
        session: SessionId,
    ) -> &mut SessionOutcomesInLogEntry {
        self.open_outcomes.entry((room, session)).or_default()
    }

    pub fn schedule(&mut self, deadline: Timestamp, due: &Due) {
        self.shard.due_from = self.shard.due_from.min(deadline);
        self.overlay.put(self.keys.due(deadline, due), bytes::Bytes::new());
    }

    pub fn unschedule(&mut self, deadline: Timestamp, due: &Due) {
        self.overlay.delete(self.keys.due(deadline, due));
    }

    /// Returns up to `limit` timers whose deadlines the clock has reached, earliest first.
    pub fn timers_due_now(&self, limit: usize) -> Result<Vec<(Timestamp, Due)>, TableError> {
        let to = self.keys.lowest_timer_key_for_deadline(self.clock().plus_ms(1));
        let pairs = self.overlay.scan(&self.keys.lowest_timer_key_for_deadline(self.shard.due_from), &to);
        pairs.take(limit).map(|pair| self.keys.parse_timer_key(&pair?.0)).collect()
    }

    /// Records that no timer has a deadline before `due_from`.
    pub fn set_timer_deadline_lower_bound(&mut self, due_from: Timestamp) {
        self.shard.due_from = due_from;
    }
}

#[cfg(test)]
mod tests {
    use conclave_types::{DocumentNumber, DocumentPath, YjsClient};

    use super::*;
    use crate::RoomState;
    use crate::document::DocumentMetadata;
    use crate::document::changes::PathChangeSummary;
    use crate::message::MessageLogSummary;
    use crate::room::RoomHeader;

    #[test]
    fn opening_state_with_a_newer_schema_version_fails() {
        let mut tables = crate::memory::MemoryTables::default();
        Tables::put(&mut tables, Keys::new(ShardId(0)).shard(), vec![3, 0, 1, 0]);
        assert!(State::new(ShardId(0), &tables, Warm::default()).is_err());
    }

    #[test]
    fn rollback_undoes_all_changes_of_the_command() {
        let tables = crate::memory::MemoryTables::default();
        let mut state = State::new(ShardId(0), &tables, Warm::default()).unwrap();
        let room = RoomUid { slot: conclave_types::Slot(1), number: conclave_types::RoomNumber(1) };
        state.begin_log_entry(Timestamp(5).into(), true);
        state.savepoint();
        state.schedule(Timestamp(9), &Due::Purge(room));
        state.allocate_room_number();
        assert_eq!(state.room(room), Ok(None));
        let header = RoomHeader {
            state: RoomState::Active,
            is_locked: false,
            revision: Revision(1),
            etag: 1,
            create_time: Timestamp(5),
            update_time: Timestamp(5),
            activity_time: None,
            queues: 0,
            live_queues: 0,
            deleted_queues: 0,
            last_item: 0,
            documents: 0,
            live_documents: 0,
            state_header: None,
        };
        state.set_room(room, Some(header));
        let (document, path) = (DocumentNumber(1), "a/b".parse::<DocumentPath>().unwrap());
        state.set_document_number(room, path.clone(), Some(document));
        let now = Timestamp(5);
        let (create_revision, revision) = (Revision(1), Revision(1));
        let header = DocumentMetadata {
            path,
            create_time: now,
            update_time: now,
            create_revision,
            revision,
            updates: 0,
            bytes: 0,
        };
        state.set_document(room, document, Some(header));
        state.set_document_clock(room, document, YjsClient(1), 1);
        state.set_path_change_summary(room, PathChangeSummary::default());
        state.set_message_log(room, MessageLogSummary::default());
        state.emit_change(room, revision, ChangeKind::MessagePosted { message: "m".into() });
        state.queue_changed(room, QueueNumber(1));
        state.emit(Effect::RoomDeleted { room });
        state.rollback();
        state.keep();
        assert_eq!(state.end_entry().unwrap(), []);
        let shard = ShardHeader { clock: Timestamp(5), ..ShardHeader::NEW };
        let mut writes = Vec::new();
        state.finish(|key, value| writes.push((key.to_vec(), value.into_bytes())));
        assert_eq!(writes, [(Keys::new(ShardId(0)).shard(), Some(shard.encode()))]);
    }

    #[test]
    fn record_flushed_from_the_cache_and_then_deleted_from_the_write_buffer_reads_as_missing() {
        let tables = crate::memory::MemoryTables::default();
        let mut state = State::new(ShardId(0), &tables, Warm::default()).unwrap();
        let room = RoomUid { slot: conclave_types::Slot(1), number: conclave_types::RoomNumber(1) };
        state.set_message_log(room, MessageLogSummary { last: Revision(9), ..MessageLogSummary::default() });
        state.settle();
        let key = state.keys.message_log(room);
        assert!(state.overlay.get(&key).unwrap().is_some(), "a scan sees it");
        state.overlay.delete(key);
        assert_eq!(state.message_log(room), Ok(MessageLogSummary::default()));
    }
}
