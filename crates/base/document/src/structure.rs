//! Parses a Yjs v1 update in one pass, without recursion or allocation.
//!
//! An update consists of one section of blocks per client, followed by the delete set. The parser rejects anything that
//! Yjs or yrs would never write, and anything that they interpret differently: a relayed update must mean the same to
//! every client.

mod content;
pub mod cursor;
pub mod cut;
pub mod parts;

use conclave_types::YjsClient;
use conclave_types::limits::{MAX_DOCUMENT_BYTES, MAX_UPDATE_BYTES, MAX_UPDATE_CLIENTS};

use crate::admission::UpdateError;
use crate::state_vector::write_varint;
use cursor::Cursor;

/// Maximum clock of a client. Yjs allows 2^53, but yrs stores 32 bits and compares only 31.
pub const MAX_CLOCK: u64 = i32::MAX as u64;

/// Minimum encoded sizes, used to check declared counts against the input length. In order, they are the sizes of:
/// - one client's section (block count, client, clock, one block);
/// - a block;
/// - a client's entry in the delete set;
/// - one deleted range.
const MIN_SECTION_BYTES: u64 = 5;
const MIN_BLOCK_BYTES: u64 = 2;
const MIN_DELETED_BYTES: u64 = 4;
const MIN_RANGE_BYTES: u64 = 2;

/// Size limits for parsing an update.
#[derive(Debug, Clone, Copy)]
pub struct Bounds {
    bytes: usize,
    clients: usize,
    /// Maximum total number of blocks and deleted ranges.
    elements: usize,
}

/// Maximum total number of Yjs blocks and deleted ranges in an editor's update, before the update is split into smaller
/// ones. During the split, each block or range takes ten times its encoded size in memory. Real offline edits stay far
/// below the limit: a recorded trace of 260,000 edits has 12,000 blocks and ranges.
const MAX_MESSAGE_ELEMENTS: usize = 1 << 20;

impl Bounds {
    /// Limits for a single update from a client.
    pub const UPDATE: Self = Self { bytes: MAX_UPDATE_BYTES, clients: MAX_UPDATE_CLIENTS, elements: usize::MAX };
    /// Limits for an update as an editor sends it, before it is split into smaller updates.
    pub const MESSAGE: Self =
        Self { bytes: MAX_DOCUMENT_BYTES as usize, clients: usize::MAX, elements: MAX_MESSAGE_ELEMENTS };
    /// No limits. Used for a document's stored snapshot and updates, which must always be readable. The document's
    /// growth is limited earlier, when new updates are checked.
    pub const DOCUMENT: Self = Self { bytes: usize::MAX, clients: usize::MAX, elements: usize::MAX };

    pub fn check_client_count(self, clients: usize) -> Result<(), UpdateError> {
        if clients > self.clients {
            return Err(UpdateError::TooManyClients { limit: self.clients });
        }
        Ok(())
    }

    /// Subtracts `declared` from the remaining element limit, or fails if the limit is exceeded.
    fn deduct_from_element_limit(&mut self, declared: u64) -> Result<(), UpdateError> {
        let left = usize::try_from(declared).ok().and_then(|declared| self.elements.checked_sub(declared));
        self.elements = left.ok_or(UpdateError::TooManyElements { limit: MAX_MESSAGE_ELEMENTS })?;
        Ok(())
    }
}

/// The Yjs id of an inserted element: a client and a clock.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Id {
    pub client: YjsClient,
    pub clock: u64,
}

/// The position of a Yjs block in the document, as encoded in the update that contains the block.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Place {
    /// The block is garbage-collected and has no position.
    Gone,
    /// The parent is a root type. `name` is the byte range of its name in the update; `keyed` is true for a map entry.
    Root { name: (usize, usize), keyed: bool },
    /// The block's parent is the nested type with the id `parent`. `keyed` is true if the block is a map entry.
    Inside { parent: Id, keyed: bool },
    /// The block was inserted between the elements `left` and `right` (its Yjs origins), and has the same parent as
    /// they do.
    Beside { left: Option<Id>, right: Option<Id> },
}

impl Place {
    /// Returns the ids of the Yjs items that the block depends on: its parent, or its left and right origins.
    pub fn needs(&self) -> impl Iterator<Item = Id> {
        let (first, second) = match *self {
            Self::Gone | Self::Root { .. } => (None, None),
            Self::Inside { parent, .. } => (Some(parent), None),
            Self::Beside { left, right } => (left, right),
        };
        first.into_iter().chain(second)
    }
}

/// A Yjs block: elements that one client inserted together, and that therefore have consecutive clocks.
#[derive(Debug, Clone, Copy)]
pub struct Block {
    pub client: YjsClient,
    pub clock: u64,
    pub len: u64,
    pub place: Place,
    pub content: Content,
    /// Number of plain values in the content, as a measure of its memory.
    pub values: usize,
    /// Byte range of the block in the update.
    pub bytes: (usize, usize),
}

