//! Tests text edits and JSON patches: their results, the size of their updates, and their errors.

use bytes::Bytes;
use conclave_document::change::{MAX_PATCH_OPERATIONS, Patch, TextEdit};
use conclave_document::{Change, ChangeError, Replica, admit, to_json};
use conclave_types::YjsClient;
use conclave_types::limits::MAX_UPDATE_BYTES;
use proptest::prelude::*;
use serde_json::{Value, json};
use yrs::{Any, Doc, GetString, Map, ReadTxn, StateVector, Text, TextPrelim, Transact, WriteTxn};

use crate::author::change;

/// A test document that is changed by text edits and JSON patches.
#[derive(Default)]
struct TestDocument {
    updates: Vec<Bytes>,
}

impl TestDocument {
    fn change(&mut self, what: &Change) -> Result<Option<Bytes>, ChangeError> {
        // Reuse one Yjs client id for all changes, as a shard leader does.
        let update = change(None, &self.updates, YjsClient(7), what)?;
        if let Some(update) = &update {
            admit(update).expect("what was made here is admitted");
            self.updates.push(update.clone());
        }
        Ok(update)
    }

    fn edit(&mut self, edits: &[TextEdit]) -> Result<Option<Bytes>, ChangeError> {
        self.change(&Change::Text { root: "text".to_owned(), edits: edits.to_vec() })
    }

    fn patch(&mut self, patch: &Value) -> Result<Option<Bytes>, ChangeError> {
        self.change(&Change::Patch(Patch::parse(&patch.to_string())?))
    }

    fn json(&self) -> Value {
        to_json(None, &self.updates).unwrap()
    }

    fn refused(&mut self, patch: &Value) -> String {
        let before = self.json();
        let error = self.patch(patch).unwrap_err().to_string();
        assert_eq!(self.json(), before, "all or nothing");
        error
    }
}

fn insert(at: impl Into<Option<u32>>, text: &str) -> TextEdit {
    TextEdit { at: at.into(), delete: 0, insert: text.to_owned() }
}

#[test]
fn text_edit_positions_are_counted_in_utf16_units() {
    let mut document = TestDocument::default();
    document.edit(&[insert(None, "héllo"), insert(None, " 🌍"), insert(0, ">")]).unwrap();
    assert_eq!(document.json(), json!({"text": ">héllo 🌍"}));
    document.edit(&[TextEdit { at: Some(7), delete: 2, insert: "world".to_owned() }]).unwrap();
    assert_eq!(document.json(), json!({"text": ">héllo world"}));
    assert_eq!(document.edit(&[insert(3, "")]), Ok(None), "nothing changes, nothing is pushed");
}

#[test]
fn error_for_an_invalid_text_edit_names_the_index_of_that_edit() {
    let mut document = TestDocument::default();
    document.edit(&[insert(None, "a🌍b")]).unwrap();
    let error = |document: &mut TestDocument, edit| document.edit(&[insert(0, "x"), edit]).unwrap_err().to_string();
    assert_eq!(error(&mut document, insert(9, "x")), "edits[1].position: is 9, the text has 5 units");
    let beyond = TextEdit { at: Some(3), delete: 3, insert: String::new() };
    assert_eq!(error(&mut document, beyond), "edits[1].delete: reaches beyond the text's 5 units");
    assert_eq!(error(&mut document, insert(3, "x")), "edits[1].position: lies between the two units of one character");
    let other = Change::Text { root: "map".to_owned(), edits: vec![insert(None, "x")] };
    document.patch(&json!([{"op": "add", "path": "/map", "value": {"a": 1}}])).unwrap();
    assert_eq!(document.change(&other).unwrap_err().to_string(), "root: holds something other than text");
    assert_eq!(document.json(), json!({"text": "a🌍b", "map": {"a": 1}}));
}

