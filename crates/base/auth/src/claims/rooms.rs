//! The rooms that a credential covers.

use std::collections::BTreeSet;
use std::fmt;
use std::str::FromStr;

use conclave_types::{NameError, RoomName};

use super::Claims;

/// The rooms of the project that the claims give access to. As text: a name, a prefix and `*`, or nothing for all.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum AccessibleRooms {
    All,
    One(RoomName),
    /// The rooms whose names start with `prefix`, except those in which the participant is revoked.
    Matching {
        prefix: String,
        excluded: BTreeSet<String>,
    },
    /// All rooms, the system rooms and the outboxes. No token or key can express this.
    System,
}

impl AccessibleRooms {
    /// Returns `wanted` without the rooms that are excluded here, or `None` if it is wider than these rooms.
    pub fn narrow(&self, wanted: AccessibleRooms) -> Option<AccessibleRooms> {
        let is_covered = match (self, &wanted) {
            (_, AccessibleRooms::System) => false,
            (AccessibleRooms::All | AccessibleRooms::System, _) => true,
            (_, AccessibleRooms::One(room)) => self.include(room.as_str()),
            (AccessibleRooms::Matching { prefix: own, .. }, AccessibleRooms::Matching { prefix, .. }) => {
                prefix.starts_with(own)
            }
            _ => false,
        };
        is_covered.then(|| wanted.without(self.excluded()))
    }

    /// Returns the rooms without those in `names`. Leaves a single room as it is.
    #[must_use]
    pub fn without(self, names: impl IntoIterator<Item = String>) -> AccessibleRooms {
        let mut names = names.into_iter().peekable();
        match self {
            AccessibleRooms::All if names.peek().is_some() => {
                AccessibleRooms::Matching { prefix: String::new(), excluded: names.collect() }
            }
            AccessibleRooms::Matching { prefix, excluded } => {
                AccessibleRooms::Matching { prefix, excluded: names.chain(excluded).collect() }
            }
            unchanged => unchanged,
        }
    }

    pub fn excluded(&self) -> Vec<String> {
        match self {
            AccessibleRooms::Matching { excluded, .. } => excluded.iter().cloned().collect(),
            _ => Vec::new(),
        }
    }

    /// True if the ordinary room with this name is among the rooms.
    pub fn include(&self, room: &str) -> bool {
        match self {
            AccessibleRooms::All | AccessibleRooms::System => true,
            AccessibleRooms::One(only) => only.as_str() == room,
            AccessibleRooms::Matching { prefix, excluded } => room.starts_with(prefix) && !excluded.contains(room),
        }
    }

    /// Parses a field in which an empty text stands for all rooms.
    pub fn of_field(text: &str) -> Result<AccessibleRooms, NameError> {
        if text.is_empty() { Ok(AccessibleRooms::All) } else { text.parse() }
    }
}

impl FromStr for AccessibleRooms {
    type Err = NameError;

    fn from_str(text: &str) -> Result<Self, NameError> {
        let Some(prefix) = text.strip_suffix('*') else { return text.parse().map(AccessibleRooms::One) };
        // A prefix may end in a hyphen, unlike a name.
        format!("{prefix}0").parse::<RoomName>()?;
        Ok(AccessibleRooms::Matching { prefix: prefix.into(), excluded: BTreeSet::new() })
    }
}

impl fmt::Display for AccessibleRooms {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            AccessibleRooms::All | AccessibleRooms::System => Ok(()),
            AccessibleRooms::One(room) => room.fmt(f),
            AccessibleRooms::Matching { prefix, .. } => write!(f, "{prefix}*"),
        }
    }
}

impl Claims {
    /// True if the claims cover this room. Does not check the permissions within the room.
    pub fn covers_room(&self, room: &RoomName) -> bool {
        self.rooms == AccessibleRooms::System || (!room.is_system() && self.rooms.include(room.as_str()))
    }

    pub fn covers_all_rooms(&self) -> bool {
        matches!(self.rooms, AccessibleRooms::All | AccessibleRooms::System)
    }
}
