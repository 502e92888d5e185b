//! Tests reading and editing ProseMirror documents as Markdown.

mod properties;

use bytes::Bytes;
use conclave_document::markdown::{Block, BlockEdit, BlockEdits, Place, Schema};
use conclave_document::{Change, ChangeError, Resident, admit};
use conclave_types::YjsClient;
use serde_json::{Value, json};
use yrs::types::Attrs;
use yrs::{
    Any, ReadTxn, Text, Transact, TransactionMut, WriteTxn, Xml, XmlElementPrelim, XmlElementRef, XmlFragment,
    XmlFragmentRef, XmlTextRef,
};

use crate::author::{Author, GcMode, change};

const ROOT: &str = "default";
const EXTENSIONS: [&str; 7] = ["image", "taskList", "taskItem", "table", "tableRow", "tableHeader", "tableCell"];

/// A stored document, and the schema with which a program uses it.
#[derive(Default)]
struct Notes {
    updates: Vec<Bytes>,
    schema: Schema,
}

impl Notes {
    fn of(markdown: &str) -> Notes {
        let mut notes = Notes { schema: Schema::with(EXTENSIONS.map(|name| (name, name))).unwrap(), updates: vec![] };
        notes.edit(Place::End, markdown).unwrap();
        notes
    }

    fn loaded(&self) -> Resident {
        Resident::load(None, &self.updates, None).unwrap()
    }

    fn blocks(&self) -> Vec<Block> {
        self.loaded().blocks(ROOT, &self.schema).unwrap()
    }

    fn id(&self, index: usize) -> String {
        self.blocks().swap_remove(index).id
    }

    fn markdown(&self) -> String {
        let blocks = self.blocks().into_iter().map(|block| block.markdown);
        blocks.filter(|markdown| !markdown.is_empty()).collect::<Vec<_>>().join("\n\n")
    }

    fn xml(&self) -> String {
        self.loaded().json("/default").unwrap().unwrap().as_str().unwrap().to_owned()
    }

    fn tree(&self, pointer: &str) -> Value {
        self.loaded().json(&format!("/$tree/default/children{pointer}")).unwrap().unwrap()
    }

    /// Returns true if the document has changed.
    fn edit(&mut self, place: Place, markdown: &str) -> Result<bool, ChangeError> {
        self.edit_all(vec![BlockEdit { place, markdown: markdown.into(), expected: None }])
    }

    fn edit_all(&mut self, edits: Vec<BlockEdit>) -> Result<bool, ChangeError> {
        let edits = Change::Blocks(BlockEdits { root: ROOT.into(), schema: self.schema.clone(), edits });
        let Some(update) = change(None, &self.updates, YjsClient(9), &edits)? else { return Ok(false) };
        admit(&update).unwrap();
        self.updates.push(update);
        Ok(true)
    }

