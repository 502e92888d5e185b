//! Plans which shards pass to another group. The rules, the most urgent first:
//!
//! 1. An isolated shard leaves its neighbours.
//! 2. A group is halved if it is too large, or if there are too few groups.
//! 3. With too many groups, the smallest joins another on the same hosts.
//! 4. Groups on the same hosts are evened out.
//!
//! An **alignment** moves a group to the hosts of another, so that rule 3 or 4 can apply.
//!
//! No merge makes a group that rule 2 would halve, so a caller that executes the plans finally gets an empty one.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use conclave_types::{GroupId, NodeUuid, ShardId};

/// Size above which a group is halved. Copying it takes nine minutes at the default rate.
pub const SPLIT_BYTES: u64 = 16 << 30;
/// Size above which a group receives no shards.
pub const MERGE_BYTES: u64 = SPLIT_BYTES / 2;
/// Limit on the reassignments of a plan, and on its alignments.
const MAX_AT_ONCE: usize = 8;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct GroupFacts {
    pub id: GroupId,
    pub hosts: BTreeSet<NodeUuid>,
    /// The size of each shard.
    pub shards: BTreeMap<ShardId, u64>,
    /// True if all replicas are healthy, and none moves.
    pub is_calm: bool,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RegroupInput {
    pub groups: Vec<GroupFacts>,
    /// The wanted number of groups, without those of isolated shards.
    pub aim: usize,
    pub isolated: BTreeSet<ShardId>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PlannedReassignment {
    pub source: GroupId,
    /// `None` stands for a new group on the hosts of the source.
    pub target: Option<GroupId>,
    pub shards: BTreeSet<ShardId>,
}

/// Asks for the replicas of `group` to move to the hosts of `partner`, so that the two can merge or even out.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Alignment {
    pub group: GroupId,
    pub partner: GroupId,
}

/// Returns reassignments that can run at the same time.
pub fn plan_reassignments(input: &RegroupInput) -> Vec<PlannedReassignment> {
    let mut planner = Planner::new(input);
    for rule in [Planner::isolate, Planner::split, Planner::merge, Planner::even_out] {
        if planner.planned.is_empty() {
            rule(&mut planner);
        }
    }
    planner.planned
}

/// Returns alignments while there are more than twice as many groups as wanted, or while the groups are too unequal for
/// even leadership. Otherwise, copying is not worth it. `has_room` tells whether a host has space for a group.
pub fn plan_alignments(input: &RegroupInput, has_room: impl Fn(&GroupFacts, NodeUuid) -> bool) -> Vec<Alignment> {
    let planner = Planner::new(input);
    let can_follow = |group: &GroupFacts, partner: &GroupFacts| {
        partner.hosts.difference(&group.hosts).all(|host| has_room(group, *host))
    };
    let wanted = planner.ordinary.len().saturating_sub(2 * planner.aim).min(MAX_AT_ONCE);
    if wanted == 0 {
        return planner.align_to_even_out(can_follow).into_iter().collect();
    }
    let (mut alignments, mut taken) = (Vec::new(), BTreeSet::new());
    for group in &planner.ordinary {
        if alignments.len() == wanted || taken.contains(&group.id) || group.bytes() > MERGE_BYTES {
            continue;
        }
        let partners = planner.ordinary.iter().filter(|other| !taken.contains(&other.id) && planner.fit(group, other));
        let partners = partners.filter(|other| can_follow(group, other));
        if let Some(partner) = partners.min_by_key(|other| group.hosts.difference(&other.hosts).count()) {
            taken.extend([group.id, partner.id]);
            alignments.push(Alignment { group: group.id, partner: partner.id });
        }
    }
    alignments
}

impl GroupFacts {
    pub fn bytes(&self) -> u64 {
        self.shards.values().sum()
    }

    fn last_shards(&self, count: usize) -> BTreeSet<ShardId> {
        self.shards.keys().rev().take(count).copied().collect()
    }
}

struct Planner<'a> {
    input: &'a RegroupInput,
    /// The groups that have a shard that is not isolated, smallest first.
    ordinary: Vec<&'a GroupFacts>,
    /// The same groups, by their hosts.
    siblings: BTreeMap<&'a BTreeSet<NodeUuid>, Vec<&'a GroupFacts>>,
    aim: usize,
    shard_count: usize,
    planned: Vec<PlannedReassignment>,
}

