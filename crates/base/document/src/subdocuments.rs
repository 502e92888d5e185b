//! Keeps the options of subdocuments. yrs drops those that it does not know, such as `meta`, when it encodes an update.

use std::collections::{BTreeMap, HashMap};
use std::ops::Range;

use bytes::Bytes;
use conclave_types::YjsClient;

use crate::admission::UpdateError;
use crate::structure::{self, Block, Bounds, Content, Id, Visitor};

/// The options of subdocuments as their authors encoded them.
#[derive(Default)]
pub struct Options {
    by_id: BTreeMap<Id, Bytes>,
    /// For a new reference to a subdocument, as a restore makes.
    by_guid: HashMap<String, Bytes>,
}

impl Options {
    pub fn add(&mut self, update: &[u8]) -> Result<(), UpdateError> {
        for Reference { id, guid, options } in references(update)? {
            let options = Bytes::copy_from_slice(&update[options]);
            self.by_id.insert(id, options.clone());
            self.by_guid.insert(guid.to_owned(), options);
        }
        Ok(())
    }

    /// Puts the options back into an update that yrs has encoded.
    pub fn put_back(&self, update: Vec<u8>) -> Result<Bytes, UpdateError> {
        if self.by_id.is_empty() {
            return Ok(update.into());
        }
        let (mut whole, mut copied) = (Vec::with_capacity(update.len()), 0);
        for Reference { id, guid, options } in references(&update)? {
            let Some(original) = self.by_id.get(&id).or_else(|| self.by_guid.get(guid)) else { continue };
            whole.extend(&update[copied..options.start]);
            whole.extend(original);
            copied = options.end;
        }
        whole.extend(&update[copied..]);
        Ok(whole.into())
    }
}

/// A block that refers to a subdocument, with the byte range of its options.
struct Reference<'a> {
    id: Id,
    guid: &'a str,
    options: Range<usize>,
}

fn references(update: &[u8]) -> Result<Vec<Reference<'_>>, UpdateError> {
    let mut finder = Finder { update, found: Vec::new() };
    structure::walk(update, Bounds::DOCUMENT, &mut finder)?;
    Ok(finder.found)
}

struct Finder<'a> {
    update: &'a [u8],
    found: Vec<Reference<'a>>,
}

impl Visitor for Finder<'_> {
    fn block(&mut self, block: &Block) -> Result<(), UpdateError> {
        if block.content == Content::Subdocument {
            let mut cursor = structure::content_of(self.update, block)?;
            let (id, guid) = (Id { client: block.client, clock: block.clock }, cursor.text()?);
            self.found.push(Reference { id, guid, options: cursor.position()..block.bytes.1 });
        }
        Ok(())
    }

    fn section(&mut self, _: YjsClient, _: u64, _: u64) {}
}
