//! Sorts the blocks of an update into causal order.
//!
//! A client's blocks are applied in clock order, and a block may depend on another client's block. An update with
//! cyclic dependencies is rejected, because yrs would keep it pending forever.

use conclave_types::AddedClocks;

use super::UpdateError;
use crate::structure::Id;

/// A dependency of one Yjs client's block on an element of another client. The block starts at clock `at`, and needs
/// the element `on`. An update has one section of blocks per client; `section` is the index of the section that
/// contains the block.
#[derive(Debug, Clone, Copy)]
pub struct Link {
    pub section: usize,
    pub at: u64,
    pub on: Id,
}

/// Consecutive Yjs blocks of one Yjs client that can be applied together.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Step {
    pub section: usize,
    pub from: u64,
    pub to: u64,
}

/// Returns all blocks of an update, ordered so that each comes after its dependencies. `sections` has one clock range
/// for each Yjs client in the update. `links` lists the dependencies, and must be sorted by the dependent block's index
/// in `sections` and then by its clock. Each dependency is visited once.
pub fn order(sections: &[AddedClocks], links: &[Link]) -> Result<Vec<Step>, UpdateError> {
    let mut order = Order::new(sections, links);
    (0..sections.len()).try_for_each(|section| order.finish(section))?;
    Ok(order.steps)
}

struct Order<'a> {
    sections: &'a [AddedClocks],
    links: &'a [Link],
    /// Indexes into `sections`, sorted by each section's Yjs client id.
    by_client: Vec<usize>,
    /// For each Yjs client that has blocks in the update, the range of indexes in `links` that holds the client's
    /// unresolved dependencies.
    next: Vec<(usize, usize)>,
    /// For each Yjs client in the update, the clock up to which the client's blocks have been added to `steps`.
    applied: Vec<u64>,
    waiting: Vec<bool>,
    steps: Vec<Step>,
}

impl<'a> Order<'a> {
    fn new(sections: &'a [AddedClocks], links: &'a [Link]) -> Self {
        let mut by_client: Vec<usize> = (0..sections.len()).collect();
        by_client.sort_unstable_by_key(|section| sections[*section].client);
        let mut next = Vec::with_capacity(sections.len());
        let mut begin = 0;
        for section in 0..sections.len() {
            let end = begin + links[begin..].partition_point(|link| link.section <= section);
            next.push((begin, end));
            begin = end;
        }
        let applied = sections.iter().map(|section| section.from).collect();
        let waiting = vec![false; sections.len()];
        Self { sections, links, by_client, next, applied, waiting, steps: Vec::with_capacity(sections.len()) }
    }

    /// Appends all blocks of one Yjs client (one section of the update) to the causally ordered list of blocks. If a
    /// block depends on blocks of other clients, appends those first. Follows the dependencies depth-first, with an
    /// explicit stack.
    fn finish(&mut self, section: usize) -> Result<(), UpdateError> {
        let mut stack = vec![(section, self.sections[section].to)];
        self.waiting[section] = true;
        while let Some(&(section, until)) = stack.last() {
            match self.advance(section, until) {
                None => {
                    self.waiting[section] = false;
                    stack.pop();
                }
                Some((other, _)) if self.waiting[other] => {
                    return Err(UpdateError::Causality { client: self.sections[section].client });
                }
                Some((other, clock)) => {
                    self.waiting[other] = true;
                    stack.push((other, clock));
                }
            }
        }
        Ok(())
    }

    /// Appends the blocks of one client (one section of the update) to the list of blocks in causal order. Continues at
    /// least up to the block that contains clock `until`. Stops early at a block that depends on a block that is not in
    /// the list yet. In that case, returns the section and clock of the missing block.
    fn advance(&mut self, section: usize, until: u64) -> Option<(usize, u64)> {
        let (mut at, end) = self.next[section];
        let mut missing = None;
        while at < end && self.links[at].at <= until {
            missing = self.missing(self.links[at].on);
            if missing.is_some() {
                break;
            }
            at += 1;
        }
        self.next[section].0 = at;
        let to = if at < end { self.links[at].at } else { self.sections[section].to };
        let from = std::mem::replace(&mut self.applied[section], to);
        if from < to {
            self.steps.push(Step { section, from, to });
        }
        missing
    }

    fn missing(&self, on: Id) -> Option<(usize, u64)> {
        let found = self.by_client.binary_search_by_key(&on.client, |section| self.sections[*section].client);
        let section = self.by_client[found.ok()?];
        let AddedClocks { from, to, .. } = self.sections[section];
        ((from..to).contains(&on.clock) && on.clock >= self.applied[section]).then_some((section, on.clock))
    }
}
