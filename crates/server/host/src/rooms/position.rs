//! Encodes the position of a room in an ordered listing, which is also the page token that continues after the room.
//!
//! ```text
//! n.{name}
//! a.{inverted time, 16 hex digits}.{name}
//! i.{id, in hex}.{name}
//! ```
//!
//! Positions sort as text in the order of their listing, so a gateway merges the rooms of hosts without decoding any.

use std::fmt::Write as _;

use conclave_proto::v1::RoomOrder;
use conclave_room::RoomRecord;
use conclave_types::{RoomName, Timestamp};

use crate::faults::Fault;

/// Number of an id's bytes that decide its position. The libraries allow no longer id.
const SORTED_ID_BYTES: usize = 512;

pub fn by_name(name: &RoomName) -> String {
    format!("n.{name}")
}

pub fn by_activity(time: Timestamp, name: &RoomName) -> String {
    format!("a.{:016x}.{name}", !time.0)
}

pub fn by_id(room: &RoomRecord) -> String {
    let id = room.annotations.get("id").map_or(room.name.as_str(), String::as_str);
    let mut position = "i.".to_owned();
    for byte in id.bytes().take(SORTED_ID_BYTES) {
        // Writing to a string cannot fail.
        let _ = write!(position, "{byte:02x}");
    }
    position + "." + room.name.as_str()
}

/// Checks that a page token is a position of this order, and returns its room's name. Both are empty on the first page.
pub fn name_in_token(order: RoomOrder, token: &str) -> Result<&str, Fault> {
    let is_hex = |key: &str| key.bytes().all(|byte| byte.is_ascii_hexdigit());
    let name = match (order, &token.splitn(3, '.').collect::<Vec<_>>()[..]) {
        (_, [""]) => return Ok(""),
        (RoomOrder::Unspecified | RoomOrder::Name, ["n", name]) => name,
        (RoomOrder::Activity, ["a", key, name]) | (RoomOrder::Id, ["i", key, name]) if is_hex(key) => name,
        _ => "",
    };
    match name.parse::<RoomName>() {
        Ok(_) => Ok(name),
        Err(_) => Err(Fault::field_invalid("page_token", "must be one that a list with the same order returned")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn later_activity_sorts_first_and_names_break_ties() {
        let rooms = [(256, "z"), (255, "a"), (255, "a-b"), (255, "b"), (0, "a")];
        assert!(rooms.map(|(ms, name)| by_activity(Timestamp(ms), &name.parse().unwrap())).is_sorted());
    }

    #[test]
    fn token_is_refused_unless_it_is_a_position_of_the_requested_order() {
        let token = by_activity(Timestamp(7), &"lab".parse().unwrap());
        assert_eq!(name_in_token(RoomOrder::Activity, &token), Ok("lab"));
        for token in [token.as_str(), "3", "3.901.lab", "n.", "n.Lab", "n.a.b"] {
            assert!(name_in_token(RoomOrder::Name, token).is_err(), "{token}");
        }
    }
}
