//! Sorts the blocks of an update into causal order.
//!
//! A client's blocks are applied in clock order, and a block may depend on another client's block. An update with
//! cyclic dependencies is rejected, because yrs would keep it pending forever.

use conclave_types::AddedClocks;

use super::UpdateError;
use crate::structure::Id;

/// A dependency between Yjs clients: the block at clock `at` needs another client's element `on`. `section` is the
/// index of the update's section (one client's blocks) that contains the dependent block.
#[derive(Debug, Clone, Copy)]
pub struct Link {
    pub section: usize,
    pub at: u64,
    pub on: Id,
}

/// Consecutive blocks of one client that can be applied together.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Step {
    pub section: usize,
    pub from: u64,
    pub to: u64,
}

/// Returns all blocks of an update, ordered so that each comes after its dependencies. `sections` has the clock range
/// of each client. `links` lists the dependencies and must be sorted by section and clock. Each dependency is visited
/// once.
pub fn order(sections: &[AddedClocks], links: &[Link]) -> Result<Vec<Step>, UpdateError> {
    let mut order = Order::new(sections, links);
    (0..sections.len()).try_for_each(|section| order.finish(section))?;
    Ok(order.steps)
}

struct Order<'a> {
    sections: &'a [AddedClocks],
    links: &'a [Link],
    /// Section indexes, sorted by client.
    by_client: Vec<usize>,
    /// For each client's section of the update, the index range in `links` of the dependencies that are not resolved
    /// yet.
    next: Vec<(usize, usize)>,
    /// For each client's section of the update, the clock up to which its blocks have been added to `steps`.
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

    /// Appends all blocks of one client (a section of the update) to the causal order. First appends the other clients'
    /// blocks that these blocks depend on. Searches depth-first, with an explicit stack.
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

    /// Appends one client's blocks (a section of the update) to the causal order, at least up to the block that
    /// contains clock `until`. Stops early at a block whose dependency has not been appended yet, and returns that
    /// dependency's section and clock.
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
