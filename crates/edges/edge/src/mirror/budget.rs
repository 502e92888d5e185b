//! Counts the bytes of mirrored entries, and decides which entries a view may keep.

use std::collections::HashMap;

use conclave_budget::Held;
use conclave_proto::v1::Entry;

use super::{Change, View};
use crate::Room;

/// Estimated memory for an entry's numbers and its places in maps.
const ENTRY_OVERHEAD_BYTES: usize = 128;
/// The name under which all mirrors of a project share the gateway's memory with its participants.
const MIRRORS: &str = "";

/// A view with the sizes of the entries that it keeps.
pub(super) struct BoundedView<V> {
    pub view: V,
    sizes: HashMap<Box<str>, usize>,
    /// The sum of `sizes`, in the room's share of the edge's budget.
    bytes: Held,
    /// The same sum in the gateway's memory.
    memory: Held,
    /// The free space from which the budget is worth a reload.
    spare_bytes: usize,
    has_omitted: bool,
}

impl<V: View> BoundedView<V> {
    pub fn new(room: &Room) -> Self {
        let budget = &room.actor.edge.0.mirror_budget;
        let (bytes, spare_bytes) = (budget.share(&room.actor.project, &room.name).charge(0), budget.limit() / 16);
        let memory = room.actor.edge.0.environment.memory.budget().share(&room.actor.project, MIRRORS).charge(0);
        BoundedView { view: V::default(), sizes: HashMap::new(), bytes, memory, spare_bytes, has_omitted: false }
    }

    /// Applies the write of an entry, or its removal if `entry` is `None`.
    pub fn apply(&mut self, key: &str, entry: Option<&Entry>) {
        let old = self.sizes.remove(key).unwrap_or(0);
        let new = entry.map_or(0, size_of_entry);
        let others = self.bytes.amount() - old;
        match entry {
            // The old size stays reserved meanwhile, so that another room cannot take it.
            Some(entry) if others + new <= V::MAX_BYTES && (new <= old || self.grow(new - old)) => {
                self.set(others + new);
                self.sizes.insert(key.into(), new);
                self.view.apply(key, Change::Written(entry));
            }
            _ => {
                self.set(others);
                self.has_omitted |= entry.is_some();
                self.view.apply(key, entry.map_or(Change::Removed, Change::Omitted));
            }
        }
    }

    pub fn is_complete(&self) -> bool {
        !self.has_omitted
    }

    /// True if entries were omitted, and a new view would have clearly more space than this one uses.
    pub fn is_worth_reloading(&self) -> bool {
        self.has_omitted
            && self.bytes.amount() <= V::MAX_BYTES - V::MAX_BYTES / 8
            && self.bytes.share().check(self.spare_bytes).is_ok()
            && self.memory.share().check(V::MAX_BYTES / 8).is_ok()
    }

    /// Leaves this view's share of the budget to the view that is being loaded to replace it.
    pub fn release(&mut self) {
        self.sizes = HashMap::new();
        self.set(0);
    }

    fn grow(&mut self, more: usize) -> bool {
        self.bytes.grow(more).is_ok() && self.memory.grow(more).is_ok()
    }

    fn set(&mut self, bytes: usize) {
        self.bytes.set(bytes);
        self.memory.set(bytes);
    }
}

fn size_of_entry(entry: &Entry) -> usize {
    let headers: usize = entry.headers.iter().map(|(name, value)| name.len() + value.len()).sum();
    // The key is stored twice: in the view, and with its size.
    ENTRY_OVERHEAD_BYTES + 2 * entry.key.len() + entry.value.len() + headers
}
