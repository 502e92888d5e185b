//! Holds the proposals that wait for a log entry, and fills each entry from the shards in turn.
//!
//! A shard with many or large commands therefore delays another shard's command by at most one entry.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, VecDeque};
use std::ops::Add;

use conclave_raft::Holding;
use conclave_room::Operation;
use conclave_types::limits::{MAX_BATCH_BYTES, MAX_BATCH_COMMANDS};

use crate::shard::proposer::{Proposal, count_writes, estimated_command_bytes};

/// Minimum number of waiting commands for starting a second log entry while the first is in flight. A smaller second
/// entry is not worth its cost, because every entry needs the same number of Raft messages and disk syncs. In a
/// benchmark with 128-byte sends, a threshold of 64 gave 5% more throughput than 128, and 32 gave no further gain.
pub(super) const SECOND_ENTRY_COMMANDS: usize = 64;
const SECOND_ENTRY_BYTES: usize = 32 << 10;
/// Space that stays for small commands beside a large one, so that they need not wait for all large ones.
const BESIDE_BULK_BYTES: usize = 32 << 10;
/// Size from which a proposal travels alone, because it may come close to the transport's limit.
const ALONE_BYTES: usize = 2 << 20;
/// Limit on the timers that one entry may fire, which take some 20 ms.
pub(super) const MAX_TIMERS: usize = 4_096;

/// The proposals of one log entry.
pub(super) type Sections = BTreeMap<Holding, ShardQueue>;

#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Size {
    pub writes: usize,
    pub bytes: usize,
    timers: usize,
}

/// Proposals of one shard, in order.
#[derive(Default)]
pub(super) struct ShardQueue {
    pub proposals: VecDeque<Proposal>,
    pub size: Size,
}

#[derive(Default)]
pub(super) struct Backlog {
    /// No queue is empty.
    queues: Sections,
    /// The keys of `queues`, in the order of their turns.
    turns: VecDeque<Holding>,
    size: Size,
}

impl Backlog {
    pub fn is_empty(&self) -> bool {
        self.queues.is_empty()
    }

    /// True if enough commands or bytes are waiting to justify a second log entry while the previous entry is still
    /// being replicated.
    pub fn may_start_second_log_entry(&self) -> bool {
        self.size.writes >= SECOND_ENTRY_COMMANDS || self.size.bytes >= SECOND_ENTRY_BYTES
    }

    /// True if the next log entry is small and holds only queue leases and acks. Such an entry may be held back
    /// briefly, so that an expected send can share it.
    pub fn may_delay_entry_for_expected_send(&self) -> bool {
        !self.may_start_second_log_entry()
            && self.queues.values().flat_map(|queue| &queue.proposals).all(Proposal::has_only_leases_and_acks)
    }

    pub fn add(&mut self, proposal: Proposal) {
        let (holding, size) = (proposal.shard.holding, Size::of(&proposal));
        let queue = self.queues.entry(holding).or_default();
        self.turns.extend(queue.proposals.is_empty().then_some(holding));
        queue.push(proposal, size);
        self.size = self.size + size;
    }

    /// Returns the next entry. A shard whose proposal did not fit has an early turn in the entry after it.
    pub fn take(&mut self) -> Sections {
        if self.size.fits(MAX_BATCH_BYTES) {
            self.turns.clear();
            self.size = Size::default();
            return std::mem::take(&mut self.queues);
        }
        let (mut sections, mut taken, mut max_bytes) = (Sections::new(), Size::default(), MAX_BATCH_BYTES);
        let mut turns = std::mem::take(&mut self.turns);
        while let Some(holding) = turns.pop_front() {
            let Entry::Occupied(mut queue) = self.queues.entry(holding) else { continue };
            let size = Size::of(&queue.get().proposals[0]);
            if sections.is_empty() && size.bytes < ALONE_BYTES {
                max_bytes = max_bytes.max(size.bytes + BESIDE_BULK_BYTES);
            }
            if !sections.is_empty() && !(taken + size).fits(max_bytes) {
                self.turns.push_back(holding);
                continue;
            }
            taken = taken + size;
            sections.entry(holding).or_default().push(queue.get_mut().pop(size), size);
            match queue.get().proposals.is_empty() {
                true => drop(queue.remove()),
                false => turns.push_back(holding),
            }
        }
        self.size = self.size.less(taken);
        sections
    }
}

impl ShardQueue {
    fn push(&mut self, proposal: Proposal, size: Size) {
        self.proposals.push_back(proposal);
        self.size = self.size + size;
    }

    fn pop(&mut self, size: Size) -> Proposal {
        self.size = self.size.less(size);
        self.proposals.pop_front().expect("no queue of the backlog is empty")
    }
}

impl Size {
    fn of(Proposal { commands, .. }: &Proposal) -> Size {
        let timers = commands.iter().map(|command| match &command.operation {
            Operation::Advance(advance) => advance.limit as usize,
            _ => 0,
        });
        Size { writes: count_writes(commands), bytes: estimated_command_bytes(commands), timers: timers.sum() }
    }

    fn fits(self, max_bytes: usize) -> bool {
        self.writes <= MAX_BATCH_COMMANDS && self.bytes <= max_bytes && self.timers <= MAX_TIMERS
    }

    fn less(self, part: Size) -> Size {
        Size { writes: self.writes - part.writes, bytes: self.bytes - part.bytes, timers: self.timers - part.timers }
    }
}

impl Add for Size {
    type Output = Size;

    fn add(self, more: Size) -> Size {
        Size { writes: self.writes + more.writes, bytes: self.bytes + more.bytes, timers: self.timers + more.timers }
    }
}
