//! Determines whether a Yjs root type is a map, even after all its content was deleted.
//!
//! Updates do not record whether a root type is a map. But every element of a map is encoded with a flag that says that
//! the element has a key. The first element that was inserted into a root type keeps this flag, even after its content
//! is deleted and garbage-collected.

use std::collections::HashMap;

use conclave_types::YjsClient;

use crate::admission::UpdateError;
use crate::structure::{self, Block, Bounds, Place, Visitor};

/// For the name of each root type, true if all of its elements, deleted or not, have a key.
#[derive(Default)]
pub struct Roots(HashMap<Box<[u8]>, bool>);

impl Roots {
    pub fn add(&mut self, update: &[u8]) -> Result<(), UpdateError> {
        structure::walk(update, Bounds::DOCUMENT, &mut Adding { update, roots: self })
    }

    /// True if the root type is a map, even if its entries have all been deleted.
    pub fn is_map(&self, name: &str) -> bool {
        self.0.get(name.as_bytes()) == Some(&true)
    }

    pub fn count(&self) -> usize {
        self.0.len()
    }
}

struct Adding<'a> {
    update: &'a [u8],
    roots: &'a mut Roots,
}

impl Visitor for Adding<'_> {
    fn block(&mut self, block: &Block) -> Result<(), UpdateError> {
        if let Place::Root { name: (from, to), keyed } = block.place {
            *self.roots.0.entry(self.update[from..to].into()).or_insert(true) &= keyed;
        }
        Ok(())
    }

    fn section(&mut self, _: YjsClient, _: u64, _: u64) {}
}
