//! Page tokens and filters of `ListRooms`. A token holds the shard to list next and the position within that shard.
//!
//! Rooms are spread over shards, so a listing visits the shards in order. A token has the form `shard` or
//! `shard.slot.room`. Clients must treat tokens as opaque.

use std::fmt;
use std::str::FromStr;

use conclave_types::limits::{MAX_LABEL_KEY_BYTES, MAX_LABEL_VALUE_BYTES, MAX_LABELS};
use conclave_types::{RoomName, ShardId, Slot};

use crate::items::{check, check_field_size_limit};
use crate::status::ApiError;
use crate::v1::{ListRoomsRequest, Room};

/// Maximum size of a name filter, which is that of a room's name.
const MAX_NAME_FILTER_BYTES: usize = 63;
/// Maximum size of `key=value`.
const MAX_ANNOTATION_FILTER_BYTES: usize = MAX_LABEL_KEY_BYTES + 1 + MAX_LABEL_VALUE_BYTES;

impl ListRoomsRequest {
    /// Checks the filters against their limits.
    pub fn check_filters(&self) -> Result<(), ApiError> {
        for (field, text) in [("name_prefix", &self.name_prefix), ("name_contains", &self.name_contains)] {
            check_field_size_limit(field, MAX_NAME_FILTER_BYTES, text.len())?;
            if text.contains('/') {
                return Err(ApiError::field_invalid(field, "must be a part of a room's name, without rooms/"));
            }
        }
        check_field_size_limit("annotations", MAX_LABELS, self.annotations.len())?;
        for (index, filter) in self.annotations.iter().enumerate() {
            check(filter.len(), MAX_ANNOTATION_FILTER_BYTES, || format!("annotations[{index}]"))?;
        }
        Ok(())
    }

    /// Returns true if the room passes all filters.
    pub fn selects(&self, room: &Room) -> bool {
        let name = room.name.strip_prefix("rooms/").unwrap_or(&room.name);
        // A filter is not split at its first `=`, because a key may contain that character.
        let has = |filter: &String| {
            room.annotations.iter().any(|(key, value)| {
                let rest = filter.strip_prefix(key.as_str());
                rest.is_some_and(|rest| rest.is_empty() || rest.strip_prefix('=') == Some(value))
            })
        };
        name.starts_with(&self.name_prefix) && name.contains(&self.name_contains) && self.annotations.iter().all(has)
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RoomsPage {
    pub shard: ShardId,
    /// The last room of the previous page, if that room is in `shard`. The listing continues after this room.
    pub after: Option<(Slot, RoomName)>,
}

impl RoomsPage {
    /// Position of the first page.
    pub const FIRST: RoomsPage = RoomsPage { shard: ShardId(0), after: None };

    /// Parses a request's page token. An empty token stands for the first page.
    pub fn from_page_token(token: &str) -> Result<RoomsPage, ApiError> {
        match token {
            "" => Ok(RoomsPage::FIRST),
            token => {
                token.parse().map_err(|()| ApiError::field_invalid("page_token", "is not one that a list returned"))
            }
        }
    }
}

impl fmt::Display for RoomsPage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.after {
            None => write!(f, "{}", self.shard.0),
            Some((slot, room)) => write!(f, "{}.{}.{room}", self.shard.0, slot.0),
        }
    }
}

impl FromStr for RoomsPage {
    type Err = ();

    fn from_str(text: &str) -> Result<Self, ()> {
        let mut parts = text.splitn(3, '.');
        let number = |part: Option<&str>| part.and_then(|part| part.parse().ok()).ok_or(());
        let shard = ShardId(number(parts.next())?);
        let after = match parts.next() {
            None => None,
            slot => Some((Slot(number(slot)?), parts.next().ok_or(())?.parse().map_err(|_| ())?)),
        };
        Ok(RoomsPage { shard, after })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn page_tokens_round_trip_through_text() {
        let inside = RoomsPage { shard: ShardId(7), after: Some((Slot(901), "my-room".parse().expect("valid"))) };
        for page in [RoomsPage::FIRST, inside] {
            assert_eq!(RoomsPage::from_page_token(&page.to_string()), Ok(page));
        }
    }

    #[test]
    fn malformed_page_tokens_are_rejected() {
        for token in ["x", "1.2", "1.x.room", "1.2.BAD", "99999", "-1"] {
            assert!(RoomsPage::from_page_token(token).is_err(), "{token}");
        }
    }
}
