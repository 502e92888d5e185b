//! Tests that values round-trip between Yjs editors and the JSON API.

use bytes::Bytes;
use conclave_document::change::Patch;
use conclave_document::{Change, ChangeError, to_json};
use conclave_types::YjsClient;
use serde_json::{Value, json};
use yrs::any::Number;
use yrs::updates::decoder::Decode;
use yrs::{Any, Doc, Map, MapRef, Out, ReadTxn, StateVector, Transact, Update, WriteTxn};

use crate::author::change;

/// Stores a value in a map with yrs and returns its JSON rendering.
fn shown(value: impl Into<Any>) -> String {
    let (doc, value): (Doc, Any) = (Doc::new(), value.into());
    doc.get_or_insert_map("map").insert(&mut doc.transact_mut(), "v", value);
    let update = doc.transact().encode_state_as_update_v1(&StateVector::default());
    to_json(None, &[Bytes::from(update)]).unwrap()["map"]["v"].to_string()
}

fn patch(text: &str) -> Result<Bytes, ChangeError> {
    Ok(change(None, &[], YjsClient(1), &Change::Patch(Patch::parse(text)?))?.expect("it changes something"))
}

/// Writes the JSON text `value` into a map with a patch. Returns its JSON rendering and the value that a Yjs editor
/// reads.
fn written(value: &str) -> (String, Any) {
    let update = patch(&format!(r#"[{{"op":"add","path":"/map/v","value":{value}}}]"#)).unwrap();
    let doc = Doc::new();
    doc.transact_mut().apply_update(Update::decode_v1(&update).unwrap()).unwrap();
    let map: MapRef = doc.get_or_insert_map("map");
    let Some(Out::Any(found)) = map.get(&doc.transact(), "v") else { panic!("{value} is no plain value") };
    (to_json(None, &[update]).unwrap()["map"]["v"].to_string(), found)
}

#[test]
fn whole_numbers_render_as_integers_even_if_stored_as_floats() {
    let safe = (1_i64 << 53) - 1;
    for number in [0, -1, i64::from(i32::MAX), 1 << 31, -(1 << 31), 1_766_519_176_000, 1 << 32, safe, -safe, 1 << 53] {
        assert_eq!(shown(Any::Number(Number::Int(number))), number.to_string());
        assert_eq!(shown(Any::Number(Number::Float(number as f64))), number.to_string());
    }
    // Large numbers also print as integers: a Yjs BigInt above 2^53, and a nanosecond timestamp stored as a float.
    assert_eq!(shown(Any::Number(Number::Int(i64::MAX - 1))), "9223372036854775806");
    assert_eq!(shown(Any::Number(Number::Float(1_766_519_176e9))), "1766519176000000000");
    assert_eq!(shown(Any::Number(Number::Float(-0.0))), "0");
}

#[test]
fn fractions_render_unchanged_and_non_finite_numbers_as_null() {
    assert_eq!(shown(0.1), "0.1");
    assert_eq!(shown(-2.5e-8), "-2.5e-8");
    assert_eq!(shown(1e300), "1e+300");
    for number in [f64::NAN, f64::INFINITY, f64::NEG_INFINITY] {
        assert_eq!(shown(number), "null");
    }
}

#[test]
fn numbers_round_trip_through_a_patch() {
    let cases = [
        ("1766519176000", "1766519176000"),
        ("-9007199254740992", "-9007199254740992"),
        ("1766519176000000000", "1766519176000000000"),
        ("1e3", "1000"),
        ("2.0", "2"),
        ("-0", "0"),
        ("0.1", "0.1"),
        ("1e23", "1e+23"),
        ("31.245270191439438", "31.245270191439438"),
        ("5e-324", "5e-324"),
        ("1.7976931348623157e308", "1.7976931348623157e+308"),
    ];
    for (value, expected) in cases {
        let (json, found) = written(value);
        assert_eq!(json, expected);
        let Any::Number(number) = found else { panic!("{value} became {found:?}") };
        assert_eq!(number, Number::Float(value.parse().unwrap()), "what an editor finds");
    }
}

#[test]
fn patch_with_a_number_that_would_lose_precision_fails_and_names_the_operation() {
    let error = |number: &str| {
        let text =
            format!(r#"[{{"op":"add","path":"/a","value":{{}}}},{{"op":"add","path":"/a/b","value":[{number}]}}]"#);
        patch(&text).unwrap_err().to_string()
    };
    for number in ["9007199254740993", "-9007199254740993", "123456789012345678901", "1e999"] {
        let rule = format!("has the number {number}, which a document does not hold exactly: send it as a text");
        assert_eq!(error(number), format!("operations[1].value: {rule}"));
    }
    let long = "9".repeat(100_000);
    assert!(error(&long).len() < 200, "the answer has to fit the headers");
}

#[test]
fn strings_booleans_and_null_round_trip_through_a_patch() {
    for value in [r#""2026-03-01T09:30:00Z""#, r#""9007199254740993""#, r#""\u0000\n\"\\é🌍""#, "true", "null", r#""""#]
    {
        let (json, _) = written(value);
        assert_eq!(serde_json::from_str::<Value>(&json).unwrap(), serde_json::from_str::<Value>(value).unwrap());
    }
}

#[test]
fn map_keys_with_special_characters_can_be_written_and_read_back() {
    let keys =
        ["", " ", "a/b", "~", "~1", "~0", "0", "-", "é", "🌍", "\"", "\\", "\u{0}", "\n", "__proto__", "a.b", "#"];
    let mut updates: Vec<Bytes> = Vec::new();
    for key in keys {
        let path = format!("/board/{}", key.replace('~', "~0").replace('/', "~1"));
        let steps = json!([{"op": "test", "path": "/board", "value": {}}, {"op": "add", "path": path, "value": key}]);
        let steps = if updates.is_empty() { steps } else { json!([steps[1]]) };
        let update = change(None, &updates, YjsClient(1), &Change::Patch(Patch::parse(&steps.to_string()).unwrap()));
        updates.extend(update.unwrap());
        assert_eq!(to_json(None, &updates).unwrap().pointer(&path), Some(&json!(key)), "{key:?}");
    }
    assert_eq!(to_json(None, &updates).unwrap()["board"].as_object().unwrap().len(), keys.len());
}

#[test]
fn bytes_render_as_base64_and_undefined_as_null() {
    let base64 = ["", "AQ==", "AQI=", "AQID", "AQIDBA==", "AQIDBAU="];
    for (length, text) in base64.iter().enumerate() {
        let bytes: Vec<u8> = (1..=length as u8).collect();
        assert_eq!(shown(bytes), format!("{text:?}"));
    }
    assert_eq!(shown(Any::Undefined), "null");
}

/// A JSON Patch move or copy preserves Yjs types: bytes stay bytes, and shared text stays shared text.
#[test]
fn move_and_copy_preserve_yjs_value_types() {
    let doc = Doc::new();
    {
        let mut txn = doc.transact_mut();
        let map = txn.get_or_insert_map("map");
        map.insert(&mut txn, "bytes", vec![1_u8, 2, 3]);
        map.insert(&mut txn, "big", Any::Number(Number::Int(i64::MAX - 1)));
        map.insert(&mut txn, "text", yrs::TextPrelim::new("shared"));
    }
    let first = Bytes::from(doc.transact().encode_state_as_update_v1(&StateVector::default()));
    let steps = json!([
        {"op": "move", "from": "/map/bytes", "path": "/map/b"},
        {"op": "copy", "from": "/map/big", "path": "/map/c"},
        {"op": "move", "from": "/map/text", "path": "/map/t"},
    ]);
    let steps = Change::Patch(Patch::parse(&steps.to_string()).unwrap());
    let update = change(None, &[first], YjsClient(1), &steps).unwrap().unwrap();
    doc.transact_mut().apply_update(Update::decode_v1(&update).unwrap()).unwrap();
    let map = doc.get_or_insert_map("map");
    let txn = doc.transact();
    assert_eq!(map.get(&txn, "b"), Some(Out::Any(Any::from(vec![1_u8, 2, 3]))));
    assert_eq!(map.get(&txn, "c"), Some(Out::Any(Any::Number(Number::Int(i64::MAX - 1)))));
    assert!(matches!(map.get(&txn, "t"), Some(Out::YText(_))));
    assert_eq!(map.len(&txn), 4);
}
