//! Reads the key, value and revision of a watched change, with the same code for both systems.
//!
//! The watchers share two cores with the servers, so time that the watchers spend on decoding lowers the servers'
//! throughput. This module therefore reads only those three fields, without copying them. Decoding all fields would put
//! Conclave at a disadvantage, because its events have more fields than etcd's.

use anyhow::{Result, ensure};
use conclave_proto::wire::Fields;

/// Protobuf field numbers at which the key, value and revision of a change are found in one system's watch events.
pub struct Layout {
    /// Field numbers of the nested messages that lead from the event to the written entry, outermost first.
    pub path: &'static [u32],
    pub key: u32,
    pub value: u32,
    pub revision: u32,
}

impl Layout {
    /// Returns the revisions of the entries that these encoded events write. Skips events of other kinds.
    pub fn revisions<'a>(&self, events: impl ExactSizeIterator<Item = &'a [u8]>) -> Result<Vec<u64>> {
        let mut revisions = Vec::with_capacity(events.len());
        for event in events {
            if let Some(entry) = nested(event, self.path)? {
                revisions.push(self.check_entry_and_read_revision(entry)?);
            }
        }
        Ok(revisions)
    }

    /// Checks that the entry has a key and a value, and returns its revision.
    fn check_entry_and_read_revision(&self, entry: &[u8]) -> Result<u64> {
        let (mut key, mut value, mut revision) = ("", &[][..], 0);
        for field in Fields::of(entry) {
            match field? {
                (number, found) if number == self.key => key = found.text()?,
                (number, found) if number == self.value => value = found.bytes()?,
                (number, found) if number == self.revision => revision = found.uint()?,
                _ => {}
            }
        }
        ensure!(!key.is_empty() && !value.is_empty(), "the change at revision {revision} lacks its key or its value");
        Ok(revision)
    }
}

fn nested<'a>(message: &'a [u8], path: &[u32]) -> Result<Option<&'a [u8]>> {
    let Some((wanted, rest)) = path.split_first() else { return Ok(Some(message)) };
    for field in Fields::of(message) {
        let (number, value) = field?;
        if number == *wanted {
            return nested(value.bytes()?, rest);
        }
    }
    Ok(None)
}

#[cfg(test)]
mod tests {
    use conclave_proto::events::EventBatch;
    use conclave_proto::v1::{self, event::Kind};

    use crate::state::ours::CHANGE;

    fn written(revision: u64, value: &'static str) -> v1::Event {
        let entry = v1::Entry { key: "a".into(), value: value.into(), revision, version: 9, ..Default::default() };
        let change = v1::EntryChange { key: "a".into(), entry: Some(entry), ..Default::default() };
        v1::Event { revision, kind: Some(Kind::EntryChange(change)), ..Default::default() }
    }

    #[test]
    fn change_revisions_come_from_write_events_and_not_from_snapshot_events() {
        let snapshot = v1::Event { kind: Some(Kind::EntrySnapshot(Default::default())), ..Default::default() };
        let batch = EventBatch::of(&[written(7, "x"), snapshot, written(300, "y")]);
        assert_eq!(CHANGE.revisions(batch.encoded_events()).unwrap(), [7, 300]);
    }

    #[test]
    fn watched_change_that_lacks_the_entrys_value_is_an_error() {
        let error = CHANGE.revisions(EventBatch::of(&[written(7, "")]).encoded_events()).unwrap_err();
        assert_eq!(error.to_string(), "the change at revision 7 lacks its key or its value");
    }
}
