//! Validates the keys that will replace a key range: they must be in ascending order and lie within that range.

use crate::{EngineError, KeyRange};

/// Checks that the keys passed to one `Staging` are in ascending order and lie within the range being replaced.
#[derive(Debug)]
pub struct StagedKeyValidator {
    range: KeyRange,
    newest: Option<Vec<u8>>,
}

impl StagedKeyValidator {
    pub fn new(range: KeyRange) -> Self {
        StagedKeyValidator { range, newest: None }
    }

    pub fn range(&self) -> &KeyRange {
        &self.range
    }

    /// Records `key` as the latest key. Fails if `key` is outside the staged key range, or is not greater than the
    /// previous key.
    pub fn take(&mut self, key: &[u8]) -> Result<(), EngineError> {
        if key < &self.range.from[..] || key >= &self.range.to[..] {
            return Err(EngineError::Misplaced("a key lies outside the range"));
        }
        if self.newest.as_deref().is_some_and(|newest| key <= newest) {
            return Err(EngineError::Misplaced("keys do not ascend"));
        }
        let newest = self.newest.get_or_insert_default();
        newest.clear();
        newest.extend_from_slice(key);
        Ok(())
    }
}
