//! Keeps a replica's record, its state machines and the store's owners in agreement.

use std::sync::Arc;

use conclave_storage::{EngineError, Family, WriteBatch};

use super::{Applier, ApplyError};
use crate::ownership::store::{check_owner, put_owner, put_record, read_record, sweeping};
use crate::ownership::{GroupRecord, Owner, OwnerChange};
use crate::sections::decode_step;
use crate::{Committed, StateMachineError, keys};

impl Applier {
    /// Reads the stored record, and publishes it. Fails if an active shard belongs to another group.
    pub(super) fn load_record(&mut self) -> Result<(), EngineError> {
        let (engine, group) = (&*self.engine, self.group);
        let record = engine.damage().reporting(read_record(engine, group))?.unwrap_or_default();
        for (shard, generation) in &record.active {
            engine.damage().reporting(check_owner(engine, *shard, Some(Owner::active(group, *generation))))?;
        }
        self.machines.get_mut().follow(&record);
        self.record.send_replace(Arc::new(record));
        Ok(())
    }

    /// Gives a single group its shard, before its first entry.
    pub(super) fn take_first_shard(&mut self) -> Result<(), EngineError> {
        let record = GroupRecord::first(self.group);
        record.active.keys().try_for_each(|shard| check_owner(&*self.engine, *shard, None))?;
        self.machines.get_mut().follow(&record);
        Ok(())
    }

    pub(super) fn apply_step(&self, entry: &Committed, writes: &mut WriteBatch) -> Result<(), StateMachineError> {
        let mut record = GroupRecord::clone(&self.record.borrow());
        for OwnerChange { shard, from, to } in record.apply(self.group, decode_step(entry)?, &self.membership) {
            self.engine.damage().reporting(check_owner(&*self.engine, shard, from))?;
            put_owner(writes, shard, to);
        }
        put_record(writes, self.group, &record);
        Ok(())
    }

    /// Erases the shards that the last change of the record has left to nobody.
    pub(super) fn sweep(&self) -> Result<(), ApplyError> {
        if **self.record.borrow() == GroupRecord::first(self.group) {
            return Ok(());
        }
        let writes = sweeping(&*self.engine).map_err(StateMachineError::from)?;
        self.engine.write(writes).map_err(ApplyError::Write)
    }

    /// Implements a bug that tests inject on purpose.
    pub(super) fn delete_shards_dropped_since(&self, before: &GroupRecord) -> Result<(), ApplyError> {
        let (listed, mut writes) = (self.record.borrow().listed(self.group), WriteBatch::new());
        for shard in before.listed(self.group).into_keys().filter(|shard| !listed.contains_key(shard)) {
            writes.delete_range(Family::State, keys::shard_range(shard));
        }
        self.engine.write(writes).map_err(ApplyError::Write)
    }
}
