//! Lets the room state machine read and write the store of a stopped host.

use anyhow::Result;
use bytes::Bytes;
use conclave_room::{Pairs, TableError, TableReads, Writes};
use conclave_storage::{Engine, Family, KeyRange, WriteBatch};

pub struct Tables<'a>(pub &'a dyn Engine);

impl Tables<'_> {
    pub fn write(&self, writes: Writes) -> Result<()> {
        let mut batch = WriteBatch::new();
        for (key, value) in writes {
            match value {
                Some(value) => batch.put(Family::State, key, value),
                None => batch.delete(Family::State, key),
            }
        }
        Ok(self.0.write(batch)?)
    }

    pub fn delete(&self, keys: std::ops::Range<Vec<u8>>) -> Result<()> {
        let mut batch = WriteBatch::new();
        batch.delete_range(Family::State, KeyRange { from: keys.start, to: keys.end });
        Ok(self.0.write(batch)?)
    }
}

impl TableReads for Tables<'_> {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, TableError> {
        self.0.get(Family::State, key).map_err(|error| TableError(error.to_string()))
    }

    fn scan(&self, from: &[u8], to: &[u8]) -> Pairs<'_> {
        let pairs = self.0.scan(Family::State, KeyRange { from: from.to_vec(), to: to.to_vec() });
        Box::new(pairs.map(|pair| pair.map_err(|error| TableError(error.to_string()))))
    }
}
