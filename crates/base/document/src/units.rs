//! Represents a text as UTF-16 code units, in order to validate edit positions. An embedded object counts as one unit.
//!
//! The validation is needed because yrs and Yjs allow an edit to split a surrogate pair, which destroys the character.

use yrs::types::text::YChange;
use yrs::{Any, Out, ReadTxn, Text, TextRef};

/// Placeholder for an object that is embedded in a Yjs text. Any UTF-16 code unit that is not a surrogate would work.
const EMBEDDED: u16 = 0xfffc;

pub struct Units(Vec<u16>);

impl Units {
    /// Returns the text's UTF-16 code units, or `None` if their count differs from the length that yrs reports. That
    /// happens, for example, if a string was inserted as an embed.
    pub fn of(text: &TextRef, txn: &impl ReadTxn) -> Option<Units> {
        let length = text.len(txn) as usize;
        let mut units = Vec::with_capacity(length);
        for piece in text.diff(txn, YChange::identity) {
            match &piece.insert {
                Out::Any(Any::String(text)) => units.extend(text.encode_utf16()),
                _ => units.push(EMBEDDED),
            }
        }
        (units.len() == length).then_some(Units(units))
    }

    /// True if the position is inside a surrogate pair.
    pub fn splits_character(&self, at: u32) -> bool {
        self.0.get(at as usize).is_some_and(|unit| (0xdc00..0xe000).contains(unit))
    }

    /// Replaces `delete` UTF-16 code units at position `at` with `insert`. The replaced range must lie within the text.
    pub fn replace(&mut self, at: u32, delete: u32, insert: &str) {
        self.0.splice(at as usize..(at + delete) as usize, insert.encode_utf16());
    }
}

/// True if the bytes may contain a character that needs a surrogate pair, which is a four-byte UTF-8 sequence. Binary
/// data can cause false positives.
pub fn may_contain_surrogate_pairs(bytes: &[u8]) -> bool {
    bytes.windows(4).any(|four| four[0] >= 0xf0 && four[1..].iter().all(|byte| byte & 0xc0 == 0x80))
}
