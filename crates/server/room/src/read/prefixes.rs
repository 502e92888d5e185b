//! Measures the entries and files under a prefix, in steps of bounded size.

use conclave_types::{KeyPrefix, KeySelector, RoomUid, ShardId};

use crate::advance::Budget;
use crate::codec::Record;
use crate::keys::Keys;
use crate::{Entry, File, TableError, TableReads};

const STEP_RECORDS: usize = 1_024;

/// Adds the sizes from the storage key `from` on to `total`, and returns the key at which the next step begins.
pub fn measure_prefix(
    reads: &dyn TableReads,
    (shard, room): (ShardId, RoomUid),
    prefix: &KeyPrefix,
    from: &[u8],
    total: &mut u64,
) -> Result<Option<Vec<u8>>, TableError> {
    let (keys, mut budget) = (Keys::new(shard), Budget::new(STEP_RECORDS));
    let entries = keys.entries(room, &KeySelector::Prefix(prefix.clone()), None);
    for range in [&entries, &keys.files_under(room, prefix.as_str())].into_iter().filter(|range| *range.end > *from) {
        for pair in reads.scan(from.max(&range.start), &range.end) {
            let (key, value) = pair?;
            if budget.left() == 0 {
                return Ok(Some(key.into()));
            }
            budget.charge_item_to_budget(value.len());
            *total += if *range == entries {
                Entry::decode(value)?.size_bytes(&keys.parse_entry_key_from_storage_key(&key)?)
            } else {
                File::decode(value)?.content.size_bytes
            };
        }
    }
    Ok(None)
}
