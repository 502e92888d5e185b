//! Packs the blocks and deletions of an update into parts of limited size.

use std::collections::{BTreeMap, HashSet};

use bytes::Bytes;
use conclave_types::limits::MAX_UPDATE_CLIENTS;
use conclave_types::{AddedClocks, YjsClient};

use crate::admission::UpdateError;
use crate::state_vector::{varint_encoded_len, write_varint};
use crate::structure::cut::{Rest, Taken};
use crate::structure::{Block, Id, Place};

/// Maximum number of Yjs clients that one block refers to: its author and the authors of its left and right origins.
const MAX_CLIENTS_PER_BLOCK: usize = 3;

/// Size limits for the parts into which a large update is split.
#[derive(Debug, Clone, Copy)]
pub struct Sizes {
    /// Normal size limit of a part, in bytes. A part may exceed it only if its first Yjs element needs more space.
    pub usual: usize,
    /// Maximum size in bytes of any part.
    pub largest: usize,
}

/// Yjs elements that are too large to fit into any of the parts into which an update is split.
#[derive(Debug)]
pub struct OversizedElements<'a> {
    pub clocks: AddedClocks,
    /// The first bytes of the oversized content, used to guess the kind of content for the report.
    pub content: &'a [u8],
    /// Size of the smallest update that could hold the oversized content.
    pub bytes: usize,
}

/// The finished parts of an update and the part that is being filled.
pub struct Parts<'a> {
    update: &'a [u8],
    sizes: Sizes,
    full: Vec<Bytes>,
    open: Part,
    too_large: Vec<OversizedElements<'a>>,
}

impl<'a> Parts<'a> {
    pub fn new(update: &'a [u8], sizes: Sizes) -> Self {
        Self { update, sizes, full: Vec::new(), open: Part::default(), too_large: Vec::new() }
    }

    /// Removes and returns the list of elements that were omitted so far because they are too large. The list is in the
    /// order of their blocks.
    pub fn take_oversized_elements(&mut self) -> Vec<OversizedElements<'a>> {
        std::mem::take(&mut self.too_large)
    }

    /// Appends a block, and splits it if it is too large for one part.
    pub fn add(&mut self, block: &Block) -> Result<(), UpdateError> {
        let bytes = &self.update[block.bytes.0..block.bytes.1];
        let at = Id { client: block.client, clock: block.clock };
        if self.open.size_after_adding_block(at, bytes.len()) > self.sizes.usual
            || !self.open.can_refer_to_more_clients(MAX_CLIENTS_PER_BLOCK)
        {
            self.close();
        }
        if self.open.size_after_adding_block(at, bytes.len()) > self.sizes.usual {
            return self.cut(block);
        }
        self.open.add(at, block.place, bytes);
        Ok(())
    }

    /// Splits a block across several parts of the update. The last of these parts stays open for the blocks that
    /// follow. If a single element of the block is too large for any part, a deleted element takes its place. Blocks
    /// that refer to that element can then still be applied.
    fn cut(&mut self, block: &Block) -> Result<(), UpdateError> {
        let mut rest = Rest::new(self.update, block)?;
        while !rest.is_empty() {
            self.close();
            let at = rest.begin();
            let around = self.open.size_after_adding_block(at, 0);
            let room = |bytes: usize| bytes.saturating_sub(around);
            let mut taken = rest.take(room(self.sizes.usual))?;
            if matches!(taken, Taken::NoRoom { .. }) && self.sizes.largest > self.sizes.usual {
                taken = rest.take(room(self.sizes.largest))?;
            }
            match taken {
                Taken::Piece(bytes) => self.open.add(at, block.place, &bytes),
                Taken::NoRoom { bytes } => {
                    let content = rest.first();
                    let left_out = rest.replace_first_with_placeholder(room(self.sizes.usual))?;
                    self.open.add(at, block.place, &left_out.placeholder);
                    self.too_large.push(OversizedElements { clocks: left_out.clocks, content, bytes: around + bytes });
                }
            }
        }
        Ok(())
    }

    /// Adds a range of deleted clocks to the current part, or to a new part if the current one is full. Call this only
    /// after all blocks are added. Pass the ranges of each Yjs client one after another.
    pub fn delete(&mut self, range: &AddedClocks) -> Result<(), UpdateError> {
        if self.open.size_after_adding_deleted_range(range) > self.sizes.usual
            || !self.open.can_refer_to_more_clients(1)
        {
            self.close();
        }
        let bytes = self.open.size_after_adding_deleted_range(range);
        if bytes > self.sizes.usual {
            return Err(UpdateError::TooLarge { bytes, limit: self.sizes.usual });
        }
        self.open.delete(range);
        Ok(())
    }

    pub fn finish(mut self) -> Vec<Bytes> {
        self.close();
        self.full
    }

    fn close(&mut self) {
        let part = std::mem::take(&mut self.open);
        if !part.sections.is_empty() || !part.deleted.is_empty() {
            self.full.push(part.encode());
        }
    }
}

