//! Checks that the records and indexes of one room's key-value state are consistent with each other.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use conclave_types::{EntryKey, Revision, RoomUid, Timestamp};

use crate::codec::Record;
use crate::entry::changes::ChangeRecord;
use crate::keys::{Keys, Tag};
use crate::memory::MemoryTables;
use crate::room::label_bytes;
use crate::{Entry, EntryChange, StateHeader};

#[derive(Default)]
pub(super) struct StoredKeyValueRecords {
    pub header: StateHeader,
    entries: BTreeMap<EntryKey, Entry>,
    expiries: BTreeSet<(Timestamp, EntryKey)>,
    changes: BTreeMap<Revision, ChangeRecord>,
    /// Entries that are too large to be stored inside the record of the change that wrote them, keyed by the revision
    /// of that change.
    stored_separately: BTreeMap<Revision, Entry>,
}

impl StoredKeyValueRecords {
    /// Decodes one stored record of the room's key-value state, and keeps it for the audit.
    pub fn collect_record(&mut self, keys: &Keys, key: &[u8], value: Bytes) {
        let (tag, _) = keys.split_room_data_key(key).unwrap();
        if tag == Tag::StateHeader as u8 {
            self.header = StateHeader::decode(value).unwrap();
        } else if tag == Tag::Entry as u8 {
            self.entries.insert(keys.parse_entry_key_from_storage_key(key).unwrap(), Entry::decode(value).unwrap());
        } else if tag == Tag::EntryExpiry as u8 {
            self.expiries.insert(keys.parse_entry_expiry_key(key).unwrap());
        } else if tag == Tag::EntryChange as u8 {
            self.changes.insert(Keys::parse_trailing_revision(key).unwrap(), ChangeRecord::decode(value).unwrap());
        } else if tag == Tag::ChangedEntry as u8 {
            self.stored_separately.insert(Keys::parse_trailing_revision(key).unwrap(), Entry::decode(value).unwrap());
        } else {
            panic!("unknown tag {tag}");
        }
    }

    /// Checks the state of a room that is not being deleted. `revision` is the room's revision.
    pub fn audit(&self, tables: &MemoryTables, keys: &Keys, room: RoomUid, revision: Revision, clock: Timestamp) {
        self.audit_totals();
        self.audit_revisions(revision);
        self.audit_expiry_index_and_timer(clock);
        self.audit_stored_entry_changes(tables, keys, room);
    }

    fn audit_totals(&self) {
        let size =
            |(key, entry): (&EntryKey, &Entry)| key.as_bytes().len() + entry.value.len() + label_bytes(&entry.headers);
        let bytes: usize = self.entries.iter().map(size).sum();
        assert_eq!((self.header.entries, self.header.bytes), (self.entries.len() as u64, bytes as u64));
        let change_bytes: u64 = self.changes.values().map(ChangeRecord::size_bytes).sum();
        assert_eq!((self.header.changes, self.header.change_bytes), (self.changes.len() as u64, change_bytes));
    }

    fn audit_revisions(&self, room_revision: Revision) {
        let trimmed_to = self.header.trimmed_to;
        assert!(trimmed_to <= room_revision);
        assert!(self.changes.keys().all(|revision| trimmed_to < *revision && *revision <= room_revision));
        let mut revisions = BTreeSet::new();
        for (key, entry) in &self.entries {
            assert!(entry.create_revision <= entry.revision && entry.revision <= room_revision, "revisions of {key}");
            assert_eq!(entry.version == 1, entry.create_revision == entry.revision, "version of {key}");
            assert!(revisions.insert(entry.revision), "{key} has the revision of another entry");
            let changed_key = self.changes.get(&entry.revision).map(|record| &record.key);
            assert_eq!(changed_key, (entry.revision > trimmed_to).then_some(key), "record of the last write");
        }
    }

    fn audit_expiry_index_and_timer(&self, clock: Timestamp) {
        let expiring = self.entries.iter().filter_map(|(key, entry)| Some((entry.expire_time?, key.clone())));
        assert_eq!(self.expiries, expiring.collect::<BTreeSet<_>>());
        if let Some((first, key)) = self.expiries.first() {
            assert!(self.header.timer.is_some_and(|timer| timer.earliest <= *first), "the timer would miss {key}");
        }
        if let Some(timer) = self.header.timer {
            assert!((timer.earliest..=timer.earliest.max(clock)).contains(&timer.deadline), "{timer:?} at {clock:?}");
        }
    }

    /// Checks that each record in the change history can be read together with its value. Also checks that each key's
    /// last change matches the stored entry.
    fn audit_stored_entry_changes(&self, tables: &MemoryTables, keys: &Keys, room: RoomUid) {
        let mut after_last_change = BTreeMap::new();
        for (revision, record) in &self.changes {
            let change = record.load_change(tables, keys, room, *revision).unwrap();
            assert_eq!(record.participant.is_none(), change == EntryChange::Expired, "participant of {record:?}");
            let entry = if let EntryChange::Written(entry) = change { Some(*entry) } else { None };
            if let Some(entry) = &entry {
                assert_eq!((entry.revision, entry.update_time), (*revision, record.time));
                assert_eq!(record.participant.as_ref(), Some(&entry.writer));
            }
            let entry_bytes = entry.as_ref().map_or(0, |entry| entry.encode().len());
            assert_eq!(record.size_bytes(), (record.key.as_bytes().len() + entry_bytes) as u64);
            after_last_change.insert(&record.key, entry);
        }
        for (key, entry) in after_last_change {
            assert_eq!(self.entries.get(key), entry.as_ref(), "{key} differs from its last change");
        }
        let orphan = self.stored_separately.keys().find(|revision| !self.changes.contains_key(revision));
        assert_eq!(orphan, None, "a separately stored entry without its change record");
    }
}
