//! Finds the surrogate pairs of a text, in order to validate edit positions. Positions count UTF-16 code units, and an
//! embedded object counts as one unit.
//!
//! The validation is needed because yrs and Yjs allow an edit to split a surrogate pair, which destroys the character.

use yrs::types::text::YChange;
use yrs::{Any, Out, ReadTxn, Text, TextRef};

/// The position inside each surrogate pair, in ascending order.
pub struct Units(Vec<u32>);

impl Units {
    /// Returns `None` if the count of the text's units differs from the length that yrs reports. That happens, for
    /// example, if a string was inserted as an embed.
    pub fn of(text: &TextRef, txn: &impl ReadTxn) -> Option<Units> {
        let (mut pairs, mut length) = (Vec::new(), 0);
        for piece in text.diff(txn, YChange::identity) {
            length = match &piece.insert {
                Out::Any(Any::String(text)) => find_pairs(text, length, &mut pairs),
                _ => length + 1,
            };
        }
        (length == text.len(txn)).then_some(Units(pairs))
    }

    /// True if the position is inside a surrogate pair.
    pub fn splits_character(&self, at: u32) -> bool {
        self.0.binary_search(&at).is_ok()
    }

    /// Replaces `delete` UTF-16 code units at position `at` with `insert`. The replaced range must lie within the text.
    pub fn replace(&mut self, at: u32, delete: u32, insert: &str) {
        let later = self.0.split_off(self.0.partition_point(|pair| *pair < at));
        let end = find_pairs(insert, at, &mut self.0);
        self.0.extend(later.into_iter().filter_map(|pair| Some(pair.checked_sub(at + delete)? + end)));
    }
}

/// Appends the position inside each pair of a text that begins at `start`. Returns the position after the text.
fn find_pairs(text: &str, start: u32, pairs: &mut Vec<u32>) -> u32 {
    if text.is_ascii() {
        return start + text.len() as u32;
    }
    text.chars().fold(start, |at, character| {
        if character.len_utf16() == 2 {
            pairs.push(at + 1);
        }
        at + character.len_utf16() as u32
    })
}

/// Returns the length of a text in UTF-16 code units.
pub fn utf16_len(text: &str) -> u32 {
    text.chars().map(|character| character.len_utf16() as u32).sum()
}

/// True if the bytes may contain a character that needs a surrogate pair, which is a four-byte UTF-8 sequence. Binary
/// data can cause false positives.
pub fn may_contain_surrogate_pairs(bytes: &[u8]) -> bool {
    bytes.windows(4).any(|four| four[0] >= 0xf0 && four[1..].iter().all(|byte| byte & 0xc0 == 0x80))
}
