//! Splits a block between two elements, as Yjs does. The second block's left neighbour is the last element of the first
//! block. The second block keeps the original right neighbour, and inherits its parent and map key from its neighbours.
//!
//! If the block is stored under a map key, the second block overwrites the first when it is applied. This loses no
//! current value. A block under a map key has several elements only if all of them are old values, which are already
//! deleted.

use conclave_types::AddedClocks;

use super::content::{DELETED, STRING, VALUES, utf16_len, value};
use super::cursor::Cursor;
use super::{Block, COLLECTED, CONTENT_BITS, HAS_KEY, HAS_LEFT, HAS_RIGHT, Id, Place};
use crate::admission::UpdateError;
use crate::state_vector::{varint_encoded_len, write_varint};

/// Maximum size of an encoded varint.
const MAX_NUMBER_BYTES: usize = 8;

/// The remaining part of a block that is being split into pieces.
pub struct Rest<'a> {
    block: Block,
    info: u8,
    /// The block header: the bytes before the elements.
    head: Vec<u8>,
    elements: Elements<'a>,
    clock: u64,
}

/// The result of cutting the next piece off a Yjs block that is being split.
pub enum Taken {
    /// The part that was cut from the block, encoded as a complete block of its own.
    Piece(Vec<u8>),
    /// Not even the block's first element fits into the piece. That element needs `bytes` bytes.
    NoRoom { bytes: usize },
}

/// The clocks of elements that are omitted from an update, and the encoded block that takes their place. The
/// placeholder block has the same clocks but no content.
pub struct LeftOut {
    pub clocks: AddedClocks,
    pub placeholder: Vec<u8>,
}

enum Elements<'a> {
    Text(&'a str),
    Values {
        left: u64,
        bytes: &'a [u8],
    },
    /// Content that is never split, because it is a single element or very short.
    Whole {
        clocks: u64,
        bytes: &'a [u8],
    },
}

impl<'a> Rest<'a> {
    pub fn new(update: &'a [u8], block: &Block) -> Result<Self, UpdateError> {
        let (begin, end) = block.bytes;
        let mut cursor = Cursor::at(update, begin);
        let info = cursor.byte()?;
        if info != COLLECTED {
            super::place(&mut cursor, info)?;
        }
        let content = cursor.position();
        let elements = match info & CONTENT_BITS {
            STRING => Elements::Text(cursor.text()?),
            VALUES => Elements::Values { left: cursor.number()?, bytes: &update[cursor.position()..end] },
            _ => Elements::Whole { clocks: block.len, bytes: &update[content..end] },
        };
        Ok(Self { block: *block, info, head: update[begin..content].to_vec(), elements, clock: block.clock })
    }

    /// Returns the id of the first remaining element.
    pub fn begin(&self) -> Id {
        Id { client: self.block.client, clock: self.clock }
    }

    pub fn is_empty(&self) -> bool {
        self.clock == self.block.clock + self.block.len
    }

    /// Takes as many elements from the start of the block as fit in `room` bytes.
    pub fn take(&mut self, room: usize) -> Result<Taken, UpdateError> {
        match self.elements.take(room.saturating_sub(self.head.len()))? {
            Some(run) => Ok(Taken::Piece(self.piece(&run))),
            None => Ok(Taken::NoRoom { bytes: self.head.len() + self.elements.first_element_size()? }),
        }
    }

    /// Takes the leading elements up to the first element that the server refuses to store. Returns `None` if no
    /// element comes before that element.
    pub fn take_valid(&mut self) -> Result<Option<Vec<u8>>, UpdateError> {
        Ok(self.elements.take_valid()?.map(|run| self.piece(&run)))
    }

    fn piece(&mut self, run: &Run<'_>) -> Vec<u8> {
        let mut piece = std::mem::take(&mut self.head);
        run.count.iter().for_each(|count| write_varint(&mut piece, *count));
        piece.extend(run.bytes);
        self.clock += run.clocks;
        self.head = self.continued();
        piece
    }

    /// Replaces the first remaining element of the Yjs block with a deleted element that has the same clocks. The
    /// replacement needs a header that gives its position in the document. If that header does not fit in `room` bytes,
    /// replaces all remaining elements with a garbage-collected block, which has no position.
    pub fn replace_first_with_placeholder(&mut self, room: usize) -> Result<LeftOut, UpdateError> {
        let Id { client, clock: from } = self.begin();
        let mut placeholder = std::mem::take(&mut self.head);
        let left = self.block.clock + self.block.len - from;
        let clocks = if self.info == COLLECTED || placeholder.len() + MAX_NUMBER_BYTES > room {
            placeholder = vec![COLLECTED];
            left
        } else {
            placeholder[0] = placeholder[0] & !CONTENT_BITS | DELETED;
            self.elements.skip_first_element()?
        };
        write_varint(&mut placeholder, clocks);
        self.clock += clocks;
        self.head = self.continued();
        Ok(LeftOut { clocks: AddedClocks { client, from, to: self.clock }, placeholder })
    }

