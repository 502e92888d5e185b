//! Iterates over the blocks of an update in causal order.

use conclave_types::{AddedClocks, YjsClient};

use crate::admission::{Survey, UpdateError};
use crate::structure::{self, Block, Bounds, Visitor};

/// Calls `visit` for every block of an update, each block after its dependencies. `survey` is the result of parsing
/// that update.
pub fn visit_blocks_in_causal_order(
    update: &[u8],
    survey: &Survey,
    mut visit: impl FnMut(&Block) -> Result<(), UpdateError>,
) -> Result<(), UpdateError> {
    // The blocks of a single client are already in causal order.
    if survey.clocks.added.len() <= 1 {
        return structure::walk(update, Bounds::DOCUMENT, &mut BlockCallback(visit));
    }
    let mut sections = Sections::default();
    structure::walk(update, Bounds::DOCUMENT, &mut sections)?;
    let mut sections = sections.places;
    sections.sort_unstable_by_key(|place| place.client);
    for AddedClocks { client, to, .. } in &survey.steps {
        let Ok(section) = sections.binary_search_by_key(client, |place| place.client) else { continue };
        let place = &mut sections[section];
        while place.clock < *to {
            let block = structure::parse_block_at_offset(update, place.position, *client, place.clock)?;
            visit(&block)?;
            place.position = block.bytes.1;
            place.clock += block.len;
        }
    }
    Ok(())
}

struct BlockCallback<F>(F);

impl<F: FnMut(&Block) -> Result<(), UpdateError>> Visitor for BlockCallback<F> {
    fn block(&mut self, block: &Block) -> Result<(), UpdateError> {
        (self.0)(block)
    }

    fn section(&mut self, _: YjsClient, _: u64, _: u64) {}
}

/// Records the byte offset of each client's first block in an update. The parsed blocks are not kept in memory, because
/// one update can have sixteen million blocks.
#[derive(Default)]
struct Sections {
    places: Vec<ClientReadPosition>,
    first: Option<usize>,
}

/// The read position within one client's blocks.
struct ClientReadPosition {
    client: YjsClient,
    clock: u64,
    position: usize,
}

impl Visitor for Sections {
    fn block(&mut self, block: &Block) -> Result<(), UpdateError> {
        self.first.get_or_insert(block.bytes.0);
        Ok(())
    }

    fn section(&mut self, client: YjsClient, from: u64, _: u64) {
        if let Some(position) = self.first.take() {
            self.places.push(ClientReadPosition { client, clock: from, position });
        }
    }
}
