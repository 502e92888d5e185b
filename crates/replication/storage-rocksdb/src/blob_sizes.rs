//! Tells how much of the blob files belongs to a key range, which RocksDB does not know.
//!
//! Each record of a blob file holds its key, and a file never changes. So each file is read once, without its values,
//! and its bytes are summed by the first bytes of the keys. After a start, that takes a while in a large store. The
//! files are therefore read in a shuffled order, and those that were read stand for the others.

use std::collections::BTreeMap;
use std::fs::File;
use std::io;
use std::path::Path;
use std::time::Instant;

use conclave_storage::KeyRange;

use crate::blob_files::BlobFile;
use crate::blob_records::BlobRecords;

/// The first bytes of a key.
type Prefix = [u8; 3];

/// The estimated size of the large values under each prefix.
#[derive(Debug, Default)]
pub(crate) struct BlobSizes(BTreeMap<Prefix, u64>);

impl BlobSizes {
    pub fn of_range(&self, range: &KeyRange) -> u64 {
        let later = self.0.range(first_prefix_from(&range.from)..).filter(|(prefix, _)| prefix[..] >= range.from[..]);
        later.take_while(|(prefix, _)| prefix[..] < range.to[..]).map(|(_, bytes)| bytes).sum()
    }
}

fn first_prefix_from(key: &[u8]) -> Prefix {
    std::array::from_fn(|at| key.get(at).copied().unwrap_or(0))
}

/// What has been read of each blob file of a store.
#[derive(Default)]
pub(crate) struct BlobCensus(BTreeMap<BlobFile, FileCensus>);

struct FileCensus {
    /// `None` once the file has been read.
    unread: Option<BlobRecords>,
    bytes: BTreeMap<Prefix, u64>,
    live_bytes: u64,
}

impl BlobCensus {
    /// Takes the present files, each with the size of its garbage.
    pub fn follow(&mut self, files: Vec<(BlobFile, u64)>) {
        let mut known = std::mem::take(&mut self.0);
        for (file, garbage_bytes) in files {
            let live_bytes = file.bytes.saturating_sub(garbage_bytes);
            let new = || FileCensus { unread: Some(BlobRecords::new(file.bytes)), bytes: BTreeMap::new(), live_bytes };
            self.0.insert(file, FileCensus { live_bytes, ..known.remove(&file).unwrap_or_else(new) });
        }
    }

    /// Reads on until all files are read or `deadline` has passed. Returns true if it has finished a file.
    pub fn read(&mut self, folder: &Path, deadline: Instant) -> bool {
        let mut unread: Vec<_> = self.0.iter_mut().filter(|(_, census)| census.unread.is_some()).collect();
        unread.sort_by_key(|(file, _)| crc32c::crc32c(&file.number.to_le_bytes()));
        let mut has_finished = false;
        for (file, census) in unread {
            // A compaction may have deleted the file. Finding damage is left to the scrub.
            if !census.read(&file.path(folder), deadline).unwrap_or(true) {
                break;
            }
            census.unread = None;
            has_finished = true;
        }
        has_finished
    }

    /// The keys of the garbage are unknown. So each prefix counts with its garbage, but with no more than is live in
    /// the whole file.
    pub fn sizes(&self) -> BlobSizes {
        let read = || self.0.values().filter(|census| census.unread.is_none());
        let mut sizes = BTreeMap::<Prefix, u64>::new();
        for census in read() {
            for (prefix, bytes) in &census.bytes {
                *sizes.entry(*prefix).or_default() += census.live_bytes.min(*bytes);
            }
        }
        let all_bytes: u64 = self.0.values().map(|census| census.live_bytes).sum();
        let scale = all_bytes as f64 / read().map(|census| census.live_bytes).sum::<u64>().max(1) as f64;
        BlobSizes(sizes.into_iter().map(|(prefix, bytes)| (prefix, (bytes as f64 * scale) as u64)).collect())
    }
}

impl FileCensus {
    /// Returns true at the end of the file.
    fn read(&mut self, path: &Path, deadline: Instant) -> io::Result<bool> {
        let Some(records) = &mut self.unread else { return Ok(true) };
        let file = File::open(path)?;
        while let Some((prefix, bytes)) = records.skip_next(&file)? {
            *self.bytes.entry(prefix).or_default() += bytes;
            if Instant::now() >= deadline {
                return Ok(false);
            }
        }
        Ok(true)
    }
}
