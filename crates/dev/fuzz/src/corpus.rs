//! Seed inputs for mutation: updates from real editors, and inputs that have crashed yrs before.
//!
//! Updates that insert and delete plain text come from a recorded editing session if `CONCLAVE_TRACES` names the folder
//! of recordings. Otherwise they come from a seeded generator. Rich documents come from yrs sessions recorded in
//! `corpus/sessions.txt`. They have nested types, XML, formats, embeds, subdocuments and four concurrent authors.

use std::fs::File;
use std::path::PathBuf;

use anyhow::{Context, Result, ensure};
use bytes::Bytes;
use conclave_document::{Edit, Replica};
use conclave_types::YjsClient;
use flate2::read::GzDecoder;
use serde_json::Value;

use crate::input::Input;
use crate::random::Random;

const SESSIONS: &str = include_str!("../corpus/sessions.txt");
/// Inputs that once caused a failure. Each line has the target name, the input in hex, and a description after `#`.
const REGRESSIONS: &str = include_str!("../corpus/regressions.txt");
/// File name of a recording of one author's edits. Every worker process loads the file, so the fuzzer uses the smallest
/// recording.
const TRACE: &str = "sveltecomponent.json.gz";
/// Number of editing transactions that the fuzzer takes from the recording in `TRACE`.
const TYPED: usize = 1_000;

/// Returns the regression inputs of a target.
pub fn regressions(target: &str) -> Vec<Input> {
    let lines = REGRESSIONS.lines().map(|line| line.split('#').next().unwrap_or_default());
    let inputs = lines.filter_map(|line| line.split_once(' ')).filter(|(of, _)| *of == target);
    inputs.map(|(_, hex)| Input::from_hex(hex.trim()).expect("hex")).collect()
}

/// Returns the recorded multi-author sessions, each as updates in the order a server received them.
pub fn sessions() -> Vec<Vec<Bytes>> {
    let sessions = SESSIONS.split("\n\n").filter(|session| !session.trim().is_empty());
    sessions.map(|session| session.lines().map(update_from_hex_line).collect()).collect()
}

fn update_from_hex_line(line: &str) -> Bytes {
    Input::from_hex(line).expect("hex").parts.swap_remove(0)
}

/// Returns the updates of a single typing author, starting from an empty document.
pub fn typed() -> Vec<Bytes> {
    match std::env::var_os("CONCLAVE_TRACES") {
        Some(folder) => recorded(PathBuf::from(folder).join(TRACE)).expect("a recorded trace"),
        None => generate_typing_updates(),
    }
}

fn recorded(path: PathBuf) -> Result<Vec<Bytes>> {
    let file = File::open(&path).with_context(|| path.display().to_string())?;
    let trace: Value = serde_json::from_reader(GzDecoder::new(file))?;
    let mut replica = Replica::new(YjsClient(3_141_592_653));
    let transactions = trace["txns"].as_array().context("no transactions")?;
    ensure!(!transactions.is_empty(), "no transactions");
    let edit = |transaction: &Value| {
        let edits: Vec<Edit> = transaction["patches"].as_array().into_iter().flatten().map(patch).collect();
        Ok(replica.edit("text", &edits)?)
    };
    transactions.iter().take(TYPED).map(edit).collect()
}

fn patch(patch: &Value) -> Edit {
    let number = |at: usize| patch[at].as_u64().and_then(|number| u32::try_from(number).ok()).unwrap_or_default();
    Edit { at: number(0), delete: number(1), insert: patch[2].as_str().unwrap_or_default().to_owned() }
}

/// Generates typing updates: mostly appends, with some edits at random positions and some deletions.
fn generate_typing_updates() -> Vec<Bytes> {
    const WORDS: [&str; 6] = ["a", "e", " ", "the ", "𝄞", "Größe"];
    let (mut random, mut replica) = (Random::new(0x5eed), Replica::new(YjsClient(2_718_281_828)));
    // Track each character's length in UTF-16 units, so that edits start and end on character boundaries. The replica
    // rejects an edit that splits a character.
    let mut units: Vec<u32> = Vec::new();
    let edit = |_| {
        let at = if random.true_once_in_n_times(4) { random.below(units.len() + 1) } else { units.len() };
        let delete = if random.true_once_in_n_times(4) { (units.len() - at).min(random.below(6)) } else { 0 };
        let insert = random.pick(&WORDS).to_owned();
        let before = units[..at].iter().sum();
        let deleted = units.splice(at..at + delete, insert.chars().map(|character| character.len_utf16() as u32)).sum();
        replica.edit("text", &[Edit { at: before, delete: deleted, insert }]).expect("an edit within the text")
    };
    (0..TYPED).map(edit).collect()
}

