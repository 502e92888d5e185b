//! Defines the fuzz targets, which check invariants that must hold for every input.
//!
//! A target panics when an invariant is violated. The [`supervisor`](crate::supervisor) detects crashes and hangs.

mod document;
mod editor;
mod frame;
mod held;
mod log;
mod message;
mod planted;
mod update;
mod vector;

use crate::input::Input;
use crate::random::Random;

/// Result of an input that violated no invariant.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Outcome {
    /// The input was rejected with an error.
    Refused,
    Passed,
    /// The update passes validation, but the document that contains it cannot be read or cannot be compacted. Reading
    /// or compacting that document returns an error.
    Unread,
}

pub trait Target {
    /// Returns the starting inputs for mutation. They are also run unchanged.
    fn seeds(&self) -> Vec<Input>;
    /// Generates a new input from the grammar of the target's format.
    fn make(&self, random: &mut Random) -> Input;
    fn run(&self, input: &Input) -> Outcome;
}

/// Names of all fuzz targets, in the order in which the report lists them.
pub const NAMES: [&str; 7] = ["update", "document", "vector", "message", "editor", "frame", "log"];

/// Returns the target with this name, if there is one.
pub fn of(name: &str) -> Option<Box<dyn Target>> {
    Some(match name {
        "update" => Box::new(update::Updates),
        "document" => Box::new(document::Documents),
        "vector" => Box::new(vector::Vectors::new()),
        "message" => Box::new(message::Messages),
        "editor" => Box::new(editor::Editors::new()),
        "frame" => Box::new(frame::Frames),
        "log" => Box::new(log::Entries),
        planted::NAME => Box::new(planted::Planted),
        _ => return None,
    })
}
