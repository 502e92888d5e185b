//! Matches the characters in a document's present state with those in an earlier state, by their Yjs ids.
//!
//! An editor's undo stack refers to characters by Yjs id. A diff by content might delete and reinsert an unchanged word
//! because the word next to it changed. The reinserted word would have new ids, so its author could no longer undo
//! typing it.

use std::collections::HashMap;

use yrs::block::ID;
use yrs::{Any, Out, ReadTxn, Snapshot, Text, TextRef, TransactionMut};

/// Maximum number of steps that one restore spends on matching the current and the earlier characters of texts by their
/// Yjs ids. The matching is expensive because yrs scans the whole delete set for each text. Once the limit is reached,
/// the remaining texts are compared by content only.
const MAX_STEPS: usize = 1 << 22;

/// Two Yjs snapshots, used to match characters by their Yjs ids: one of the document's current state, and one of the
/// earlier state to restore. Both are taken before the restore begins.
pub struct Identities {
    present: Snapshot,
    past: Snapshot,
    steps_left: usize,
}

impl Identities {
    pub fn new(present: &impl ReadTxn, past: &impl ReadTxn) -> Self {
        Self { present: present.snapshot(), past: past.snapshot(), steps_left: MAX_STEPS }
    }

    /// Returns, in order, the index pairs of the characters that exist in both texts.
    pub fn shared(
        &mut self,
        (present, txn): (&TextRef, &mut TransactionMut<'_>),
        (wanted, past): (&TextRef, &mut TransactionMut<'_>),
    ) -> Vec<(usize, usize)> {
        let steps = cost(&self.present) + cost(&self.past);
        let Some(steps_left) = self.steps_left.checked_sub(steps) else { return Vec::new() };
        self.steps_left = steps_left;
        matching_id_index_pairs(&characters(present, txn, &self.present), &characters(wanted, past, &self.past))
    }
}

fn cost(state: &Snapshot) -> usize {
    state.state_map.len() + state.delete_set.iter().map(|(_, ranges)| ranges.iter().count()).sum::<usize>()
}

/// Returns the Yjs id of each character, and `None` for each embed.
fn characters(text: &TextRef, txn: &mut TransactionMut<'_>, state: &Snapshot) -> Vec<Option<ID>> {
    // yrs reports character ids only for content added between two snapshots. Diff against the empty snapshot, so that
    // all content counts as added.
    let pieces = text.diff_range(txn, Some(state), Some(&Snapshot::default()), |change| change.id);
    let mut found = Vec::new();
    for piece in pieces {
        match (&piece.insert, piece.ychange) {
            (Out::Any(Any::String(text)), Some(mut id)) => {
                for character in text.chars() {
                    found.push(Some(id));
                    id.clock += character.len_utf16() as u32;
                }
            }
            _ => found.push(None),
        }
    }
    found
}

/// Returns `(index in old, index in new)` for each id that occurs in both lists. Yjs never reorders elements, so both
/// indexes ascend.
fn matching_id_index_pairs(old: &[Option<ID>], new: &[Option<ID>]) -> Vec<(usize, usize)> {
    let places: HashMap<ID, usize> = new.iter().enumerate().filter_map(|(at, id)| Some(((*id)?, at))).collect();
    let shared = old.iter().enumerate().filter_map(|(at, id)| Some((at, *places.get(id.as_ref()?)?)));
    shared.collect()
}
