//! Names the **makers** of keys and webhooks: the credentials and people whose revocation ends them.
//!
//! A made thing records its maker and all of that maker's makers, so a check follows no chain. These names are stored
//! and shown, so they must not change.

use conclave_types::FeatureLevel;

use crate::TokenId;

/// The level from which makers are recorded.
pub const LEVEL: FeatureLevel = FeatureLevel(5);
/// Stands for the makers of the webhooks that have none recorded.
pub const UNKNOWN: &str = "unknown";

/// `lineage` is the id of the first key in a chain of rotations.
pub fn api_key(lineage: &str) -> String {
    format!("apiKeys/{lineage}")
}

pub fn participant(name: &str) -> String {
    format!("participants/{name}")
}

pub fn token(id: TokenId) -> String {
    format!("tokens/{id}")
}

/// A room key makes things only in its own room, so its number is enough.
pub fn room_key(number: u32) -> String {
    format!("keys/{number}")
}

/// Returns the name under which `maker` is revoked within one room.
pub fn in_room(maker: &str, room: &str) -> String {
    format!("{maker}/rooms/{room}")
}

/// Returns the name under which other projects know a maker of `project`.
pub fn of_project(project: &str, maker: &str) -> String {
    format!("projects/{project}/{maker}")
}

/// Undoes [`of_project`].
pub fn split_project(maker: &str) -> Option<(&str, &str)> {
    maker.strip_prefix("projects/")?.split_once('/')
}

/// Returns the number of the room key that has itself made a thing with these makers.
pub fn direct_room_key(makers: &[String]) -> Option<u32> {
    makers.last()?.strip_prefix("keys/")?.parse().ok()
}
