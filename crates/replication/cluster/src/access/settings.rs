//! Defines a project's settings for its trash, and changes them and its lock.

use conclave_proto::internal::v1::ChangeSettings;
use conclave_proto::time::ms_of_duration;

use super::ProjectAccess;

/// Every replica computes the end of a deleted project from it, so it may change only with a new feature level.
const DEFAULT_PERIOD_MS: u64 = 7 * 24 * 60 * 60 * 1_000;

/// The bounds of a project's trash.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct TrashSettings {
    pub(super) chosen_period_ms: Option<u64>,
    /// `None` for the hosts' default.
    pub max_bytes: Option<u64>,
}

impl TrashSettings {
    /// Returns the time for which the trash keeps an entry. With 0, a deletion is final.
    pub fn period_ms(&self) -> u64 {
        self.chosen_period_ms.unwrap_or(DEFAULT_PERIOD_MS)
    }
}

pub(super) fn apply(access: &mut ProjectAccess, change: &ChangeSettings) {
    let asked = change.settings.unwrap_or_default();
    for field in &change.fields {
        match field.as_str() {
            "locked" => access.locked = asked.locked,
            "trash_period" => access.trash.chosen_period_ms = asked.trash_period.as_ref().and_then(ms_of_duration),
            "trash_max_bytes" => access.trash.max_bytes = asked.trash_max_bytes,
            _ => {}
        }
    }
}
