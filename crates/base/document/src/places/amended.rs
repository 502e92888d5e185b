//! Rewrites a Yjs update to give some of its elements other neighbours, or to replace them by garbage-collected blocks.

use std::borrow::Cow;

use conclave_types::AddedClocks;

use crate::admission::{Survey, UpdateError};
use crate::deletions::write_deletions;
use crate::state_vector::write_varint;
use crate::structure::{Block, Id, moved};

/// The change that a Yjs block needs so that yrs can insert it safely.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Correction {
    /// The block is unchanged.
    Stays,
    Collected,
    /// The block's left neighbour becomes `left`, and its right neighbour becomes `right`, if any.
    Beside {
        left: Id,
        right: Option<Id>,
    },
}

#[derive(Debug, Default)]
pub struct Amended {
    /// Byte ranges of blocks in the update, with their replacement bytes.
    blocks: Vec<((usize, usize), Vec<u8>)>,
    /// Clocks of the Yjs map entries that must be deleted, because a later entry has the same key.
    superseded: Vec<AddedClocks>,
    /// End offset of the update's last block.
    end: usize,
}

impl Amended {
    pub fn add(&mut self, update: &[u8], block: &Block, correction: Correction) -> Result<(), UpdateError> {
        self.end = block.bytes.1.max(self.end);
        let bytes = match correction {
            Correction::Stays => return Ok(()),
            Correction::Collected => {
                let mut bytes = vec![0];
                write_varint(&mut bytes, block.len);
                bytes
            }
            Correction::Beside { left, right } => moved(update, block, left, right)?,
        };
        self.blocks.push((block.bytes, bytes));
        Ok(())
    }

    pub fn supersede(&mut self, elements: AddedClocks) {
        self.superseded.push(elements);
    }

    pub fn finish<'a>(mut self, update: &'a [u8], survey: &Survey) -> Cow<'a, [u8]> {
        if self.blocks.is_empty() && self.superseded.is_empty() {
            return Cow::Borrowed(update);
        }
        self.blocks.sort_unstable();
        let mut bytes = Vec::with_capacity(update.len());
        let mut from = 0;
        for ((begin, end), block) in self.blocks {
            bytes.extend(&update[from..begin]);
            bytes.extend(block);
            from = end;
        }
        if self.superseded.is_empty() {
            bytes.extend(&update[from..]);
            return Cow::Owned(bytes);
        }
        bytes.extend(&update[from..self.end]);
        self.superseded.extend(&survey.deleted);
        write_deletions(self.superseded, &mut bytes);
        Cow::Owned(bytes)
    }
}
