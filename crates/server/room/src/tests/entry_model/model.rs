//! Models a room's key-value state as a map of entries and a list of changes.

use std::collections::BTreeMap;

use bytes::Bytes;
use conclave_types::{EntryKey, KeyPrefix, Revision, Timestamp};

use crate::codec::Record;
use crate::operation::{AddToEntry, DeleteEntry, PutEntry, UpdateStateLimits};
use crate::read::StoredEntryChange;
use crate::room::{Labels, label_bytes};
use crate::{Advance, Entry, EntryChange, EntryCondition, EntryWrite, Operation, Outcome, Refusal, StateLimits};

#[derive(Debug, Clone, Default)]
pub struct Model {
    pub now: Timestamp,
    pub revision: Revision,
    /// The stored entries, including those that have expired and are not removed yet.
    pub entries: BTreeMap<EntryKey, Entry>,
    /// All changes ever made, oldest first. The room that this model describes has dropped the first `trimmed` of them
    /// from its history.
    pub changes: Vec<StoredEntryChange>,
    pub trimmed: usize,
    pub limits: StateLimits,
}

impl Model {
    /// Applies an operation. A refused operation changes nothing.
    pub fn apply(&mut self, operation: Operation) -> Outcome {
        let before = self.clone();
        let result = match operation {
            Operation::PutEntry(put) => self.put(put),
            Operation::AddToEntry(add) => self.add(add),
            Operation::DeleteEntry(delete) => self.delete(delete),
            Operation::UpdateStateLimits(update) => Ok(self.update_limits(update)),
            Operation::Advance(Advance { limit }) => Ok(self.remove_expired(limit as usize)),
            other => panic!("the model does not know {other:?}"),
        };
        result.unwrap_or_else(|refusal| {
            *self = before;
            Outcome::Refused(refusal)
        })
    }

    /// Returns the entry of a key, unless it has expired.
    pub fn get(&self, key: &EntryKey) -> Option<Entry> {
        self.entries.get(key).filter(|entry| entry.expire_time.is_none_or(|time| self.now < time)).cloned()
    }

    pub fn kept_changes(&self) -> &[StoredEntryChange] {
        &self.changes[self.trimmed..]
    }

    pub fn last_trimmed_revision(&self) -> Revision {
        self.changes[..self.trimmed].last().map(|change| change.revision).unwrap_or_default()
    }

    fn put(&mut self, PutEntry { write, value, headers, ttl_ms, .. }: PutEntry) -> Result<Outcome, Refusal> {
        let previous = self.begin_write(&write)?;
        self.store(&write, value, headers, ttl_ms.map(|ttl_ms| self.now.plus_ms(ttl_ms)))?;
        Ok(Outcome::EntryPut { revision: self.revision, previous: previous_if_asked(&write, previous) })
    }

    fn add(&mut self, AddToEntry { write, delta, ttl_ms }: AddToEntry) -> Result<Outcome, Refusal> {
        let previous = self.begin_write(&write)?;
        let (value, headers, expire_time) = match previous.clone() {
            Some(entry) => (entry.value, entry.headers, entry.expire_time),
            None => ("0".into(), Labels::new(), None),
        };
        let number: i64 = String::from_utf8_lossy(&value).trim().parse().map_err(|_| Refusal::NotAnInteger)?;
        let sum = number.checked_add(delta).ok_or(Refusal::IntegerOverflow)?;
        let expire_time = ttl_ms.map(|ttl_ms| self.now.plus_ms(ttl_ms)).or(expire_time);
        self.store(&write, sum.to_string().into(), headers, expire_time)?;
        Ok(Outcome::EntryAdded { revision: self.revision, sum, previous: previous_if_asked(&write, previous) })
    }

    fn delete(&mut self, DeleteEntry { write }: DeleteEntry) -> Result<Outcome, Refusal> {
        let previous = self.begin_write(&write)?;
        let deleted = self.entries.remove(&write.key).is_some();
        if deleted {
            self.record(&write.key, Some(&write), EntryChange::Deleted);
        }
        Ok(Outcome::EntryDeleted { revision: self.revision, deleted, previous: previous_if_asked(&write, previous) })
    }

    fn update_limits(&mut self, update: UpdateStateLimits) -> Outcome {
        self.limits = StateLimits {
            max_entries: update.max_entries.unwrap_or(self.limits.max_entries),
            max_bytes: update.max_bytes.unwrap_or(self.limits.max_bytes),
            max_changes: update.max_changes.unwrap_or(self.limits.max_changes),
            max_change_bytes: update.max_change_bytes.unwrap_or(self.limits.max_change_bytes),
        };
        self.trim();
        self.revision = self.revision.next();
        Outcome::RoomUpdated { revision: self.revision }
    }

    /// Removes expired entries until the work `budget` is spent. A removal costs one unit, or one for each old change
    /// that it pushes out of the history if that is more.
    fn remove_expired(&mut self, mut budget: usize) -> Outcome {
        for key in self.expired_keys() {
            if budget == 0 {
                return Outcome::Advanced { more: true };
            }
            let trimmed_before = self.trimmed;
            self.entries.remove(&key);
            self.record(&key, None, EntryChange::Expired);
            budget = budget.saturating_sub((self.trimmed - trimmed_before).max(1));
        }
        Outcome::Advanced { more: false }
    }

