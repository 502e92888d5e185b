//! Maps each position in a text to the Yjs clock of the character at that position. Works only while all edits of the
//! text come from one replica.
//!
//! yrs finds a position by walking the text from its start. Replaying a long edit history through yrs therefore takes
//! quadratic time (13,000 edits per second in a text of 100,000 characters). If a replica is the only writer, it has
//! assigned every character's clock itself. It can then look up the characters on both sides of an edit without yrs.
//! This module encodes each edit as an update, and yrs only applies the update.

use crate::state_vector::write_varint;

/// Maximum number of `Run`s (ranges of elements with consecutive clocks) in one `Chunk`. A chunk that exceeds this
/// limit is split in half. A lookup scans the chunks linearly, and then the ranges in one chunk.
const MAX_CHUNK_RUNS: usize = 256;

/// A range of adjacent text elements whose Yjs clocks are consecutive.
#[derive(Debug, Clone, Copy)]
struct Run {
    clock: u64,
    len: u32,
    deleted: bool,
}

#[derive(Debug, Default)]
struct Chunk {
    runs: Vec<Run>,
    /// Number of UTF-16 code units that are not deleted.
    len: u32,
}

/// All elements of a Yjs text in document order, including the deleted elements.
#[derive(Debug, Default)]
pub struct Runs {
    chunks: Vec<Chunk>,
    len: u32,
}

/// The clocks of the left and right neighbours of an insertion.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Neighbours {
    pub left: Option<u64>,
    pub right: Option<u64>,
}

impl Runs {
    /// Returns the length of the text in UTF-16 code units.
    pub fn len(&self) -> u32 {
        self.len
    }

    /// Inserts `len` elements, with clocks starting at `clock`, at position `at`. Returns their neighbours.
    pub fn insert(&mut self, at: u32, clock: u64, len: u32) -> Neighbours {
        if self.chunks.is_empty() {
            self.chunks.push(Chunk::default());
        }
        let (chunk, run) = if at == 0 { (0, 0) } else { self.split_range_at_text_position(at) };
        let before = run.checked_sub(1).map(|run| self.chunks[chunk].runs[run]);
        let right = self.first_clock_at_or_after(chunk, run);
        let runs = &mut self.chunks[chunk].runs;
        match run.checked_sub(1).map(|before| &mut runs[before]) {
            Some(before) if !before.deleted && before.clock + u64::from(before.len) == clock => before.len += len,
            _ => runs.insert(run, Run { clock, len, deleted: false }),
        }
        self.chunks[chunk].len += len;
        self.len += len;
        self.halve(chunk);
        Neighbours { left: before.map(|run| run.clock + u64::from(run.len) - 1), right }
    }

    /// Deletes `len` UTF-16 code units at text position `at`, and passes each deleted range of Yjs clocks to the
    /// callback.
    pub fn delete(&mut self, at: u32, len: u32, mut visit: impl FnMut(u64, u64)) {
        let (mut chunk, mut run) = if at == 0 { (0, 0) } else { self.split_range_at_text_position(at) };
        let mut left = len;
        while left > 0 {
            if run == self.chunks[chunk].runs.len() {
                (chunk, run) = (chunk + 1, 0);
                continue;
            }
            if self.chunks[chunk].runs[run].deleted {
                run += 1;
                continue;
            }
            if self.chunks[chunk].runs[run].len > left {
                self.split(chunk, run, left);
            }
            let Chunk { runs, len } = &mut self.chunks[chunk];
            let deleted = &mut runs[run];
            deleted.deleted = true;
            visit(deleted.clock, deleted.clock + u64::from(deleted.len));
            left -= deleted.len;
            *len -= deleted.len;
            run += 1;
        }
        self.len -= len;
        self.halve(chunk);
    }

