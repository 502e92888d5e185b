//! Limits of the trash, and the ids of its entries.

use std::fmt;
use std::str::FromStr;

use crate::{NameError, Revision};

/// The bound of a project's trash, unless the project sets another.
pub const DEFAULT_MAX_TRASH_BYTES: u64 = 10 << 30;
/// Least size with which an entry counts towards the bound, so that the bound also limits the number of entries.
pub const MIN_TRASH_ENTRY_BYTES: u64 = 1 << 10;

/// Identifies an entry among those under one room's name, by the revision of the deletion.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TrashId {
    /// A room, a document or a file.
    Room(Revision),
    /// A database, table or memory. The revision is one of the system room that holds the room's tables.
    Tables(Revision),
}

impl TrashId {
    pub fn revision(self) -> Revision {
        let (TrashId::Room(revision) | TrashId::Tables(revision)) = self;
        revision
    }
}

impl fmt::Display for TrashId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            TrashId::Room(revision) => write!(f, "{}", revision.0),
            TrashId::Tables(revision) => write!(f, "t{}", revision.0),
        }
    }
}

impl FromStr for TrashId {
    type Err = NameError;

    fn from_str(text: &str) -> Result<Self, NameError> {
        let number = |digits: &str| digits.parse().ok().filter(|number| *number > 0).map(Revision);
        let id = match text.strip_prefix('t') {
            Some(digits) => number(digits).map(TrashId::Tables),
            None => number(text).map(TrashId::Room),
        };
        id.filter(|id| id.to_string() == text)
            .ok_or(NameError { field: "trash_id", rule: "must be the id of an entry in the trash, such as 57 or t12" })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_canonical_text_of_an_id_parses() {
        assert_eq!(["57", "t12"].map(str::parse), [Ok(TrashId::Room(Revision(57))), Ok(TrashId::Tables(Revision(12)))]);
        for bad in ["", "t", "0", "057", "+5", "tt1", "18446744073709551616"] {
            assert!(bad.parse::<TrashId>().is_err(), "{bad}");
        }
    }
}
