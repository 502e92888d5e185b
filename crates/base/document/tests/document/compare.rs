//! Tests `compare`, which lists the differences between two states of a document. Applying the differences to the old
//! state must give the new state. Unchanged content must not be listed.

use bytes::Bytes;
use conclave_document::compare::{Comparison, TextChange};
use conclave_document::{Replica, Resident, State, compare, to_json};
use conclave_types::YjsClient;
use serde_json::{Value, json};

use crate::author::{GcMode, session};

fn differences(from: &[Bytes], to: &[Bytes]) -> Comparison {
    compare(State { base: None, tail: from }, State { base: None, tail: to }).unwrap()
}

fn change(at: u32, deleted: &str, inserted: &str) -> TextChange {
    TextChange { at, deleted: deleted.to_owned(), inserted: inserted.to_owned() }
}

/// Returns the JSON of the document that `updates` build, without its empty root types.
fn held(updates: &[Bytes]) -> Value {
    let mut json = to_json(None, updates).unwrap();
    let is_nothing = |value: &Value| ["\"\"", "[]", "{}"].contains(&value.to_string().as_str());
    json.as_object_mut().unwrap().retain(|_, value| !is_nothing(value));
    json
}

/// Applies the differences in `comparison` to a document's JSON, as a client would. Applies the text changes at their
/// UTF-16 positions first, and then the JSON Patch.
pub fn follow(mut json: Value, comparison: &Comparison) -> Value {
    for (root, changes) in &comparison.texts {
        let mut text: Vec<u16> = json[root].as_str().unwrap_or_default().encode_utf16().collect();
        for TextChange { at, deleted, inserted } in changes {
            let end = *at as usize + deleted.encode_utf16().count();
            let removed: Vec<u16> = text.splice(*at as usize..end, inserted.encode_utf16()).collect();
            assert_eq!(&String::from_utf16(&removed).unwrap(), deleted);
        }
        match String::from_utf16(&text).unwrap() {
            text if text.is_empty() => drop(json.as_object_mut().unwrap().remove(root)),
            text => json[root] = text.into(),
        }
    }
    let patch: json_patch::Patch = serde_json::from_value(Value::from(comparison.patch.clone())).unwrap();
    json_patch::patch(&mut json, &patch).unwrap();
    json
}

#[test]
fn applying_the_reported_differences_to_the_old_document_gives_the_new_one() {
    for seed in 0..200 {
        let (server, _) = session(seed, GcMode::Collects, 60);
        let states = [&[][..], &server.log[..server.log.len() / 2], &server.log];
        for from in states {
            for to in states {
                let comparison = differences(from, to);
                let mut old = held(from);
                old["$tree"] = Resident::load(None, from, None).unwrap().json("/$tree").unwrap().unwrap();
                let mut new = follow(old, &comparison);
                new.as_object_mut().unwrap().remove("$tree");
                assert_eq!(new, held(to), "seed {seed}: {comparison:?}");
                assert!(from != to || comparison == Comparison::default());
            }
        }
    }
}

#[test]
fn text_changes_are_reported_with_their_positions() {
    let mut author = Replica::new(YjsClient(1));
    let mut log = vec![author.insert("text", 0, "One 🌍 for all.\nAnd more.").unwrap()];
    let from = log.clone();
    log.push(author.delete("text", 7, 3).unwrap());
    log.push(author.insert("text", 7, "4").unwrap());
    log.push(author.insert("text", 22, "!").unwrap());
    log.push(author.insert("title", 0, "New").unwrap());
    let Comparison { texts, patch } = differences(&from, &log);
    assert_eq!(patch, Vec::<Value>::new());
    let expected = [
        ("text".to_owned(), vec![change(7, "for", "4"), change(22, "", "!")]),
        ("title".to_owned(), vec![change(0, "", "New")]),
    ];
    assert_eq!(texts, expected);
    assert_eq!(differences(&log, &from).texts[1].1, [change(0, "New", "")]);
}

#[test]
fn change_inside_a_nested_value_gives_a_minimal_patch() {
    let document = |value: Value| {
        let patch = json!([{"op": "add", "path": "/board", "value": value}]).to_string();
        let change = conclave_document::Change::Patch(conclave_document::change::Patch::parse(&patch).unwrap());
        vec![crate::author::change(None, &[], YjsClient(1), &change).unwrap().unwrap()]
    };
    let from = document(json!({"cards": [{"t": "one"}, {"t": "two"}, {"t": "three"}], "a/b": 1}));
    let to = document(json!({"cards": [{"t": "zero"}, {"t": "one"}, {"t": "2"}, {"t": "three"}]}));
    let expected = [
        json!({"op": "remove", "path": "/board/a~1b"}),
        json!({"op": "replace", "path": "/board/cards/1/t", "value": "2"}),
        json!({"op": "add", "path": "/board/cards/0", "value": {"t": "zero"}}),
    ];
    assert_eq!(differences(&from, &to).patch, expected);
}