impl<'a> Planner<'a> {
    fn new(input: &'a RegroupInput) -> Planner<'a> {
        let is_ordinary = |group: &&GroupFacts| group.shards.keys().any(|shard| !input.isolated.contains(shard));
        let mut ordinary: Vec<_> = input.groups.iter().filter(is_ordinary).collect();
        ordinary.sort_by_key(|group| (group.shards.len(), group.id));
        let mut siblings = BTreeMap::<_, Vec<_>>::new();
        ordinary.iter().for_each(|group| siblings.entry(&group.hosts).or_default().push(*group));
        let shard_count = ordinary.iter().map(|group| group.shards.len()).sum::<usize>().max(1);
        Planner { input, ordinary, siblings, aim: input.aim.clamp(1, shard_count), shard_count, planned: Vec::new() }
    }

    fn isolate(&mut self) {
        for group in self.input.groups.iter().filter(|group| group.shards.len() > 1) {
            if let Some(shard) = group.shards.keys().find(|shard| self.input.isolated.contains(shard)) {
                self.pass_to_new_group(group, BTreeSet::from([*shard]));
            }
        }
    }

    fn split(&mut self) {
        let missing = self.aim.saturating_sub(self.ordinary.len());
        for (rank, group) in self.ordinary.clone().into_iter().rev().enumerate() {
            let size = group.shards.len();
            let is_needed = rank < missing && size * self.aim > self.shard_count;
            if size > 1 && (is_needed || size > 2 * self.fair_size() || group.bytes() > SPLIT_BYTES) {
                self.pass_to_new_group(group, group.last_shards(size / 2));
            }
        }
    }

    fn merge(&mut self) {
        let surplus = self.ordinary.len().saturating_sub(self.aim);
        let mut sources = self.ordinary.clone();
        sources.sort_by_key(|group| group.id.is_shared());
        let (mut created, mut exhausted) = (BTreeMap::<_, usize>::new(), BTreeSet::new());
        for source in sources {
            if self.planned.len() == surplus || !self.is_free(source) || exhausted.contains(&source.hosts) {
                continue;
            }
            let partners = self.siblings[&source.hosts].iter().filter(|other| self.fit(source, other));
            let (targets, singles): (Vec<&GroupFacts>, Vec<_>) = partners.partition(|other| other.id.is_shared());
            let created = created.entry(&source.hosts).or_default();
            let lacks_target = targets.len() + *created == 0 || *created < self.missing_shared_groups(&source.hosts);
            if !source.id.is_shared() && !singles.is_empty() && lacks_target {
                *created += 1;
                self.pass_to_new_group(source, source.last_shards(usize::MAX));
            } else if let Some(target) = targets.iter().find(|target| self.is_free(target)) {
                self.pass(source, Some(target.id), source.last_shards(usize::MAX));
            } else if targets.len() + *created > 0 {
                exhausted.insert(&source.hosts);
            }
        }
    }

    fn even_out(&mut self) {
        for mut siblings in self.siblings.clone().into_values() {
            siblings.sort_by_key(|group| (Reverse(group.shards.len()), group.id));
            let Some(target) = siblings.iter().rfind(|group| group.id.is_shared()) else { continue };
            let source = siblings[0];
            let gap = source.shards.len() - target.shards.len();
            let shards = source.last_shards(gap / 2);
            let bytes = target.bytes() + shards.iter().map(|shard| source.shards[shard]).sum::<u64>();
            if gap > self.tolerated_gap() && bytes <= MERGE_BYTES && self.is_free(target) {
                self.pass(source, Some(target.id), shards);
            }
        }
    }

    /// Pairs the smallest group with one of over twice its shards. A host that leads a single group cannot make up for
    /// that group's size, so this applies below two groups for each host.
    fn align_to_even_out(&self, can_follow: impl Fn(&GroupFacts, &GroupFacts) -> bool) -> Option<Alignment> {
        let hosts: BTreeSet<&NodeUuid> = self.siblings.keys().copied().flatten().collect();
        // Balancing waits for an alignment, so `even_out` must not refuse the pair for its bytes.
        let are_light = self.ordinary.iter().all(|group| group.bytes() <= MERGE_BYTES / 2);
        if !(self.aim..2 * hosts.len()).contains(&self.ordinary.len()) || !are_light {
            return None;
        }
        let group = self.ordinary.iter().find(|group| group.id.is_shared())?;
        let most = group.shards.len() + group.shards.len().max(self.tolerated_gap());
        let partners = self.ordinary.iter().filter(|other| other.shards.len() > most && can_follow(group, other));
        let partner = partners.min_by_key(|other| group.hosts.difference(&other.hosts).count())?;
        Some(Alignment { group: group.id, partner: partner.id })
    }

    /// Returns the number of shards by which groups on the same hosts may differ.
    fn tolerated_gap(&self) -> usize {
        (self.fair_size() / 4).max(1)
    }

    fn fair_size(&self) -> usize {
        self.shard_count.div_ceil(self.aim)
    }

    /// Returns how many shared groups these hosts lack for their share of the shards. A single group is never a target.
    fn missing_shared_groups(&self, hosts: &BTreeSet<NodeUuid>) -> usize {
        let siblings = &self.siblings[hosts];
        let wanted = siblings.iter().map(|group| group.shards.len()).sum::<usize>() * self.aim / self.shard_count;
        wanted.saturating_sub(siblings.iter().filter(|group| group.id.is_shared()).count())
    }

    /// True if the two groups may become one.
    fn fit(&self, one: &GroupFacts, other: &GroupFacts) -> bool {
        one.id != other.id
            && one.shards.len() + other.shards.len() <= 2 * self.fair_size()
            && one.bytes() + other.bytes() <= MERGE_BYTES
    }

    fn is_free(&self, group: &GroupFacts) -> bool {
        group.is_calm
            && self.planned.len() < MAX_AT_ONCE
            && self.planned.iter().all(|planned| planned.source != group.id && planned.target != Some(group.id))
    }

    /// Prefers an empty group that a refused reassignment has left, because ids are limited.
    fn pass_to_new_group(&mut self, source: &GroupFacts, shards: BTreeSet<ShardId>) {
        let is_spare = |group: &&GroupFacts| group.shards.is_empty() && group.hosts == source.hosts;
        let spares: Vec<_> = self.input.groups.iter().filter(is_spare).collect();
        if spares.iter().all(|spare| spare.is_calm) {
            self.pass(source, spares.iter().find(|spare| self.is_free(spare)).map(|spare| spare.id), shards);
        }
    }

    fn pass(&mut self, source: &GroupFacts, target: Option<GroupId>, shards: BTreeSet<ShardId>) {
        if self.is_free(source) {
            self.planned.push(PlannedReassignment { source: source.id, target, shards });
        }
    }
}

#[cfg(test)]
mod tests;
