//! Applies positional edits to a Yjs text.

use yrs::types::text::YChange;
use yrs::{Any, Out, ReadTxn, Text, TextRef, TransactionMut, WriteTxn};

use super::ChangeError;
use super::shape::{Shape, shape_of_root};
use crate::units::{Units, utf16_len};

/// Deletes `delete` units at a position, then inserts `insert` there. Units are UTF-16 code units, as in Yjs and
/// JavaScript. An embed counts as one unit.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct TextEdit {
    /// Position of the edit. `None` means the end of the text.
    pub at: Option<u32>,
    pub delete: u32,
    pub insert: String,
}

pub fn edit(txn: &mut TransactionMut<'_>, root: &str, edits: &[TextEdit]) -> Result<(), ChangeError> {
    if !matches!(shape_of_root(txn, root), Shape::Nothing | Shape::Text(_)) {
        return Err(ChangeError::invalid("root", "holds something other than text"));
    }
    let text = txn.get_or_insert_text(root);
    let mut units = Units::of(&text, txn);
    for (number, edit) in edits.iter().enumerate() {
        let invalid = |what: &str, rule: String| Err(ChangeError::invalid(format!("edits[{number}].{what}"), rule));
        let length = text.len(txn);
        let at = edit.at.unwrap_or(length);
        if at > length {
            return invalid("position", format!("is {at}, the text has {length} units"));
        }
        if edit.delete > length - at {
            return invalid("delete", format!("reaches beyond the text's {length} units"));
        }
        let splits_character = |at: u32| match &units {
            Some(units) => units.splits_character(at),
            // It is not known where this text's characters begin and end. To be safe, assume that every position except
            // the start and the end lies inside a character.
            None => at > 0 && at < length,
        };
        if splits_character(at) {
            return invalid("position", "lies between the two units of one character".to_owned());
        }
        if splits_character(at + edit.delete) {
            return invalid("delete", "ends between the two units of one character".to_owned());
        }
        replace(&text, txn, at, edit.delete, &edit.insert);
        if let Some(units) = &mut units {
            units.replace(at, edit.delete, &edit.insert);
        }
    }
    Ok(())
}

/// Changes the text to `wanted` by replacing the part between the common prefix and suffix. Only embeds inside that
/// part are deleted. Returns false if positions in the text cannot be determined.
pub fn rewrite(text: &TextRef, txn: &mut TransactionMut<'_>, wanted: &str) -> bool {
    let content = Content::of(text, txn);
    let length = text.len(txn);
    if content.utf16_position_after_embeds(content.characters.len()) != length {
        return false;
    }
    if wanted.is_empty() {
        replace(text, txn, 0, length, "");
        return true;
    }
    let prefix = same(content.characters.chars(), wanted.chars());
    let (old, new) = (&content.characters[prefix..], &wanted[prefix..]);
    let suffix = same(old.chars().rev(), new.chars().rev());
    let (old, new) = (&old[..old.len() - suffix], &new[..new.len() - suffix]);
    let at = content.utf16_position_after_embeds(prefix);
    let end = if old.is_empty() { at } else { content.utf16_position_before_embeds(prefix + old.len()) };
    replace(text, txn, at, end - at, new);
    true
}

/// The characters of a text and the positions of its embeds.
#[derive(Default)]
struct Content {
    characters: String,
    /// Byte offset in `characters` of each embed.
    embedded: Vec<usize>,
}

impl Content {
    fn of(text: &TextRef, txn: &impl ReadTxn) -> Content {
        let mut content = Content::default();
        for piece in text.diff(txn, YChange::identity) {
            match &piece.insert {
                Out::Any(Any::String(text)) => content.characters.push_str(text),
                _ => content.embedded.push(content.characters.len()),
            }
        }
        content
    }

    /// Converts a byte offset to a UTF-16 position. If there are embeds at that offset, returns the position before
    /// them.
    fn utf16_position_before_embeds(&self, bytes: usize) -> u32 {
        utf16_len(&self.characters[..bytes]) + self.embedded.partition_point(|at| *at < bytes) as u32
    }

    /// Converts a byte offset to a UTF-16 position. If there are embeds at that offset, returns the position after
    /// them.
    fn utf16_position_after_embeds(&self, bytes: usize) -> u32 {
        utf16_len(&self.characters[..bytes]) + self.embedded.partition_point(|at| *at <= bytes) as u32
    }
}

fn replace(text: &TextRef, txn: &mut TransactionMut<'_>, at: u32, delete: u32, insert: &str) {
    if delete > 0 {
        text.remove_range(txn, at, delete);
    }
    if !insert.is_empty() {
        text.insert(txn, at, insert);
    }
}

/// Returns the length in bytes of the common prefix.
fn same(one: impl Iterator<Item = char>, other: impl Iterator<Item = char>) -> usize {
    one.zip(other).take_while(|(one, other)| one == other).map(|(one, _)| one.len_utf8()).sum()
}
