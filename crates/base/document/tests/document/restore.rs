//! Tests that a restore brings back the earlier content and preserves concurrent edits.

use std::collections::BTreeMap;

use bytes::Bytes;
use conclave_document::{Replica, State, admit, compact, restore, split, to_json};
use conclave_types::YjsClient;
use conclave_types::limits::UPDATE_PART_BYTES;
use yrs::types::Attrs;
use yrs::types::text::YChange;
use yrs::{
    Any, GetString, Out, ReadTxn, Text, Transact, WriteTxn, Xml, XmlElementPrelim, XmlFragment, XmlOut, XmlTextPrelim,
};

use crate::author::{Author, GcMode, session};

const RESTORER: YjsClient = YjsClient(9);

/// Returns the document's JSON and text formatting as a string, for comparison.
fn reads(updates: &[Bytes]) -> String {
    let author = Author::new(1 << 40, GcMode::KeepsSubdocuments);
    updates.iter().for_each(|update| author.apply(update));
    let txn = author.doc.transact();
    let text = txn.get_text("text").map(|text| text.diff(&txn, YChange::identity)).unwrap_or_default();
    // Merge adjacent pieces of text with equal formatting. The comparison must not depend on where yrs has split the
    // text.
    let mut pieces: Vec<(String, String)> = Vec::new();
    for piece in text {
        let formats: BTreeMap<_, _> = piece.attributes.iter().flat_map(|attrs| attrs.iter()).collect();
        let (insert, formats) = (piece.insert.to_string(&txn), format!("{formats:?}"));
        match pieces.last_mut() {
            Some((before, same)) if *same == formats => before.push_str(&insert),
            _ => pieces.push((insert, formats)),
        }
    }
    let mut json = to_json(None, updates).unwrap();
    // Ignore empty root types. Yjs stores nothing for an empty root. Two equal documents may therefore differ in
    // whether their JSON lists that root, and in which type it has there.
    let is_nothing = |value: &serde_json::Value| ["\"\"", "[]", "{}"].contains(&value.to_string().as_str());
    json.as_object_mut().unwrap().retain(|_, value| !is_nothing(value));
    format!("{json} {pieces:?}")
}

fn whole(tail: &[Bytes]) -> State<'_> {
    State { base: None, tail }
}

#[test]
fn restore_after_random_edits_gives_the_earlier_content() {
    for seed in 0..60 {
        let gc_mode = if seed % 3 == 0 { GcMode::KeepsSubdocuments } else { GcMode::Collects };
        let (server, _) = session(seed, gc_mode, 60);
        let collected = compact(None, &server.log, &server.clocks).unwrap();
        for cut in [0, server.log.len() / 3, server.log.len() - 5, server.log.len()] {
            let past = &server.log[..cut];
            for present in [whole(&server.log), State { base: Some(&collected), tail: &[] }] {
                let update = restore(present, whole(past), RESTORER).unwrap_or_else(|error| panic!("{seed}: {error}"));
                let mut restored = server.log.clone();
                if let Some(update) = update {
                    admit(&update).unwrap_or_else(|error| panic!("{seed}: {error}"));
                    restored.push(update);
                }
                assert_eq!(reads(&restored), reads(past), "seed {seed}, {cut} of {}", server.log.len());
                assert_eq!(restore(whole(&restored), whole(past), YjsClient(8)), Ok(None), "seed {seed}, {cut}: again");
            }
        }
    }
}

#[test]
fn restore_and_concurrent_edits_converge_in_either_order() {
    for seed in 0..100 {
        let (server, authors) = session(seed, GcMode::Collects, 40);
        let update = restore(whole(&server.log), whole(&server.log[..20]), RESTORER).unwrap();
        let mut random = crate::author::Random::new(seed);
        let edits: Vec<Bytes> = authors.iter().map(|author| author.edit(&mut random)).collect();
        let all: Vec<Bytes> = update.into_iter().chain(edits).collect();
        let read = |order: Vec<Bytes>| reads(&[server.log.clone(), order].concat());
        assert_eq!(read(all.clone()), read(all.into_iter().rev().collect()), "seed {seed}");
    }
}

