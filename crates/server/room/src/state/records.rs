//! Provides getters and setters for the records that `State` caches in decoded form, such as room and queue headers.

use std::collections::BTreeSet;
use std::sync::Arc;

use conclave_types::{DocumentNumber, DocumentPath, FeatureLevel, QueueName, Revision, RoomUid, SessionId, YjsClient};

use super::{State, load};
use crate::codec::{Record, damaged};
use crate::document::changes::PathChangeSummary;
use crate::document::{DocumentMetadata, YjsClientClock};
use crate::entry::StateHeader;
use crate::keys::{Keys, QueueNumber, Tag};
use crate::message::MessageLogSummary;
use crate::queue::consumer::ConsumerRecord;
use crate::queue::packed::{lowest_possible_pack_start, scan_packs_from_item_number};
use crate::queue::{AckedBlock, Backlog, InFlightRecord, Pack, Packed, QueueHeader, ack_block_number_of_item};
use crate::room::{RoomHeader, RoomState};
use crate::session::SessionRecord;
use crate::{TableError, TableReads, Tables};

impl State<'_> {
    /// Returns the room's header record, or `None` if the room does not exist or is being deleted.
    pub fn active_room(&mut self, room: RoomUid) -> Result<Option<RoomHeader>, TableError> {
        let header = self.room(room)?;
        Ok(header
            .filter(|it| it.state == RoomState::Active || (self.is_firing_timers && it.state == RoomState::Withdrawn)))
    }

    pub fn room(&mut self, room: RoomUid) -> Result<Option<RoomHeader>, TableError> {
        let State { keys, overlay, records, .. } = self;
        records.rooms.get(&room, || load(overlay, &keys.room_header_key(room))).map(Option::<&_>::copied)
    }

    /// Returns the room's current revision without increasing it. A command that makes no visible change reports this
    /// revision.
    pub fn revision(&mut self, room: RoomUid) -> Result<Revision, TableError> {
        Ok(self.room(room)?.map(|header| header.revision).unwrap_or_default())
    }

    /// Keeps the room's state header, which may have changed since the caller read `header`. Notes the activity if a
    /// participant has given the room a new revision.
    pub fn set_room(&mut self, room: RoomUid, mut header: Option<RoomHeader>) {
        let is_noted = self.level >= conclave_types::FeatureLevel(5) && self.actor().participant.is_some();
        let now = self.clock();
        if let Some(header) = &mut header {
            let cached = self.records.rooms.peek(&room);
            if let Some(cached) = cached {
                (header.state_header, header.activity_time) = (cached.state_header, cached.activity_time);
            }
            if is_noted && cached.is_none_or(|cached| cached.revision != header.revision) {
                header.activity_time = Some(now);
            }
        }
        self.records.rooms.set(room, header);
    }

    /// Allocates the room's next revision, for a command that makes a visible change. Call it once for each change.
    pub fn next_revision(&mut self, room: RoomUid) -> Result<Revision, TableError> {
        let mut header = self.room(room)?.ok_or_else(|| damaged("room header", "missing"))?;
        header.revision = header.revision.next();
        self.set_room(room, Some(header));
        Ok(header.revision)
    }

    pub fn queue_number(&mut self, room: RoomUid, name: &QueueName) -> Result<Option<QueueNumber>, TableError> {
        let State { keys, overlay, records, .. } = self;
        let key = (room, name.clone());
        records
            .queue_numbers
            .get(&key, || load(overlay, &keys.queue_directory_key(room, name)))
            .map(Option::<&_>::copied)
    }

    pub fn set_queue_number(&mut self, room: RoomUid, name: QueueName, number: Option<QueueNumber>) {
        self.records.queue_numbers.set((room, name), number);
    }

    /// Returns a queue's header record. Fails if the queue does not exist.
    pub fn queue(&mut self, room: RoomUid, queue: QueueNumber) -> Result<QueueHeader, TableError> {
        self.find_queue(room, queue)?.ok_or_else(|| damaged("queue header", "missing"))
    }

    pub fn find_queue(&mut self, room: RoomUid, queue: QueueNumber) -> Result<Option<QueueHeader>, TableError> {
        let State { keys, overlay, records, .. } = self;
        let header = records.queues.get(&(room, queue), || load(overlay, &keys.queue_header(room, queue)))?;
        Ok(header.cloned())
    }

    pub fn set_queue(&mut self, room: RoomUid, queue: QueueNumber, header: Option<QueueHeader>) {
        // The queue's old header is always in the cache, because every caller reads a queue before changing it.
        let before = self.records.queues.peek(&(room, queue)).map_or(Backlog::NONE, Backlog::of);
        // Only timers change the queues of a withdrawn room, whose items do not count.
        if !self.is_firing_timers || self.records.rooms.peek(&room).is_none_or(|it| it.state != RoomState::Withdrawn) {
            self.update_shard_item_counts(before, header.as_ref().map_or(Backlog::NONE, Backlog::of));
        }
        self.records.queues.set((room, queue), header);
    }

    /// Returns the queues of a room that the cache knows of, which may be deleted.
    pub fn cached_queue_numbers(&self, room: RoomUid) -> BTreeSet<QueueNumber> {
        let all = (room, QueueNumber(0))..=(room, QueueNumber(u32::MAX));
        self.records.queues.cached_keys_in_range(all).map(|(_, number)| *number).collect()
    }

    /// Returns the highest item number of any queue of a room. Reads the header of each queue.
    pub fn highest_item_number(&self, room: RoomUid) -> Result<u64, TableError> {
        // The cache has the headers that the current log entry changed, which a scan does not see yet.
        let queues = &self.records.queues;
        let cached = queues.cached_keys_in_range((room, QueueNumber(0))..=(room, QueueNumber(u32::MAX)));
        let cached = cached.filter_map(|key| queues.peek(key)).map(|header| header.last_item).max();
        let range = self.keys.queue_headers_key_range(room);
        self.overlay.scan(&range.start, &range.end).try_fold(cached.unwrap_or_default(), |highest, pair| {
            Ok(highest.max(QueueHeader::decode(pair?.1)?.last_item))
        })
    }

    /// Updates the shard's item totals after one queue's counts changed from `before` to `now`.
    pub fn update_shard_item_counts(&mut self, before: Backlog, now: Backlog) {
        self.shard.backlog = self.shard.backlog.after(before, now);
    }

    /// Returns the lease of an item, or `None` if the item is not in flight.
    pub fn in_flight(
        &mut self,
        room: RoomUid,
        queue: QueueNumber,
        item: u64,
    ) -> Result<Option<Arc<InFlightRecord>>, TableError> {
        let State { keys, overlay, records, .. } = self;
        let key = (room, queue, item);
        let load = || Ok(load(overlay, &keys.in_flight(room, queue, item))?.map(Arc::new));
        Ok(records.in_flight.get(&key, load)?.cloned())
    }

    /// Like [`Self::in_flight`], but checks only the cache and never reads storage.
    pub fn cached_in_flight(&self, room: RoomUid, queue: QueueNumber, item: u64) -> Option<Arc<InFlightRecord>> {
        self.records.in_flight.peek(&(room, queue, item)).cloned()
    }

    pub fn set_in_flight_record(
        &mut self,
        room: RoomUid,
        queue: QueueNumber,
        item: u64,
        in_flight: Option<Arc<InFlightRecord>>,
    ) {
        let key = self.keys.in_flight(room, queue, item);
        match &in_flight {
            Some(in_flight) => self.overlay.put(key, in_flight.encode()),
            None => self.overlay.delete(key),
        }
        self.records.in_flight.follow((room, queue, item), in_flight);
    }

    /// Returns the pack (a record shared by several items) in which `item` was stored when it was sent, or `None` if
    /// that pack no longer exists. The returned pack does not necessarily still hold the item.
    pub fn packed(&mut self, room: RoomUid, queue: QueueNumber, item: u64) -> Result<Option<Packed>, TableError> {
        let State { keys, overlay, records, .. } = self;
        let found = |first: u64, pack: &Arc<Pack>| {
            pack.place(first, item).map(|place| Packed { first, place, pack: pack.clone() })
        };
        if let Some(((of_room, of_queue, first), pack)) =
            records.packs.last_cached_record_at_or_before(&(room, queue, item))
            && (*of_room, *of_queue) == (room, queue)
            && let Some(packed) = found(*first, pack)
        {
            return Ok(Some(packed));
        }
        let mut last = None;
        // First look for a pack (a record of up to 128 items) that begins exactly at `item`, because most packs that
        // are not cached hold a single item. Only if there is none, scan from 127 items earlier, where the largest pack
        // that contains `item` could begin. That wider scan is slow if it meets 127 single-item packs.
        for from in [item, lowest_possible_pack_start(item)] {
            for pack in scan_packs_from_item_number(overlay, keys, (room, queue), from) {
                let (first, pack) = pack?;
                if first > item {
                    break;
                }
                last = Some((first, Arc::new(pack)));
            }
            if last.is_some() {
                break;
            }
        }
        let Some((first, pack)) = last else { return Ok(None) };
        let pack = records.packs.get(&(room, queue, first), || Ok(Some(pack)))?;
        Ok(pack.and_then(|pack| found(first, pack)))
    }

    pub fn set_pack(&mut self, room: RoomUid, queue: QueueNumber, first: u64, pack: Pack) {
        self.overlay.set_record(self.keys.inline_item(room, Tag::Pack, queue, first), Some(&pack));
        self.records.packs.follow((room, queue, first), Some(Arc::new(pack)));
    }

    /// Deletes a pack (a record shared by several queue items) and the record with the bodies of those items. Call this
    /// once the pack has no items left.
    pub fn remove_pack(&mut self, room: RoomUid, queue: QueueNumber, first: u64) {
        self.overlay.delete(self.keys.pack(room, queue, first));
        self.overlay.delete(self.keys.bodies(room, queue, first));
        self.records.packs.follow((room, queue, first), None);
    }

    /// Returns the record of a consumer, or `None` if the consumer holds no lease.
    pub fn consumer(
        &mut self,
        room: RoomUid,
        queue: QueueNumber,
        name: &str,
    ) -> Result<Option<&ConsumerRecord>, TableError> {
        let State { keys, overlay, records, .. } = self;
        records.consumers.get(&(room, queue, name.into()), || load(overlay, &keys.consumer(room, queue, name)))
    }

    pub fn set_consumer(&mut self, room: RoomUid, queue: QueueNumber, name: &str, record: Option<ConsumerRecord>) {
        self.overlay.set_record(self.keys.consumer(room, queue, name), record.as_ref());
        self.records.consumers.follow((room, queue, name.into()), record);
    }

    /// Returns the record of recent acks for one block of 128 consecutive item numbers.
    pub fn acked(&mut self, room: RoomUid, queue: QueueNumber, block: u64) -> Result<Option<AckedBlock>, TableError> {
        Ok(self.load_block_of_acked_items(room, queue, block)?.cloned())
    }

    /// Returns the number of the delivery attempt in which an item was acked. Returns `None` if the item was not acked
    /// or the record of the ack has expired.
    pub fn attempt_number_of_ack(
        &mut self,
        room: RoomUid,
        queue: QueueNumber,
        item: u64,
    ) -> Result<Option<u32>, TableError> {
        Ok(self
            .load_block_of_acked_items(room, queue, ack_block_number_of_item(item))?
            .and_then(|block| block.acked_attempt_of_item(item)))
    }

    fn load_block_of_acked_items(
        &mut self,
        room: RoomUid,
        queue: QueueNumber,
        block: u64,
    ) -> Result<Option<&AckedBlock>, TableError> {
        let State { keys, overlay, records, .. } = self;
        records.acked.get(&(room, queue, block), || load(overlay, &keys.acked(room, queue, block)))
    }

    pub fn set_acked_block(&mut self, room: RoomUid, queue: QueueNumber, block: u64, acked: Option<AckedBlock>) {
        self.records.acked.set((room, queue, block), acked);
    }

    pub fn session(&mut self, room: RoomUid, session: SessionId) -> Result<Option<SessionRecord>, TableError> {
        let State { keys, overlay, records, .. } = self;
        records
            .sessions
            .get(&(room, session), || load(overlay, &keys.session(room, session)))
            .map(|record| record.cloned())
    }

    pub fn set_session(&mut self, room: RoomUid, session: SessionId, record: Option<SessionRecord>) {
        self.records.sessions.set((room, session), record);
    }

    pub fn document_number(
        &mut self,
        room: RoomUid,
        path: &DocumentPath,
    ) -> Result<Option<DocumentNumber>, TableError> {
        let State { keys, overlay, records, .. } = self;
        let key = (room, path.clone());
        let number = records.document_numbers.get(&key, || load(overlay, &keys.document_path_index_key(room, path)))?;
        Ok(number.copied())
    }

    pub fn set_document_number(&mut self, room: RoomUid, path: DocumentPath, number: Option<DocumentNumber>) {
        self.records.document_numbers.set((room, path), number);
    }

    /// Returns a document's metadata record. Fails if the document does not exist.
    pub fn document(&mut self, room: RoomUid, document: DocumentNumber) -> Result<DocumentMetadata, TableError> {
        let State { keys, overlay, records, .. } = self;
        let header =
            records.documents.get(&(room, document), || load(overlay, &keys.document_header_key(room, document)))?;
        header.cloned().ok_or_else(|| damaged("document header", "missing"))
    }

    pub fn set_document(&mut self, room: RoomUid, document: DocumentNumber, header: Option<DocumentMetadata>) {
        self.records.documents.set((room, document), header);
    }

    /// Returns a document's clock for one Yjs client, or 0 for an unknown client.
    pub fn document_clock(
        &mut self,
        room: RoomUid,
        document: DocumentNumber,
        client: YjsClient,
    ) -> Result<u64, TableError> {
        let State { keys, overlay, records, .. } = self;
        let key = (room, document, client);
        let clock = records.clocks.get(&key, || load(overlay, &keys.document_clock(room, document, client)))?;
        Ok(clock.map_or(0, |clock| clock.0))
    }

    pub fn set_document_clock(&mut self, room: RoomUid, document: DocumentNumber, client: YjsClient, clock: u64) {
        self.records.clocks.set((room, document, client), Some(YjsClientClock(clock)));
    }

    /// Returns up to `most` Yjs client ids of a document in ascending order, starting at `first`. Reads at most `most`
    /// ids from storage.
    pub fn document_yjs_client_ids(
        &self,
        room: RoomUid,
        document: DocumentNumber,
        first: YjsClient,
        most: usize,
    ) -> Result<Vec<YjsClient>, TableError> {
        let from = self.keys.document_clock(room, document, first);
        let end = self.keys.document_clocks(room, document).end;
        let stored = self.overlay.scan(&from, &end).take(most);
        let mut clients = stored
            .map(|pair| Keys::parse_yjs_client_id_from_clock_key(&pair?.0))
            .collect::<Result<BTreeSet<_>, _>>()?;
        // Add the Yjs clients whose clocks are in the record cache. The scan above misses a recently changed clock that
        // exists only in the cache.
        let of = |client| (room, document, YjsClient(client));
        let decoded = self.records.clocks.cached_keys_in_range(of(first.0)..=of(u64::MAX)).take(most);
        clients.extend(decoded.map(|(_, _, client)| *client));
        Ok(clients.into_iter().take(most).collect())
    }

    /// Returns the record that summarises the room's stored history of document creations, renames and deletions.
    pub fn document_changes(&mut self, room: RoomUid) -> Result<PathChangeSummary, TableError> {
        let State { keys, overlay, records, .. } = self;
        let changes = records.document_changes.get(&room, || load(overlay, &keys.document_changes(room)))?;
        Ok(changes.copied().unwrap_or_default())
    }

    pub fn set_path_change_summary(&mut self, room: RoomUid, changes: PathChangeSummary) {
        self.records.document_changes.set(room, Some(changes));
    }

    /// Returns the header of the room's message log. A room without that record has an empty log with default
    /// retention.
    pub fn message_log(&mut self, room: RoomUid) -> Result<MessageLogSummary, TableError> {
        let State { keys, overlay, records, .. } = self;
        let log = records.message_logs.get(&room, || load(overlay, &keys.message_log(room)))?;
        Ok(log.copied().unwrap_or_default())
    }

    pub fn set_message_log(&mut self, room: RoomUid, log: MessageLogSummary) {
        self.records.message_logs.set(room, Some(log));
    }

    /// Returns the totals and limits of the room's key-value state.
    pub fn state_header(&mut self, room: RoomUid) -> Result<StateHeader, TableError> {
        if let Some(RoomHeader { state_header: Some(joined), .. }) = self.room(room)? {
            return Ok(joined);
        }
        let State { keys, overlay, records, .. } = self;
        let header = records.state_headers.get(&room, || load(overlay, &keys.state_header(room)))?;
        Ok(header.copied().unwrap_or_default())
    }

    pub fn set_state_header(&mut self, room: RoomUid, header: StateHeader) -> Result<(), TableError> {
        let mut joined = self.room(room)?.ok_or_else(|| damaged("room header", "missing"))?;
        if joined.state_header.replace(header).is_none() {
            if self.level < FeatureLevel(4) {
                self.records.state_headers.set(room, Some(header));
                return Ok(());
            }
            self.records.state_headers.set(room, None);
        }
        self.records.rooms.set(room, Some(joined));
        Ok(())
    }
}
