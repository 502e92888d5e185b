//! Converts steps and records to and from the messages of `groups.proto`.

use std::collections::BTreeSet;

use conclave_proto::internal::v1::{self as proto, group_step};
use conclave_types::limits::MAX_SHARDS;
use conclave_types::{Generation, GroupId, ShardId};

use super::{Decision, GroupRecord, GroupStep, Owner, Reassignment, Release, Verdict};
use crate::wire::{WireError, required, stored_membership_from_wire, stored_membership_to_wire};

impl Reassignment {
    pub fn to_wire(&self) -> proto::Reassignment {
        proto::Reassignment {
            number: self.number.0,
            source_group: self.source.0.into(),
            target_group: self.target.0.into(),
            shards: shards_to_wire(&self.shards),
        }
    }

    /// Returns `None` if a number is out of range.
    pub fn from_wire(wire: &proto::Reassignment) -> Option<Reassignment> {
        Some(Reassignment {
            number: Generation(wire.number),
            source: group(wire.source_group).ok()?,
            target: group(wire.target_group).ok()?,
            shards: shards(&wire.shards).ok()?,
        })
    }
}

impl Decision {
    pub fn to_wire(self) -> proto::ReassignmentDecision {
        proto::ReassignmentDecision { number: self.number.0, adopted: self.verdict == Verdict::Adopted }
    }

    pub fn from_wire(wire: proto::ReassignmentDecision) -> Decision {
        let verdict = if wire.adopted { Verdict::Adopted } else { Verdict::Refused };
        Decision { number: Generation(wire.number), verdict }
    }
}

impl Release {
    fn to_wire(&self) -> proto::ShardRelease {
        proto::ShardRelease {
            reassignment: Some(self.reassignment.to_wire()),
            source_members: Some(stored_membership_to_wire(&self.source_members)),
            target_members: Some(stored_membership_to_wire(&self.target_members)),
        }
    }

    fn from_wire(wire: proto::ShardRelease) -> Result<Release, WireError> {
        Ok(Release {
            reassignment: required(wire.reassignment.as_ref().and_then(Reassignment::from_wire), "reassignment")?,
            source_members: stored_membership_from_wire(required(wire.source_members, "source_members")?)?,
            target_members: stored_membership_from_wire(required(wire.target_members, "target_members")?)?,
        })
    }
}

impl GroupStep {
    pub(crate) fn to_wire(&self) -> proto::GroupStep {
        let step = match self {
            GroupStep::Found(shards) => group_step::Step::Found(proto::ShardList { shards: shards_to_wire(shards) }),
            GroupStep::Release(release) => group_step::Step::Release(release.to_wire()),
            GroupStep::Abandon(number) => group_step::Step::Abandon(number.0),
            GroupStep::Adopt(release) => group_step::Step::Adopt(release.to_wire()),
            GroupStep::Refuse(number) => group_step::Step::Refuse(number.0),
            GroupStep::Close(decision) => group_step::Step::Close(decision.to_wire()),
        };
        proto::GroupStep { step: Some(step) }
    }

    pub(crate) fn from_wire(wire: proto::GroupStep) -> Result<GroupStep, WireError> {
        Ok(match required(wire.step, "step")? {
            group_step::Step::Found(list) => GroupStep::Found(shards(&list.shards)?),
            group_step::Step::Release(release) => GroupStep::Release(Release::from_wire(release)?),
            group_step::Step::Abandon(number) => GroupStep::Abandon(Generation(number)),
            group_step::Step::Adopt(release) => GroupStep::Adopt(Release::from_wire(release)?),
            group_step::Step::Refuse(number) => GroupStep::Refuse(Generation(number)),
            group_step::Step::Close(decision) => GroupStep::Close(Decision::from_wire(decision)),
        })
    }
}

impl GroupRecord {
    pub(super) fn to_wire(&self) -> proto::GroupRecord {
        proto::GroupRecord {
            active: self.active.iter().map(|(shard, generation)| (shard.0.into(), generation.0)).collect(),
            release: self.release.as_ref().map(Release::to_wire),
            closed: self.closed.map(Decision::to_wire),
            decided: self.decided.map(Decision::to_wire),
        }
    }

    pub(super) fn from_wire(wire: proto::GroupRecord) -> Result<GroupRecord, WireError> {
        let active = wire.active.into_iter().map(|(number, generation)| Ok((shard(number)?, Generation(generation))));
        Ok(GroupRecord {
            active: active.collect::<Result<_, WireError>>()?,
            release: wire.release.map(Release::from_wire).transpose()?,
            closed: wire.closed.map(Decision::from_wire),
            decided: wire.decided.map(Decision::from_wire),
        })
    }
}

impl Owner {
    pub fn to_wire(self) -> proto::ShardOwner {
        let released_to = self.released_to.map(|target| target.0.into());
        proto::ShardOwner { group: self.group.0.into(), generation: self.generation.0, released_to }
    }

    /// Returns `None` if a number is out of range.
    pub fn from_report(wire: proto::ShardOwner) -> Option<Owner> {
        Owner::from_wire(wire).ok()
    }

    pub(super) fn from_wire(wire: proto::ShardOwner) -> Result<Owner, WireError> {
        let released_to = wire.released_to.map(group).transpose()?;
        Ok(Owner { group: group(wire.group)?, generation: Generation(wire.generation), released_to })
    }
}

pub(crate) fn group(number: u32) -> Result<GroupId, WireError> {
    u16::try_from(number).map(GroupId).map_err(|_| WireError::Invalid("group"))
}

pub(crate) fn shard(number: u32) -> Result<ShardId, WireError> {
    u16::try_from(number).ok().filter(|number| *number < MAX_SHARDS).map(ShardId).ok_or(WireError::Invalid("shard"))
}

fn shards(numbers: &[u32]) -> Result<BTreeSet<ShardId>, WireError> {
    numbers.iter().copied().map(shard).collect()
}

fn shards_to_wire(shards: &BTreeSet<ShardId>) -> Vec<u32> {
    shards.iter().map(|shard| shard.0.into()).collect()
}
