//! The parts that the commands for schedules and webhooks share.

use anyhow::Result;
use conclave_types::RoomName;
use prost_types::FieldMask;
use serde_json::{Value, json};

use super::{access_output, rooms};
use crate::flags::Output;

/// Returns the resource name of a room, or the name that stands for all rooms.
pub fn parent(room: Option<&RoomName>) -> String {
    room.map_or_else(|| "rooms/-".to_owned(), rooms::name)
}

/// Returns the mask of the fields whose flags were given.
pub fn mask(fields: &[(&str, bool)]) -> Option<FieldMask> {
    let paths: Vec<String> = fields.iter().filter(|(_, given)| *given).map(|(path, _)| (*path).to_owned()).collect();
    (!paths.is_empty()).then_some(FieldMask { paths })
}

/// Returns a record's room and id, followed by `rest`.
pub fn row(name: &str, rest: Vec<Value>) -> Vec<Value> {
    [vec![json!(name.split('/').nth(1)), json!(access_output::id(name))], rest].concat()
}

/// Returns the last word of an enum's value, such as `sent` for `STATE_SENT`.
pub fn word(value: &str) -> Value {
    json!(value.rsplit('_').next().map(str::to_lowercase))
}

pub fn print_deleted(output: Output, id: &str) -> Result<()> {
    access_output::one(output, &["id", "deleted"], vec![json!(id), json!(true)])
}

/// Prints one row as a list of fields, followed by `more`.
pub fn print_details(output: Output, columns: &[&str], row: Vec<Value>, more: Vec<(&str, Value)>) -> Result<()> {
    access_output::fields(output, &columns.iter().copied().zip(row).chain(more).collect::<Vec<_>>())
}
