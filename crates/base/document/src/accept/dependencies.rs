//! Reduces an update to the blocks that are valid and whose dependencies are all present.
//!
//! An update can have gaps. If an editor misses an update, Yjs keeps the later updates as pending, and includes them
//! whenever it replies to a state vector. In that reply, a Skip block stands for the missing clocks, unless they come
//! before the Yjs client's first block. The blocks after a gap cannot be applied until the missing update arrives.
//! Other clients' blocks that depend on those blocks must wait as well.
//!
//! An element that the server refuses to store is replaced by a deleted element with the same clocks. The replacement
//! leaves no clock gap, so later blocks can still be applied.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use bytes::Bytes;
use conclave_types::{AddedClocks, Clocks, RequiredClock, YjsClient};

use crate::admission::UpdateError;
use crate::deletions::write_deletions;
use crate::state_vector::write_varint;
use crate::structure::cut::{LeftOut, Rest};
use crate::structure::{Block, Bounds, Id, Visitor, walk};

/// An update reduced to the blocks that can be applied.
#[derive(Debug)]
pub struct Applicable<'a> {
    pub update: Bytes,
    pub flawed: Vec<Unstorable<'a>>,
    /// The update's unmet dependencies. For each Yjs client, holds the clock that the document must reach before more
    /// of the update can be applied.
    pub missing: Vec<RequiredClock>,
}

/// Elements that the server refuses to store, for example because their content kind is unsupported.
#[derive(Debug)]
pub struct Unstorable<'a> {
    pub clocks: AddedClocks,
    /// The first bytes of the elements' encoded content. The message that reports the refused elements uses these bytes
    /// to guess the kind of content, such as a picture.
    pub content: &'a [u8],
    pub reason: UpdateError,
}

/// Reduces `update` to the blocks that can be applied. `known` is the target document's state vector. If `known` is
/// `None`, all dependencies outside the update are assumed to be present.
pub fn applicable<'a>(update: &'a Bytes, known: Option<&Clocks>) -> Result<Applicable<'a>, UpdateError> {
    let mut outline = Outline::default();
    walk(update, Bounds::MESSAGE, &mut outline)?;
    let Outline { runs, links, deleted, has_holes, is_flawed, .. } = outline;
    let mut reach = Reach::new(runs, known)?;
    reach.settle(links);
    let deletes_all = deleted.iter().all(|range| range.to <= reach.end(range.client));
    // A Yjs Skip block marks a gap in a client's clocks. `can_apply_every_block` detects only gaps between two blocks
    // of the client. `has_holes` also detects a Skip block before the client's first block or after its last block.
    if !is_flawed && !has_holes && deletes_all && reach.can_apply_every_block() {
        return Ok(Applicable { update: update.clone(), flawed: Vec::new(), missing: Vec::new() });
    }
    let mut copying = Copying::new(update, &reach);
    walk(update, Bounds::MESSAGE, &mut copying)?;
    let Copying { sections, count, flawed, .. } = copying;
    let mut bytes = Vec::with_capacity(update.len());
    write_varint(&mut bytes, count);
    bytes.extend(sections);
    let known_deletions = deleted.iter().filter_map(|range| {
        let to = range.to.min(reach.end(range.client));
        (range.from < to).then_some(AddedClocks { to, ..*range })
    });
    write_deletions(known_deletions.collect(), &mut bytes);
    let beyond = deleted.iter().filter(|range| range.to > reach.end(range.client));
    let missing = reach.missing(beyond.map(|range| Id { client: range.client, clock: range.to - 1 }));
    Ok(Applicable { update: bytes.into(), flawed, missing })
}

/// The clock ranges and dependencies of an update, without its content.
#[derive(Default)]
struct Outline {
    /// Contiguous clock ranges, in ascending order for each client.
    runs: Vec<AddedClocks>,
    links: Vec<Link>,
    deleted: Vec<AddedClocks>,
    has_holes: bool,
    is_flawed: bool,
    /// First clock of the contiguous clock range that is being read.
    from: Option<u64>,
}

/// A dependency between two Yjs clients: the block at `at` needs the element `on`, which another client wrote.
#[derive(Clone, Copy)]
struct Link {
    at: Id,
    on: Id,
}

impl Visitor for Outline {
    fn block(&mut self, block: &Block) -> Result<(), UpdateError> {
        self.from.get_or_insert(block.clock);
        let at = Id { client: block.client, clock: block.clock };
        self.links.extend(block.place.needs().filter(|on| on.client != at.client).map(|on| Link { at, on }));
        Ok(())
    }

