//! Parses names of the form `rooms/{room}/{collection}/{id}`.

use conclave_client::ClientError;
use conclave_edge::refusal;
use conclave_proto::status::ApiError;
use conclave_proto::v1::ErrorReason;
use conclave_types::RoomName;

use crate::Result;
use crate::fields::invalid;

/// Stands for all rooms of a project.
pub const ALL_ROOMS: &str = "-";
const MAX_ID_BYTES: usize = 128;

/// One kind of record.
#[derive(Debug)]
pub struct Collection {
    /// The third segment of the records' names.
    pub segment: &'static str,
    /// The purpose of the system room.
    pub purpose: &'static str,
    /// The word for one record in error messages.
    pub noun: &'static str,
    /// Maximum number of records in a project.
    pub limit: u64,
}

/// The parts of a valid name.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Name<'a> {
    /// The name of a user's room, or [`ALL_ROOMS`].
    pub room: &'a str,
    pub id: &'a str,
}

impl Collection {
    pub fn parse<'a>(&self, name: &'a str) -> Result<Name<'a>> {
        match name.splitn(4, '/').collect::<Vec<_>>()[..] {
            ["rooms", room, segment, id] if is_room(room) && segment == self.segment && is_id(id) => {
                Ok(Name { room, id })
            }
            _ => {
                let id = format!("an id of 1 to {MAX_ID_BYTES} letters, digits, hyphens and underscores");
                Err(invalid("name", &format!("must be rooms/{{room}}/{}/{{id}}, with {id}", self.segment)))
            }
        }
    }

    /// Returns the start of the names of the records in `parent`.
    pub fn prefix(&self, parent: &str) -> Result<String> {
        match parent.strip_prefix("rooms/").filter(|room| is_room(room)) {
            Some(ALL_ROOMS) => Ok("rooms/".into()),
            Some(_) => Ok(format!("{parent}/")),
            None => Err(invalid("parent", "must be rooms/{room} or rooms/-")),
        }
    }

    pub(crate) fn full(&self) -> ClientError {
        let Collection { noun, limit, .. } = *self;
        let message = format!("the project has reached its limit of {limit} {}: delete some", plural(noun));
        refusal(ApiError::new(ErrorReason::RecordLimit, message).with("limit", limit))
    }

    pub fn not_found(&self) -> ClientError {
        refusal(ApiError::new(
            ErrorReason::RecordNotFound,
            format!("the {} was not found: list the {}", self.noun, plural(self.noun)),
        ))
    }
}

fn plural(noun: &str) -> String {
    format!("{noun}{}", if noun.ends_with('x') { "es" } else { "s" })
}

fn is_room(text: &str) -> bool {
    text == ALL_ROOMS || text.parse::<RoomName>().is_ok_and(|room| !room.is_system())
}

fn is_id(text: &str) -> bool {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'_');
    (1..=MAX_ID_BYTES).contains(&text.len()) && text.bytes().all(is_allowed)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn name_has_a_users_room_the_collection_and_one_id() {
        let things = Collection { segment: "things", purpose: "things", noun: "thing", limit: 1 };
        assert_eq!(things.parse("rooms/lab/things/A_1"), Ok(Name { room: "lab", id: "A_1" }));
        for bad in ["count", "rooms/a/things/", "rooms/a/things/b/c", "rooms/a/other/b", "rooms/_system-a/things/b"] {
            assert!(things.parse(bad).is_err(), "{bad}");
        }
        assert_eq!(["rooms/-", "rooms/a"].map(|parent| things.prefix(parent).unwrap()), ["rooms/", "rooms/a/"]);
    }
}