/// The kind of a Yjs block's content. Only the kinds that matter to other blocks are told apart.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Content {
    /// A shared type, which can contain other elements.
    Type,
    Subdocument,
    /// Deleted content, of which only the clocks remain.
    Deleted,
    Plain,
}

/// Receives the contents of an update from [`walk`], in encoded order.
pub trait Visitor {
    fn block(&mut self, block: &Block) -> Result<(), UpdateError>;
    /// Called for a block that is well-formed but must not be stored.
    fn flawed(&mut self, _block: &Block, flaw: UpdateError) -> Result<(), UpdateError> {
        Err(flaw)
    }
    /// Called for a Skip block, which Yjs writes for clocks that the sender is missing.
    fn hole(&mut self, client: YjsClient, _from: u64, _to: u64) -> Result<(), UpdateError> {
        Err(UpdateError::Hole { client })
    }
    /// Called after the last block of the Yjs client `client`, whose blocks cover the clocks `from..to`.
    fn section(&mut self, client: YjsClient, from: u64, to: u64);
    /// Called after all blocks. The delete set starts at byte offset `at`.
    fn deletions(&mut self, _at: usize) {}
    /// Called for each client in the delete set, before its ranges.
    fn begin_client_in_delete_set(&mut self, _client: YjsClient) {}
    fn deleted(&mut self, _client: YjsClient, _from: u64, _to: u64) {}
}

/// Parses a whole update and passes its contents to `visitor`.
pub fn walk(update: &[u8], mut bounds: Bounds, visitor: &mut impl Visitor) -> Result<(), UpdateError> {
    if update.len() > bounds.bytes {
        return Err(UpdateError::TooLarge { bytes: update.len(), limit: bounds.bytes });
    }
    let mut cursor = Cursor::new(update);
    for _ in 0..clients(&mut cursor, bounds, MIN_SECTION_BYTES)? {
        section(&mut cursor, &mut bounds, visitor)?;
    }
    visitor.deletions(cursor.position());
    for _ in 0..clients(&mut cursor, bounds, MIN_DELETED_BYTES)? {
        deleted(&mut cursor, &mut bounds, visitor)?;
    }
    match cursor.remaining() {
        0 => Ok(()),
        bytes => Err(UpdateError::Trailing { bytes }),
    }
}

/// Parses one block again, at a position that [`walk`] reported.
pub fn parse_block_at_offset(
    update: &[u8],
    position: usize,
    client: YjsClient,
    clock: u64,
) -> Result<Block, UpdateError> {
    match read_block(&mut Cursor::at(update, position), client, clock)? {
        (block, None) => Ok(block),
        (_, Some(flaw)) => Err(flaw),
    }
}

/// Returns a cursor at the content of a block that is not garbage-collected.
pub fn content_of<'a>(update: &'a [u8], block: &Block) -> Result<Cursor<'a>, UpdateError> {
    let mut cursor = Cursor::at(update, block.bytes.0);
    let info = cursor.byte()?;
    place(&mut cursor, info)?;
    Ok(cursor)
}

/// Re-encodes a Yjs block with `left` and `right` as its new origins.
pub fn moved(update: &[u8], block: &Block, left: Id, right: Option<Id>) -> Result<Vec<u8>, UpdateError> {
    let (begin, end) = block.bytes;
    let (info, cursor) = (update[begin], content_of(update, block)?);
    let mut bytes = vec![info & CONTENT_BITS | HAS_LEFT | if right.is_some() { HAS_RIGHT } else { 0 }];
    for id in [left].into_iter().chain(right) {
        write_varint(&mut bytes, id.client.0);
        write_varint(&mut bytes, id.clock);
    }
    bytes.extend(&update[cursor.position()..end]);
    Ok(bytes)
}

/// Re-encodes a Yjs block as deleted content. The block keeps its position in the document and its clocks.
pub fn collected(update: &[u8], block: &Block) -> Result<Vec<u8>, UpdateError> {
    let begin = block.bytes.0;
    let (info, cursor) = (update[begin], content_of(update, block)?);
    let mut bytes = vec![info & !CONTENT_BITS | content::DELETED];
    bytes.extend(&update[begin + 1..cursor.position()]);
    write_varint(&mut bytes, block.len);
    Ok(bytes)
}

/// Returns the header bytes and the text of a string block. Returns `None` for other content and for map entries.
pub fn header_and_text_of_string_block<'a>(update: &'a [u8], block: &Block) -> Option<(&'a [u8], &'a str)> {
    let mut cursor = Cursor::at(update, block.bytes.0);
    let info = cursor.byte().ok()?;
    if info & CONTENT_BITS != content::STRING || info & HAS_KEY != 0 {
        return None;
    }
    place(&mut cursor, info).ok()?;
    let head = &update[block.bytes.0..cursor.position()];
    Some((head, cursor.text().ok()?))
}

