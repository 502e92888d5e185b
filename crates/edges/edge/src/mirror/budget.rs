//! Counts the bytes of mirrored entries, and decides which entries a view may keep.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use conclave_proto::v1::Entry;

use super::{Change, View};
use crate::Edge;

/// Estimated memory for an entry's numbers and its places in maps.
const ENTRY_OVERHEAD_BYTES: usize = 128;

/// The memory for all mirrors of one edge.
pub(crate) struct Budget {
    max_bytes: usize,
    used_bytes: AtomicUsize,
}

impl Budget {
    pub fn new(max_bytes: usize) -> Arc<Budget> {
        Arc::new(Budget { max_bytes, used_bytes: AtomicUsize::new(0) })
    }

    pub fn used_bytes(&self) -> usize {
        self.used_bytes.load(Ordering::Relaxed)
    }

    /// Replaces a reservation in one step, so that another room cannot take it. Returns false if `new` does not fit.
    fn exchange(&self, old: usize, new: usize) -> bool {
        let exchanged = |used: usize| Some(used - old + new).filter(|used| *used <= self.max_bytes);
        self.used_bytes.try_update(Ordering::Relaxed, Ordering::Relaxed, exchanged).is_ok()
    }

    fn release(&self, bytes: usize) {
        self.used_bytes.fetch_sub(bytes, Ordering::Relaxed);
    }
}

/// A view with the sizes of the entries that it keeps.
pub(super) struct BoundedView<V> {
    pub view: V,
    budget: Arc<Budget>,
    sizes: HashMap<Box<str>, usize>,
    bytes: usize,
    has_omitted: bool,
}

impl<V: View> BoundedView<V> {
    pub fn new(edge: &Edge) -> Self {
        let budget = edge.0.mirror_budget.clone();
        BoundedView { view: V::default(), budget, sizes: HashMap::new(), bytes: 0, has_omitted: false }
    }

    /// Applies the write of an entry, or its removal if `entry` is `None`.
    pub fn apply(&mut self, key: &str, entry: Option<&Entry>) {
        let old = self.sizes.remove(key).unwrap_or(0);
        let new = entry.map_or(0, size_of_entry);
        self.bytes -= old;
        match entry {
            Some(entry) if self.bytes + new <= V::MAX_BYTES && self.budget.exchange(old, new) => {
                self.bytes += new;
                self.sizes.insert(key.into(), new);
                self.view.apply(key, Change::Written(entry));
            }
            _ => {
                self.budget.release(old);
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
        let has_space = |used: usize, max: usize| used <= max - max / 8;
        self.has_omitted
            && has_space(self.bytes, V::MAX_BYTES)
            && has_space(self.budget.used_bytes(), self.budget.max_bytes)
    }

    /// Leaves this view's share of the budget to the view that is being loaded to replace it.
    pub fn release(&mut self) {
        self.sizes = HashMap::new();
        self.budget.release(std::mem::take(&mut self.bytes));
    }
}

impl<V> Drop for BoundedView<V> {
    fn drop(&mut self) {
        self.budget.release(self.bytes);
    }
}

fn size_of_entry(entry: &Entry) -> usize {
    let headers: usize = entry.headers.iter().map(|(name, value)| name.len() + value.len()).sum();
    // The key is stored twice: in the view, and with its size.
    ENTRY_OVERHEAD_BYTES + 2 * entry.key.len() + entry.value.len() + headers
}
