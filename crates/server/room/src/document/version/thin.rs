//! Selects the automatically created document versions to delete. The older the versions are, the fewer are kept.
//!
//! Time is divided into intervals, such as hours or days, and only the newest version of each interval is kept. The
//! interval boundaries are fixed and the same for all documents. Repeating the selection later therefore picks the same
//! version for a past hour.

use conclave_types::limits::{MAX_AUTOMATIC_VERSIONS, MAX_VERSIONS_BYTES};
use conclave_types::{Revision, Timestamp};

use super::VersionRecord;

const HOUR: u64 = 60 * 60 * 1_000;
const DAY: u64 = 24 * HOUR;

/// Returns the interval in which only one version is kept, for versions of age `age_ms`. For example, among versions up
/// to a day old, one per hour is kept. All versions of the last hour are kept. Versions of any age can be kept.
fn thinning_interval_ms(age_ms: u64) -> u64 {
    let slots = [(HOUR, 1), (DAY, HOUR), (30 * DAY, DAY)];
    slots.into_iter().find(|(age, _)| age_ms <= *age).map_or(30 * DAY, |(_, slot)| slot)
}

/// Returns the automatic versions to delete. `versions` is ordered oldest first, and the newest version is always kept.
pub fn versions_to_delete(versions: &[(Revision, VersionRecord)], now: Timestamp) -> Vec<Revision> {
    let (mut versions_to_delete, mut kept) = (Vec::new(), 0);
    let mut bytes: u64 = versions.iter().map(|(_, version)| version.bytes).sum();
    let mut newer: Option<Timestamp> = None;
    let automatic = versions.iter().rev().filter(|(_, version)| version.automatic);
    let mut left = Vec::new();
    for (revision, version) in automatic {
        let slot = thinning_interval_ms(now.since_ms(version.create_time));
        let is_spare = newer.is_some_and(|newer| newer.0 / slot == version.create_time.0 / slot);
        if is_spare || kept == MAX_AUTOMATIC_VERSIONS {
            versions_to_delete.push(*revision);
            bytes -= version.bytes;
        } else {
            kept += 1;
            newer = Some(version.create_time);
            left.push((*revision, version.bytes));
        }
    }
    // If the total size is still over the limit, delete more automatic versions, oldest first. Never delete the version
    // that is being created.
    let newest = versions.last().map(|(revision, _)| *revision);
    while bytes > MAX_VERSIONS_BYTES
        && let Some((revision, of_version)) = left.pop().filter(|(revision, _)| Some(*revision) != newest)
    {
        versions_to_delete.push(revision);
        bytes -= of_version;
    }
    versions_to_delete
}