/// Returns a document whose text is `a`, an embedded picture, and `🌍b`. In UTF-16 units, `a` is at position 0, the
/// picture at 1, 🌍 at 2 and 3, and `b` at 4.
fn text_with_picture() -> TestDocument {
    let doc = Doc::new();
    {
        let mut txn = doc.transact_mut();
        let text = txn.get_or_insert_text("text");
        text.insert(&mut txn, 0, "a🌍b");
        text.insert_embed(&mut txn, 1, Any::from_json(r#"{"image":"cat.png"}"#).unwrap());
    }
    let update = doc.transact().encode_state_as_update_v1(&StateVector::default());
    TestDocument { updates: vec![update.into()] }
}

/// Returns the document's text with `#` for each embed.
fn pieces(document: &TestDocument) -> String {
    let doc = Doc::new();
    let mut txn = doc.transact_mut();
    for update in &document.updates {
        txn.apply_update(yrs::updates::decoder::Decode::decode_v1(update).unwrap()).unwrap();
    }
    let text = txn.get_or_insert_text("text");
    let pieces = text.diff(&txn, yrs::types::text::YChange::identity).into_iter().map(|piece| match piece.insert {
        yrs::Out::Any(Any::String(text)) => text.to_string(),
        _ => "#".to_owned(),
    });
    let pieces = pieces.collect::<String>();
    assert_eq!(pieces.replace('#', ""), text.get_string(&txn));
    pieces
}

#[test]
fn edit_inside_a_surrogate_pair_is_rejected_even_after_an_embed() {
    let mut document = text_with_picture();
    let edit = |at: u32, delete: u32| TextEdit { at: Some(at), delete, insert: String::new() };
    let mut error = |edit| document.edit(&[edit]).unwrap_err().to_string();
    assert_eq!(error(insert(3, "x")), "edits[0].position: lies between the two units of one character");
    assert_eq!(error(edit(3, 1)), "edits[0].position: lies between the two units of one character");
    assert_eq!(error(edit(1, 2)), "edits[0].delete: ends between the two units of one character");
    assert_eq!(error(insert(6, "x")), "edits[0].position: is 6, the text has 5 units");
    // Each edit's position refers to the text after the previous edits.
    document.edit(&[insert(1, "🎈"), insert(4, "x"), edit(5, 2)]).unwrap();
    assert_eq!(pieces(&document), "a🎈#xb");
    let error = document.edit(&[insert(0, "🌍"), insert(1, "x")]).unwrap_err().to_string();
    assert_eq!(error, "edits[1].position: lies between the two units of one character");
}

#[test]
fn text_that_contains_only_an_embed_is_still_editable_as_text() {
    let mut document = text_with_picture();
    document.edit(&[TextEdit { at: Some(2), delete: 3, insert: String::new() }]).unwrap();
    document.edit(&[TextEdit { at: Some(0), delete: 1, insert: String::new() }]).unwrap();
    assert_eq!((document.json(), pieces(&document)), (json!({"text": ""}), "#".to_owned()));
    document.edit(&[insert(None, "!")]).unwrap();
    assert_eq!((document.json(), pieces(&document)), (json!({"text": "!"}), "#!".to_owned()));
}

#[test]
fn text_patch_keeps_embeds_outside_the_changed_range() {
    let replaced = |wanted: &str| {
        let mut document = text_with_picture();
        document.patch(&json!([{"op": "replace", "path": "/text", "value": wanted}])).unwrap();
        assert_eq!(document.json()["text"], wanted);
        pieces(&document)
    };
    assert_eq!(replaced("a🌍b"), "a#🌍b");
    assert_eq!(replaced("a🌍bc"), "a#🌍bc");
    assert_eq!(replaced("A🌍b"), "A#🌍b");
    assert_eq!(replaced("a🎈b"), "a#🎈b");
    assert_eq!(replaced("-"), "-");
    assert_eq!(text_with_picture().patch(&json!([{"op": "replace", "path": "/text", "value": "a🌍b"}])), Ok(None));
}

#[test]
fn replica_rejects_edits_that_split_a_surrogate_pair() {
    let mut one = Replica::new(YjsClient(1));
    let mut two = Replica::new(YjsClient(2));
    let typed = one.insert("text", 0, "a🌍b").unwrap();
    two.apply(&typed).unwrap();
    for replica in [&mut one, &mut two] {
        let refused = |error| matches!(error, Err(conclave_document::ReplicaError::SplitsCharacter { .. }));
        assert!(refused(replica.insert("text", 2, "x")));
        assert!(refused(replica.delete("text", 0, 2)));
        assert!(refused(replica.delete("text", 2, 1)));
        assert_eq!(replica.text("text"), "a🌍b", "nothing was edited");
        replica.delete("text", 1, 2).unwrap();
        assert_eq!(replica.text("text"), "ab");
    }
}

#[test]
fn patch_on_a_new_document_infers_the_root_type_from_the_path() {
    let made = |patch: Value| {
        let mut document = TestDocument::default();
        document.patch(&patch).unwrap();
        document.json()
    };
    let add = |path: &str, value: Value| json!({"op": "add", "path": path, "value": value});
    assert_eq!(made(json!([add("/board/title", json!("plan"))])), json!({"board": {"title": "plan"}}));
    assert_eq!(made(json!([add("/list/-", json!(1)), add("/list/0", json!(0))])), json!({"list": [0, 1]}));
    assert_eq!(made(json!([add("/list/0", json!(1))])), json!({"list": [1]}));
    assert_eq!(made(json!([add("/users/42", json!("ann"))])), json!({"users": {"42": "ann"}}));
    assert_eq!(made(json!([add("/users", json!({})), add("/users/0", json!("ann"))])), json!({"users": {"0": "ann"}}));
    assert_eq!(
        made(json!([add("/b", json!({})), add("/b/c", json!([])), add("/b/c/-", json!({}))])),
        json!({"b": {"c": [{}]}})
    );
}

/// Each step is a separate JSON patch. The first step adds `/board` as `{}`, and Yjs stores nothing for an empty root
/// type. The later steps must still be able to use `/board`.
#[test]
fn later_patches_can_fill_empty_maps_and_arrays_that_earlier_patches_added() {
    let mut document = TestDocument::default();
    let mut step = |op: &str, path: &str, value: Value| {
        document.patch(&json!([{"op": op, "path": path, "value": value}])).unwrap();
        document.json()
    };
    assert_eq!(step("add", "/board", json!({})), json!({}));
    assert_eq!(step("test", "/board", json!({})), json!({}));
    assert_eq!(step("add", "/board/lists", json!([])), json!({"board": {"lists": []}}));
    assert_eq!(step("add", "/board/lists/-", json!({})), json!({"board": {"lists": [{}]}}));
    assert_eq!(step("add", "/board/lists/0/name", json!("todo")), json!({"board": {"lists": [{"name": "todo"}]}}));
    step("add", "/log", json!([]));
    assert_eq!(step("add", "/log/-", json!(1))["log"], json!([1]));
}

#[test]
fn root_map_or_array_keeps_its_type_after_its_last_entry_is_removed() {
    let mut document = TestDocument::default();
    document
        .patch(&json!([
            {"op": "add", "path": "/users", "value": {"42": "ann"}},
            {"op": "add", "path": "/list", "value": [1]},
        ]))
        .unwrap();
    document.patch(&json!([{"op": "remove", "path": "/users/42"}, {"op": "remove", "path": "/list/0"}])).unwrap();
    assert_eq!(document.json(), json!({"users": {}, "list": []}));
    let error = document.refused(&json!([{"op": "add", "path": "/list/3", "value": 1}]));
    assert_eq!(error, "operations[0].path: is index 3, beyond the array's 0 elements");
    document.patch(&json!([{"op": "add", "path": "/users/0", "value": "bob"}])).unwrap();
    assert_eq!(document.json(), json!({"users": {"0": "bob"}, "list": []}));
}

#[test]
fn patch_operations_follow_rfc_6902() {
    let mut document = TestDocument::default();
    document
        .patch(&json!([
            {"op": "add", "path": "/board", "value": {"title": "plan", "cards": [{"n": 1}, {"n": 2.5}], "a/b": null}},
            {"op": "add", "path": "/board/cards/-", "value": {"n": 3}},
            {"op": "add", "path": "/board/cards/0", "value": "first"},
            {"op": "replace", "path": "/board/a~1b", "value": true},
            {"op": "test", "path": "/board/cards/1", "value": {"n": 1.0}},
            {"op": "move", "from": "/board/cards/3", "path": "/board/cards/1"},
            {"op": "copy", "from": "/board/title", "path": "/board/name"},
            {"op": "remove", "path": "/board/title"},
            {"op": "add", "path": "/notes", "value": "hello"},
            {"op": "add", "path": "/list", "value": [1, 2]},
        ]))
        .unwrap();
    let expected = json!({
        "board": {"cards": ["first", {"n": 3}, {"n": 1}, {"n": 2.5}], "a/b": true, "name": "plan"},
        "notes": "hello",
        "list": [1, 2],
    });
    assert_eq!(document.json(), expected);
    document.patch(&json!([{"op": "remove", "path": "/list"}, {"op": "add", "path": "/list/0", "value": 9}])).unwrap();
    assert_eq!(document.json()["list"], json!([9]), "an empty root type is added to as it is named");
}

#[test]
fn replace_patch_produces_a_minimal_update() {
    let mut document = TestDocument::default();
    document.patch(&json!([{"op": "add", "path": "/text", "value": "the quick brown fox"}])).unwrap();
    document
        .patch(&json!([{"op": "add", "path": "/board", "value": {"cards": [{"t": "one"}, {"t": "two"}], "n": 1}}]))
        .unwrap();
    // Another client concurrently types at the end.
    let mut other = Replica::new(YjsClient(9));
    document.updates.iter().for_each(|update| drop(other.apply(update).unwrap()));
    let typed = other.insert("text", 19, "!").unwrap();
    let update =
        document.patch(&json!([{"op": "replace", "path": "/text", "value": "the slow brown fox"}])).unwrap().unwrap();
    assert!(update.len() < 30, "{} bytes", update.len());
    document.updates.push(typed);
    assert_eq!(document.json()["text"], "the slow brown fox!");
    let board = json!({"cards": [{"t": "one"}, {"t": "three"}], "n": 1});
    let update = document.patch(&json!([{"op": "replace", "path": "/board", "value": board}])).unwrap().unwrap();
    assert!(update.len() < 40, "{} bytes", update.len());
    assert_eq!(document.json()["board"], board);
    assert_eq!(document.patch(&json!([{"op": "replace", "path": "/board", "value": board}])), Ok(None));
}

#[test]
fn invalid_patch_error_names_the_field_and_the_rule() {
    let mut document = TestDocument::default();
    document.patch(&json!([{"op": "add", "path": "/m", "value": {"a": [1], "s": "x"}}])).unwrap();
    let cases = [
        (
            json!([{"op": "add", "path": "", "value": {}}]),
            "operations[0].path: names the whole document; name a root type, as in /text",
        ),
        (json!([{"op": "add", "path": "m", "value": 1}]), "operations[0].path: is no JSON pointer: it begins with /"),
        (json!([{"op": "remove", "path": "/m/b"}]), "operations[0].path: names nothing that is there"),
        (json!([{"op": "replace", "path": "/m/a/1", "value": 1}]), "operations[0].path: names nothing that is there"),
        (
            json!([{"op": "add", "path": "/m/a/3", "value": 1}]),
            "operations[0].path: is index 3, beyond the array's 1 elements",
        ),
        (
            json!([{"op": "add", "path": "/m/a/01", "value": 1}]),
            "operations[0].path: must end in an index, or - for the end, inside an array",
        ),
        (
            json!([{"op": "add", "path": "/m/s/x", "value": 1}]),
            "operations[0].path: leads into something that is neither object nor array",
        ),
        (json!([{"op": "move", "from": "/m/a", "path": "/m/a/0"}]), "operations[0].path: lies inside of what is moved"),
        (
            json!([{"op": "add", "path": "/n", "value": 1}]),
            "operations[0].value: must be an object, an array or a text: it is a root type's",
        ),
        (
            json!([{"op": "add", "path": "/m/b", "value": 1}, {"op": "test", "path": "/m/b", "value": 2}]),
            "operations[1]: the test failed",
        ),
    ];
    for (patch, error) in cases {
        assert_eq!(document.refused(&patch), error);
    }
    for malformed in ["", "{}", "[{\"op\":\"jump\",\"path\":\"/a\"}]", "[{\"op\":\"add\",\"path\":\"/a\"}]"] {
        assert!(Patch::parse(malformed).unwrap_err().to_string().starts_with("patch: is no JSON Patch"), "{malformed}");
    }
    let many = vec![json!({"op": "remove", "path": "/m/b"}); MAX_PATCH_OPERATIONS + 1];
    assert!(Patch::parse(&json!(many).to_string()).unwrap_err().to_string().starts_with("patch: has 1001 operations"));
}

#[test]
fn patch_over_the_size_depth_or_array_limit_is_rejected() {
    let mut document = TestDocument::default();
    let mut patch = vec![json!({"op": "add", "path": "/m", "value": {"a": ["x".repeat(1_000)]}})];
    for _ in 0..40 {
        patch.push(json!({"op": "copy", "from": "/m/a", "path": "/m/a/-"}));
    }
    assert!(matches!(document.patch(&json!(patch)), Err(ChangeError::TooLarge { .. })));
    let deep = (0..100).fold(json!(1), |value, _| json!([value]));
    let error = document.patch(&json!([{"op": "add", "path": "/deep", "value": deep}])).unwrap_err().to_string();
    assert_eq!(error, "operations[0].value: is nested too deep");
    let long = json!([{"op": "add", "path": "/long", "value": {"a": vec![0; 10_001]}}]);
    let rule = "has an array of 10001 elements, at most 10000 are taken at once";
    assert_eq!(document.patch(&long).unwrap_err().to_string(), format!("operations[0].value: {rule}"));
}

/// The patch copies a text with a large embedded picture. The size limit must count the picture while the patch is
/// applied. If only the finished update were checked, a thousand copies would first use gigabytes of memory.
#[test]
fn copied_embeds_count_towards_the_patch_size_limit() {
    let doc = Doc::new();
    {
        let mut txn = doc.transact_mut();
        let notes = txn.get_or_insert_map("notes");
        let text = notes.insert(&mut txn, "a", TextPrelim::new("see"));
        let picture = format!(r#"{{"image":"{}"}}"#, "x".repeat(700_000));
        text.insert_embed(&mut txn, 1, Any::from_json(&picture).unwrap());
    }
    let update = doc.transact().encode_state_as_update_v1(&StateVector::default());
    let mut document = TestDocument { updates: vec![update.into()] };
    let copies = |times: usize| json!(vec![json!({"op": "copy", "from": "/notes/a", "path": "/notes/b"}); times]);
    document.patch(&copies(1)).unwrap();
    assert_eq!(document.json()["notes"], json!({"a": "see", "b": "see"}));
    assert_eq!(document.patch(&copies(10)), Err(ChangeError::TooLarge { bytes: MAX_UPDATE_BYTES + 1 }));
}

/// Each patch operation scans the document from the beginning to find its position. To bound that work, the limit on
/// operations per patch is lower for a large document.
#[test]
fn large_document_allows_fewer_operations_per_change() {
    let mut document = TestDocument::default();
    let mut author = Replica::new(YjsClient(1));
    for _ in 0..6 {
        document.updates.push(author.insert("notes", 0, &"x".repeat(500_000)).unwrap());
    }
    document.patch(&json!([{"op": "add", "path": "/board", "value": {"n": 1}}])).unwrap();
    let moves = |times: usize| json!(vec![json!({"op": "move", "from": "/notes", "path": "/notes"}); times]);
    assert_eq!(document.patch(&moves(700)), Ok(None));
    let rule = "has as much to do as 1000 operations, a document of 3000108 bytes takes 715 at once";
    assert_eq!(document.patch(&moves(1_000)).unwrap_err().to_string(), format!("patch: {rule}"));
    assert_eq!(document.edit(&vec![insert(0, "x"); 1_000]).unwrap_err().to_string(), format!("edits: {rule}"));
}

fn value() -> impl Strategy<Value = Value> {
    let leaf = prop_oneof![
        Just(json!(null)),
        any::<bool>().prop_map(Value::from),
        (0..4).prop_map(Value::from),
        "[ab🌍]{0,3}".prop_map(Value::from)
    ];
    leaf.prop_recursive(3, 12, 4, |inner| {
        prop_oneof![
            proptest::collection::vec(inner.clone(), 0..4).prop_map(Value::from),
            proptest::collection::hash_map("[ab]", inner, 0..3).prop_map(|entries| json!(entries)),
        ]
    })
}

/// Generates an object or array, which can be the value of a root type.
fn container() -> impl Strategy<Value = Value> {
    value().prop_filter("neither object nor array", |value| value.is_object() || value.is_array())
}

fn path() -> impl Strategy<Value = String> {
    let token = prop_oneof![Just("a"), Just("b"), Just("0"), Just("1"), Just("-")];
    proptest::collection::vec(token, 1..4).prop_map(|tokens| format!("/r/{}", tokens.join("/")))
}

fn step() -> impl Strategy<Value = Value> {
    prop_oneof![
        (path(), value()).prop_map(|(path, value)| json!({"op": "add", "path": path, "value": value})),
        (path(), value()).prop_map(|(path, value)| json!({"op": "replace", "path": path, "value": value})),
        path().prop_map(|path| json!({"op": "remove", "path": path})),
        (path(), path()).prop_map(|(from, path)| json!({"op": "move", "from": from, "path": path})),
        (path(), path()).prop_map(|(from, path)| json!({"op": "copy", "from": from, "path": path})),
        (path(), value()).prop_map(|(path, value)| json!({"op": "test", "path": path, "value": value})),
    ]
}

proptest! {
    /// Compares the result of each operation with the `json_patch` library.
    #[test]
    fn each_patch_operation_matches_the_json_patch_library(start in value(), steps in proptest::collection::vec(step(), 1..12)) {
        let mut document = TestDocument::default();
        // The extra key `keep` prevents the root map `r` from becoming empty. Yjs stores nothing for an empty root, so
        // the document would forget that `r` is a map.
        let mut plain = json!({"r": {"keep": 1, "a": start}});
        document.patch(&json!([{"op": "add", "path": "/r", "value": plain["r"]}])).unwrap();
        for step in steps {
            let patch: json_patch::Patch = serde_json::from_value(json!([step])).unwrap();
            let before = plain.clone();
            let expected = json_patch::patch(&mut plain, &patch);
            if expected.is_err() {
                // Undo the failed operation by hand: when a `move` has an invalid destination, `json_patch` still
                // removes the source value.
                plain = before;
            }
            let done = document.patch(&json!([step]));
            prop_assert_eq!(done.is_ok(), expected.is_ok(), "{} {:?} {:?}", step, done, expected);
            prop_assert_eq!(document.json(), plain.clone(), "{}", step);
        }
    }

    /// Applies a patch with several operations, and compares the result with that of the `json_patch` crate. The patch
    /// may empty the root type and then fill it again.
    #[test]
    fn patch_that_empties_a_root_type_matches_the_json_patch_library(start in container(), steps in proptest::collection::vec(step(), 1..6)) {
        let whole = [vec![json!({"op": "add", "path": "/r", "value": start})], steps].concat();
        let patch: json_patch::Patch = serde_json::from_value(json!(whole)).unwrap();
        let mut plain = json!({});
        // `json_patch::patch` undoes a failed patch, and panics when it undoes certain `move` operations.
        // `patch_unsafe` does not undo, so the test compares the documents only if the patch succeeded.
        let expected = json_patch::patch_unsafe(&mut plain, &patch);
        let mut document = TestDocument::default();
        let done = document.patch(&json!(whole));
        prop_assert_eq!(done.is_ok(), expected.is_ok(), "{} {:?} {:?}", json!(whole), done, expected);
        if done.is_ok() {
            let is_empty = plain["r"] == json!({}) || plain["r"] == json!([]);
            prop_assert!(is_empty || document.json() == plain, "{} {} {}", json!(whole), document.json(), plain);
        }
    }
}
