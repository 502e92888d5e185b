use serde_json::json;

use super::{BUILT_IN, GUIDE, HELP};
use crate::records::entry_key;
use crate::testing::TestRoom;
use crate::time::Time;

#[test]
fn every_listed_built_in_action_has_its_own_handler() {
    for action in BUILT_IN.as_object().unwrap().keys() {
        let is_help = TestRoom::default().invoke(action, json!({})).is_ok_and(|reply| reply["result"] == GUIDE);
        assert_eq!(is_help, action == HELP, "{action}");
    }
}

#[test]
fn invocation_takes_the_same_steps_with_100_and_10_000_entries() {
    let [few, many] = [100, 10_000].map(|count| {
        let mut room = TestRoom::default();
        for number in 0..count {
            room.snapshot.records.insert_mut(entry_key("_shared", &format!("k{number}")), br#"{"value":0}"#[..].into());
        }
        let writes = json!([{"key": "${params.key}", "increment": 1}, {"append": true, "value": 1}]);
        room.invoke("_register_action", json!({"id": "act", "if": "state._shared[params.key] == 0", "writes": writes}))
            .unwrap();
        room.invoke("act", json!({"key": "k7"})).unwrap();
        room.cost
    });
    assert_eq!(few, many);
}

#[test]
fn one_tick_ends_any_number_of_timers_with_one_write() {
    let mut room = TestRoom::default();
    for _ in 0..200 {
        let timer = json!({"ticks": 1, "tick_on": "_shared.turn", "effect": "enable"});
        room.invoke("_set_state", json!({"scope": "_later", "append": true, "value": 1, "timer": timer})).unwrap();
    }
    assert_eq!(room.evaluate("size(state._later)"), Ok(json!(0)));
    room.invoke("_set_state", json!({"key": "turn", "value": 1})).unwrap();
    assert_eq!((room.evaluate("size(state._later)"), room.cost.1), (Ok(json!(200)), 2));
}

#[test]
fn expired_lease_can_be_renewed_or_taken_and_keeps_counting_versions() {
    let mut room = TestRoom::default();
    let lease = json!({"key": "lease", "value": "x", "if_version": 0, "timer": {"ms": 100, "effect": "delete"}});
    room.invoke("_set_state", lease.clone()).unwrap();
    room.now = Time(100);
    assert_eq!(room.evaluate("has(state._shared.lease)"), Ok(json!(false)));
    room.invoke("_renew_timer", json!({"key": "lease"})).unwrap();
    assert!(room.invoke("_set_state", lease.clone()).unwrap_err().is("version_conflict"));
    room.now = Time(200);
    assert_eq!(room.invoke("_set_state", lease).unwrap()["version"], 2);
}

#[test]
fn increments_are_exact_and_never_destroy_a_value() {
    for (value, expected) in
        [(json!(1u64 << 53), Some(json!((1u64 << 53) + 1))), (json!(u64::MAX), None), (json!("x"), None)]
    {
        let mut room = TestRoom::default();
        room.invoke("_set_state", json!({"key": "n", "value": value})).unwrap();
        let sum = room.invoke("_set_state", json!({"key": "n", "increment": 1.0}));
        assert_eq!(sum.ok().map(|row| row["value"].clone()), expected);
    }
}

#[test]
fn append_skips_numbers_that_are_keys_already() {
    let mut room = TestRoom::default();
    room.invoke("_set_state", json!({"key": "1", "value": "kept"})).unwrap();
    assert_eq!(room.invoke("_set_state", json!({"append": true, "value": "new"})).unwrap()["key"], "2");
}

#[test]
fn private_entry_stays_hidden_from_renewals_and_from_foreign_expressions() {
    let mut room = TestRoom::default();
    room.invoke_as("ada", "_set_state", json!({"key": "plan", "value": 1, "timer": {"ms": 9, "effect": "delete"}}))
        .unwrap();
    assert!(
        room.invoke_as("bob", "_renew_timer", json!({"scope": "ada", "key": "plan"})).unwrap_err().is("scope_denied")
    );

    room.invoke_as("bob", "_register_view", json!({"id": "inner", "expr": "has(state.ada.plan)"})).unwrap();
    room.invoke_as("ada", "_register_view", json!({"id": "outer", "expr": "[has(state.ada.plan), views.inner]"}))
        .unwrap();
    assert_eq!(room.evaluate("views.outer"), Ok(json!([true, false])));

    let copy = json!({"id": "copy", "writes": [{"key": "copy", "value": "state.ada.plan", "expr": true}]});
    room.invoke_as("bob", "_register_action", copy).unwrap();
    assert!(room.invoke("copy", json!({})).unwrap_err().is("cel_error"));
}

#[test]
fn public_key_with_quotes_stays_text_in_its_view() {
    let mut room = TestRoom::default();
    let key = "a\"] + [\"\\\n\u{1}é";
    room.invoke_as("ada", "_set_state", json!({"key": key, "value": 7, "public": true})).unwrap();
    assert_eq!(room.evaluate("views"), Ok(json!({format!("ada.{key}"): 7})));
}

#[test]
fn template_takes_a_large_parameter_once_but_not_a_thousand_times() {
    let results = [1, 1_000].map(|copies| {
        let mut room = TestRoom::default();
        let writes = json!([{"key": "k", "value": "${params.x}".repeat(copies)}]);
        room.invoke("_register_action", json!({"id": "act", "writes": writes})).unwrap();
        room.invoke("act", json!({"x": "x".repeat(200_000)})).map(drop).map_err(|error| error.status)
    });
    assert_eq!(results, [Ok(()), Err(413)]);
}
