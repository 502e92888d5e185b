//! Loads editing traces: recordings of what real people typed, edit by edit.
//!
//! The environment variable `CONCLAVE_TRACES` names the folder of the traces. If the variable is not set, this module
//! prints a notice and generates traces from a seed. The tests check the same properties on recorded and generated
//! traces.

use std::env;
use std::fs::File;
use std::io::Read;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};
use flate2::read::GzDecoder;
use serde::{Deserialize, Serialize};

use crate::scale::small_or_full;

/// Maximum length of a recorded trace of one author in the small form. A test that kills a leader halfway needs the
/// second half to last until the kill has happened.
const SMALL_FORM_EDITS: usize = 80_000;

/// One edit: a position, the number of characters to delete there, and the text to insert. Positions count characters;
/// traces are ASCII.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Patch(pub usize, pub usize, pub String);

#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
pub struct Transaction {
    pub patches: Vec<Patch>,
}

/// A recording of one author's edits. Applying the edits in order to an empty text gives the text `end`.
#[derive(Debug, Clone, Deserialize)]
pub struct Trace {
    #[serde(rename = "endContent")]
    pub end: String,
    #[serde(rename = "txns")]
    pub transactions: Vec<Transaction>,
}

/// A trace of several authors who typed at the same time.
#[derive(Debug, Clone)]
pub struct ConcurrentEditingTrace {
    pub end: String,
    /// The edits of each author, in the author's order.
    pub authors: Vec<Vec<ConcurrentEdit>>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ConcurrentEdit {
    /// For each author, the number of that author's edits that were in the text when this edit was made. The positions
    /// in `patches` refer to the text that contains exactly those edits.
    pub after: Vec<usize>,
    pub patches: Vec<Patch>,
}

/// File format of a recording in which several authors type at the same time. The edits form a graph: each edit lists
/// its parent edits.
#[derive(Deserialize)]
struct Recorded {
    #[serde(rename = "endContent")]
    end: String,
    #[serde(rename = "numAgents")]
    authors: usize,
    #[serde(rename = "txns")]
    transactions: Vec<RecordedEdit>,
}

#[derive(Deserialize)]
struct RecordedEdit {
    parents: Vec<usize>,
    agent: usize,
    patches: Vec<Patch>,
}

/// Loads the recorded editing trace `name`, which has several authors. If `CONCLAVE_TRACES` is not set, instead
/// generates a trace of `stand_in_edits` edits, in which two authors take turns.
pub fn load_concurrent_trace(name: &str, stand_in_edits: usize) -> Result<ConcurrentEditingTrace> {
    let Some(path) = trace_file_path(name) else {
        eprintln!("CONCLAVE_TRACES is not set: two generated authors who take turns stand in for {name}");
        return Ok(split_between_two_authors(generate(0x5eed, stand_in_edits)));
    };
    let recorded: Recorded = serde_json::from_str(&read(&path)?)?;
    ensure!(recorded.end.is_ascii(), "positions count characters; this test takes ASCII traces only");
    let mut authors: Vec<Vec<ConcurrentEdit>> = vec![Vec::new(); recorded.authors];
    // `behind[edit][author]` is the number of edits by `author` that causally precede `edit`, counting `edit` itself.
    let mut behind: Vec<Vec<usize>> = Vec::with_capacity(recorded.transactions.len());
    for RecordedEdit { parents, agent, patches } in recorded.transactions {
        let mut after = vec![0; authors.len()];
        for parent in parents {
            let parent = behind.get(parent).context("an edit follows a later one")?;
            after.iter_mut().zip(parent).for_each(|(seen, more)| *seen = (*seen).max(*more));
        }
        ensure!(after[agent] == authors[agent].len(), "an author did not see an own edit");
        authors[agent].push(ConcurrentEdit { after: after.clone(), patches });
        after[agent] += 1;
        behind.push(after);
    }
    Ok(ConcurrentEditingTrace { end: recorded.end, authors })
}

/// Turns an editing trace of one author into a trace of two authors, who take turns making several edits each.
fn split_between_two_authors(trace: Trace) -> ConcurrentEditingTrace {
    const TURN: usize = 20;
    let mut authors = vec![Vec::new(), Vec::new()];
    for (index, transaction) in trace.transactions.into_iter().enumerate() {
        let after = authors.iter().map(Vec::len).collect();
        authors[index / TURN % 2].push(ConcurrentEdit { after, patches: transaction.patches });
    }
    ConcurrentEditingTrace { end: trace.end, authors }
}

/// Loads the trace `name` for a test. In the small form, a long recorded trace is cut short.
pub fn load(name: &str, stand_in_edits: usize) -> Result<Trace> {
    load_at_most(name, stand_in_edits, small_or_full(SMALL_FORM_EDITS, usize::MAX))
}

/// Loads the first `limit` edits of the trace `name`. If `CONCLAVE_TRACES` is not set, generates a trace with
/// `stand_in_edits` edits instead.
pub fn load_at_most(name: &str, stand_in_edits: usize, limit: usize) -> Result<Trace> {
    let Some(path) = trace_file_path(name) else {
        eprintln!("CONCLAVE_TRACES is not set: a generated trace of {stand_in_edits} edits stands in for {name}");
        return Ok(generate(0x5eed, stand_in_edits));
    };
    let mut trace: Trace = serde_json::from_str(&read(&path)?)?;
    ensure!(trace.end.is_ascii(), "positions count characters; this test takes ASCII traces only");
    if trace.transactions.len() > limit {
        trace.transactions.truncate(limit);
        let mut text = Text::default();
        for patch in trace.transactions.iter().flat_map(|transaction| &transaction.patches) {
            text.apply(patch)?;
        }
        text.as_str().clone_into(&mut trace.end);
    }
    Ok(trace)
}

fn trace_file_path(name: &str) -> Option<PathBuf> {
    env::var_os("CONCLAVE_TRACES").map(|folder| PathBuf::from(folder).join(format!("{name}.json.gz")))
}

fn read(path: &Path) -> Result<String> {
    let file = File::open(path).with_context(|| format!("trace {}", path.display()))?;
    let mut json = String::new();
    GzDecoder::new(file).read_to_string(&mut json)?;
    Ok(json)
}

impl From<Trace> for ConcurrentEditingTrace {
    /// Converts a sequential trace to a concurrent trace with one author.
    fn from(trace: Trace) -> Self {
        let edits = trace.transactions.into_iter().enumerate();
        let edits =
            edits.map(|(index, transaction)| ConcurrentEdit { after: vec![index], patches: transaction.patches });
        ConcurrentEditingTrace { end: trace.end, authors: vec![edits.collect()] }
    }
}

/// A text that edits are applied to.
#[derive(Debug, Default)]
pub struct Text(Vec<u8>);

impl Text {
    pub fn apply(&mut self, patch: &Patch) -> Result<()> {
        let Patch(position, deleted, inserted) = patch;
        ensure!(position + deleted <= self.0.len(), "an edit reaches past the end: edits are lost or out of order");
        self.0.splice(*position..position + deleted, inserted.bytes());
        Ok(())
    }

