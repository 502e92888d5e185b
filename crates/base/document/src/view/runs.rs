//! Divides a text into runs, in a way that depends only on its content.

use std::collections::BTreeMap;
use std::sync::Arc;

use yrs::branch::BranchPtr;
use yrs::types::text::YChange;
use yrs::{Any, Out, ReadTxn, Text, TextRef};

/// Adjacent characters with equal formats, or one embed.
pub struct Run {
    pub content: Content,
    pub formats: BTreeMap<Arc<str>, Any>,
}

pub enum Content {
    Characters(String),
    Embed(Out),
}

/// Returns the runs of a text. yrs also ends a run at a format that changes nothing, which concurrent edits leave.
pub fn of(text: BranchPtr, txn: &impl ReadTxn) -> Vec<Run> {
    let mut runs: Vec<Run> = Vec::new();
    for piece in TextRef::from(text).diff(txn, YChange::identity) {
        let formats = piece.attributes.into_iter().flat_map(|formats| *formats).collect();
        let Out::Any(Any::String(characters)) = piece.insert else {
            runs.push(Run { content: Content::Embed(piece.insert), formats });
            continue;
        };
        match runs.last_mut() {
            Some(Run { content: Content::Characters(before), formats: same }) if *same == formats => {
                before.push_str(&characters);
            }
            _ => runs.push(Run { content: Content::Characters(characters.to_string()), formats }),
        }
    }
    runs
}
