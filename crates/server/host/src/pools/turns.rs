//! Orders the rooms of a pool: groups of rooms take turns, and then their rooms.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use conclave_types::RoomName;

/// Separates the literal start of a derived name from its hashes.
const MARK: &str = "0z0";
/// Length of each of the two hashes in the name of a room that has a group.
const HASH_DIGITS: usize = 24;

/// Returns the start that the names of a group's rooms share, if the name was derived from an id with a slash.
///
/// The name decides, and not the annotation `id`, because a token's pattern binds only the name.
pub fn group_of(room: &RoomName) -> Option<&str> {
    let name = room.as_str();
    let (start, hashes) = name.split_at_checked(name.len().checked_sub(2 * HASH_DIGITS)?)?;
    (start.ends_with(MARK) && hashes.bytes().all(|digit| digit.is_ascii_hexdigit()))
        .then(|| &name[..name.len() - HASH_DIGITS])
}

pub struct Turns<T> {
    order: VecDeque<Turn<T>>,
    /// Has the groups in `order`. No list is empty.
    groups: BTreeMap<Arc<str>, VecDeque<T>>,
    rooms: usize,
}

enum Turn<T> {
    Room(T),
    Group(Arc<str>),
}

impl<T> Default for Turns<T> {
    fn default() -> Self {
        Turns { order: VecDeque::new(), groups: BTreeMap::new(), rooms: 0 }
    }
}

impl<T> Turns<T> {
    pub fn len(&self) -> usize {
        self.rooms
    }

    /// Puts a room last in its group. A group without other rooms goes last too.
    pub fn push(&mut self, group: Option<&Arc<str>>, room: T) {
        self.rooms += 1;
        let Some(group) = group else { return self.order.push_back(Turn::Room(room)) };
        let rooms = self.groups.entry(group.clone()).or_default();
        self.order.extend(rooms.is_empty().then(|| Turn::Group(group.clone())));
        rooms.push_back(room);
    }

    /// Takes the first room of the first group, which then goes last.
    pub fn pop(&mut self) -> Option<T> {
        let turn = self.order.pop_front()?;
        self.rooms -= 1;
        let group = match turn {
            Turn::Room(room) => return Some(room),
            Turn::Group(group) => group,
        };
        let rooms = self.groups.get_mut(&group)?;
        let room = rooms.pop_front();
        if rooms.is_empty() {
            self.groups.remove(&group);
        } else {
            self.order.push_back(Turn::Group(group));
        }
        room
    }

    /// Visits all rooms, group by group.
    pub fn iter(&self) -> impl Iterator<Item = &T> {
        self.order.iter().flat_map(|turn| {
            let (room, rooms) = match turn {
                Turn::Room(room) => (Some(room), None),
                Turn::Group(group) => (None, self.groups.get(group)),
            };
            room.into_iter().chain(rooms.into_iter().flatten())
        })
    }

    pub fn retain(&mut self, is_kept: impl Fn(&T) -> bool) {
        self.groups.retain(|_, rooms| {
            rooms.retain(&is_kept);
            !rooms.is_empty()
        });
        self.order.retain(|turn| match turn {
            Turn::Room(room) => is_kept(room),
            Turn::Group(group) => self.groups.contains_key(group),
        });
        self.rooms = self.iter().count();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn turns() -> Turns<&'static str> {
        let (mut turns, big, small) = (Turns::default(), "big".into(), "small".into());
        for room in ["b1", "b2", "b3"] {
            turns.push(Some(&big), room);
        }
        turns.push(None, "lone");
        turns.push(Some(&small), "s1");
        turns
    }

    #[test]
    fn groups_take_turns_and_then_their_rooms() {
        let mut turns = turns();
        assert_eq!(std::iter::from_fn(|| turns.pop()).collect::<Vec<_>>(), ["b1", "lone", "s1", "b2", "b3"]);
        assert_eq!(turns.len(), 0);
    }

    #[test]
    fn group_without_rooms_loses_its_turn() {
        let mut turns = turns();
        turns.retain(|room| !["s1", "b1"].contains(room));
        assert_eq!(turns.len(), 3);
        assert_eq!(std::iter::from_fn(|| turns.pop()).collect::<Vec<_>>(), ["b2", "lone", "b3"]);
    }

    #[test]
    fn only_the_name_of_an_id_with_a_slash_has_a_group() {
        let (first, second) = ("0a".repeat(12), "1b".repeat(12));
        let group = |name: String| group_of(&name.parse().unwrap()).map(str::to_owned);
        assert_eq!(group(format!("0z0{first}{second}")), Some(format!("0z0{first}")));
        assert_eq!(group(format!("organisation0z0{first}{second}")), Some(format!("organisation0z0{first}")));
        assert_eq!(group(format!("a-long-id-without-a-slash0z0{}", "0a".repeat(16))), None);
        assert_eq!(group(format!("{first}{second}")), None);
        assert_eq!(group("lab".into()), None);
    }
}
