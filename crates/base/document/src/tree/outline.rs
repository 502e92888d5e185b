//! Indexes the blocks of a document by their ids.
//!
//! An update names the element or attribute that it changes only through the id of a neighbour. The outline answers
//! that with one lookup. It holds neither text nor the order of children.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use conclave_types::{AddedClocks, Clocks, YjsClient};

use super::{MAX_DEPTH, ROOT};
use crate::admission::{UpdateError, survey};
use crate::order::visit_blocks_in_causal_order;
use crate::structure::parts::{Payload, Position, take_apart};
use crate::structure::{Block, Bounds, Id};

/// Estimated memory of one entry in any of the outline's maps.
const ENTRY_BYTES: usize = 192;

/// An index of the updates that a document has stored.
#[derive(Debug, Default)]
pub struct Outline {
    clocks: Clocks,
    /// The ids under which older versions of yrs echo the blocks of clients whose ids have more than 32 bits.
    narrowed: BTreeSet<YjsClient>,
    pub(super) runs: BTreeMap<Id, Run>,
    /// The value that each attribute received last.
    pub(super) values: BTreeMap<Home, (Id, Arc<[u8]>)>,
    /// The start and the end clock of each deleted range. The ranges do not touch.
    deleted: BTreeMap<Id, u64>,
    text_bytes: usize,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Parent {
    Tree,
    OtherRoot,
    Node(Id),
}

/// The list that holds a block: the children of a parent, or the successive values of one of its attributes.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Home {
    pub parent: Parent,
    pub key: Option<Arc<str>>,
}

/// Consecutive clocks of one client, each inserted behind the previous one.
#[derive(Debug)]
pub(super) struct Run {
    pub end: u64,
    /// `None` for garbage.
    pub home: Option<Home>,
    pub node: Option<Node>,
    pub left: Option<Id>,
    pub right: Option<Id>,
    /// Number of runs that were added before this one.
    pub order: usize,
}

#[derive(Debug)]
pub(super) enum Node {
    Element(Box<str>),
    Text,
}

/// A block, or the part of it that a document lacks.
#[derive(Clone, Copy)]
pub(super) struct NewBlock<'a> {
    pub id: Id,
    pub position: Position<'a>,
    pub payload: Payload<'a>,
}

impl Outline {
    /// Adds a stored update, after all updates that it depends on. Adding one twice has no effect. Fails, and leaves
    /// the outline incomplete, if it would take more than `max_bytes`.
    pub fn add(&mut self, update: &[u8], max_bytes: usize) -> Result<(), UpdateError> {
        let survey = survey(update, Bounds::DOCUMENT)?;
        visit_blocks_in_causal_order(update, &survey, |block| {
            if let Some(block) = NewBlock::read(update, block, self.clock(block.client))? {
                let home = Home::of(block.position, &|id| self.run(id));
                self.insert(block, home);
            }
            self.check_size(max_bytes)
        })?;
        survey.deleted.into_iter().try_for_each(|range| {
            self.delete(range);
            self.check_size(max_bytes)
        })
    }

    pub fn clocks(&self) -> &Clocks {
        &self.clocks
    }

    pub fn clock(&self, client: YjsClient) -> u64 {
        self.clocks.get(&client).copied().unwrap_or(0)
    }

    /// Estimates the outline's memory.
    pub fn bytes(&self) -> usize {
        (self.runs.len() + self.values.len() + self.deleted.len()) * ENTRY_BYTES + self.text_bytes
    }

