//! Takes a parsed block apart into its position and its payload, and writes updates from such parts.

use std::collections::BTreeMap;

use bytes::Bytes;
use conclave_types::{AddedClocks, YjsClient};

use super::content::{DELETED, EMBED, FORMAT, STRING, TYPE, VALUES, XML_ELEMENT, XML_TEXT, utf16_len};
use super::cursor::Cursor;
use super::{Block, COLLECTED, CONTENT_BITS, HAS_KEY, HAS_LEFT, HAS_RIGHT, Id, Place};
use crate::admission::UpdateError;
use crate::deletions::write_deletions;
use crate::state_vector::write_varint;

/// A [`Place`] with its names.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Position<'a> {
    Gone,
    Root {
        name: &'a str,
        key: Option<&'a str>,
    },
    Inside {
        parent: Id,
        key: Option<&'a str>,
    },
    /// At least one neighbour is set.
    Beside {
        left: Option<Id>,
        right: Option<Id>,
    },
}

/// The content of a block, as far as XML needs it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Payload<'a> {
    /// Deleted content of this many clocks.
    Deleted(u64),
    Element(&'a str),
    TextNode,
    Characters(&'a str),
    Format {
        name: &'a str,
        json: &'a str,
    },
    Embed {
        json: &'a str,
    },
    /// One encoded value.
    Value(&'a [u8]),
    /// Any other content of this many clocks. It is written as deleted.
    Other(u64),
}

impl Payload<'_> {
    pub fn clocks(self) -> u64 {
        match self {
            Payload::Deleted(len) | Payload::Other(len) => len,
            Payload::Characters(text) => utf16_len(text),
            _ => 1,
        }
    }

    /// Returns the payload without its first `skipped` clocks, which must not be all of them.
    pub fn without_first(self, skipped: u64) -> Self {
        let rest = self.clocks() - skipped;
        match self {
            Payload::Deleted(_) => Payload::Deleted(rest),
            Payload::Characters(text) => {
                let mut units = 0;
                let start = text.find(|letter: char| {
                    let is_start = units == skipped;
                    units += letter.len_utf16() as u64;
                    is_start
                });
                start.map_or(Payload::Other(rest), |start| Payload::Characters(&text[start..]))
            }
            _ => Payload::Other(rest),
        }
    }
}

/// Reads a block that [`walk`](super::walk) has accepted.
pub fn take_apart<'a>(update: &'a [u8], block: &Block) -> Result<(Position<'a>, Payload<'a>), UpdateError> {
    let mut cursor = Cursor::at(update, block.bytes.0);
    let info = cursor.byte()?;
    let position = match block.place {
        Place::Gone => return Ok((Position::Gone, Payload::Deleted(block.len))),
        Place::Root { keyed, .. } => {
            cursor.byte()?;
            Position::Root { name: cursor.text()?, key: keyed.then(|| cursor.text()).transpose()? }
        }
        Place::Inside { parent, keyed } => {
            super::place(&mut cursor, info & !HAS_KEY)?;
            Position::Inside { parent, key: keyed.then(|| cursor.text()).transpose()? }
        }
        Place::Beside { left, right } => {
            super::place(&mut cursor, info)?;
            Position::Beside { left, right }
        }
    };
    let payload = match info & CONTENT_BITS {
        DELETED => Payload::Deleted(block.len),
        STRING => Payload::Characters(cursor.text()?),
        FORMAT => Payload::Format { name: cursor.text()?, json: cursor.text()? },
        EMBED => Payload::Embed { json: cursor.text()? },
        TYPE => match cursor.byte()? {
            XML_ELEMENT => Payload::Element(cursor.text()?),
            XML_TEXT => Payload::TextNode,
            _ => Payload::Other(1),
        },
        VALUES if block.len == 1 => {
            cursor.number()?;
            Payload::Value(&update[cursor.position()..block.bytes.1])
        }
        _ => Payload::Other(block.len),
    };
    Ok((position, payload))
}