/// Merges all updates of an editing session into one update, as an editor would send it.
pub fn whole(session: &[Bytes]) -> Bytes {
    let mut replica = Replica::new(YjsClient(5));
    session.iter().for_each(|update| drop(replica.apply(update).expect("a valid session")));
    replica.diff(&Default::default()).expect("a readable document")
}

/// Returns updates that have crashed yrs or cost it excessive time or memory. tests/document/attacks.rs of
/// `conclave-document` checks the error that each must get.
pub fn hostile_updates() -> Vec<Bytes> {
    const HUGE: [u8; 5] = [0x80, 0x80, 0x80, 0x80, 0x08]; // 2^31
    const MOST: [u8; 5] = [0xff, 0xff, 0xff, 0xff, 0x07];
    let one_block = |info: u8, content: &[u8]| [&[1, 1, 1, 0, info, 1, 1, b't'], content, &[0]].concat();
    let nested = |depth: usize| one_block(8, &[vec![1], [117, 1].repeat(depth), vec![126]].concat());
    let updates = [
        // Updates that try to overflow the stack with deeply nested arrays, maps and JSON.
        nested(100_000),
        nested(64),
        one_block(8, &[vec![1], [118, 1, 1, b'k'].repeat(50_000), vec![126]].concat()),
        one_block(5, &[&[0x80, 0x80, 4][..], &[b'['; 65_536]].concat()),
        // Updates that try to exhaust memory: each declares a huge count or length, but omits the data.
        [&HUGE[..], &[1, 1, 0]].concat(),
        [&[1], &HUGE[..], &[1, 0, 0]].concat(),
        one_block(8, &HUGE),
        one_block(8, &[&[1, 117], &HUGE[..]].concat()),
        one_block(8, &[&[1, 118], &HUGE[..]].concat()),
        one_block(4, &HUGE),
        one_block(3, &HUGE),
        [&[0], &HUGE[..]].concat(),
        [&[0, 1, 1], &HUGE[..]].concat(),
        // Updates of a few bytes that declare about 2^31 elements, and one update that skips about 2^31 clock values.
        [&[1, 1, 1, 0, 0], &HUGE[..], &[0]].concat(),
        [&[1, 1, 1, 0, 0], &MOST[..], &[0]].concat(),
        one_block(1, &MOST),
        [&[1, 1, 1, 0, 10], &MOST[..], &[0]].concat(),
        [&[0, 1, 1, 1, 0], &MOST[..]].concat(),
        // Updates with impossible references: a missing parent, two Yjs clients that depend on each other, and an
        // element that is its own neighbour.
        vec![1, 1, 1, 0, 4, 0, 9, 9, 1, b'a', 0],
        [
            &[2, 2, 2, 0, 0x84, 1, 1, 1, b'x', 0x84, 2, 0, 1, b'y'][..],
            &[2, 1, 0, 4, 1, 1, b't', 1, b'a', 0x84, 2, 1, 1, b'b', 0],
        ]
        .concat(),
        vec![1, 1, 1, 0, 0x84, 1, 0, 1, b'a', 0],
        update_with_nested_arrays(0, 257),
        update_with_nested_arrays(0, 50_000),
    ];
    updates.into_iter().map(Bytes::from).collect()
}

/// Returns an update with `count` arrays, each nested in the previous one. The arrays have consecutive Yjs clocks,
/// starting at `from`.
pub fn update_with_nested_arrays(from: u64, count: u64) -> Vec<u8> {
    let mut update = vec![1];
    crate::mutate::put_number(&mut update, count);
    update.push(1);
    crate::mutate::put_number(&mut update, from);
    for clock in from..from + count {
        update.push(7);
        if clock == 0 {
            update.extend([1, 1, b't']);
        } else {
            update.extend([0, 1]);
            crate::mutate::put_number(&mut update, clock - 1);
        }
        update.push(0);
    }
    update.push(0);
    update
}

/// Returns `count` updates that each depend on an element which is never sent. yrs keeps such updates pending, and
/// takes quadratic time to merge them.
pub fn orphans(count: u64) -> Vec<Bytes> {
    let orphan = |clock: u64| {
        let mut update = vec![1, 1, 1];
        crate::mutate::put_number(&mut update, 2 * clock + 1);
        update.extend([4, 0, 9, 9, 1, b'a', 0]);
        Bytes::from(update)
    };
    (0..count).map(orphan).collect()
}