    /// Returns the keys of the stored entries that have expired, ordered by expiry time and then by key.
    fn expired_keys(&self) -> Vec<EntryKey> {
        let mut keys: Vec<EntryKey> = self.entries.keys().filter(|key| self.get(key).is_none()).cloned().collect();
        keys.sort_by_key(|key| self.entries[key].expire_time);
        keys
    }

    /// Checks the write's condition, and returns the key's current entry, if any. An expired entry is removed and not
    /// returned.
    fn begin_write(&mut self, write: &EntryWrite) -> Result<Option<Entry>, Refusal> {
        let entry = self.get(&write.key);
        let revision = entry.as_ref().map(|entry| entry.revision);
        let differs = Refusal::EntryDiffers { revision: revision.unwrap_or_default() };
        match &write.condition {
            Some(EntryCondition::Absent) if entry.is_some() => return Err(differs),
            Some(EntryCondition::Present) if entry.is_none() => return Err(differs),
            Some(EntryCondition::Revision(expected)) if revision != Some(*expected) => return Err(differs),
            Some(EntryCondition::Unchanged { prefix, since }) => {
                self.check_prefix_unchanged_since_revision(prefix, *since)?
            }
            _ => {}
        }
        if entry.is_none() && self.entries.remove(&write.key).is_some() {
            self.record(&write.key, None, EntryChange::Expired);
        }
        Ok(entry)
    }

    fn check_prefix_unchanged_since_revision(&self, prefix: &KeyPrefix, since: Revision) -> Result<(), Refusal> {
        let is_under_prefix = |key: &EntryKey| key.as_str().starts_with(prefix.as_str());
        let first_change = self.changes.iter().find(|change| change.revision > since && is_under_prefix(&change.key));
        if since > self.revision {
            Err(Refusal::RevisionAhead { revision: self.revision })
        } else if since < self.last_trimmed_revision() {
            Err(Refusal::RevisionTooOld { kept_after: self.last_trimmed_revision() })
        } else if let Some(change) = first_change {
            Err(Refusal::PrefixChanged { revision: change.revision })
        } else if self.expired_keys().iter().any(is_under_prefix) {
            Err(Refusal::PrefixChanged { revision: Revision(0) })
        } else {
            Ok(())
        }
    }

    fn store(
        &mut self,
        write: &EntryWrite,
        value: Bytes,
        headers: Labels,
        expire_time: Option<Timestamp>,
    ) -> Result<(), Refusal> {
        let revision = self.revision.next();
        let previous = self.get(&write.key);
        let entry = Entry {
            value,
            headers,
            revision,
            create_revision: previous.as_ref().map_or(revision, |previous| previous.create_revision),
            version: previous.as_ref().map_or(0, |previous| previous.version) + 1,
            writer: write.writer.clone(),
            update_time: self.now,
            expire_time,
        };
        let bytes_before = self.bytes();
        self.entries.insert(write.key.clone(), entry.clone());
        if previous.is_none() && self.entries.len() as u64 > self.limits.max_entries {
            return Err(Refusal::TooManyEntries { limit: self.limits.max_entries });
        }
        if self.bytes() > bytes_before && self.bytes() > self.limits.max_bytes {
            return Err(Refusal::StateTooLarge { limit: self.limits.max_bytes });
        }
        self.record(&write.key, Some(write), EntryChange::Written(Box::new(entry)));
        Ok(())
    }

    fn bytes(&self) -> u64 {
        let size =
            |(key, entry): (&EntryKey, &Entry)| key.as_bytes().len() + entry.value.len() + label_bytes(&entry.headers);
        self.entries.iter().map(size).sum::<usize>() as u64
    }

    /// Appends a change with the next revision. `cause` is `None` for an expiry.
    fn record(&mut self, key: &EntryKey, cause: Option<&EntryWrite>, change: EntryChange) {
        self.revision = self.revision.next();
        self.changes.push(StoredEntryChange {
            revision: self.revision,
            time: self.now,
            participant: cause.map(|write| write.writer.clone()),
            key: key.clone(),
            change,
        });
        self.trim();
    }

    /// Does nothing until the change history exceeds a limit by more than 1/128 of that limit. Then drops the oldest
    /// changes until the history is within the limits.
    fn trim(&mut self) {
        let StateLimits { max_changes, max_change_bytes, .. } = self.limits;
        if self
            .change_history_exceeds_limits(max_changes + max_changes / 128, max_change_bytes + max_change_bytes / 128)
        {
            while self.change_history_exceeds_limits(max_changes, max_change_bytes) {
                self.trimmed += 1;
            }
        }
    }

    fn change_history_exceeds_limits(&self, count: u64, bytes: u64) -> bool {
        let size = |stored: &StoredEntryChange| match &stored.change {
            EntryChange::Written(entry) => stored.key.as_bytes().len() + entry.encode().len(),
            EntryChange::Deleted | EntryChange::Expired => stored.key.as_bytes().len(),
        };
        let kept = self.kept_changes();
        kept.len() as u64 > count || kept.iter().map(size).sum::<usize>() as u64 > bytes
    }
}

fn previous_if_asked(write: &EntryWrite, previous: Option<Entry>) -> Option<Box<Entry>> {
    previous.filter(|_| write.return_previous).map(Box::new)
}