    fn flawed(&mut self, block: &Block, _: UpdateError) -> Result<(), UpdateError> {
        self.is_flawed = true;
        self.block(block)
    }

    fn hole(&mut self, client: YjsClient, from: u64, _: u64) -> Result<(), UpdateError> {
        self.has_holes = true;
        let begun = self.from.take();
        self.runs.extend(begun.map(|begun| AddedClocks { client, from: begun, to: from }));
        Ok(())
    }

    fn section(&mut self, client: YjsClient, _: u64, to: u64) {
        let begun = self.from.take();
        self.runs.extend(begun.map(|from| AddedClocks { client, from, to }));
    }

    fn deleted(&mut self, client: YjsClient, from: u64, to: u64) {
        self.deleted.push(AddedClocks { client, from, to });
    }
}

/// Computes the clock that each Yjs client will have in the document's state vector once the update is applied.
struct Reach<'a> {
    known: Option<&'a Clocks>,
    clients: BTreeMap<YjsClient, Reached>,
    /// Required elements that are neither in the document nor in the update.
    lacking: Vec<Id>,
}

struct Reached {
    /// All clock ranges of this client in the update.
    runs: Vec<AddedClocks>,
    /// Start of `from..to`, the range of this client's clocks that can be applied now. The range may be empty.
    from: u64,
    to: u64,
}

impl<'a> Reach<'a> {
    fn new(runs: Vec<AddedClocks>, known: Option<&'a Clocks>) -> Result<Self, UpdateError> {
        let mut clients: BTreeMap<YjsClient, Reached> = BTreeMap::new();
        for run in runs {
            let reached = clients.entry(run.client).or_insert(Reached { runs: Vec::new(), from: 0, to: 0 });
            if reached.runs.last().is_some_and(|last| last.to >= run.from) {
                return Err(UpdateError::RepeatedClient { client: run.client });
            }
            reached.runs.push(run);
        }
        for (client, reached) in &mut clients {
            let known = known.map(|known| known.get(client).copied().unwrap_or_default());
            let next = match known {
                // Find this client's next applicable clock range in the update: the last range that starts at or before
                // the document's clock for the client. The document already has all earlier ranges. A later range would
                // leave a gap, and cannot be applied.
                Some(known) => reached.runs.iter().rfind(|run| run.from <= known),
                None => reached.runs.first(),
            };
            let next = next.filter(|run| run.to > known.unwrap_or_default());
            (reached.from, reached.to) = next.map_or((0, 0), |run| (run.from, run.to));
        }
        Ok(Self { known, clients, lacking: Vec::new() })
    }

    fn known(&self, client: YjsClient) -> u64 {
        self.known.and_then(|known| known.get(&client)).copied().unwrap_or_default()
    }

    /// Returns the first clock of `client` that the document will still lack once the accepted blocks are applied.
    fn end(&self, client: YjsClient) -> u64 {
        match (self.clients.get(&client), self.known) {
            (Some(reached), None) if reached.runs.last().is_some_and(|last| reached.to < last.to) => reached.to,
            (_, None) => u64::MAX,
            (reached, Some(_)) => reached.map_or(0, |reached| reached.to).max(self.known(client)),
        }
    }

    /// Shortens each client's accepted clock range so that it ends before the first block with a missing dependency.
    /// `links` lists the dependencies between blocks, and each is visited only once.
    fn settle(&mut self, mut links: Vec<Link>) {
        links.sort_unstable_by_key(|link| (link.on.client, Reverse(link.on.clock)));
        let mut next: BTreeMap<YjsClient, (usize, usize)> = BTreeMap::new();
        let mut begin = 0;
        for on_one in links.chunk_by(|one, other| one.on.client == other.on.client) {
            next.insert(on_one[0].on.client, (begin, begin + on_one.len()));
            begin += on_one.len();
        }
        let mut shortened: Vec<YjsClient> = next.keys().copied().collect();
        while let Some(client) = shortened.pop() {
            let end = self.end(client);
            let Some((next, last)) = next.get_mut(&client) else { continue };
            while *next < *last && links[*next].on.clock >= end {
                let Link { at, on } = links[*next];
                *next += 1;
                let known = self.known(at.client);
                let Some(reached) = self.clients.get_mut(&at.client) else { continue };
                if (reached.from.max(known)..reached.to).contains(&at.clock) {
                    reached.to = at.clock;
                    self.lacking.push(on);
                    shortened.push(at.client);
                }
            }
        }
    }

