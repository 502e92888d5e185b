//! Tests reads, diffs and restores on the edits of real editors, which `editors/record.mjs` has recorded with Yjs.

use base64::prelude::{BASE64_STANDARD, Engine};
use bytes::Bytes;
use conclave_document::change::{Patch, TextEdit};
use conclave_document::compare::{Comparison, TextChange};
use conclave_document::{Change, Resident, State, admit, compare, restore, split, to_json};
use conclave_types::YjsClient;
use conclave_types::limits::UPDATE_PART_BYTES;
use serde::Deserialize;
use serde_json::{Value, json};
use yrs::{Map, Text, Transact, WriteTxn, Xml, XmlElementPrelim, XmlFragment, XmlTextPrelim};

use crate::author::{Author, GcMode, change};
use crate::compare::follow;

const EDITORS: [&str; 5] = ["tiptap", "slate", "lexical", "quill", "yjs"];
const PROGRAM: YjsClient = YjsClient(9);

#[derive(Deserialize)]
struct Line {
    editor: String,
    edit: String,
    update: String,
    tree: Value,
}

/// A document after one of its edits.
struct Recorded {
    edit: String,
    updates: Vec<Bytes>,
    /// The tree that Yjs read.
    tree: Value,
}

fn recorded(editor: &str) -> Vec<Recorded> {
    let lines =
        include_str!("../editors/recorded.jsonl").lines().map(|line| serde_json::from_str::<Line>(line).unwrap());
    let mut updates = Vec::new();
    let states = lines.filter(|line| line.editor == editor).map(|Line { edit, update, tree, .. }| {
        updates.push(Bytes::from(BASE64_STANDARD.decode(update).unwrap()));
        Recorded { edit, updates: updates.clone(), tree }
    });
    let states: Vec<Recorded> = states.collect();
    assert!(states.len() > 5, "{editor}");
    states
}

fn whole(tail: &[Bytes]) -> State<'_> {
    State { base: None, tail }
}

fn read(updates: &[Bytes], pointer: &str) -> Option<Value> {
    Resident::load(None, updates, None).unwrap().json(pointer).unwrap()
}

fn diff_of(editor: &str, edit: &str) -> Comparison {
    let states = recorded(editor);
    let at = states.iter().position(|state| state.edit == edit).unwrap();
    compare(whole(&states[at - 1].updates), whole(&states[at].updates)).unwrap()
}

#[test]
fn tree_view_equals_what_yjs_reads() {
    for editor in EDITORS {
        for Recorded { edit, updates, tree } in recorded(editor) {
            assert_eq!(read(&updates, "/$tree"), Some(tree), "{editor}: {edit}");
        }
    }
}

#[test]
fn pointer_selects_from_the_tree_view() {
    let updates = &recorded("quill")[0].updates;
    assert_eq!(read(updates, "/$tree/quill/delta/1/insert"), Some(json!({"image": "a.png"})));
    for missing in ["/$tree/other", "/$tree/quill/delta/9", "/$tree/", "/$trees"] {
        assert_eq!(read(updates, missing), None, "{missing}");
    }
}

#[test]
fn unedited_document_reads_the_same_and_has_an_empty_diff() {
    for editor in EDITORS {
        for Recorded { edit, updates, .. } in recorded(editor) {
            let printed =
                || (to_json(None, &updates).unwrap().to_string(), read(&updates, "/$tree").unwrap().to_string());
            assert_eq!(printed(), printed(), "{editor}: {edit}");
            assert_eq!(compare(whole(&updates), whole(&updates)), Ok(Comparison::default()), "{editor}: {edit}");
        }
    }
}

#[test]
fn every_change_shows_in_a_diff_that_leads_to_the_other_state() {
    for editor in EDITORS {
        let states = recorded(editor);
        for (from, to) in states.iter().flat_map(|from| states.iter().map(move |to| (from, to))) {
            let context = format!("{editor}: from `{}` to `{}`", from.edit, to.edit);
            let comparison = compare(whole(&from.updates), whole(&to.updates)).unwrap();
            assert_eq!(comparison == Comparison::default(), from.edit == to.edit, "{context}");
            let mut old = to_json(None, &from.updates).unwrap();
            old["$tree"] = from.tree.clone();
            let mut new = follow(old, &comparison);
            let trees = new.as_object_mut().unwrap().remove("$tree").unwrap();
            assert_eq!(new, to_json(None, &to.updates).unwrap(), "{context}");
            for (root, tree) in trees.as_object().unwrap() {
                assert!(*tree == from.tree[root] || *tree == to.tree[root], "{context}: {tree}");
            }
        }
    }
}