    pub fn as_str(&self) -> &str {
        std::str::from_utf8(&self.0).unwrap_or("not UTF-8")
    }
}

/// Generates a trace of mostly inserts and some deletes from a seed (xorshift).
fn generate(mut seed: u64, edits: usize) -> Trace {
    let mut random = move |below: usize| {
        seed ^= seed << 13;
        seed ^= seed >> 7;
        seed ^= seed << 17;
        (seed % below.max(1) as u64) as usize
    };
    let mut text = Text::default();
    let mut transactions = Vec::with_capacity(edits);
    for _ in 0..edits {
        let length = text.0.len();
        let patch = match random(10) {
            0 if length > 8 => Patch(random(length - 4), 1 + random(3), String::new()),
            _ => Patch(random(length + 1), 0, char::from(b'a' + random(26) as u8).to_string()),
        };
        text.apply(&patch).expect("generated edits fit the text");
        transactions.push(Transaction { patches: vec![patch] });
    }
    Trace { end: text.as_str().to_owned(), transactions }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn replaying_a_generated_trace_gives_its_final_text() {
        let trace = generate(7, 2_000);
        let mut text = Text::default();
        for patch in trace.transactions.iter().flat_map(|transaction| &transaction.patches) {
            text.apply(patch).expect("applies");
        }
        assert_eq!(text.as_str(), trace.end);
    }

    #[test]
    fn replay_without_the_first_edit_fails_or_gives_another_text() {
        let trace = generate(7, 2_000);
        let mut text = Text::default();
        let mut failed = false;
        for patch in trace.transactions.iter().skip(1).flat_map(|transaction| &transaction.patches) {
            failed |= text.apply(patch).is_err();
        }
        assert!(failed || text.as_str() != trace.end);
    }
}
