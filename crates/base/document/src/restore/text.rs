//! Restores a text, including its formatting and embeds.

use std::ops::Range;

use yrs::types::text::{Diff, YChange};
use yrs::types::{Attrs, Delta};
use yrs::{Any, In, Out, ReadTxn, Text, TextRef};

use super::{Names, Restorer, branch, emptied};
use crate::hunks::text_hunks;

/// Lowest number that identifies an embed in a diff. Characters are identified by their code points, which are all
/// lower.
const FIRST_EMBEDDED: u32 = 0x11_0000;

/// A text as a sequence of elements, each one character or one embed.
struct Elements {
    pieces: Vec<Diff<YChange>>,
    /// A number that identifies each character or embed for diffing. A character's number is its code point.
    names: Vec<u32>,
    /// For each entry of `pieces`, the index in `names` just past that piece's last character or embed.
    ends: Vec<usize>,
}

impl Elements {
    fn of(pieces: Vec<Diff<YChange>>, embedded: &mut Names, txn: &impl ReadTxn) -> Elements {
        let (mut names, mut ends) = (Vec::new(), Vec::with_capacity(pieces.len()));
        for piece in &pieces {
            match &piece.insert {
                Out::Any(Any::String(text)) => names.extend(text.chars().map(u32::from)),
                other => names.push(FIRST_EMBEDDED + embedded.of(other, txn)),
            }
            ends.push(names.len());
        }
        Elements { pieces, names, ends }
    }

    /// Returns the piece of text that contains the element with index `at`, and the index just after that piece's last
    /// element.
    fn piece(&self, at: usize) -> (&Diff<YChange>, usize) {
        let index = self.ends.partition_point(|end| *end <= at);
        (&self.pieces[index], self.ends[index])
    }

    /// Shared types are inserted empty, because the copies that yrs makes turn each attribute into a string.
    fn append_insertions_to_delta(&self, elements: Range<usize>, delta: &mut Vec<Delta<In>>) {
        let mut at = elements.start;
        while at < elements.end {
            let (piece, end) = self.piece(at);
            let end = end.min(elements.end);
            let value = match &piece.insert {
                Out::Any(Any::String(_)) => {
                    let characters = self.names[at..end].iter().filter_map(|name| char::from_u32(*name));
                    In::Any(Any::from(characters.collect::<String>()))
                }
                other => emptied(other),
            };
            delta.push(Delta::Inserted(value, piece.attributes.clone()));
            at = end;
        }
    }

    /// Returns the length of the elements in UTF-16 code units, as Yjs counts it.
    fn units(&self, elements: Range<usize>) -> u32 {
        let unit = |name: &u32| if (0x1_0000..FIRST_EMBEDDED).contains(name) { 2 } else { 1 };
        self.names[elements].iter().map(unit).sum()
    }
}

/// Maximum number of passes to restore a text's formatting. One pass is not always enough, because yrs may also remove
/// formatting that extends beyond the changed range.
const FORMAT_PASSES: usize = 4;

impl Restorer<'_, '_, '_> {
    pub(super) fn text(&mut self, present: &TextRef, wanted: &TextRef) {
        let (old, new) = self.both(present, wanted);
        let hunks = match old.names == new.names {
            true => Vec::new(),
            false => {
                let mut shared = self.identities.shared((present, self.txn), (wanted, self.past));
                shared.retain(|(at, place)| old.names.get(*at) == new.names.get(*place));
                text_hunks(&old.names, &new.names, shared)
            }
        };
        let (mut delta, mut left) = (Vec::new(), 0);
        for hunk in &hunks {
            delta.push(Delta::Retain(old.units(left..hunk.old.start), None));
            delta.push(Delta::Deleted(old.units(hunk.old.clone())));
            new.append_insertions_to_delta(hunk.new.clone(), &mut delta);
            left = hunk.old.end;
        }
        delta.retain(|step| !matches!(step, Delta::Retain(0, None) | Delta::Deleted(0)));
        if !hunks.is_empty() {
            present.apply_delta(self.txn, delta);
        }
        self.fill_embedded_types(present, &new);
        for _ in 0..FORMAT_PASSES {
            let (old, new) = self.both(present, wanted);
            let changes = reformats(&old, &new);
            if changes.is_empty() {
                break;
            }
            changes.into_iter().for_each(|(at, length, formats)| present.format(self.txn, at, length, formats));
        }
    }

    fn both(&self, present: &TextRef, wanted: &TextRef) -> (Elements, Elements) {
        let (found, wanted) = (present.diff(self.txn, YChange::identity), wanted.diff(self.past, YChange::identity));
        let inserts = |pieces| <[Diff<YChange>]>::iter(pieces).map(|piece| &piece.insert);
        let mut embedded = Names::between(inserts(&found), inserts(&wanted));
        let old = Elements::of(found, &mut embedded, self.txn);
        (old, Elements::of(wanted, &mut embedded, self.past))
    }

    /// Restores the content of the shared types in a text that already embeds the right number and kinds of them.
    fn fill_embedded_types(&mut self, present: &TextRef, wanted: &Elements) {
        let found = present.diff(self.txn, YChange::identity);
        let types = |pieces| <[Diff<YChange>]>::iter(pieces).filter(|piece| branch(&piece.insert).is_some());
        types(&found).zip(types(&wanted.pieces)).for_each(|(found, wanted)| self.fill(&found.insert, &wanted.insert));
    }
}

/// Compares the formatting of two texts with equal content. Returns position, length and attribute changes for each
/// difference.
fn reformats(old: &Elements, new: &Elements) -> Vec<(u32, u32, Attrs)> {
    let (mut changes, mut at, mut units) = (Vec::new(), 0, 0);
    while at < old.names.len().min(new.names.len()) {
        let ((found, found_end), (wanted, wanted_end)) = (old.piece(at), new.piece(at));
        let end = found_end.min(wanted_end);
        let length = old.units(at..end);
        let formats = reformat(found.attributes.as_deref(), wanted.attributes.as_deref());
        if !formats.is_empty() {
            changes.push((units, length, formats));
        }
        (at, units) = (end, units + length);
    }
    changes
}

/// Returns the formatting changes that turn the text attributes `found` into the attributes `wanted`.
fn reformat(found: Option<&Attrs>, wanted: Option<&Attrs>) -> Attrs {
    let none = Attrs::new();
    let (found, wanted) = (found.unwrap_or(&none), wanted.unwrap_or(&none));
    let gone = found.keys().filter(|key| !wanted.contains_key(*key)).map(|key| (key.clone(), Any::Null));
    let other = wanted.iter().filter(|(key, value)| found.get(*key) != Some(value));
    gone.chain(other.map(|(key, value)| (key.clone(), value.clone()))).collect()
}
