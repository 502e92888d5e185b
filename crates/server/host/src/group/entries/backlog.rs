//! Holds the proposals that wait for a log entry, and decides when the next entry begins and what it holds.
//!
//! Entries are filled from the projects in turn, and within a project from its rooms in turn. While several projects
//! are active, only one large command is in flight. At most one large command and two entries therefore precede the
//! small command of a quiet room.

use std::collections::{BTreeMap, VecDeque};
use std::ops::Add;

use conclave_admission::{LARGE_BYTES, Tenancy};
use conclave_raft::Holding;
use conclave_room::{Command, Operation};
use conclave_types::limits::{MAX_BATCH_BYTES, MAX_BATCH_COMMANDS};
use conclave_types::{ProjectId, RoomUid};

use crate::shard::proposer::{Proposal, count_writes, estimated_command_bytes};

/// Maximum number of a group's log entries in flight. With two, the host answers the clients of one entry while it
/// writes the next entry to disk.
const ENTRIES_UNDER_WAY: usize = 2;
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

/// Names a room, or with `None` the commands of a shard that belong to no room.
type RoomKey = (Holding, Option<RoomUid>);

#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Size {
    pub writes: usize,
    pub bytes: usize,
    timers: usize,
    /// Number of commands above [`LARGE_BYTES`].
    pub large: usize,
}

/// Proposals of one shard, in order.
#[derive(Default)]
pub(super) struct ShardQueue {
    pub proposals: VecDeque<Proposal>,
    pub size: Size,
}

#[derive(Default)]
pub(super) struct Backlog {
    /// The newest proposals. They are sorted by room only if an entry cannot take them all.
    arrived: Vec<(Proposal, Size)>,
    /// No queue is empty.
    rooms: BTreeMap<RoomKey, VecDeque<(Proposal, Size)>>,
    /// The keys of `rooms`, in the order of their turns. A room counts for the project of the proposal that began its
    /// queue.
    projects: BTreeMap<Option<ProjectId>, RoomTurns>,
    /// The keys of `projects`, in the order of their turns.
    turns: VecDeque<Option<ProjectId>>,
    size: Size,
    /// The sizes of the entries in flight, from the oldest.
    under_way: VecDeque<Size>,
    /// True from the end of an entry with a large command until the next entry begins.
    is_turn_of_small: bool,
}

#[derive(Default)]
struct RoomTurns {
    due: VecDeque<RoomKey>,
    /// The rooms whose proposal did not fit the entry that is being filled.
    passed: VecDeque<RoomKey>,
}

impl Backlog {
    pub fn is_empty(&self) -> bool {
        self.arrived.is_empty() && self.rooms.is_empty()
    }

    /// True if proposals wait, and the entries in flight leave space for another.
    pub fn may_begin_entry(&self) -> bool {
        let is_worth_second = || self.may_start_second_log_entry() || self.has_large_in_flight();
        !self.is_empty() && self.under_way.len() < ENTRIES_UNDER_WAY && (self.under_way.is_empty() || is_worth_second())
    }

    /// True if enough commands or bytes are waiting to justify a second log entry while the previous entry is still
    /// being replicated.
    pub fn may_start_second_log_entry(&self) -> bool {
        self.size.writes >= SECOND_ENTRY_COMMANDS || self.size.bytes >= SECOND_ENTRY_BYTES
    }

    /// True if the next log entry is small and holds only queue leases and acks. Such an entry may be held back
    /// briefly, so that an expected send can share it.
    pub fn may_delay_entry_for_expected_send(&self) -> bool {
        let mut waiting = self.arrived.iter().chain(self.rooms.values().flatten());
        !self.may_start_second_log_entry() && waiting.all(|(proposal, _)| proposal.has_only_leases_and_acks())
    }

    pub fn add(&mut self, proposal: Proposal) {
        let size = Size::of(&proposal);
        self.arrived.push((proposal, size));
        self.size = self.size + size;
    }

    /// Returns the next entry, which is in flight until [`Self::end_entry`]. Returns `None` if no proposal waits, or if
    /// all must wait for the large command in flight.
    pub fn begin_entry(&mut self, tenancy: Tenancy) -> Option<Sections> {
        // The maximum numbers of large proposals to try. Small commands that have waited for one large command must
        // not share their entry with the next.
        let attempts: &[usize] = match tenancy {
            Tenancy::Alone => &[usize::MAX],
            Tenancy::Shared if self.has_large_in_flight() => &[0],
            Tenancy::Shared if self.is_turn_of_small => &[0, 1],
            Tenancy::Shared => &[1],
        };
        let sections = attempts.iter().map(|max_large| self.take(*max_large)).find(|sections| !sections.is_empty())?;
        let size = sections.values().fold(Size::default(), |sum, section| sum + section.size);
        self.size = self.size.less(size);
        self.under_way.push_back(size);
        self.is_turn_of_small = false;
        Some(sections)
    }

