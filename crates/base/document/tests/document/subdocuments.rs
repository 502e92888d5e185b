//! Tests that a document with subdocuments keeps their options, and does not leak, although they reference it.

use bytes::Bytes;
use conclave_document::tree::Snapshot;
use conclave_document::{Replica, State, admit, compact, diff, restore, to_json};
use conclave_types::{Clocks, YjsClient};
use yrs::{Array, Doc, ReadTxn, StateVector, Text, Transact, WriteTxn};

/// Returns the resident memory of this process in bytes.
fn resident() -> usize {
    let pages = std::fs::read_to_string("/proc/self/statm").expect("Linux");
    let resident = pages.split(' ').nth(1).and_then(|pages| pages.parse::<usize>().ok());
    resident.expect("a number") * 4_096
}

#[test]
fn a_document_that_holds_a_subdocument_is_freed() {
    let doc = Doc::new();
    {
        let mut txn = doc.transact_mut();
        txn.get_or_insert_text("text").insert(&mut txn, 0, &"x".repeat(1 << 20));
        txn.get_or_insert_array("docs").push_back(&mut txn, Doc::new());
    }
    let update = Bytes::from(doc.transact().encode_state_as_update_v1(&StateVector::default()));
    let clocks = Clocks::from([(YjsClient(doc.client_id().get()), (1 << 20) + 1)]);
    let tail = std::slice::from_ref(&update);
    let before = resident();
    for _ in 0..50 {
        to_json(None, tail).expect("shows");
        compact(None, tail, &clocks).expect("compacts");
        Replica::new(YjsClient(1)).apply(&update).expect("applies");
    }
    // Each of the 50 iterations loaded the document, with its 1 MiB of text, several times. A leak would add far more
    // than 40 MiB.
    assert!(resident() < before + (40 << 20), "{before} bytes became {}", resident());
}

#[test]
fn inserting_and_deleting_subdocuments_does_not_crash() {
    let doc = Doc::with_options(yrs::Options { skip_gc: true, ..Default::default() });
    let docs = doc.get_or_insert_array("docs");
    let mut tail = Vec::new();
    let mut replica = Replica::new(YjsClient(1));
    for step in 0..60 {
        let mut txn = doc.transact_mut();
        if step % 3 == 2 {
            docs.remove(&mut txn, 0);
        } else {
            docs.push_back(&mut txn, Doc::new());
        }
        tail.push(Bytes::from(txn.encode_update_v1()));
    }
    for update in &tail {
        admit(update).expect("admitted");
        replica.apply(update).expect("applies");
    }
    let base = compact(None, &tail, &replica.clocks()).expect("compacts");
    assert_eq!(to_json(Some(&base), &[]).expect("shows")["docs"].as_array().map(Vec::len), Some(20));
}

/// Client 1 inserts the subdocument `a` with `meta: "kept"` into the array `docs`, as Yjs encodes it.
const WITH_META: &[u8] = b"\x01\x01\x01\x00\x09\x01\x04docs\x01a\x76\x01\x04meta\x77\x04kept\x00";

#[test]
fn meta_of_a_subdocument_survives_compaction_a_diff_a_snapshot_and_a_restore() {
    let has_meta = |update: &[u8]| update.windows(13).any(|bytes| bytes == b"\x76\x01\x04meta\x77\x04kept");
    let tail = [Bytes::from_static(WITH_META), Bytes::from_static(b"\x00\x01\x01\x01\x00\x01")];
    let base = compact(None, &tail[..1], &Clocks::from([(YjsClient(1), 1)])).unwrap();
    assert_eq!(base, WITH_META);
    assert!(has_meta(&diff(&base, &Clocks::from([(YjsClient(2), 1)])).unwrap()));
    assert!(has_meta(&Snapshot::load(&tail[..1]).unwrap().state().unwrap()));
    let (present, past) = (State { base: None, tail: &tail }, State { base: Some(&base), tail: &[] });
    let restored = restore(present, past, YjsClient(2)).unwrap().unwrap();
    assert!(has_meta(&restored) && admit(&restored).is_ok());
}