fn clients(cursor: &mut Cursor<'_>, bounds: Bounds, min_bytes: u64) -> Result<u64, UpdateError> {
    let clients = cursor.count(min_bytes)?;
    bounds.check_client_count(usize::try_from(clients).unwrap_or(usize::MAX))?;
    Ok(clients)
}

fn section(cursor: &mut Cursor<'_>, bounds: &mut Bounds, visitor: &mut impl Visitor) -> Result<(), UpdateError> {
    let blocks = cursor.count(MIN_BLOCK_BYTES)?;
    bounds.deduct_from_element_limit(blocks)?;
    let client = YjsClient(cursor.number()?);
    let from = cursor.number()?;
    if blocks == 0 {
        return Err(UpdateError::Empty);
    }
    let mut clock = from;
    for _ in 0..blocks {
        if cursor.peek()? == SKIP {
            cursor.byte()?;
            let to = end(clock, cursor.number()?)?;
            visitor.hole(client, clock, to)?;
            clock = to;
            continue;
        }
        let (block, flaw) = read_block(cursor, client, clock)?;
        clock = end(clock, block.len)?;
        match flaw {
            None => visitor.block(&block)?,
            Some(flaw) => visitor.flawed(&block, flaw)?,
        }
    }
    visitor.section(client, from, clock);
    Ok(())
}

/// Masks for the info byte that begins a Yjs block. The low five bits give the kind of content. The other three say
/// whether a map key, a right origin and a left origin are present.
const CONTENT_BITS: u8 = 0b0001_1111;
const HAS_KEY: u8 = 0b0010_0000;
const HAS_RIGHT: u8 = 0b0100_0000;
const HAS_LEFT: u8 = 0b1000_0000;
const COLLECTED: u8 = 0;
const SKIP: u8 = 10;

/// Parses a block. Also returns the reason, if any, why the block must not be stored.
fn read_block(
    cursor: &mut Cursor<'_>,
    client: YjsClient,
    clock: u64,
) -> Result<(Block, Option<UpdateError>), UpdateError> {
    let begin = cursor.position();
    let (place, content::Read { len, content, flaw }) = match cursor.byte()? {
        COLLECTED => (Place::Gone, content::Read::of(cursor.number()?, Content::Plain)),
        info => (place(cursor, info)?, content::read(cursor, info & CONTENT_BITS)?),
    };
    let values = std::mem::take(&mut cursor.values);
    Ok((Block { client, clock, len, place, content, values, bytes: (begin, cursor.position()) }, flaw))
}

/// Parses a block's position. Parent and key are encoded only if the block has no neighbours to inherit them from.
fn place(cursor: &mut Cursor<'_>, info: u8) -> Result<Place, UpdateError> {
    if info & (HAS_LEFT | HAS_RIGHT) != 0 {
        let left = if info & HAS_LEFT != 0 { Some(id(cursor)?) } else { None };
        let right = if info & HAS_RIGHT != 0 { Some(id(cursor)?) } else { None };
        return Ok(Place::Beside { left, right });
    }
    let keyed = info & HAS_KEY != 0;
    let place = match cursor.byte()? {
        0 => Place::Inside { parent: id(cursor)?, keyed },
        1 => {
            let len = cursor.text()?.len();
            let end = cursor.position();
            Place::Root { name: (end - len, end), keyed }
        }
        _ => return Err(UpdateError::Number),
    };
    if keyed {
        cursor.text()?;
    }
    Ok(place)
}

fn id(cursor: &mut Cursor<'_>) -> Result<Id, UpdateError> {
    let id = Id { client: YjsClient(cursor.number()?), clock: cursor.number()? };
    end(id.clock, 1)?;
    Ok(id)
}

fn deleted(cursor: &mut Cursor<'_>, bounds: &mut Bounds, visitor: &mut impl Visitor) -> Result<(), UpdateError> {
    let client = YjsClient(cursor.number()?);
    let ranges = cursor.count(MIN_RANGE_BYTES)?;
    bounds.deduct_from_element_limit(ranges)?;
    if ranges == 0 {
        return Err(UpdateError::Empty);
    }
    visitor.begin_client_in_delete_set(client);
    let mut last = 0;
    for _ in 0..ranges {
        let from = cursor.number()?;
        let to = end(from, cursor.number()?)?;
        if from < last {
            return Err(UpdateError::Unordered);
        }
        visitor.deleted(client, from, to);
        last = to;
    }
    Ok(())
}

/// Returns the end of a clock range. Fails if the range is empty or exceeds `MAX_CLOCK`.
fn end(clock: u64, len: u64) -> Result<u64, UpdateError> {
    match clock.checked_add(len) {
        _ if len == 0 => Err(UpdateError::Empty),
        Some(end) if end <= MAX_CLOCK => Ok(end),
        _ => Err(UpdateError::Clock { limit: MAX_CLOCK }),
    }
}