    /// Records the end of the oldest entry in flight.
    pub fn end_entry(&mut self) {
        self.is_turn_of_small |= self.under_way.pop_front().is_some_and(|size| size.large > 0);
    }

    fn has_large_in_flight(&self) -> bool {
        self.under_way.iter().any(|size| size.large > 0)
    }

    fn take(&mut self, max_large: usize) -> Sections {
        if !self.rooms.is_empty() || !self.size.fits(MAX_BATCH_BYTES) || self.size.large > max_large {
            self.sort_arrived();
            return self.take_in_turns(max_large);
        }
        let mut sections = Sections::new();
        for (proposal, size) in self.arrived.drain(..) {
            sections.entry(proposal.shard.holding).or_default().push(proposal, size);
        }
        sections
    }

    fn sort_arrived(&mut self) {
        for (proposal, size) in self.arrived.drain(..) {
            let key = (proposal.shard.holding, proposal.room_uid());
            let queue = self.rooms.entry(key).or_default();
            if queue.is_empty() {
                let rooms = self.projects.entry(proposal.project.clone()).or_insert_with(|| {
                    self.turns.push_back(proposal.project.clone());
                    RoomTurns::default()
                });
                rooms.due.push_back(key);
            }
            queue.push_back((proposal, size));
        }
    }

    /// Projects and rooms have their turns in the next entry in the order in which they were passed over in this one.
    fn take_in_turns(&mut self, max_large: usize) -> Sections {
        let (mut sections, mut taken, mut max_bytes) = (Sections::new(), Size::default(), MAX_BATCH_BYTES);
        let mut turns = std::mem::take(&mut self.turns);
        while let Some(project) = turns.pop_front() {
            let rooms = self.projects.get_mut(&project).expect("a project with a turn has rooms");
            let Some(key) = rooms.due.pop_front() else {
                std::mem::swap(&mut rooms.due, &mut rooms.passed);
                if rooms.due.is_empty() {
                    self.projects.remove(&project);
                }
                continue;
            };
            let queue = self.rooms.get_mut(&key).expect("a room with a turn has a queue");
            let size = queue[0].1;
            let fits =
                (size.large == 0 || taken.large < max_large) && (sections.is_empty() || (taken + size).fits(max_bytes));
            if let Some((proposal, _)) = queue.pop_front_if(|_| fits) {
                if sections.is_empty() && size.bytes < ALONE_BYTES {
                    max_bytes = max_bytes.max(size.bytes + BESIDE_BULK_BYTES);
                }
                taken = taken + size;
                sections.entry(key.0).or_default().push(proposal, size);
                match queue.is_empty() {
                    true => drop(self.rooms.remove(&key)),
                    false => rooms.due.push_back(key),
                }
            } else {
                self.turns.extend(rooms.passed.is_empty().then(|| project.clone()));
                rooms.passed.push_back(key);
            }
            turns.push_back(project);
        }
        sections
    }
}

impl ShardQueue {
    fn push(&mut self, proposal: Proposal, size: Size) {
        self.proposals.push_back(proposal);
        self.size = self.size + size;
    }
}

impl Size {
    fn of(Proposal { commands, .. }: &Proposal) -> Size {
        let timers = commands.iter().map(|command| match &command.operation {
            Operation::Advance(advance) => advance.limit as usize,
            Operation::AdvanceInTurns(advance) => advance.limit as usize,
            _ => 0,
        });
        let bytes = estimated_command_bytes(commands);
        // A command that merges the sends of a session counts by their average.
        let is_large = |command: &&Command| command.operation.payload_bytes() > LARGE_BYTES * command.outcomes();
        let large = if bytes > LARGE_BYTES { commands.iter().filter(is_large).count() } else { 0 };
        Size { writes: count_writes(commands), bytes, timers: timers.sum(), large }
    }

    fn fits(self, max_bytes: usize) -> bool {
        self.writes <= MAX_BATCH_COMMANDS && self.bytes <= max_bytes && self.timers <= MAX_TIMERS
    }

    fn less(self, part: Size) -> Size {
        Size {
            writes: self.writes - part.writes,
            bytes: self.bytes - part.bytes,
            timers: self.timers - part.timers,
            large: self.large - part.large,
        }
    }
}

impl Add for Size {
    type Output = Size;

    fn add(self, more: Size) -> Size {
        Size {
            writes: self.writes + more.writes,
            bytes: self.bytes + more.bytes,
            timers: self.timers + more.timers,
            large: self.large + more.large,
        }
    }
}
