//! Determines whether a Yjs root type is a map, even after all its content was deleted.
//!
//! Updates do not record whether a root type is a map. But every element of a map is encoded with a flag that says that
//! the element has a key. The first element that was inserted into a root type keeps this flag, even after its content
//! is deleted and garbage-collected.

use std::collections::{HashMap, HashSet};

use conclave_types::YjsClient;

use crate::admission::UpdateError;
use crate::structure::{self, Block, Bounds, Place, Visitor};

/// Returns the names of the root types that are maps, including maps whose entries have all been deleted. A root type
/// counts as a map if all its elements, deleted or not, have a key. `pieces` are the document's updates.
pub fn maps<'a>(pieces: impl IntoIterator<Item = &'a [u8]>) -> Result<HashSet<&'a str>, UpdateError> {
    let mut roots = HashMap::new();
    for update in pieces {
        structure::walk(update, Bounds::DOCUMENT, &mut Roots { update, keyed: &mut roots })?;
    }
    let keyed = roots.into_iter().filter(|(_, is_keyed)| *is_keyed);
    Ok(keyed.filter_map(|(name, _)| std::str::from_utf8(name).ok()).collect())
}

struct Roots<'a, 'b> {
    update: &'a [u8],
    /// For each root type name, true if all of its elements seen so far are map entries, that is, have a key.
    keyed: &'b mut HashMap<&'a [u8], bool>,
}

impl Visitor for Roots<'_, '_> {
    fn block(&mut self, block: &Block) -> Result<(), UpdateError> {
        if let Place::Root { name: (from, to), keyed } = block.place {
            *self.keyed.entry(&self.update[from..to]).or_insert(true) &= keyed;
        }
        Ok(())
    }

    fn section(&mut self, _: YjsClient, _: u64, _: u64) {}
}