/// An update under construction.
#[derive(Default)]
pub struct UpdateWriter {
    sections: BTreeMap<YjsClient, Section>,
    pub deleted: Vec<AddedClocks>,
}

#[derive(Default)]
struct Section {
    from: u64,
    to: u64,
    blocks: u64,
    bytes: Vec<u8>,
}

impl UpdateWriter {
    /// Sets the clock of a client's first block, which is otherwise 0. Has no effect after that block.
    pub fn start_at(&mut self, id: Id) {
        self.sections.entry(id.client).or_insert(Section { from: id.clock, to: id.clock, ..Section::default() });
    }

    /// Appends a block to those of `client`, and returns the id of its last clock.
    pub fn push(&mut self, client: YjsClient, position: Position<'_>, payload: Payload<'_>) -> Id {
        let section = self.sections.entry(client).or_default();
        section.blocks += 1;
        section.to += payload.clocks();
        let (start, bytes) = (section.bytes.len(), &mut section.bytes);
        bytes.push(COLLECTED);
        if position == Position::Gone {
            write_varint(bytes, payload.clocks());
        } else {
            let info = write_position(bytes, position) | write_payload(bytes, payload);
            bytes[start] = info;
        }
        Id { client, clock: section.to - 1 }
    }

    pub fn is_empty(&self) -> bool {
        self.sections.is_empty() && self.deleted.is_empty()
    }

    pub fn finish(self) -> Bytes {
        let mut bytes = Vec::new();
        write_varint(&mut bytes, self.sections.len() as u64);
        for (client, section) in self.sections.into_iter().rev() {
            write_varint(&mut bytes, section.blocks);
            write_id(&mut bytes, Id { client, clock: section.from });
            bytes.extend(section.bytes);
        }
        write_deletions(self.deleted, &mut bytes);
        bytes.into()
    }
}

/// Returns the position's bits of the info byte.
fn write_position(bytes: &mut Vec<u8>, position: Position<'_>) -> u8 {
    let key = match position {
        Position::Gone => None,
        Position::Beside { left, right } => {
            left.into_iter().chain(right).for_each(|id| write_id(bytes, id));
            return left.map_or(0, |_| HAS_LEFT) | right.map_or(0, |_| HAS_RIGHT);
        }
        Position::Root { name, key } => {
            bytes.push(1);
            write_text(bytes, name);
            key
        }
        Position::Inside { parent, key } => {
            bytes.push(0);
            write_id(bytes, parent);
            key
        }
    };
    let Some(key) = key else { return 0 };
    write_text(bytes, key);
    HAS_KEY
}

/// Returns the payload's bits of the info byte.
fn write_payload(bytes: &mut Vec<u8>, payload: Payload<'_>) -> u8 {
    match payload {
        Payload::Deleted(len) | Payload::Other(len) => {
            write_varint(bytes, len);
            DELETED
        }
        Payload::Element(tag) => {
            bytes.push(XML_ELEMENT);
            write_text(bytes, tag);
            TYPE
        }
        Payload::TextNode => {
            bytes.push(XML_TEXT);
            TYPE
        }
        Payload::Characters(text) => {
            write_text(bytes, text);
            STRING
        }
        Payload::Format { name, json } => {
            write_text(bytes, name);
            write_text(bytes, json);
            FORMAT
        }
        Payload::Embed { json } => {
            write_text(bytes, json);
            EMBED
        }
        Payload::Value(value) => {
            bytes.push(1);
            bytes.extend(value);
            VALUES
        }
    }
}

fn write_id(bytes: &mut Vec<u8>, id: Id) {
    write_varint(bytes, id.client.0);
    write_varint(bytes, id.clock);
}

fn write_text(bytes: &mut Vec<u8>, text: &str) {
    write_varint(bytes, text.len() as u64);
    bytes.extend(text.as_bytes());
}
