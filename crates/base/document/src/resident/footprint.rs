//! Estimates the memory that an update takes in yrs.
//!
//! The encoded size says little: a long text takes about its own size, and a map of small numbers forty times as much.

use conclave_types::YjsClient;

use crate::admission::UpdateError;
use crate::structure::{self, Block, Bounds, Content, Visitor};

pub const EMPTY_BYTES: usize = 4 << 10;
/// An item with its places in the client's list, in a map and in our index.
const BLOCK_BYTES: usize = 288;
/// A nested type with the smallest table of keys.
const TYPE_BYTES: usize = 320;
/// A root type, whose name is in three tables.
pub const ROOT_BYTES: usize = 2 * TYPE_BYTES;
const VALUE_BYTES: usize = 64;
/// A client's list of items, or the item that an insertion splits.
const SECTION_BYTES: usize = BLOCK_BYTES;

pub fn of(update: &[u8]) -> Result<usize, UpdateError> {
    // A string that grows doubles its capacity.
    let mut footprint = Footprint(2 * update.len());
    structure::walk(update, Bounds::DOCUMENT, &mut footprint)?;
    Ok(footprint.0)
}

struct Footprint(usize);

impl Visitor for Footprint {
    fn block(&mut self, block: &Block) -> Result<(), UpdateError> {
        self.0 += BLOCK_BYTES + block.values * VALUE_BYTES;
        if block.content == Content::Type {
            self.0 += TYPE_BYTES;
        }
        Ok(())
    }

    fn section(&mut self, _: YjsClient, _: u64, _: u64) {
        self.0 += SECTION_BYTES;
    }

    /// A deletion splits items.
    fn deleted(&mut self, _: YjsClient, _: u64, _: u64) {
        self.0 += BLOCK_BYTES;
    }
}
