//! Splits an update with many Yjs clients into single-client updates before yrs applies it.
//!
//! yrs reads each client's blocks in encoded order, and sets aside blocks whose dependencies it has not read yet. When
//! yrs later applies these blocks, it recurses one level deeper each time it finishes a client. An update with 10,000
//! clients that depend on each other overflows a 0.5 MiB stack. To avoid the recursion, this crate's parser sorts the
//! blocks into causal order, and this module cuts the update into smaller updates in that order. Every block then
//! reaches yrs after its dependencies.

use conclave_types::{AddedClocks, YjsClient};
use yrs::Update;
use yrs::encoding::read::Error;
use yrs::updates::decoder::Decode;

use crate::admission::{Survey, UpdateError};
use crate::guard;
use crate::load::DocumentError;
use crate::state_vector::write_varint;
use crate::structure::{self, Block, Bounds, Visitor};

/// Maximum number of Yjs clients in an update that is passed to yrs in one piece. An update with more clients is split
/// first, to bound the recursion depth in yrs.
const MAX_CLIENTS_AT_ONCE: usize = 64;

/// Decodes an update into one or more yrs updates, which must be applied in order.
pub fn decode(update: &[u8], survey: &Survey) -> Result<Vec<Update>, DocumentError> {
    let decoded = if survey.clocks.added.len() <= MAX_CLIENTS_AT_ONCE {
        guard::catch(|| Update::decode_v1(update).map(|update| vec![update]))?
    } else {
        let pieces = cut(update, &survey.steps)?;
        guard::catch(|| pieces.iter().map(|piece| Update::decode_v1(piece)).collect::<Result<_, Error>>())?
    };
    decoded.map_err(|error| DocumentError::Unreadable(error.to_string()))
}

/// Splits `update` into one update for each clock range in `steps`, followed by one update with the delete set.
fn cut(update: &[u8], steps: &[AddedClocks]) -> Result<Vec<Vec<u8>>, UpdateError> {
    let mut spans = Spans::default();
    structure::walk(update, Bounds::DOCUMENT, &mut spans)?;
    spans.blocks.sort_unstable();
    let mut pieces = Vec::with_capacity(steps.len() + 1);
    for AddedClocks { client, from, to } in steps {
        let until = |clock: &u64| spans.blocks.partition_point(|span| (span.client, span.clock) < (*client, *clock));
        let blocks = &spans.blocks[until(from)..until(to)];
        let bytes = blocks.first().zip(blocks.last()).map_or(0..0, |(first, last)| first.bytes.0..last.bytes.1);
        let mut piece = Vec::with_capacity(bytes.len() + 16);
        piece.push(1);
        write_varint(&mut piece, blocks.len() as u64);
        write_varint(&mut piece, client.0);
        write_varint(&mut piece, *from);
        piece.extend(&update[bytes]);
        piece.push(0);
        pieces.push(piece);
    }
    pieces.push([&[0], &update[spans.deletions..]].concat());
    Ok(pieces)
}

/// The byte offsets of an update's blocks and delete set.
#[derive(Default)]
struct Spans {
    blocks: Vec<Span>,
    deletions: usize,
}

#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Span {
    client: YjsClient,
    clock: u64,
    bytes: (usize, usize),
}

impl Visitor for Spans {
    fn block(&mut self, block: &Block) -> Result<(), UpdateError> {
        self.blocks.push(Span { client: block.client, clock: block.clock, bytes: block.bytes });
        Ok(())
    }

    fn section(&mut self, _: YjsClient, _: u64, _: u64) {}

    fn deletions(&mut self, at: usize) {
        self.deletions = at;
    }
}
