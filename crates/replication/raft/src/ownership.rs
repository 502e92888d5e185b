//! Decides which shards a group carries. `docs/design/groups.md` explains the protocol.
//!
//! ```text
//! source:  active ──Release──► released ──Close(adopted)──► gone
//!                                  └──────Close(refused)──► active
//! target:  Adopt or Refuse, whichever its log has first
//! ```
//! A step depends only on the log of its own group, so all replicas agree on its effect.

pub(crate) mod store;
#[cfg(test)]
mod tests;
pub(crate) mod wire;

use std::collections::{BTreeMap, BTreeSet};

use conclave_faults::{Bug, planted};
use conclave_types::{Generation, GroupId, ShardId};

use crate::types::StoredMembership;

/// A shard's time in one group. It ends with the shard's next release, and never returns.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Holding {
    pub shard: ShardId,
    pub generation: Generation,
}

/// Passes shards between two groups on the same stores.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Reassignment {
    pub number: Generation,
    pub source: GroupId,
    pub target: GroupId,
    pub shards: BTreeSet<ShardId>,
}

/// A reassignment, and the members for which it is valid.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Release {
    pub reassignment: Reassignment,
    pub(crate) source_members: StoredMembership,
    pub(crate) target_members: StoredMembership,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Decision {
    pub number: Generation,
    pub verdict: Verdict,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Verdict {
    Adopted,
    Refused,
}

/// The shards of a group, according to the entries that one replica has applied.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct GroupRecord {
    pub active: BTreeMap<ShardId, Generation>,
    pub release: Option<Release>,
    /// The last reassignment that the group has closed as the source.
    pub closed: Option<Decision>,
    /// The last reassignment that the group has decided as the target.
    pub decided: Option<Decision>,
}

/// Says which group may write a store's only copy of a shard.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Owner {
    pub group: GroupId,
    pub generation: Generation,
    /// `None` while the shard is active.
    pub released_to: Option<GroupId>,
}

/// A log entry that changes the group's record. Repeating a step has no effect.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum GroupStep {
    /// Names the shards with which a shared group of a new cluster begins.
    Found(BTreeSet<ShardId>),
    Release(Release),
    /// Closes a reassignment unless its shards are released.
    Abandon(Generation),
    Adopt(Release),
    Refuse(Generation),
    Close(Decision),
}

/// The effect of a step on one shard. A store whose owner differs from `from` has the wrong data.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct OwnerChange {
    pub(crate) shard: ShardId,
    pub(crate) from: Option<Owner>,
    pub(crate) to: Owner,
}

impl Owner {
    pub(crate) fn active(group: GroupId, generation: Generation) -> Owner {
        Owner { group, generation, released_to: None }
    }

    pub fn is_active(self) -> bool {
        self.released_to.is_none()
    }

    /// Orders the owners of one shard in time.
    pub fn rank(self) -> (Generation, bool) {
        (self.generation, self.is_active())
    }
}

impl Reassignment {
    fn released_owner(&self) -> Owner {
        Owner { group: self.source, generation: self.number, released_to: Some(self.target) }
    }
}

impl GroupRecord {
    /// Returns the record of a group that has applied an entry, but no step.
    pub(crate) fn first(group: GroupId) -> GroupRecord {
        let active = group.single_shard().map(|shard| (shard, Generation::FIRST));
        GroupRecord { active: active.into_iter().collect(), ..GroupRecord::default() }
    }

    pub fn holds(&self, holding: Holding) -> bool {
        self.active.get(&holding.shard) == Some(&holding.generation)
    }

    pub fn holdings(&self) -> impl Iterator<Item = Holding> {
        self.active.iter().map(|(shard, generation)| Holding { shard: *shard, generation: *generation })
    }

    pub fn has_closed(&self, number: Generation) -> bool {
        self.closed.is_some_and(|closed| closed.number >= number)
    }

    pub fn has_decided(&self, number: Generation) -> bool {
        self.decided.is_some_and(|decided| decided.number >= number)
    }

    /// Returns the reassignment whose shards wait for a decision.
    pub fn released(&self) -> Option<&Reassignment> {
        self.release.as_ref().map(|release| &release.reassignment)
    }

