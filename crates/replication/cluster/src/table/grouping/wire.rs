//! Encodes the grouping as a row for each shard, and a list of the shared groups.

use std::collections::BTreeSet;

use conclave_proto::internal::v1 as wire;
use conclave_raft::Reassignment;
use conclave_types::{Epoch, Generation, GroupId, ReplicaId, ShardId};

use super::{GroupState, Grouping, Isolation, Placement};
use crate::table::moves::group_from_wire;
use crate::table::{ClusterTable, Replica, TableError};

impl ClusterTable {
    pub(in crate::table) fn shard_rows_to_wire(&self) -> Vec<wire::Shard> {
        self.shards().map(|(_, placement)| placement.to_wire()).collect()
    }

    pub(in crate::table) fn grouping_to_wire(&self) -> Option<wire::Grouping> {
        let Grouping { placements, regroups, created_groups, last_reassignment, running, isolated, .. } =
            &self.grouping;
        let shared = |(group, placement): (&GroupId, &Placement)| wire::SharedGroup {
            group: group.0.into(),
            placement: Some(placement.to_wire()),
            shards: self.shards_of(*group).iter().map(|shard| shard.0.into()).collect(),
        };
        let moves = self.moves.running.range(GroupId::FIRST_SHARED..);
        let grouping = wire::Grouping {
            groups: placements.range(GroupId::FIRST_SHARED..).map(shared).collect(),
            moves: moves.map(|(group, running)| running.to_wire(*group)).collect(),
            regroups: *regroups,
            created_groups: (*created_groups).into(),
            last_reassignment: last_reassignment.0,
            reassignments: running.iter().map(Reassignment::to_wire).collect(),
            isolated: isolated.iter().map(|(shard, isolation)| (shard.0.into(), isolation.to_wire())).collect(),
        };
        Some(grouping).filter(|grouping| *grouping != wire::Grouping::default())
    }
}

impl Grouping {
    pub(in crate::table) fn from_wire(rows: &[wire::Shard], rest: &wire::Grouping) -> Result<Grouping, TableError> {
        let invalid = |field| TableError::new(field, "is missing or out of range");
        let running: Option<_> = rest.reassignments.iter().map(Reassignment::from_wire).collect();
        let mut grouping = Grouping {
            regroups: rest.regroups,
            created_groups: rest.created_groups.try_into().map_err(|_| invalid("created_groups"))?,
            last_reassignment: Generation(rest.last_reassignment),
            running: running.ok_or_else(|| invalid("reassignments"))?,
            ..Grouping::single(rows.iter().map(Placement::from_wire).collect::<Result<_, _>>()?)
        };
        for shared in &rest.groups {
            let group = group_from_wire(shared.group)?;
            let placement = shared.placement.as_ref().ok_or_else(|| invalid("groups.placement"))?;
            grouping.placements.insert(group, Placement::from_wire(placement)?);
            for shard in shards_from_wire(&shared.shards)? {
                *grouping.group_of.get_mut(usize::from(shard.0)).ok_or_else(|| invalid("groups.shards"))? = group;
                grouping.placements.remove(&shard.single_group());
            }
        }
        for (shard, isolation) in &rest.isolated {
            grouping.isolated.extend(Some(shard_from_wire(*shard)?).zip(Isolation::from_wire(*isolation)?));
        }
        Ok(grouping)
    }
}

impl Isolation {
    pub(crate) fn to_wire(self) -> i32 {
        match self {
            Isolation::Operator => wire::Isolation::Operator.into(),
            Isolation::Load => wire::Isolation::Load.into(),
        }
    }

    pub(crate) fn from_wire(number: i32) -> Result<Option<Isolation>, TableError> {
        Ok(match number.try_into().map_err(|_| TableError::new("isolation", "is unknown"))? {
            wire::Isolation::Unspecified => None,
            wire::Isolation::Operator => Some(Isolation::Operator),
            wire::Isolation::Load => Some(Isolation::Load),
        })
    }
}

impl Placement {
    fn to_wire(&self) -> wire::Shard {
        let (state, repair_generation) = match self.state {
            GroupState::Creating => (wire::ShardState::Creating, None),
            GroupState::Active => (wire::ShardState::Active, None),
            // A gateway of release 0.4.0 would refuse a table with a new state.
            GroupState::Repairing(generation) => (wire::ShardState::Creating, Some(generation.0)),
        };
        wire::Shard {
            repair_generation,
            epoch: self.epoch.0,
            state: state.into(),
            replicas: self.replicas.iter().copied().map(Replica::to_wire).collect(),
            preferred_leader: self.preferred_leader.0,
        }
    }

    fn from_wire(shard: &wire::Shard) -> Result<Self, TableError> {
        let state = match shard.state() {
            wire::ShardState::Creating => {
                shard.repair_generation.map(Generation).map_or(GroupState::Creating, GroupState::Repairing)
            }
            wire::ShardState::Active => GroupState::Active,
            wire::ShardState::Unspecified => return Err(TableError::new("shards.state", "is missing or unknown")),
        };
        Ok(Placement {
            epoch: Epoch(shard.epoch),
            state,
            replicas: shard.replicas.iter().map(Replica::from_wire).collect::<Result<_, _>>()?,
            preferred_leader: ReplicaId(shard.preferred_leader),
        })
    }
}

pub(crate) fn shard_from_wire(number: u32) -> Result<ShardId, TableError> {
    u16::try_from(number).map(ShardId).map_err(|_| TableError::new("shard", format!("{number} does not exist")))
}

pub(crate) fn shards_from_wire(numbers: &[u32]) -> Result<BTreeSet<ShardId>, TableError> {
    numbers.iter().copied().map(shard_from_wire).collect()
}