    fn can_apply_every_block(&self) -> bool {
        self.clients.iter().all(|(client, reached)| {
            let is_whole = |run: &AddedClocks| (run.from, run.to) == (reached.from, reached.to);
            matches!(&reached.runs[..], [only] if is_whole(only) && only.from >= self.known(*client))
        })
    }

    fn takes(&self, block: &Block) -> bool {
        let known = self.known(block.client);
        self.clients
            .get(&block.client)
            .is_some_and(|reached| (reached.from..reached.to).contains(&block.clock) && block.clock + block.len > known)
    }

    /// Returns, for each Yjs client, the clock that the document must reach before more of the update can be applied.
    /// `others` lists further elements that the update needs but the document lacks. If a client's blocks cannot be
    /// applied because earlier clocks of that client are missing, only those earlier clocks are reported.
    fn missing(&self, others: impl Iterator<Item = Id>) -> Vec<RequiredClock> {
        let holes = self.clients.iter().filter_map(|(client, reached)| {
            let end = reached.to.max(self.known(*client));
            let behind = reached.runs.iter().find(|run| run.from > end)?;
            // A range of this client's clocks is cut short if one of its blocks waits for another client's clocks.
            // Report the gap in this client's own clocks only if no range was cut short.
            let is_whole = reached.runs.iter().all(|run| run.to <= end || run.from > end);
            is_whole.then_some(RequiredClock { client: *client, clock: behind.from })
        });
        let lacking = self.lacking.iter().copied().chain(others);
        let lacking = lacking.filter(|id| {
            let runs = self.clients.get(&id.client).map(|reached| &reached.runs[..]).unwrap_or_default();
            let after = runs.partition_point(|run| run.from <= id.clock);
            after.checked_sub(1).is_none_or(|at| id.clock >= runs[at].to)
        });
        let lacking = lacking.map(|id| RequiredClock { client: id.client, clock: id.clock + 1 });
        let mut missing: Vec<RequiredClock> = holes.chain(lacking).collect();
        missing.sort_unstable_by_key(|required| (required.client, required.clock));
        missing.dedup_by_key(|required| required.client);
        missing
    }
}

/// Visitor that copies the accepted blocks.
struct Copying<'a, 'b> {
    update: &'a [u8],
    reach: &'b Reach<'b>,
    sections: Vec<u8>,
    count: u64,
    open: Section,
    flawed: Vec<Unstorable<'a>>,
}

#[derive(Default)]
struct Section {
    from: u64,
    count: u64,
    blocks: Vec<u8>,
}

impl<'a, 'b> Copying<'a, 'b> {
    fn new(update: &'a [u8], reach: &'b Reach<'b>) -> Self {
        Self { update, reach, sections: Vec::new(), count: 0, open: Section::default(), flawed: Vec::new() }
    }

    fn add(&mut self, clock: u64, bytes: &[u8]) {
        if self.open.count == 0 {
            self.open.from = clock;
        }
        self.open.count += 1;
        self.open.blocks.extend(bytes);
    }
}

impl Visitor for Copying<'_, '_> {
    fn block(&mut self, block: &Block) -> Result<(), UpdateError> {
        if self.reach.takes(block) {
            let (begin, end) = block.bytes;
            self.add(block.clock, &self.update[begin..end]);
        }
        Ok(())
    }

    /// Replaces each value in the block that cannot be stored with a deleted element. The block may also contain valid
    /// values, because Yjs merges a client's consecutive values into one block. The valid values stay in the update,
    /// even if the room already has them.
    fn flawed(&mut self, block: &Block, reason: UpdateError) -> Result<(), UpdateError> {
        if !self.reach.takes(block) {
            return Ok(());
        }
        let mut rest = Rest::new(self.update, block)?;
        while !rest.is_empty() {
            let clock = rest.begin().clock;
            if let Some(sound) = rest.take_valid()? {
                self.add(clock, &sound);
                continue;
            }
            let content = rest.first();
            let LeftOut { clocks, placeholder } = rest.replace_first_with_placeholder(usize::MAX)?;
            self.add(clock, &placeholder);
            self.flawed.push(Unstorable { clocks, content, reason: reason.clone() });
        }
        Ok(())
    }

    fn hole(&mut self, _: YjsClient, _: u64, _: u64) -> Result<(), UpdateError> {
        Ok(())
    }

    fn section(&mut self, client: YjsClient, _: u64, _: u64) {
        let Section { from, count, blocks } = std::mem::take(&mut self.open);
        if count > 0 {
            self.count += 1;
            for number in [count, client.0, from] {
                write_varint(&mut self.sections, number);
            }
            self.sections.extend(blocks);
        }
    }
}