    /// Splits the range of consecutive Yjs clocks that contains text position `at`, so that a range ends at `at`. `at`
    /// counts UTF-16 code units and is at least 1. Returns the location of the range after the split: its chunk's
    /// index, and its index within that chunk.
    fn split_range_at_text_position(&mut self, at: u32) -> (usize, usize) {
        let mut left = at;
        let mut chunk = 0;
        while self.chunks[chunk].len < left {
            left -= self.chunks[chunk].len;
            chunk += 1;
        }
        for run in 0.. {
            let Run { len, deleted, .. } = self.chunks[chunk].runs[run];
            match deleted {
                true => {}
                false if len < left => left -= len,
                false => {
                    if len > left {
                        self.split(chunk, run, left);
                    }
                    return (chunk, run + 1);
                }
            }
        }
        unreachable!("a chunk holds the units it counts");
    }

    fn split(&mut self, chunk: usize, run: usize, len: u32) {
        let runs = &mut self.chunks[chunk].runs;
        let rest = Run { clock: runs[run].clock + u64::from(len), len: runs[run].len - len, ..runs[run] };
        runs[run].len = len;
        runs.insert(run + 1, rest);
    }

    fn first_clock_at_or_after(&self, chunk: usize, run: usize) -> Option<u64> {
        let here = self.chunks[chunk].runs.get(run);
        let later = || self.chunks[chunk + 1..].iter().find_map(|chunk| chunk.runs.first());
        here.or_else(later).map(|run| run.clock)
    }

    fn halve(&mut self, chunk: usize) {
        let runs = &mut self.chunks[chunk].runs;
        if runs.len() <= MAX_CHUNK_RUNS {
            return;
        }
        let runs = runs.split_off(runs.len() / 2);
        let len = runs.iter().filter(|run| !run.deleted).map(|run| run.len).sum();
        self.chunks[chunk].len -= len;
        self.chunks.insert(chunk + 1, Chunk { runs, len });
    }
}

/// Encodes an update in which one Yjs client edits a single root-level text.
pub struct Writer<'a> {
    client: u64,
    root: &'a str,
    first: u64,
    blocks: Vec<u8>,
    count: u64,
    deleted: Vec<(u64, u64)>,
}

impl<'a> Writer<'a> {
    /// Starts an update in which the Yjs client `client` edits the top-level text named `root`. `first` is the clock of
    /// the first element inserted.
    pub fn new(client: u64, root: &'a str, first: u64) -> Self {
        Self { client, root, first, blocks: Vec::new(), count: 0, deleted: Vec::new() }
    }

    pub fn insert(&mut self, between: Neighbours, text: &str) {
        const STRING: u8 = 4;
        let flag = |there: bool, flag: u8| if there { flag } else { 0 };
        let Neighbours { left, right } = between;
        self.blocks.push(STRING | flag(left.is_some(), 0x80) | flag(right.is_some(), 0x40));
        for clock in left.into_iter().chain(right) {
            write_varint(&mut self.blocks, self.client);
            write_varint(&mut self.blocks, clock);
        }
        if left.is_none() && right.is_none() {
            self.blocks.push(1);
            self.text(self.root);
        }
        self.text(text);
        self.count += 1;
    }

    pub fn delete(&mut self, from: u64, to: u64) {
        self.deleted.push((from, to));
    }

    pub fn finish(mut self) -> Vec<u8> {
        let mut update = Vec::with_capacity(self.blocks.len() + 24);
        if self.count == 0 {
            update.push(0);
        } else {
            update.push(1);
            write_varint(&mut update, self.count);
            write_varint(&mut update, self.client);
            write_varint(&mut update, self.first);
            update.append(&mut self.blocks);
        }
        self.deleted.sort_unstable();
        self.deleted.dedup_by(|next, range| {
            let adjacent = range.1 == next.0;
            if adjacent {
                range.1 = next.1;
            }
            adjacent
        });
        if self.deleted.is_empty() {
            update.push(0);
            return update;
        }
        update.push(1);
        write_varint(&mut update, self.client);
        write_varint(&mut update, self.deleted.len() as u64);
        for (from, to) in self.deleted {
            write_varint(&mut update, from);
            write_varint(&mut update, to - from);
        }
        update
    }

    fn text(&mut self, text: &str) {
        write_varint(&mut self.blocks, text.len() as u64);
        self.blocks.extend(text.as_bytes());
    }
}
