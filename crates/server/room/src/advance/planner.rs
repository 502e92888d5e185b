//! Finds, on the leader, the projects and rooms that have due timers, and orders their [turns](super::in_turns).
//!
//! The index of timers is sorted by deadline, so a burst can hide any number of later timers. The planner therefore
//! passes over the due part of the index again and again, many times faster than timers fire. A second pass covers only
//! the last second, so that a new timer is found quickly behind a long backlog.
//!
//! Only the leader plans, so releases may plan differently.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};

use conclave_types::{ProjectId, RoomUid, ShardId, Timestamp};

use super::in_turns::RoomTimers;
use crate::keys::Keys;
use crate::room::RoomNameAndLabels;
use crate::state::{ShardHeader, load};
use crate::{TableError, TableReads};

/// Number of keys that each pass reads for one command.
pub(crate) const KEYS_PER_STEP: usize = 4_096;
/// Age up to which the second pass covers a deadline.
const RECENT_MS: u64 = 1_000;
/// Number of projects in one command. The usual budget has the smallest part for each, and for the earliest timers.
const MAX_TURNS: usize = 31;
/// Number of [`RoomTimers`] in one command.
const MAX_NAMED: usize = 256;
/// Number of remembered rooms at which all are forgotten.
const MAX_KNOWN_ROOMS: usize = 16_384;
/// Distance by which the first project and the first room move between commands. It is a prime above [`KEYS_PER_STEP`]
/// times two, so each of them comes first in turn.
const STRIDE: usize = 8_209;

/// The deadlines that were found in each room.
type Found = BTreeMap<RoomUid, BTreeSet<Timestamp>>;

/// Plans the commands that work off one backlog of timers.
#[derive(Debug, Default)]
pub struct TurnPlanner {
    /// The keys at which the two passes continue; empty at their start.
    cursors: [Vec<u8>; 2],
    /// `None` stands for the timers of request ids and former documents, which belong to no room.
    projects: BTreeMap<RoomUid, Option<ProjectId>>,
    rotation: usize,
}

impl TurnPlanner {
    /// Returns the turns of the next command, among the timers that are due at `now`. Returns none if it finds no
    /// second room and has seen all due timers.
    pub fn next_turns(
        &mut self,
        shard: ShardId,
        reads: &(impl TableReads + ?Sized),
        now: Timestamp,
    ) -> Result<Vec<Vec<RoomTimers>>, TableError> {
        let keys = Keys::new(shard);
        let earliest = ShardHeader::load(reads, &keys)?.due_from;
        let end = keys.lowest_timer_key_for_deadline(now.plus_ms(1));
        let (mut found, mut has_seen_all) = (Found::new(), false);
        for (cursor, start) in self.cursors.iter_mut().zip([earliest, earliest.max(now.minus_ms(RECENT_MS))]) {
            let is_whole_pass = cursor.is_empty() && start == earliest;
            let from = std::mem::take(cursor).max(keys.lowest_timer_key_for_deadline(start));
            *cursor = read_step(reads, &keys, from, &end, &mut found)?;
            has_seen_all = is_whole_pass && cursor.is_empty();
            if has_seen_all {
                break;
            }
        }
        if has_seen_all && found.len() < 2 {
            return Ok(Vec::new());
        }
        self.rotation = self.rotation.wrapping_add(STRIDE);
        let mut projects = self.group_by_project(reads, &keys, found)?;
        rotate(&mut projects, self.rotation);
        projects.truncate(MAX_TURNS);
        let most = MAX_NAMED / projects.len().max(1);
        Ok(projects.into_iter().map(|rooms| interleave(rooms, self.rotation, most)).collect())
    }

    fn group_by_project(
        &mut self,
        reads: &(impl TableReads + ?Sized),
        keys: &Keys,
        found: Found,
    ) -> Result<Vec<Found>, TableError> {
        if self.projects.len() >= MAX_KNOWN_ROOMS {
            self.projects.clear();
        }
        let mut grouped = BTreeMap::<_, Found>::new();
        for (room, deadlines) in found {
            let project = match self.projects.entry(room) {
                Entry::Occupied(known) => known.get().clone(),
                Entry::Vacant(unknown) => {
                    let labels = load::<RoomNameAndLabels>(reads, &keys.room_labels_key(room))?;
                    unknown.insert(labels.map(|labels| labels.project)).clone()
                }
            };
            grouped.entry(project).or_default().insert(room, deadlines);
        }
        Ok(grouped.into_values().collect())
    }
}

/// Adds the timers from the key `from` on to `found`. Returns the key at which to continue, or an empty one at the end.
fn read_step(
    reads: &(impl TableReads + ?Sized),
    keys: &Keys,
    from: Vec<u8>,
    end: &[u8],
    found: &mut Found,
) -> Result<Vec<u8>, TableError> {
    let scan = |from: &[u8]| (from < end).then(|| reads.scan(from, end));
    let (mut pairs, mut last) = (scan(&from), None);
    for _ in 0..KEYS_PER_STEP {
        let Some(pair) = pairs.as_mut().and_then(Iterator::next) else { return Ok(Vec::new()) };
        let (deadline, due) = keys.parse_timer_key(&pair?.0)?;
        let timers = RoomTimers { room: due.room(), deadline };
        found.entry(timers.room).or_default().insert(deadline);
        // A room can have any number of timers with one deadline.
        if last.replace(timers) == Some(timers) {
            pairs = scan(&keys.timers_of_room(deadline, timers.room).end);
        }
    }
    Ok(last.map(|last| keys.timers_of_room(last.deadline, last.room).end).unwrap_or_default())
}

/// Returns up to `most` timers: the earliest of each room, then the second of each, and so on.
fn interleave(rooms: Found, rotation: usize, most: usize) -> Vec<RoomTimers> {
    let mut rooms: Vec<_> = rooms.into_iter().collect();
    rotate(&mut rooms, rotation);
    let timers = rooms.into_iter().take(most).flat_map(|(room, deadlines)| {
        deadlines.into_iter().take(most).map(move |deadline| RoomTimers { room, deadline }).enumerate()
    });
    let mut ranked: Vec<_> = timers.collect();
    ranked.sort_by_key(|(rank, _)| *rank);
    ranked.into_iter().take(most).map(|(_, timers)| timers).collect()
}

fn rotate<T>(list: &mut [T], by: usize) {
    list.rotate_left(by.checked_rem(list.len()).unwrap_or(0));
}
