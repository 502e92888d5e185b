use serde_json::{Value, json};

use super::{Scene, schema_json};
use crate::tree::{Completeness, Schema, Snapshot};

const CARD: &str = "/$defs/card/properties/card/properties";
const CARDS: &str = "/$defs/board/properties/board/properties/cards";

fn changed(pointer: &str, value: Value) -> Value {
    let mut json = schema_json();
    *json.pointer_mut(pointer).unwrap() = value;
    json
}

#[test]
fn a_built_tree_reads_back_as_its_json_and_schema() {
    let delta = json!([{"insert": "a😀", "attributes": {"bold": true}}, {"insert": "b", "attributes": {}}]);
    let json = json!({"board": {"cards": [
        {"card": {"title": "<ü>", "done": null, "size": 2.5}},
        {"card": {"done": true, "size": 1}},
        {"text": {}},
        {"text": {"delta": delta}},
    ]}});
    let scene = Scene::new(&json);
    assert_eq!(scene.json(), json);
    assert_eq!(Snapshot::load(&scene.stored).unwrap().schema_text(), Ok(Some(schema_json().to_string())));
}

#[test]
fn mistakes_in_a_schema_name_their_field() {
    let list = json!({"type": "array", "prefixItems": []});
    for (pointer, value, words) in [
        ("", json!([]), "$defs must be an object"),
        ("/$root_tag_ref", json!("#/$defs/desk"), "$root_tag_ref names the tag `desk`"),
        ("/$defs/card", json!(7), "$defs.card.properties.card.properties must be"),
        (CARD, json!({"a": {"type": "date"}}), "properties.a must have the type"),
        (CARD, json!({"a": {"type": "array"}}), "properties.a must list its tags"),
        (CARD, json!({"a": list, "b": list}), "properties.b is a second list"),
        (CARD, json!("x".repeat(256 << 10)), "shorten it to 262144"),
    ] {
        let error = Schema::from_json(changed(pointer, value)).unwrap_err().to_string();
        assert!(error.contains(words), "{error}");
    }
}

#[test]
fn only_a_finished_tree_needs_required_attributes_and_order() {
    let ordered = json!({"type": "array", "prefixItems": [{"$ref": "#/$defs/text"}, {"$ref": "#/$defs/card"}]});
    let schema = Schema::from_json(changed(CARDS, ordered)).unwrap();
    let json = json!({"board": {"cards": [{"card": {"size": 3}}, {"board": {}}, 7]}});
    let places = |completeness| {
        let violations = schema.validate(&json, completeness, 10);
        Vec::from_iter(violations.iter().map(|violation| violation.pointer.replace("/board/cards/", "")))
    };
    assert_eq!(places(Completeness::InProgress), ["0/card/size", "1", "2"]);
    assert_eq!(places(Completeness::Finished), ["0", "0/card/size", "0/card", "1", "2"]);
}

#[test]
fn an_extension_adds_but_never_changes_a_type() {
    let schema = Schema::from_json(schema_json()).unwrap();
    let card =
        json!({"title": {"type": "number"}, "owner": {"type": "string"}, "size": {"type": "number", "enum": [3]}});
    let newer = Schema::from_json(changed(CARD, card)).unwrap();
    let both = schema.extended_by(&newer).unwrap().unwrap();
    for (name, value) in [("title", json!("a")), ("owner", json!("a")), ("done", json!(true)), ("size", json!(3))] {
        assert_eq!(both.check_attribute("card", name, &value), Ok(()));
    }
    assert!(both.check_attribute("card", "title", &json!(1)).is_err());
    assert!(both.extended_by(&schema).unwrap().is_none() && both.extended_by(&newer).unwrap().is_none());
}
