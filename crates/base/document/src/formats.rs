//! Gives the characters of a text the formats that they should have.

use yrs::types::text::YChange;
use yrs::types::{Attrs, Delta};
use yrs::{Any, In, Out, Text, TextRef, TransactionMut};

use crate::units::utf16_len;

/// One pass is not always enough, because yrs may also remove formatting that extends beyond the changed range.
const MAX_PASSES: usize = 4;

/// Changes the formats that differ. `wanted` divides the whole text into runs, by their lengths in UTF-16 code units.
pub fn set_formats(text: &TextRef, txn: &mut TransactionMut<'_>, wanted: &[(u32, &Attrs)]) {
    let none = Attrs::new();
    for _ in 0..MAX_PASSES {
        let pieces = text.diff(txn, YChange::identity);
        let found = pieces.iter().map(|piece| {
            let units = if let Out::Any(Any::String(characters)) = &piece.insert { utf16_len(characters) } else { 1 };
            (units, piece.attributes.as_deref().unwrap_or(&none))
        });
        let delta = differences(found, wanted.iter().copied());
        if delta.iter().all(|step| matches!(step, Delta::Retain(_, None))) {
            return;
        }
        text.apply_delta(txn, delta);
    }
}

fn differences<'a>(
    mut found: impl Iterator<Item = (u32, &'a Attrs)>,
    mut wanted: impl Iterator<Item = (u32, &'a Attrs)>,
) -> Vec<Delta<In>> {
    let (mut delta, mut one, mut other) = (Vec::new(), found.next(), wanted.next());
    while let (Some((left, old)), Some((right, new))) = (one, other) {
        let gone = old.keys().filter(|key| !new.contains_key(*key)).map(|key| (key.clone(), Any::Null));
        let set = new.iter().filter(|(key, value)| old.get(*key) != Some(value));
        let changes: Attrs = gone.chain(set.map(|(key, value)| (key.clone(), value.clone()))).collect();
        let units = left.min(right);
        delta.push(Delta::Retain(units, (!changes.is_empty()).then(|| Box::new(changes))));
        one = if left > units { Some((left - units, old)) } else { found.next() };
        other = if right > units { Some((right - units, new)) } else { wanted.next() };
    }
    delta
}