#[test]
fn restore_does_not_touch_unchanged_text() {
    let mut author = Replica::new(YjsClient(1));
    let paragraphs: String = (0..200).map(|number| format!("This is paragraph {number} of a text.\n")).collect();
    let mut log = vec![author.insert("text", 0, &paragraphs).unwrap()];
    let past = log.clone();
    log.push(author.delete("text", 8, 9).unwrap());
    log.push(author.insert("text", 100, "new words ").unwrap());
    let update = restore(whole(&log), whole(&past), RESTORER).unwrap().unwrap();
    assert!(update.len() < 60, "{} bytes", update.len());
    // Text typed concurrently at the end must survive the restore.
    let end = author.text("text").len() as u32;
    log.push(author.insert("text", end, "And I go on.").unwrap());
    log.push(update);
    assert_eq!(to_json(None, &log).unwrap()["text"], format!("{paragraphs}And I go on."));
}

/// An editor's undo refers to characters by their Yjs ids. A restore must therefore keep the ids of unchanged
/// characters, even inside a word that has changed.
#[test]
fn restore_keeps_the_ids_of_unchanged_characters() {
    let mut ada = Replica::new(YjsClient(1));
    let mut log = vec![ada.insert("text", 0, "ab").unwrap(), ada.insert("text", 2, "c🌍").unwrap()];
    let past = log.clone();
    log.push(ada.delete("text", 0, 2).unwrap());
    log.push(ada.insert("text", 3, "ef").unwrap());
    let update = restore(whole(&log), whole(&past), RESTORER).unwrap().unwrap();
    assert_eq!(to_json(None, &[log.clone(), vec![update.clone()]].concat()).unwrap()["text"], "abc🌍");
    // Ada deletes "c🌍" before she receives the update that restores the old version. Her deletion takes effect only if
    // that update kept the Yjs ids of these characters.
    log.push(ada.delete("text", 0, 3).unwrap());
    log.push(update);
    assert_eq!(to_json(None, &log).unwrap()["text"], "ab");
}

/// Uses a heading as ProseMirror stores it. Its level attribute must remain a number.
#[test]
fn restore_preserves_xml_attributes_and_formatting() {
    let author = Author::new(1, GcMode::Collects);
    let heading = {
        let mut txn = author.doc.transact_mut();
        let page = txn.get_or_insert_xml_fragment("prosemirror");
        let heading = page.push_back(&mut txn, XmlElementPrelim::empty("heading"));
        heading.insert_attribute(&mut txn, "level", Any::from(2_i64));
        let text = heading.push_back(&mut txn, XmlTextPrelim::new("Plans for tomorrow"));
        text.format(&mut txn, 0, 5, Attrs::from([("strong".into(), Any::Bool(true))]));
        Bytes::from(txn.encode_update_v1())
    };
    let deleted = {
        let mut txn = author.doc.transact_mut();
        let page = txn.get_or_insert_xml_fragment("prosemirror");
        page.remove_range(&mut txn, 0, 1);
        page.push_back(&mut txn, XmlElementPrelim::empty("paragraph"));
        Bytes::from(txn.encode_update_v1())
    };
    let (log, past) = ([heading.clone(), deleted], [heading]);
    author.apply(&restore(whole(&log), whole(&past), RESTORER).unwrap().unwrap());
    let txn = author.doc.transact();
    let page = txn.get_xml_fragment("prosemirror").unwrap();
    let Some(XmlOut::Element(heading)) = page.get(&txn, 0) else { panic!("no heading") };
    assert_eq!(page.len(&txn), 1);
    assert_eq!(heading.get_attribute(&txn, "level"), Some(Out::Any(Any::from(2_i64))));
    assert_eq!(page.get_string(&txn), r#"<heading level="2"><strong>Plans</strong> for tomorrow</heading>"#);
}

#[test]
fn large_restore_can_be_split_into_valid_updates() {
    let mut author = Replica::new(YjsClient(1));
    let line = "All work and no play makes Jack a dull boy. ";
    let mut log: Vec<Bytes> =
        (0..5).map(|_| author.insert("text", 0, &line.repeat(300_000 / line.len())).unwrap()).collect();
    let past = log.clone();
    let end = author.text("text").len() as u32;
    log.push(author.delete("text", 0, end).unwrap());
    let update = restore(whole(&log), whole(&past), RESTORER).unwrap().unwrap();
    assert!(update.len() > 2 * UPDATE_PART_BYTES);
    for part in split(&update, UPDATE_PART_BYTES).unwrap() {
        admit(&part).unwrap();
        log.push(part);
    }
    assert_eq!(to_json(None, &log), to_json(None, &past));
}