#[derive(Default)]
struct Part {
    sections: BTreeMap<YjsClient, Section>,
    deleted: Vec<Deleted>,
    /// Yjs clients that this part's dependencies and deletions refer to. These clients count towards the maximum number
    /// of clients in one update.
    named: HashSet<YjsClient>,
    /// Encoded size of the part's blocks and deleted ranges. Excludes the two client counts that precede the blocks and
    /// the delete set.
    bytes: usize,
}

/// The encoded blocks of one Yjs client within one part of a split update.
struct Section {
    from: u64,
    count: u64,
    blocks: Vec<u8>,
}

/// The encoded clock ranges of one Yjs client in an update's delete set.
struct Deleted {
    client: YjsClient,
    count: u64,
    ranges: Vec<u8>,
}

impl Part {
    /// Returns the encoded size that this part of a split update would have after adding a block of `bytes` bytes.
    fn size_after_adding_block(&self, at: Id, bytes: usize) -> usize {
        let (sections, grown) = match self.sections.get(&at.client) {
            Some(section) => (self.sections.len(), growth(section.count)),
            None => (self.sections.len() + 1, 1 + varint_encoded_len(at.client.0) + varint_encoded_len(at.clock)),
        };
        self.bytes + grown + bytes + varint_encoded_len(sections as u64) + varint_encoded_len(self.deleted.len() as u64)
    }

    fn size_after_adding_deleted_range(&self, range: &AddedClocks) -> usize {
        let (clients, grown) = match self.deleted.last() {
            Some(deleted) if deleted.client == range.client => (self.deleted.len(), growth(deleted.count)),
            _ => (self.deleted.len() + 1, 1 + varint_encoded_len(range.client.0)),
        };
        let bytes = varint_encoded_len(range.from) + varint_encoded_len(range.to - range.from);
        self.bytes + grown + bytes + varint_encoded_len(self.sections.len() as u64) + varint_encoded_len(clients as u64)
    }

    /// True if this part of the split update stays within `MAX_UPDATE_CLIENTS` after it refers to `clients` additional
    /// Yjs clients.
    fn can_refer_to_more_clients(&self, clients: usize) -> bool {
        self.sections.len() + self.named.len() + clients <= MAX_UPDATE_CLIENTS
    }

    fn add(&mut self, at: Id, place: Place, bytes: &[u8]) {
        let others = place.needs().map(|on| on.client).filter(|client| *client != at.client);
        self.named.extend(others);
        let section = self.sections.entry(at.client).or_insert_with(|| {
            self.bytes += 1 + varint_encoded_len(at.client.0) + varint_encoded_len(at.clock);
            Section { from: at.clock, count: 0, blocks: Vec::new() }
        });
        if section.count > 0 {
            self.bytes += growth(section.count);
        }
        section.count += 1;
        section.blocks.extend(bytes);
        self.bytes += bytes.len();
    }

    fn delete(&mut self, range: &AddedClocks) {
        self.named.insert(range.client);
        if self.deleted.last().is_none_or(|deleted| deleted.client != range.client) {
            self.bytes += 1 + varint_encoded_len(range.client.0);
            self.deleted.push(Deleted { client: range.client, count: 0, ranges: Vec::new() });
        }
        let Some(deleted) = self.deleted.last_mut() else { return };
        if deleted.count > 0 {
            self.bytes += growth(deleted.count);
        }
        deleted.count += 1;
        let before = deleted.ranges.len();
        write_varint(&mut deleted.ranges, range.from);
        write_varint(&mut deleted.ranges, range.to - range.from);
        self.bytes += deleted.ranges.len() - before;
    }

    /// Encodes the part as a Yjs update. Like Yjs, writes the blocks of the highest client id first.
    fn encode(self) -> Bytes {
        let mut update = Vec::with_capacity(self.bytes + 6);
        write_varint(&mut update, self.sections.len() as u64);
        for (client, Section { from, count, blocks }) in self.sections.into_iter().rev() {
            write_varint(&mut update, count);
            write_varint(&mut update, client.0);
            write_varint(&mut update, from);
            update.extend(blocks);
        }
        write_varint(&mut update, self.deleted.len() as u64);
        for Deleted { client, count, ranges } in self.deleted {
            write_varint(&mut update, client.0);
            write_varint(&mut update, count);
            update.extend(ranges);
        }
        Bytes::from(update)
    }
}

/// Returns how many more bytes `count + 1` needs as a varint than `count` does.
fn growth(count: u64) -> usize {
    varint_encoded_len(count + 1) - varint_encoded_len(count)
}
