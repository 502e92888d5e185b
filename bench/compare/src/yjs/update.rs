//! Parses Yjs updates just enough to count their characters, and generates the updates of a typing client.
//!
//! A server may merge updates, so counting updates would not show how much a reader has received. The benchmark tracks
//! two numbers instead: the Yjs clock of the only typing client, and the number of deleted characters.

use anyhow::{Context, Result, bail};

/// Yjs client id of the typing client. The id is below 128, so its variable-length encoding takes one byte.
const TYPIST: u8 = 1;
/// Number of characters that each update inserts.
pub const TYPED: u64 = 9;
/// Name of the root text type, as commonly used by Yjs text editors.
const ROOT: &[u8] = b"text";

const GARBAGE: u64 = 0;
const DELETED: u64 = 1;
const STRING: u64 = 4;
const SKIPPED: u64 = 10;
const HAS_LEFT: u64 = 0x80;
const HAS_RIGHT: u64 = 0x40;
const HAS_KEY: u64 = 0x20;
const KIND: u64 = 0x1f;

/// Numbers of inserted and deleted characters that a reader has received. Only one Yjs client writes to the document,
/// so that client's clock equals the number of inserted characters.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Held {
    /// The Yjs clock that the typing client has reached in the updates received so far.
    pub clock: u64,
    /// Number of deleted characters.
    pub deleted: u64,
}

impl Held {
    /// Adds the characters that `update` inserts and deletes to the counts.
    pub fn add(&mut self, update: &[u8]) -> Result<()> {
        let mut reader = Reader(update);
        for _ in 0..reader.number()? {
            let structs = reader.number()?;
            let (_client, mut clock) = (reader.number()?, reader.number()?);
            for _ in 0..structs {
                clock += reader.read_yjs_struct_clock_length()?;
            }
            self.clock = self.clock.max(clock);
        }
        for _ in 0..reader.number()? {
            let (_client, ranges) = (reader.number()?, reader.number()?);
            for _ in 0..ranges {
                let (_from, length) = (reader.number()?, reader.number()?);
                self.deleted += length;
            }
        }
        Ok(())
    }

    /// Returns the number of inserted characters plus the number of deleted characters. Every update increases this
    /// sum, so it measures a reader's progress.
    pub fn units(self) -> u64 {
        self.clock + self.deleted
    }
}

/// Returns the `index`th update of a client that appends [`TYPED`] characters at a time to a text.
pub fn typed(index: u64) -> Vec<u8> {
    let clock = index * TYPED;
    let mut update = vec![1, 1, TYPIST];
    put_varint(&mut update, clock);
    match clock.checked_sub(1) {
        Some(left) => {
            update.extend([(HAS_LEFT | STRING) as u8, TYPIST]);
            put_varint(&mut update, left);
        }
        None => {
            update.extend([STRING as u8, 1]);
            put_length_prefixed_bytes(&mut update, ROOT);
        }
    }
    let text: Vec<u8> = (clock..clock + TYPED).map(|at| b'a' + (at * 7 % 26) as u8).collect();
    put_length_prefixed_bytes(&mut update, &text);
    update.push(0);
    update
}

pub fn put_length_prefixed_bytes(to: &mut Vec<u8>, bytes: &[u8]) {
    put_varint(to, bytes.len() as u64);
    to.extend_from_slice(bytes);
}

/// Appends `number` as a varint: seven bits per byte, lowest first.
pub fn put_varint(to: &mut Vec<u8>, mut number: u64) {
    while number > 0x7f {
        to.push(number as u8 | 0x80);
        number >>= 7;
    }
    to.push(number as u8);
}

/// Reads what [`put_varint`] and [`put_length_prefixed_bytes`] write.
pub struct Reader<'a>(pub &'a [u8]);

impl<'a> Reader<'a> {
    pub fn number(&mut self) -> Result<u64> {
        let mut number = 0;
        for shift in (0..56).step_by(7) {
            let (byte, rest) = self.0.split_first().context("a message ends early")?;
            self.0 = rest;
            number |= u64::from(byte & 0x7f) << shift;
            if byte & 0x80 == 0 {
                return Ok(number);
            }
        }
        bail!("a number of a message is too long")
    }

    pub fn bytes(&mut self) -> Result<&'a [u8]> {
        let length = self.number()? as usize;
        let (bytes, rest) = self.0.split_at_checked(length).context("a message ends early")?;
        self.0 = rest;
        Ok(bytes)
    }

    fn id(&mut self) -> Result<()> {
        self.number()?;
        self.number()?;
        Ok(())
    }

    fn read_yjs_struct_clock_length(&mut self) -> Result<u64> {
        let info = self.read_single_byte()?;
        if matches!(info & KIND, GARBAGE | SKIPPED) {
            return self.number();
        }
        let (has_left, has_right) = (info & HAS_LEFT != 0, info & HAS_RIGHT != 0);
        if has_left {
            self.id()?;
        }
        if has_right {
            self.id()?;
        }
        if !has_left && !has_right {
            match self.number()? {
                0 => self.id()?,
                _ => drop(self.bytes()?),
            }
            if info & HAS_KEY != 0 {
                self.bytes()?;
            }
        }
        match info & KIND {
            DELETED => self.number(),
            // Yjs counts string lengths in UTF-16 code units.
            STRING => Ok(std::str::from_utf8(self.bytes()?)?.encode_utf16().count() as u64),
            other => bail!("an update holds content of kind {other}, and nobody made any"),
        }
    }

    fn read_single_byte(&mut self) -> Result<u64> {
        let (byte, rest) = self.0.split_first().context("a message ends early")?;
        self.0 = rest;
        Ok(u64::from(*byte))
    }
}

#[cfg(test)]
mod tests {
    use conclave_document::{Replica, validate};
    use conclave_types::YjsClient;

    use super::*;

    #[test]
    fn generated_updates_are_valid_yjs_and_their_characters_are_counted() {
        let (mut replica, mut held) = (Replica::new(YjsClient(99)), Held::default());
        for index in 0..1_000 {
            let update = typed(index);
            validate(&update).expect("an update");
            replica.apply(&update).expect("it fits");
            held.add(&update).expect("it is read");
            assert_eq!(held, Held { clock: (index + 1) * TYPED, deleted: 0 });
        }
        assert_eq!(replica.text("text").len() as u64, 1_000 * TYPED);
    }

    #[test]
    fn merged_updates_give_the_same_counts_as_separate_updates() {
        let (mut replica, mut apart) = (Replica::new(YjsClient(7)), Held::default());
        let edits = [("hello world", 0, 0), ("", 3, 4), ("grüße 👋", 2, 1), ("", 0, 2)];
        for (text, at, delete) in edits {
            let edit = conclave_document::Edit { at, delete, insert: text.into() };
            apart.add(&replica.edit("text", &[edit]).expect("it fits")).expect("it is read");
        }
        let mut merged = Held::default();
        merged.add(&replica.diff(&Default::default()).expect("a diff")).expect("it is read");
        assert_eq!(merged, apart);
    }
}
