//! Remembers which request ids a shard may have stored, so that a new id costs no read.
//!
//! Invariant: once the filter is filled, it contains every stored id. A wrong "absent" would run a retry again on one
//! replica, and the replicas would diverge. A wrong "present" costs only a read, so replicas may have different filters.
//!
//! Every stored id is in the key of a timer, and is deleted together with it. The filter is therefore filled from the
//! timers, and forgets ids when the shard's header shows that their timers are gone. It never consults the clock.
//! A Bloom filter cannot forget single ids, so the ids are kept in generations, which are dropped as a whole.

use conclave_types::Timestamp;
use conclave_types::limits::REQUEST_ID_EXPIRY_MS;

use crate::keys::{Due, Keys, smallest_greater_key};
use crate::{TableError, TableReads};

/// Number of timers that one request reads to fill the filter. It bounds the delay of that request.
const FILL_STEP_TIMERS: usize = 64;
/// With 16 bits for each id, a full generation takes about one new id in 250 for a stored one.
const IDS_PER_WORD: usize = 4;
const BITS_PER_ID: u32 = 6;
const MIN_GENERATION_WORDS: usize = 128;

/// The filter of one shard. The default value knows nothing, and is right for any state.
#[derive(Default)]
pub struct RequestFilter {
    fill: Fill,
    generations: Vec<Generation>,
    is_checked: bool,
}

/// Progress of reading the ids that were stored before the filter was created.
#[derive(Default)]
enum Fill {
    #[default]
    NotBegun,
    /// The timers from this key on are still to be read.
    From(Vec<u8>),
    Done,
}

/// A Bloom filter in which all bits of an id share one word, so that a look-up touches one cache line.
struct Generation {
    words: Box<[u64]>,
    ids: usize,
    first_deadline: Timestamp,
    latest_deadline: Timestamp,
}

impl RequestFilter {
    /// Makes the filter compare each "absent" with the store, and fail if they differ. This costs a scan, so only
    /// tests use it.
    pub fn check_answers(&mut self) {
        self.is_checked = true;
    }

    /// Returns false only if `id` is not stored. No timer of the shard is earlier than `due_from`.
    pub(crate) fn may_contain(
        &mut self,
        reads: &impl TableReads,
        keys: &Keys,
        due_from: Timestamp,
        id: &[u8],
    ) -> Result<bool, TableError> {
        self.fill_step(reads, keys, due_from)?;
        if !matches!(self.fill, Fill::Done) || self.has(id) {
            return Ok(true);
        }
        if self.is_checked {
            self.check_next_stored_id(reads, keys, id)?;
        }
        Ok(false)
    }

    /// Adds an id whose timer has this deadline.
    pub(crate) fn insert(&mut self, id: &[u8], deadline: Timestamp) {
        if !self.generations.last().is_some_and(|newest| newest.has_space_for(deadline)) {
            // Growing by half keeps the generations few, and dropping the oldest frees a good part of the memory.
            let ids: usize = self.generations.iter().map(|generation| generation.ids).sum();
            self.generations.push(Generation::new(MIN_GENERATION_WORDS.max(ids / 2 / IDS_PER_WORD), deadline));
        }
        self.generations.last_mut().expect("a generation was just added").insert(hash(id), deadline);
    }

    /// Forgets the ids whose timers are all earlier than `due_from`, and so have been applied.
    pub(crate) fn forget_deleted(&mut self, due_from: Timestamp) {
        self.generations.retain(|generation| generation.latest_deadline >= due_from);
    }

    #[cfg(test)]
    pub(crate) fn bytes(&self) -> usize {
        self.generations.iter().map(|generation| size_of_val(&*generation.words)).sum()
    }

    fn has(&self, id: &[u8]) -> bool {
        let hash = hash(id);
        self.generations.iter().any(|generation| generation.has(hash))
    }

    fn fill_step(&mut self, reads: &impl TableReads, keys: &Keys, due_from: Timestamp) -> Result<(), TableError> {
        let from = match &self.fill {
            Fill::NotBegun => keys.lowest_timer_key_for_deadline(due_from),
            Fill::From(key) => key.clone(),
            Fill::Done => return Ok(()),
        };
        let timers: Vec<_> =
            reads.scan(&from, &keys.timer_index_end_key()).take(FILL_STEP_TIMERS).collect::<Result<_, _>>()?;
        for (key, _) in &timers {
            if let (deadline, Due::Request(ids)) = keys.parse_timer_key(key)? {
                Keys::split_request_ids(&ids)?.into_iter().for_each(|id| self.insert(id, deadline));
            }
        }
        let last = timers.get(FILL_STEP_TIMERS - 1);
        self.fill = last.map_or(Fill::Done, |(key, _)| Fill::From(smallest_greater_key(key.to_vec())));
        Ok(())
    }

    /// Checks the first stored id from `id` on. That is `id` itself if "absent" was wrong. Otherwise it is a sample of
    /// the stored ids, which exposes an incomplete filter although no client retries.
    fn check_next_stored_id(&self, reads: &impl TableReads, keys: &Keys, id: &[u8]) -> Result<(), TableError> {
        let prefix = keys.request(&[]).len();
        match reads.scan(&keys.request(id), &keys.requests_end_key()).next().transpose()? {
            Some((key, _)) if !self.has(&key[prefix..]) => {
                Err(TableError("the filter of request ids lacks a stored id".into()))
            }
            _ => Ok(()),
        }
    }
}

impl Generation {
    fn new(words: usize, deadline: Timestamp) -> Generation {
        Generation { words: vec![0; words].into(), ids: 0, first_deadline: deadline, latest_deadline: deadline }
    }

    /// A generation also ends by age. Otherwise a trickle of requests would keep a large one for ever.
    fn has_space_for(&self, deadline: Timestamp) -> bool {
        self.ids < self.words.len() * IDS_PER_WORD && deadline <= self.first_deadline.plus_ms(REQUEST_ID_EXPIRY_MS)
    }

    fn insert(&mut self, hash: u64, deadline: Timestamp) {
        let (word, bits) = self.position(hash);
        self.words[word] |= bits;
        self.ids += 1;
        self.latest_deadline = self.latest_deadline.max(deadline);
    }

    fn has(&self, hash: u64) -> bool {
        let (word, bits) = self.position(hash);
        self.words[word] & bits == bits
    }

    /// Takes the bits from the low 36 bits of the hash, and the word from the other 28.
    fn position(&self, hash: u64) -> (usize, u64) {
        let bits = (0..BITS_PER_ID).fold(0, |bits, bit| bits | 1 << (hash >> (6 * bit) & 63));
        ((((hash >> 36) * self.words.len() as u64) >> 28) as usize, bits)
    }
}

fn hash(id: &[u8]) -> u64 {
    xxhash_rust::xxh3::xxh3_64(id)
}