    /// True if the update only repeats what the document has.
    ///
    /// An echo also lists what its sender deleted as a consequence: the contents of a deleted element, and the loser of
    /// two concurrent attribute values. Every client draws these consequences itself.
    pub fn is_echo(&self, update: &[u8]) -> bool {
        let Ok(survey) = survey(update, Bounds::MESSAGE) else { return false };
        let is_real = |range: &&AddedClocks| !self.narrowed.contains(&range.client);
        let has_blocks = !survey.clocks.added.is_empty();
        let is_consequence = |home: &Home| (has_blocks && home.key.is_some()) || !self.is_visible(home.parent);
        let mut deleted = survey.deleted.iter().filter(is_real).flat_map(|range| self.undeleted(*range));
        survey
            .clocks
            .added
            .iter()
            .chain(&survey.deleted)
            .filter(is_real)
            .all(|range| range.to <= self.clock(range.client))
            && deleted.all(|range| self.runs_in(range).all(|(_, run)| run.home.as_ref().is_none_or(is_consequence)))
    }

    pub(super) fn run(&self, id: Id) -> Option<&Run> {
        let (start, run) = self.runs.range(..=id).next_back()?;
        (start.client == id.client && id.clock < run.end).then_some(run)
    }

    /// Returns the runs that overlap `range`, last first, each with the overlap.
    pub(super) fn runs_in(&self, range: AddedClocks) -> impl Iterator<Item = (AddedClocks, &Run)> {
        let AddedClocks { client, from, to } = range;
        let runs = self.runs.range(Id { client, clock: 0 }..Id { client, clock: to }).rev();
        let runs = runs.take_while(move |(_, run)| run.end > from);
        runs.map(move |(start, run)| (AddedClocks { client, from: start.clock.max(from), to: run.end.min(to) }, run))
    }

    /// Returns the parts of `range` that no update has deleted.
    pub(super) fn undeleted(&self, range: AddedClocks) -> Vec<AddedClocks> {
        let AddedClocks { client, from, mut to } = range;
        let mut parts = Vec::new();
        let deleted = self.deleted.range(Id { client, clock: 0 }..Id { client, clock: to }).rev();
        for (start, end) in deleted.take_while(|(_, end)| **end > from) {
            parts.extend((*end < to).then_some(AddedClocks { client, from: *end, to }));
            to = start.clock;
        }
        parts.extend((from < to).then_some(AddedClocks { client, from, to }));
        parts
    }

    pub(super) fn is_deleted(&self, id: Id) -> bool {
        self.deleted.range(..=id).next_back().is_some_and(|(start, end)| start.client == id.client && id.clock < *end)
    }

    /// True if `parent` is in the tree, and neither it nor one of its nearer ancestors is deleted.
    pub(super) fn is_visible(&self, mut parent: Parent) -> bool {
        for _ in 0..MAX_DEPTH {
            let Parent::Node(id) = parent else { break };
            match self.run(id).and_then(|run| run.home.as_ref()) {
                Some(home) if !self.is_deleted(id) => parent = home.parent,
                _ => return false,
            }
        }
        parent != Parent::OtherRoot
    }

    pub(super) fn insert(&mut self, block: NewBlock<'_>, home: Option<Home>) {
        let NewBlock { id, position, payload } = block;
        let end = id.clock + payload.clocks();
        self.clocks.insert(id.client, end);
        if id.client.0 > u64::from(u32::MAX) {
            // Their decoder wraps its shifts around, so bit 35 lands on bit 3.
            self.narrowed.insert(YjsClient((id.client.0 & u64::from(u32::MAX)) | ((id.client.0 >> 35) << 3)));
        }
        if let Position::Root { key: Some(key), .. } | Position::Inside { key: Some(key), .. } = position {
            self.text_bytes += key.len();
        }
        let mut node = None;
        match (&home, payload) {
            (None, _) | (_, Payload::Deleted(_)) => self.delete(block.clocks()),
            (Some(Home { parent: Parent::OtherRoot, .. }), _) => {}
            (_, Payload::Element(tag)) => {
                self.text_bytes += tag.len();
                node = Some(Node::Element(tag.into()));
            }
            (_, Payload::TextNode) => node = Some(Node::Text),
            (Some(home), Payload::Value(value)) if home.key.is_some() => {
                let replaced = self.values.insert(home.clone(), (id, value.into()));
                self.text_bytes = self.text_bytes + value.len() - replaced.map_or(0, |(_, value)| value.len());
            }
            _ => {}
        }
        let (left, right) = if let Position::Beside { left, right } = position { (left, right) } else { (None, None) };
        if node.is_none()
            && let Some((start, last)) = self.runs.range_mut(..id).next_back()
            && (start.client, last.end) == (id.client, id.clock)
            && left == Some(Id { clock: id.clock - 1, ..id })
            && (last.right, &last.home) == (right, &home)
            && last.node.is_none()
        {
            last.end = end;
        } else {
            self.runs.insert(id, Run { end, home, node, left, right, order: self.runs.len() });
        }
    }

