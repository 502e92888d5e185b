//! Matches the characters of two states by their Yjs ids.
//!
//! Undo works by id. If a restore deleted and reinserted an unchanged word because its neighbour changed, the author
//! could no longer undo that word.

use std::collections::HashMap;

use yrs::block::ID;
use yrs::{Any, Out, ReadTxn, Snapshot, Text, TextRef, TransactionMut};

/// Maximum number of steps that one restore spends on matching characters by Yjs id. The matching is expensive because
/// yrs scans the whole delete set for each text. Once the limit is reached, the remaining texts are compared by content
/// only.
const MAX_STEPS: usize = 1 << 22;

/// Snapshots of the two states, taken before the restore began.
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
    // yrs reports ids only for content added since a snapshot, so compare against the empty snapshot.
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

/// Returns the index pairs of the ids in both lists. Yjs elements never move, so the pairs ascend in both.
fn matching_id_index_pairs(old: &[Option<ID>], new: &[Option<ID>]) -> Vec<(usize, usize)> {
    let places: HashMap<ID, usize> = new.iter().enumerate().filter_map(|(at, id)| Some(((*id)?, at))).collect();
    let shared = old.iter().enumerate().filter_map(|(at, id)| Some((at, *places.get(id.as_ref()?)?)));
    shared.collect()
}