    /// Returns the active and the released shards of `group`, each with the owner that this record implies.
    pub fn listed(&self, group: GroupId) -> BTreeMap<ShardId, Owner> {
        let mut listed: BTreeMap<_, _> =
            self.active.iter().map(|(shard, generation)| (*shard, Owner::active(group, *generation))).collect();
        if let Some(released) = self.released() {
            listed.extend(released.shards.iter().map(|shard| (*shard, released.released_owner())));
        }
        listed
    }

    /// Applies a step of `group`. `members` must be those in force at the step's own log index.
    pub(crate) fn apply(&mut self, group: GroupId, step: GroupStep, members: &StoredMembership) -> Vec<OwnerChange> {
        let may_release = |number| self.release.is_none() && !self.has_closed(number);
        let may_decide = |number| !self.has_decided(number) || planted(Bug::DecideTwice);
        match step {
            GroupStep::Found(shards) if *self == GroupRecord::default() => {
                return self.activate(&shards, None, Owner::active(group, Generation::FIRST));
            }
            GroupStep::Release(release) if may_release(release.reassignment.number) => {
                return self.release(release, members);
            }
            GroupStep::Adopt(release) if may_decide(release.reassignment.number) => {
                return self.adopt(&release, members);
            }
            GroupStep::Close(decision) => return self.close(decision),
            GroupStep::Abandon(number) if may_release(number) => self.closed = Some(Decision::refusal(number)),
            GroupStep::Refuse(number) if may_decide(number) => self.decided = Some(Decision::refusal(number)),
            _ => {}
        }
        Vec::new()
    }

    fn release(&mut self, release: Release, members: &StoredMembership) -> Vec<OwnerChange> {
        let Reassignment { number, source, ref shards, .. } = release.reassignment;
        let is_active = |shard| self.active.get(shard).is_some_and(|generation| *generation < number);
        if members.log_id() != release.source_members.log_id() || !shards.iter().all(is_active) {
            self.closed = Some(Decision::refusal(number));
            return Vec::new();
        }
        let to = release.reassignment.released_owner();
        let change = |shard: &ShardId| {
            let from = self.active.remove(shard).map(|generation| Owner::active(source, generation));
            OwnerChange { shard: *shard, from, to }
        };
        let changes = shards.iter().map(change).collect();
        self.release = Some(release);
        changes
    }

    fn adopt(&mut self, release: &Release, members: &StoredMembership) -> Vec<OwnerChange> {
        let Reassignment { number, target, ref shards, .. } = release.reassignment;
        // A member that has joined since is on a store that never confirmed the release.
        if members.log_id() != release.target_members.log_id() && !planted(Bug::AdoptWithOtherMembers) {
            self.decided = Some(Decision::refusal(number));
            return Vec::new();
        }
        self.decided = Some(Decision { number, verdict: Verdict::Adopted });
        self.activate(shards, Some(release.reassignment.released_owner()), Owner::active(target, number))
    }

    fn close(&mut self, decision: Decision) -> Vec<OwnerChange> {
        let closed = self.release.take_if(|release| release.reassignment.number == decision.number);
        let Some(Release { reassignment, .. }) = closed else { return Vec::new() };
        self.closed = Some(decision);
        match decision.verdict {
            // The shards may have moved on, so their owners are left alone.
            Verdict::Adopted => Vec::new(),
            Verdict::Refused => {
                let owner = Owner::active(reassignment.source, decision.number);
                self.activate(&reassignment.shards, Some(reassignment.released_owner()), owner)
            }
        }
    }

    fn activate(&mut self, shards: &BTreeSet<ShardId>, from: Option<Owner>, to: Owner) -> Vec<OwnerChange> {
        self.active.extend(shards.iter().map(|shard| (*shard, to.generation)));
        shards.iter().map(|shard| OwnerChange { shard: *shard, from, to }).collect()
    }
}

impl Decision {
    pub fn refusal(number: Generation) -> Decision {
        Decision { number, verdict: Verdict::Refused }
    }
}
