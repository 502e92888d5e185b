//! Sorts the pairs of a snapshot into the range of the group and one range for each shard.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use conclave_storage::{Engine, EngineError, EngineView, Family, KeyRange, StagedSpace, Staging};
use conclave_types::{GroupId, ShardId};

use crate::keys;
use crate::ownership::store::{Installation, decode_record, is_implied, plan_installation};
use crate::ownership::{GroupRecord, Owner};

pub struct StagedSnapshot {
    group: GroupId,
    own_range: KeyRange,
    staging: Box<dyn Staging>,
    /// The shards that the snapshot's group record lists. That record comes before all shards.
    listed: BTreeMap<ShardId, Owner>,
    begun: BTreeSet<ShardId>,
}

impl StagedSnapshot {
    pub(crate) fn begin(engine: &Arc<dyn Engine>, group: GroupId) -> Result<StagedSnapshot, EngineError> {
        let own_range = keys::group_range(group);
        let staging = engine.clone().stage(Family::State, own_range.clone())?;
        let listed = GroupRecord::first(group).listed(group);
        Ok(StagedSnapshot { group, own_range, staging, listed, begun: BTreeSet::new() })
    }

    /// Fails with [`EngineError::Misplaced`] if the pair cannot come next in a snapshot of this group.
    pub(crate) fn put(&mut self, key: &[u8], value: &Bytes) -> Result<(), EngineError> {
        if self.begun.is_empty() && *self.own_range.from <= *key && *key < *self.own_range.to {
            if key == keys::group_record(self.group) {
                let record = decode_record(key, value.clone());
                self.listed = record.map_err(|_| EngineError::Misplaced("the record is malformed"))?.listed(self.group);
            }
        } else if let Some(shard) = keys::shard_of(key).filter(|shard| Some(shard) > self.begun.last()) {
            self.begin_shard(shard)?;
        }
        self.staging.put(key, value)
    }

    pub(crate) fn space(&self) -> StagedSpace {
        self.staging.space()
    }

    /// Checks that no active shard is missing, and writes out the rest.
    pub(crate) fn finish(mut self) -> Result<StagedSnapshot, EngineError> {
        for (shard, owner) in self.listed.clone() {
            match self.begun.contains(&shard) || !owner.is_active() {
                true => {}
                // Without an owner record, an empty shard has no key at all.
                false if is_implied(owner) => self.begin_shard(shard)?,
                false => return Err(EngineError::Misplaced("an active shard is missing")),
            }
        }
        self.staging.finish()?;
        Ok(self)
    }

    pub(crate) fn plan(&self, store: &dyn EngineView) -> Result<Installation, EngineError> {
        plan_installation(store, &self.listed)
    }

    pub(crate) fn install_except(self, skipped: &[KeyRange]) -> Result<(), EngineError> {
        self.staging.install_except(skipped)
    }

    fn begin_shard(&mut self, shard: ShardId) -> Result<(), EngineError> {
        if !self.listed.contains_key(&shard) {
            return Err(EngineError::Misplaced("a key belongs to no shard of the group"));
        }
        self.begun.insert(shard);
        self.staging.begin_range(keys::shard_range(shard))
    }
}
