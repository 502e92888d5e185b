//! Stores the cluster table in the metadata group's keys.
//!
//! | key, after the group id 0 | value |
//! | --- | --- |
//! | `0x01` | the table; from feature level 5 on without its credentials |
//! | `0x02 project 0x00` | an `AccessChange` with the project's keys, providers, quotas and pools |
//! | `0x02 project 0x00 subject` | an `AccessChange` with one revocation |

use conclave_proto::internal::v1::{AccessChange, RevocationRecord};
use conclave_storage::{EngineError, EngineView, Family, KeyRange, WriteBatch};
use prost::Message;

use super::{ClusterTable, TableError};
use crate::access::{Access, SEPARATE_ACCESS_LEVEL};

pub(crate) const TABLE_KEY: [u8; 3] = [0, 0, 1];
const ACCESS_PREFIX: [u8; 3] = [0, 0, 2];
const AFTER_ACCESS: [u8; 3] = [0, 0, 3];

impl ClusterTable {
    pub(crate) fn load(engine: &dyn EngineView) -> Result<Option<ClusterTable>, EngineError> {
        let Some(bytes) = engine.get(Family::State, &TABLE_KEY)? else { return Ok(None) };
        let foreign = |error: TableError| EngineError::Foreign(format!("the cluster table: {error}"));
        let mut table = ClusterTable::decode(&bytes).map_err(foreign)?;
        let range = KeyRange { from: ACCESS_PREFIX.into(), to: AFTER_ACCESS.into() };
        let records = engine.scan(Family::State, range).collect::<Result<Vec<_>, _>>()?;
        let changes = records.into_iter().map(|(_, value)| {
            AccessChange::decode(&value[..]).map_err(|error| TableError::new("access", error.to_string()))
        });
        table.access = table.access.with_changes(changes).map_err(foreign)?;
        Ok(Some(table))
    }

    /// Adds the writes that replace the `stored` table with this one.
    pub(crate) fn store(&self, stored: Option<&ClusterTable>, writes: &mut WriteBatch) {
        if self.feature_level < SEPARATE_ACCESS_LEVEL {
            return writes.put(Family::State, TABLE_KEY, self.encode());
        }
        writes.put(Family::State, TABLE_KEY, self.without_access().encode());
        let stored = stored.filter(|stored| stored.feature_level >= SEPARATE_ACCESS_LEVEL);
        let changes = self.access.changes_since(stored.map_or(&Access::default(), |stored| &stored.access));
        for AccessChange { project, settings, revocations } in changes {
            let prefix = [&ACCESS_PREFIX[..], project.as_bytes(), &[0]].concat();
            let empty = AccessChange { project, ..AccessChange::default() };
            if let Some(settings) = settings {
                match settings == Access::empty_settings(&empty.project) {
                    true => writes.delete(Family::State, &prefix),
                    false => {
                        let value = AccessChange { settings: Some(settings), ..empty.clone() };
                        writes.put(Family::State, &prefix, value.encode_to_vec());
                    }
                }
            }
            for record in revocations {
                let subject = RevocationRecord { time_ms: None, ..record.clone() };
                let key = [&prefix[..], &subject.encode_to_vec()].concat();
                match record.time_ms {
                    None => writes.delete(Family::State, key),
                    Some(_) => {
                        let value = AccessChange { revocations: vec![record], ..empty.clone() };
                        writes.put(Family::State, key, value.encode_to_vec());
                    }
                }
            }
        }
    }
}