    /// Returns the update of a person who has seen the document as it is now.
    fn typed<T>(&self, edit: impl FnOnce(&mut TransactionMut<'_>, XmlFragmentRef) -> T) -> Bytes {
        let person = Author::new(100 + self.updates.len() as u64, GcMode::Collects);
        self.updates.iter().for_each(|update| person.apply(update));
        let mut txn = person.doc.transact_mut();
        let root = txn.get_or_insert_xml_fragment(ROOT);
        edit(&mut txn, root);
        txn.encode_update_v1().into()
    }

    fn change<T>(&mut self, edit: impl FnOnce(&mut TransactionMut<'_>, XmlFragmentRef) -> T) {
        self.updates.push(self.typed(edit));
    }
}

fn element(txn: &impl ReadTxn, root: &XmlFragmentRef, path: &[u32]) -> XmlElementRef {
    let top = root.get(txn, path[0]).unwrap().into_xml_element().unwrap();
    path[1..].iter().fold(top, |parent, index| parent.get(txn, *index).unwrap().into_xml_element().unwrap())
}

fn text(txn: &impl ReadTxn, root: &XmlFragmentRef, path: &[u32]) -> XmlTextRef {
    element(txn, root, path).get(txn, 0).unwrap().into_xml_text().unwrap()
}

fn mark(name: &str, attributes: Value) -> Attrs {
    Attrs::from([(name.into(), serde_json::from_value::<Any>(attributes).unwrap())])
}

#[test]
fn markdown_reads_back_as_it_was_written() {
    for markdown in [
        "# Plan\n\nSome **bold**, *italic*, ~~struck~~ and `code` text, with a [link](https://a.test/?b=1&c=2 \"title\").",
        "**see [this](/a) now** and [a **b** c](</a b>), snake_case, R&D, 1 < 2, 🌍\\\nnext line",
        "**_both_** and **a _b_** _c_",
        "- one\n- two\n  1. three\n  2. four\n\n* another list\n\n7. seven\n8.\n\n1) other",
        "- text\n\n  more\n\n  ```\n  code\n\n  \tindented\n  ```\n-\n  ---",
        "> quote\n>\n> > - inner\n\n>\n\n---\n\n###### six \\#",
        "````rust\n``` fence\n````\n\n```\n```\n\n`` ` ``",
        "- [x] done\n- [ ] open\n  - [ ] inner\n- [ ] \n\n![a cat](cat.png \"Tom\")",
        "| a | b \\| c |\n| --- | --- |\n| **1** |  |",
        "\\# no heading \\*or\\* \\[link\\]\\\n1\\. no list",
    ] {
        assert_eq!(Notes::of(markdown).markdown(), markdown);
    }
}

#[test]
fn nodes_and_marks_are_stored_as_y_prosemirror_stores_them() {
    let notes = Notes::of("## A **b**\n\n3. [`c`](/d)\\\n   **`e`**");
    let text = |delta| json!({"$type": "XmlText", "delta": delta});
    let node = |name, children| json!({"$type": "XmlElement", "name": name, "children": children});
    let mut heading =
        node("heading", json!([text(json!([{"insert": "A "}, {"insert": "b", "attributes": {"bold": {}}}]))]));
    heading["attributes"] = json!({"level": 2});
    assert_eq!(notes.tree("/0"), heading);
    assert_eq!(notes.tree("/1/attributes"), json!({"start": 3}));
    let link = text(json!([{"insert": "c", "attributes": {"link": {"href": "/d"}}}]));
    let code = text(json!([{"insert": "e", "attributes": {"code": {}}}]));
    assert_eq!(notes.tree("/1/children/0/children/0/children"), json!([link, node("hardBreak", json!([])), code]));
}

#[test]
fn html_and_links_that_run_scripts_stay_text() {
    for markdown in [
        "<script>alert(1)</script>",
        "a <b onclick=\"x()\">b</b>",
        "[a](javascript:alert(1))",
        "[a](JaVa&#9;Script:alert(1))",
        "[a](< javascript:alert(1)>)",
        "[a](javascript&colon;alert(1))",
        "<vbscript:x>",
        "![a](data:text/html,x)",
    ] {
        let notes = Notes::of(markdown);
        assert_eq!(notes.tree("/0/children"), json!([{"$type": "XmlText", "delta": [{"insert": markdown}]}]));
        assert_eq!(Notes::of(&notes.markdown()).xml(), notes.xml());
    }
}

#[test]
fn own_names_are_used_and_what_the_schema_lacks_is_refused() {
    let names = [("bold", "strong"), ("orderedList", "ol"), ("orderedList.start", "order"), ("strike", "")];
    let schema = Schema::with(names.into_iter().chain([("inlineImage", "img")])).unwrap();
    let mut notes = Notes { schema, updates: Vec::new() };
    notes.edit(Place::End, "2. **a** ![](b)").unwrap();
    let item = r#"<listItem><paragraph><strong>a</strong> <img src="b"></img></paragraph></listItem>"#;
    assert_eq!(notes.xml(), format!(r#"<ol order="2">{item}</ol>"#));
    assert_eq!(notes.markdown(), "2. **a** ![](b)");
    for (markdown, lacking) in [("~~a~~", "strike"), ("a|b\n-|-", "table"), ("> - [x] a", "taskList")] {
        let error = notes.edit(Place::End, markdown).unwrap_err().to_string();
        assert!(error.starts_with(&format!("edits[0].markdown: needs `{lacking}`")), "{error}");
    }
    assert!(Notes::default().edit(Place::End, "![](a)").unwrap_err().to_string().contains("needs `image`"));
    assert!(Schema::with([("strong", "bold")]).is_err() && Schema::with([("paragraph", "")]).is_err());
}

#[test]
fn edits_apply_in_order_at_their_places() {
    let mut notes = Notes::of("a\n\nb\n\nc");
    notes.change(|txn, root| root.push_back(txn, XmlElementPrelim::empty("paragraph")));
    let [a, b, c] = [0, 1, 2].map(|index| notes.id(index));
    let edits = [
        (Place::Before(a.clone()), "# 1"),
        (Place::After(a.clone()), "2\n\n3"),
        (Place::Delete(b), ""),
        (Place::Replace(c.clone()), "- 4\n\nc 5"),
        (Place::End, "6"),
    ];
    let edits = edits.map(|(place, markdown)| BlockEdit { place, markdown: markdown.into(), expected: None });
    notes.edit_all(edits.into()).unwrap();
    let markdown: Vec<String> = notes.blocks().into_iter().map(|block| block.markdown).collect();
    assert_eq!(markdown, ["# 1", "a", "2", "3", "- 4", "c 5", "6", ""]);
    assert_eq!((notes.id(1), notes.id(5)), (a, c));
}

#[test]
fn tables_tasks_and_images_are_edited_in_place() {
    let mut notes = Notes::of("| a | b |\n|-|-|\n| 1 | |\n\n- [ ] pay\n\n![cat](a.png)");
    let ids = [0, 1, 2].map(|index| notes.id(index));
    for table in [
        "| a | new | b |\n| --- | --- | --- |\n|  | x | 2 |\n| 3 | 4 | 5 |",
        "| top | top | top |\n| --- | --- | --- |\n| a | new | b |",
        "| a | b |\n| --- | --- |",
    ] {
        let markdown = format!("{table}\n\n- [x] pay\n\n![](b.png)");
        notes.edit(Place::ReplaceAll, &markdown).unwrap();
        assert_eq!((notes.markdown(), &[0, 1, 2].map(|index| notes.id(index))), (markdown, &ids));
    }
}

#[test]
fn deleted_or_changed_block_is_refused() {
    let mut notes = Notes::of("- a\n\n* b\n\nc");
    let [a, b] = [0, 1].map(|index| notes.id(index));
    notes.change(|txn, root| root.remove(txn, 0));
    let missing = |field: &str| Err(ChangeError::BlockNotFound { field: format!("edits[0].{field}"), id: a.clone() });
    assert_eq!(notes.edit(Place::Replace(a.clone()), "x"), missing("replace"));
    assert_eq!(notes.edit(Place::End, &format!("![](node:{a})")), missing("markdown"));
    for id in ["", "9", "9-99999", "99999999999999999-0", "7-0"] {
        assert!(matches!(notes.edit(Place::End, &format!("![](node:{id})")), Err(ChangeError::BlockNotFound { .. })));
    }
    let expecting =
        |place, expected: &str| vec![BlockEdit { place, markdown: "x".into(), expected: Some(expected.into()) }];
    let changed = Err(ChangeError::BlockChanged { field: "edits[0].expected".into() });
    assert_eq!(notes.edit_all(expecting(Place::Replace(b.clone()), "- a")), changed);
    assert_eq!(notes.edit_all(expecting(Place::ReplaceAll, "- b")), changed);
    // The list was read with the other marker.
    assert_eq!(notes.edit_all(expecting(Place::Replace(b), "* b")), Ok(true));
    assert_eq!(notes.edit_all(expecting(Place::ReplaceAll, "x\n\nc\n")), Ok(true));
}

#[test]
fn concurrent_typing_survives_an_edit_of_the_whole_document() {
    let mut notes = Notes::of("old\n\nBuy milk today\n\n- one\n- two");
    notes.change(|txn, root| root.insert(txn, 1, XmlElementPrelim::empty("paragraph")));
    let typed = notes.typed(|txn, root| {
        element(txn, &root, &[1]).push_back(txn, yrs::XmlTextPrelim::new("fresh"));
        text(txn, &root, &[2]).push(txn, "!");
        text(txn, &root, &[3, 1, 0]).push(txn, " more");
    });
    notes.edit(Place::ReplaceAll, "# New\n\nBuy **bread** today\n\n- zero\n- one\n- two").unwrap();
    notes.updates.push(typed);
    assert_eq!(notes.markdown(), "# New\n\nfresh\n\nBuy **bread** today!\n\n- zero\n- one\n- two more");
}

#[test]
fn marks_and_attributes_that_markdown_lacks_survive_an_edit_of_their_block() {
    let mut notes = Notes::of("one two three four [link](/a)");
    notes.change(|txn, root| {
        element(txn, &root, &[0]).insert_attribute(txn, "textAlign", "right");
        let text = text(txn, &root, &[0]);
        text.format(txn, 4, 9, mark("comment", json!({"id": 7})));
        text.format(txn, 19, 4, mark("link", json!({"href": "/a", "target": "_self"})));
    });
    notes.edit(Place::Replace(notes.id(0)), "1 two and\\\n*three* four [link](/b)").unwrap();
    let expected = concat!(
        r#"<paragraph textAlign="right">1 <comment id="7">two and</comment><hardBreak></hardBreak>"#,
        r#"<comment id="7"><italic>three</italic></comment> four <link href="/b" target="_self">link</link></paragraph>"#
    );
    assert_eq!(notes.xml(), expected);
}

#[test]
fn unknown_nodes_read_as_references_and_stay_or_move_with_them() {
    let mut notes = Notes::of("Ask\n\nend");
    notes.change(|txn, root| {
        let mention = element(txn, &root, &[0]).push_back(txn, XmlElementPrelim::empty("mention"));
        mention.insert_attribute(txn, "label", "Ada");
        let callout = root.insert(txn, 1, XmlElementPrelim::empty("callout"));
        callout.insert_attribute(txn, "isOpen", true);
        callout.push_back(txn, yrs::XmlTextPrelim::new("Take care"));
    });
    let (mention, callout) = ("![mention: Ada](node:101-0)", "![callout: Take care](node:101-2)");
    assert_eq!(notes.markdown(), format!("Ask{mention}\n\n{callout}\n\nend"));
    let stored = [notes.tree("/0/children/1"), notes.tree("/1")];
    let edited = format!("Call {mention} now\n\n{callout}\n\nthe end");
    notes.edit(Place::ReplaceAll, &edited).unwrap();
    assert_eq!(notes.markdown(), edited);

    let moved = BlockEdit { markdown: format!("> before {callout} {mention}"), ..Default::default() };
    notes.edit_all(vec![BlockEdit { place: Place::Delete(notes.id(1)), ..Default::default() }, moved]).unwrap();
    assert_eq!([notes.tree("/2/children/2/children/0"), notes.tree("/2/children/1")], stored);
    let in_heading = format!("# {}", notes.markdown().lines().find(|line| line.contains("callout")).unwrap());
    assert!(matches!(notes.edit(Place::End, &in_heading), Err(ChangeError::Invalid { .. })));
}

#[test]
fn block_whose_markdown_would_parse_as_something_else_reads_as_a_reference() {
    let mut notes = Notes::of("```\na\n```");
    notes.change(|txn, root| text(txn, &root, &[0]).push(txn, "\r\nb"));
    assert_eq!(notes.markdown(), "![codeBlock: a b](node:9-0)");
    assert_eq!(notes.edit(Place::ReplaceAll, &notes.markdown()), Ok(false));
}

#[test]
fn root_type_of_another_kind_is_refused() {
    let mut map = Notes::default();
    map.change(|txn, _| yrs::Map::insert(&txn.get_or_insert_map(ROOT), txn, "a", 1));
    let mut text = Notes::default();
    text.change(|txn, _| txn.get_or_insert_text(ROOT).push(txn, "🌍"));
    for mut notes in [map, text] {
        assert!(notes.loaded().blocks(ROOT, &notes.schema).unwrap_err().to_string().starts_with("root: holds"));
        assert!(notes.edit(Place::End, "a").unwrap_err().to_string().starts_with("root: holds"));
    }
}

#[test]
fn markdown_that_nests_too_deeply_or_multiplies_its_size_is_refused() {
    let mut notes = Notes::default();
    assert!(notes.edit(Place::End, &">".repeat(50_000)).unwrap_err().to_string().contains("nests more than"));
    let long_link = format!("[{}](/{})", "a**b**".repeat(500), "x".repeat(8_000));
    assert!(matches!(notes.edit(Place::End, &long_link), Err(ChangeError::TooLarge { .. })));
    notes.edit(Place::End, &"ab".repeat(500)).unwrap();
    assert!(matches!(notes.edit(Place::ReplaceAll, &long_link), Err(ChangeError::TooLarge { .. })));
    assert_eq!(notes.edit(Place::End, &format!("{0}a{0}", "*".repeat(10_000))), Ok(true));
}
