//! Restores a text, including its formatting and embeds.

use std::ops::Range;

use yrs::types::text::{Diff, YChange};
use yrs::types::{Attrs, Delta};
use yrs::{Any, In, Out, ReadTxn, Text, TextRef};

use super::{Names, Restorer, branch, emptied};
use crate::formats::set_formats;
use crate::hunks::{FIRST_EMBEDDED, text_hunks};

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
        let none = Attrs::new();
        let starts = [0].into_iter().chain(new.ends.iter().copied());
        let runs = new.pieces.iter().zip(starts.zip(&new.ends));
        let runs =
            runs.map(|(piece, (start, end))| (new.units(start..*end), piece.attributes.as_deref().unwrap_or(&none)));
        set_formats(present, self.txn, &runs.collect::<Vec<_>>());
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
