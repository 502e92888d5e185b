//! Tests the JSON rendering of documents.

use bytes::Bytes;
use conclave_document::{DocumentError, Resident, to_json};
use serde_json::json;
use yrs::types::Attrs;
use yrs::{
    Any, Array, ArrayPrelim, Doc, Map, MapPrelim, ReadTxn, StateVector, Text, TextPrelim, Transact, TransactionMut,
    WriteTxn, Xml, XmlElementPrelim, XmlFragment, XmlTextPrelim,
};

fn shown(edit: impl FnOnce(&mut TransactionMut<'_>)) -> serde_json::Value {
    to_json(None, &[update(edit)]).expect("shows")
}

fn update(edit: impl FnOnce(&mut TransactionMut<'_>)) -> Bytes {
    let doc = Doc::new();
    edit(&mut doc.transact_mut());
    doc.transact().encode_state_as_update_v1(&StateVector::default()).into()
}

#[test]
fn root_type_kind_is_inferred_from_its_content() {
    let json = shown(|txn| {
        let text = txn.get_or_insert_text("text");
        text.insert(txn, 0, "bold words");
        text.format(txn, 0, 4, Attrs::from([("bold".into(), Any::Bool(true))]));
        let map = txn.get_or_insert_map("map");
        map.insert(txn, "int", 7_i64);
        map.insert(txn, "float", 0.5);
        map.insert(txn, "nested", MapPrelim::from([("list", ArrayPrelim::from([1_i64, 2]))]));
        map.insert(txn, "text", TextPrelim::new("inner"));
        let array = txn.get_or_insert_array("array");
        array.push_back(txn, "x");
        array.push_back(txn, Any::Undefined);
        array.push_back(txn, vec![1_u8, 2, 3, 4]);
        let xml = txn.get_or_insert_xml_fragment("xml");
        let element = xml.push_back(txn, XmlElementPrelim::empty("p"));
        element.insert_attribute(txn, "b", "2");
        element.insert_attribute(txn, "a", "1");
        element.push_back(txn, XmlTextPrelim::new("hi"));
    });
    let expected = json!({
        "text": "bold words",
        "map": {"int": 7, "float": 0.5, "nested": {"list": [1, 2]}, "text": "inner"},
        "array": ["x", null, "AQIDBA=="],
        "xml": r#"<p a="1" b="2">hi</p>"#,
    });
    assert_eq!(json, expected);
}

#[test]
fn xml_root_element_renders_as_json_with_attributes_and_children() {
    let json = shown(|txn| {
        txn.get_or_insert_map("root").insert(txn, "class", "wide");
        txn.get_or_insert_xml_fragment("root").push_back(txn, XmlElementPrelim::empty("p"));
    });
    assert_eq!(json, json!({"root": {"attributes": {"class": "wide"}, "children": "<p></p>"}}));
}

#[test]
fn tree_view_that_repeats_a_large_format_too_often_is_refused() {
    let update = update(|txn| {
        let text = txn.get_or_insert_text("text");
        text.insert_with_attributes(txn, 0, "ab", Attrs::from([("note".into(), "x".repeat(1 << 20).into())]));
        for _ in 0..300 {
            text.insert_embed(txn, 1, Any::Bool(true));
        }
    });
    let document = Resident::load(None, &[update], None).unwrap();
    assert!(matches!(document.json("/$tree/text"), Err(DocumentError::TooManyFormats { .. })));
    assert_eq!(document.json("/text"), Ok(Some(json!("ab"))));
}

#[test]
fn root_type_with_the_name_of_the_tree_view_is_still_read() {
    let update = update(|txn| {
        txn.get_or_insert_map("$tree").insert(txn, "a", "b");
    });
    assert_eq!(Resident::load(None, &[update], None).unwrap().json("/$tree/a"), Ok(Some(json!("b"))));
}

#[test]
fn empty_document_renders_as_an_empty_object() {
    assert_eq!(to_json(None, &[]), Ok(json!({})));
}
