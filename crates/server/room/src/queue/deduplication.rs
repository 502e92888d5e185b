//! Detects duplicate sends by the sender's message id, within the queue's deduplication window.

use std::collections::{BTreeMap, BTreeSet};

use conclave_types::Timestamp;

use super::Queue;
use super::expire::{expired_index_entries, index_scan_start_time};
use super::item::MessageIdRecord;
use crate::advance::Budget;
use crate::codec::Record;
use crate::keys::QueueTimer;
use crate::state::{State, load};
use crate::{TableError, TableReads, Tables};

impl Queue {
    /// Returns the number of the item sent with this message id, if the id is still in the deduplication window.
    pub fn item_sent_with_message_id(&self, state: &State<'_>, message: &[u8]) -> Result<Option<u64>, TableError> {
        let record: Option<MessageIdRecord> =
            load(&state.overlay, &state.keys.message_id_key(self.room, self.number, message))?;
        Ok(record.filter(|record| record.forget_at > state.clock()).map(|record| record.item))
    }

    pub fn remember(&mut self, state: &mut State<'_>, message: &[u8], item: u64) -> Result<(), TableError> {
        let window = self.header.settings.deduplication_window_ms;
        if window == 0 {
            return Ok(());
        }
        let forget_at = state.clock().plus_ms(window);
        let key = state.keys.message_id_key(self.room, self.number, message);
        if let Some(MessageIdRecord { forget_at, .. }) = load(&state.overlay, &key)? {
            // This message id was used before, and its old record has expired but is still stored. Delete that record's
            // key from the expiry index.
            state.overlay.delete(state.keys.message_id_expiry_key(self.room, self.number, forget_at, message));
        }
        state.overlay.put(key, MessageIdRecord { item, forget_at }.encode());
        state
            .overlay
            .put(state.keys.message_id_expiry_key(self.room, self.number, forget_at, message), bytes::Bytes::new());
        self.watch(state, QueueTimer::Deduplication, forget_at);
        Ok(())
    }

    /// Deletes the stored message ids of the given items, so that senders can reuse the ids. `items` groups the item
    /// numbers by send time.
    ///
    /// The function looks up each message id by its expiry time. It computes that time as the send time plus the
    /// queue's current deduplication window. If the window was changed after the send, the lookup misses and the id is
    /// not deleted.
    pub fn delete_message_ids_of_items(
        &mut self,
        state: &mut State<'_>,
        items: &BTreeMap<Timestamp, BTreeSet<u64>>,
    ) -> Result<(), TableError> {
        let keys = state.keys;
        for (send_time, items) in items {
            let forget_at = send_time.plus_ms(self.header.settings.deduplication_window_ms);
            let from = keys.message_id_expiries_key_range(self.room, self.number, forget_at).start;
            let to = keys.message_id_expiries_key_range(self.room, self.number, forget_at.plus_ms(1)).start;
            let pairs: Vec<_> = state.overlay.scan(&from, &to).collect::<Result<_, _>>()?;
            for (key, _) in pairs {
                let (_, message) = keys.parse_message_id_expiry_key(&key)?;
                let sent = keys.message_id_key(self.room, self.number, &message);
                let record: Option<MessageIdRecord> = load(&state.overlay, &sent)?;
                if record.is_some_and(|record| items.contains(&record.item)) {
                    state.overlay.delete(key.into());
                    state.overlay.delete(sent);
                }
            }
        }
        Ok(())
    }

    /// Deletes expired message ids, earliest first.
    pub fn delete_expired_message_ids(
        &mut self,
        state: &mut State<'_>,
        deadline: Timestamp,
        budget: &mut Budget,
    ) -> Result<(), TableError> {
        let (keys, range) = (
            state.keys,
            state.keys.message_id_expiries_key_range(self.room, self.number, index_scan_start_time(deadline)),
        );
        let mut over =
            expired_index_entries(state, &range, |key| Ok(keys.parse_message_id_expiry_key(key)?.0), budget)?;
        while let Some((key, _)) = over.take(budget) {
            budget.spend(1);
            let (_, message) = keys.parse_message_id_expiry_key(&key)?;
            state.overlay.delete(key.into());
            state.overlay.delete(keys.message_id_key(self.room, self.number, &message));
        }
        if let Some(at) = over.next {
            self.watch(state, QueueTimer::Deduplication, at);
        }
        Ok(())
    }
}
