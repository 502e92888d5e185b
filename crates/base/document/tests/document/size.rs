//! Compares the size of a compacted document with the size that yrs itself produces.

use std::fs::File;
use std::io::BufReader;
use std::path::Path;

use bytes::Bytes;
use conclave_document::{compact, validate};
use conclave_types::Clocks;
use flate2::read::GzDecoder;
use serde_json::Value;
use yrs::{Text, Transact};

use crate::author::{Author, GcMode, session};

/// Number of updates that the test merges into the document's previous snapshot in each compaction.
const TAIL: usize = 16 << 10;
/// Number of recorded edits to replay. Typing them takes quadratic time, because yrs searches for each position.
const RECORDED_EDITS: usize = 4 * TAIL;

/// Returns the updates of an editing session, and one of its authors. If `CONCLAVE_TRACES` is set, the session is a
/// recorded trace of a single author. Otherwise it consists of random edits by four authors.
fn written() -> (Vec<Bytes>, Author) {
    match std::env::var_os("CONCLAVE_TRACES") {
        Some(folder) => recorded(&Path::new(&folder).join("automerge-paper.json.gz")),
        None => {
            let (server, mut authors) = session(7, GcMode::Collects, 2_000);
            (server.log, authors.swap_remove(0))
        }
    }
}

fn recorded(path: &Path) -> (Vec<Bytes>, Author) {
    let file = File::open(path).expect("a recorded paper");
    let trace: Value = serde_json::from_reader(BufReader::new(GzDecoder::new(file))).expect("JSON");
    let author = Author::new(3_141_592_653, GcMode::Collects);
    let text = author.doc.get_or_insert_text("text");
    let type_in = |transaction: &Value| {
        let mut txn = author.doc.transact_mut();
        for patch in transaction["patches"].as_array().expect("patches") {
            let number = |at: usize| patch[at].as_u64().expect("a number") as u32;
            text.remove_range(&mut txn, number(0), number(1));
            text.insert(&mut txn, number(0), patch[2].as_str().expect("a text"));
        }
        Bytes::from(txn.encode_update_v1())
    };
    let log = trace["txns"].as_array().expect("transactions").iter().take(RECORDED_EDITS).map(type_in).collect();
    (log, author)
}

#[test]
fn compacted_document_is_at_most_20_percent_larger_than_in_yrs() {
    let (log, author) = written();
    let (mut base, mut clocks) = (None, Clocks::new());
    for tail in log.chunks(TAIL) {
        tail.iter().for_each(|update| validate(update).expect("valid").raise(&mut clocks));
        base = Some(compact(base.as_deref(), tail, &clocks).expect("compacts"));
    }
    let (kept, encoded) = (base.map_or(0, |base| base.len()), author.encode().len());
    eprintln!("{} updates: {kept} bytes compacted, {encoded} encoded by yrs", log.len());
    assert!(10 * kept <= 12 * encoded, "{kept} bytes, over 1.2 times {encoded}");
}