    /// Returns the encoded bytes of the block's remaining elements, which `take` has not removed yet.
    pub fn first(&self) -> &'a [u8] {
        match &self.elements {
            Elements::Text(text) => text.as_bytes(),
            Elements::Values { bytes, .. } | Elements::Whole { bytes, .. } => bytes,
        }
    }

    /// Builds the header for the rest of the block, after its first elements were split off. The header names the last
    /// split-off element as the left neighbour.
    fn continued(&self) -> Vec<u8> {
        let mut head = vec![(self.info & (CONTENT_BITS | HAS_KEY | HAS_RIGHT)) | HAS_LEFT];
        let left = Id { clock: self.clock - 1, ..self.begin() };
        let right = if let Place::Beside { right, .. } = self.block.place { right } else { None };
        for id in [left].into_iter().chain(right) {
            write_varint(&mut head, id.client.0);
            write_varint(&mut head, id.clock);
        }
        head
    }
}

/// Consecutive elements taken from a block.
struct Run<'a> {
    /// Length prefix to encode before the content: the number of text bytes or of values. `None` for content that
    /// cannot be split.
    count: Option<u64>,
    clocks: u64,
    bytes: &'a [u8],
}

impl<'a> Elements<'a> {
    fn take(&mut self, room: usize) -> Result<Option<Run<'a>>, UpdateError> {
        match self {
            Self::Text(text) => Ok(take_text_that_fits(text, room)),
            Self::Values { left, bytes } => take_values_that_fit(left, bytes, room),
            Self::Whole { bytes, .. } if bytes.len() > room => Ok(None),
            Self::Whole { clocks, bytes } => Ok(Some(Run { count: None, clocks: *clocks, bytes })),
        }
    }

    /// Removes and returns the values before the first value that is nested too deeply to be stored. Returns `None` if
    /// the block's content is not a list of values, because other content is accepted or rejected as a whole.
    fn take_valid(&mut self) -> Result<Option<Run<'a>>, UpdateError> {
        let Self::Values { left, bytes } = self else { return Ok(None) };
        let mut cursor = Cursor::new(bytes);
        let (mut count, mut end) = (0, 0);
        while count < *left && value(&mut cursor)?.is_none() {
            (count, end) = (count + 1, cursor.position());
        }
        Ok(take_first_values(left, bytes, count, end))
    }

    /// Skips the first element and returns the number of Yjs clock values that it occupies.
    fn skip_first_element(&mut self) -> Result<u64, UpdateError> {
        match self {
            Self::Text(text) => {
                let first = text.chars().next().map_or(0, char::len_utf8);
                let (passed, rest) = text.split_at(first);
                *text = rest;
                Ok(utf16_len(passed))
            }
            Self::Values { left, bytes } => {
                let mut cursor = Cursor::new(bytes);
                value(&mut cursor)?;
                *bytes = &bytes[cursor.position()..];
                *left -= 1;
                Ok(1)
            }
            Self::Whole { clocks, .. } => Ok(*clocks),
        }
    }

    /// Returns the encoded size of the first element alone.
    fn first_element_size(&self) -> Result<usize, UpdateError> {
        match self {
            Self::Text(text) => Ok(1 + text.chars().next().map_or(0, char::len_utf8)),
            Self::Values { bytes, .. } => {
                let mut cursor = Cursor::new(bytes);
                value(&mut cursor)?;
                Ok(1 + cursor.position())
            }
            Self::Whole { bytes, .. } => Ok(bytes.len()),
        }
    }
}

/// Takes as much text as fits in `room` bytes, without splitting a character or a surrogate pair.
fn take_text_that_fits<'a>(text: &mut &'a str, room: usize) -> Option<Run<'a>> {
    let mut end = room.saturating_sub(varint_encoded_len(room as u64)).min(text.len());
    while !text.is_char_boundary(end) {
        end -= 1;
    }
    if end == 0 {
        return None;
    }
    let (taken, rest) = text.split_at(end);
    *text = rest;
    Some(Run { count: Some(taken.len() as u64), clocks: utf16_len(taken), bytes: taken.as_bytes() })
}

fn take_values_that_fit<'a>(left: &mut u64, bytes: &mut &'a [u8], room: usize) -> Result<Option<Run<'a>>, UpdateError> {
    let mut cursor = Cursor::new(bytes);
    let (mut count, mut end) = (0, 0);
    while count < *left {
        value(&mut cursor)?;
        if varint_encoded_len(count + 1) + cursor.position() > room {
            break;
        }
        (count, end) = (count + 1, cursor.position());
    }
    Ok(take_first_values(left, bytes, count, end))
}

/// Removes the first `count` values from `bytes` and returns them. `end` is the byte offset at which the last of these
/// values ends.
fn take_first_values<'a>(left: &mut u64, bytes: &mut &'a [u8], count: u64, end: usize) -> Option<Run<'a>> {
    if count == 0 {
        return None;
    }
    let (taken, rest) = bytes.split_at(end);
    *left -= count;
    *bytes = rest;
    Some(Run { count: Some(count), clocks: count, bytes: taken })
}