    pub(super) fn delete(&mut self, range: AddedClocks) {
        let AddedClocks { client, mut from, mut to } = range;
        while let Some((&start, &end)) = self.deleted.range(..=Id { client, clock: to }).next_back()
            && start.client == client
            && end >= from
        {
            (from, to) = (from.min(start.clock), to.max(end));
            self.deleted.remove(&start);
        }
        self.deleted.insert(Id { client, clock: from }, to);
    }

    /// Returns an unused client id that is, if possible, below `other`. Its blocks lose conflicts with those of `other`.
    pub(super) fn unused_client_below(&self, other: YjsClient, random: u32) -> YjsClient {
        let mut client = YjsClient(u64::from(random) % other.0.max(1));
        while client == other || self.clocks.contains_key(&client) {
            client.0 += 1;
        }
        client
    }

    fn check_size(&self, limit: usize) -> Result<(), UpdateError> {
        if self.bytes() > limit { Err(UpdateError::TooLarge { bytes: self.bytes(), limit }) } else { Ok(()) }
    }
}

impl Parent {
    /// Returns the position of a block without neighbours.
    pub fn position(self, key: Option<&str>) -> Position<'_> {
        match self {
            Parent::Tree => Position::Root { name: ROOT, key },
            Parent::OtherRoot => Position::Gone,
            Parent::Node(parent) => Position::Inside { parent, key },
        }
    }
}

impl Home {
    /// Finds the list that holds a block. Everything outside the tree shares one home.
    pub fn of<'a>(position: Position<'_>, run: &dyn Fn(Id) -> Option<&'a Run>) -> Option<Home> {
        let outside = Home { parent: Parent::OtherRoot, key: None };
        match position {
            Position::Gone => None,
            Position::Root { name: ROOT, key } => Some(Home { parent: Parent::Tree, key: key.map(Arc::from) }),
            Position::Root { .. } => Some(outside),
            Position::Inside { parent, key } => match run(parent)? {
                Run { node: Some(_), .. } => Some(Home { parent: Parent::Node(parent), key: key.map(Arc::from) }),
                Run { home, .. } => home.clone().filter(|home| *home == outside),
            },
            Position::Beside { left, right } => run(left.or(right)?)?.home.clone(),
        }
    }
}

impl<'a> NewBlock<'a> {
    /// Returns the part of `block` from the clock `known` on, if any.
    pub fn read(update: &'a [u8], block: &Block, known: u64) -> Result<Option<Self>, UpdateError> {
        if block.clock + block.len <= known {
            return Ok(None);
        }
        let (mut position, mut payload) = take_apart(update, block)?;
        let id = Id { client: block.client, clock: block.clock.max(known) };
        if known > block.clock {
            let left = Some(Id { clock: known - 1, ..id });
            payload = payload.without_first(known - block.clock);
            position = match position {
                Position::Gone => Position::Gone,
                Position::Beside { right, .. } => Position::Beside { left, right },
                _ => Position::Beside { left, right: None },
            };
        }
        Ok(Some(NewBlock { id, position, payload }))
    }

    pub fn clocks(&self) -> AddedClocks {
        AddedClocks { client: self.id.client, from: self.id.clock, to: self.id.clock + self.payload.clocks() }
    }
}