#[test]
fn diff_uses_the_tree_view_only_for_what_strings_omit() {
    let typed = TextChange { at: 9, deleted: "10".into(), inserted: "25".into() };
    assert_eq!(diff_of("quill", "type"), Comparison { texts: vec![("quill".into(), vec![typed])], patch: Vec::new() });
    let link = json!({"op": "replace", "path": "/$tree/quill/delta/0/attributes/link", "value": "/b"});
    assert_eq!(diff_of("quill", "change a link"), Comparison { texts: Vec::new(), patch: vec![link] });
    assert_eq!(diff_of("quill", "delete a picture").patch, [json!({"op": "remove", "path": "/$tree/quill/delta/2"})]);
    let both = diff_of("quill", "type and add a mark");
    assert!(both.texts.len() == 1 && Value::from(both.patch).to_string().contains("bold"));
    assert_eq!(diff_of("tiptap", "change a link").patch, Vec::<Value>::new());
}

#[test]
fn xml_string_is_escaped_and_keeps_blocks_apart() {
    let xml =
        |editor, root: &str| to_json(None, &recorded(editor)[0].updates).unwrap()[root].as_str().unwrap().to_owned();
    let tiptap = xml("tiptap", "default");
    let start =
        r#"<heading level="1">a &lt; b &amp; c</heading><paragraph><link class="null" href="/a?b=&quot;c&quot;" rel="#;
    assert!(tiptap.starts_with(start), "{tiptap}");
    let slate = concat!(
        r#"<text>Room 12</text><text>30 guests</text><text type="list"><text checked="false" type="task">"#,
        r#"<color value="red">Pay </color><text type="link" url="/a">now</text></text></text>"#
    );
    assert_eq!(xml("slate", "content"), slate);
    let lexical = xml("lexical", "root");
    for part in ["</embed>Room 12<embed ", "</embed>30 guests</text></text><text ", r#"__url="/a""#] {
        assert!(lexical.contains(part), "{part} in {lexical}");
    }
}

#[test]
fn positions_in_the_tree_view_are_those_of_text_edits() {
    let states = recorded("quill");
    let mut updates = states[0].updates.clone();
    let delta = read(&updates, "/$tree/quill/delta").unwrap();
    let text: String = delta.as_array().unwrap().iter().map(|run| run["insert"].as_str().unwrap_or("#")).collect();
    let at = text[..text.find("100").unwrap()].encode_utf16().count() as u32;
    let edits = vec![TextEdit { at: Some(at), delete: 3, insert: "250".into() }];
    updates.extend(change(None, &updates, PROGRAM, &Change::Text { root: "quill".into(), edits }).unwrap());
    assert_eq!(read(&updates, "/$tree").as_ref(), Some(&states[1].tree));
}

#[test]
fn patch_of_the_tree_view_is_refused() {
    let patch = Patch::parse(r#"[{"op": "add", "path": "/$tree/quill", "value": {}}]"#).unwrap();
    let error = change(None, &recorded("quill")[0].updates, PROGRAM, &Change::Patch(patch)).unwrap_err().to_string();
    assert!(error.starts_with("operations[0].path: names the tree view"), "{error}");
}

#[test]
fn copied_and_moved_xml_keeps_the_types_of_its_attributes() {
    let author = Author::new(1, GcMode::Collects);
    {
        let mut txn = author.doc.transact_mut();
        let task = txn.get_or_insert_map("board").insert(&mut txn, "task", XmlElementPrelim::empty("task"));
        task.insert_attribute(&mut txn, "done", true);
        let text = task.push_back(&mut txn, XmlTextPrelim::new("pay"));
        text.insert_attribute(&mut txn, "level", 2);
        text.format(&mut txn, 0, 1, [("bold".into(), true.into())].into());
        text.insert_embed(&mut txn, 1, XmlTextPrelim::new("now")).insert_attribute(&mut txn, "depth", 0.5);
    }
    let mut updates = vec![author.encode()];
    let task = read(&updates, "/$tree/board/task").unwrap();
    let patch = r#"[{"op": "copy", "from": "/board/task", "path": "/board/copy"},
                    {"op": "move", "from": "/board/task", "path": "/other/task"}]"#;
    updates.extend(change(None, &updates, PROGRAM, &Change::Patch(Patch::parse(patch).unwrap())).unwrap());
    assert_eq!(read(&updates, "/$tree"), Some(json!({"board": {"copy": task}, "other": {"task": task}})));
}

/// The trees have attributes that are no strings, and references to subdocuments.
#[test]
fn restore_gives_the_tree_that_yjs_read_in_the_other_state() {
    for editor in EDITORS {
        let states = recorded(editor);
        for (present, past) in states.iter().flat_map(|present| states.iter().map(move |past| (present, past))) {
            let context = format!("{editor}: from `{}` to `{}`", present.edit, past.edit);
            let mut updates = present.updates.clone();
            if let Some(update) = restore(whole(&updates), whole(&past.updates), PROGRAM).unwrap() {
                updates.extend(split(&update, UPDATE_PART_BYTES).unwrap());
            }
            updates.iter().for_each(|update| drop(admit(update).unwrap()));
            assert_eq!(read(&updates, "/$tree").as_ref(), Some(&past.tree), "{context}");
            assert_eq!(restore(whole(&updates), whole(&past.updates), YjsClient(8)), Ok(None), "{context}: again");
        }
    }
}
