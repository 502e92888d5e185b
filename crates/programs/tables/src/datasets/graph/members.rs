//! Knows which rows of the newest version have each vector.

use std::collections::{BTreeSet, HashMap};

use xxhash_rust::xxh3::xxh3_64;

use crate::Result;
use crate::datasets::table::Table;

/// The key of the vector of zeros. It stays outside the graph, where it would be the best neighbour of most others.
pub const ZERO: u64 = 0;

#[derive(Default)]
pub struct Members {
    /// The last row that was read.
    pub last_row: i64,
    /// The last version whose removals are applied.
    version: i64,
    rows: HashMap<u64, BTreeSet<i64>>,
    keys: HashMap<i64, u64>,
}

/// Returns the key of a vector's node, which is above all ids of rows. Stored graphs contain these keys.
pub fn key_of(vector: &[f32]) -> u64 {
    if vector.iter().all(|number| *number == 0.0) {
        return ZERO;
    }
    let bytes: Vec<[u8; 4]> = vector.iter().map(|number| number.to_le_bytes()).collect();
    (xxh3_64(bytes.as_flattened()) >> 2) | (1 << 62)
}

impl Members {
    pub fn add(&mut self, id: i64, key: u64) {
        self.rows.entry(key).or_default().insert(id);
        self.keys.insert(id, key);
    }

    pub fn drop_removed(&mut self, newest: &Table) -> Result<()> {
        if newest.integers("SELECT 1 FROM versions WHERE number = ?1", [self.version])?.is_empty() {
            // The rows that were removed meanwhile may be gone with their versions.
            *self = Members { version: newest.version.number, ..Members::default() };
        }
        for id in newest.integers("SELECT id FROM narrow WHERE removed > ?1", [self.version])? {
            if let Some(key) = self.keys.remove(&id)
                && self.rows.get_mut(&key).is_some_and(|rows| rows.remove(&id) && rows.is_empty())
            {
                self.rows.remove(&key);
            }
        }
        self.version = newest.version.number;
        Ok(())
    }

    pub fn has(&self, key: u64) -> bool {
        self.rows.contains_key(&key)
    }

    pub fn rows(&self, key: u64) -> impl Iterator<Item = i64> {
        self.rows.get(&key).into_iter().flatten().copied()
    }
}
