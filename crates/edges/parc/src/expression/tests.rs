use serde_json::json;

use crate::limits::MAX_CHAIN;
use crate::meter::expression_limit;
use crate::reader::Reader;
use crate::records::{VIEWS, entry_key, key};
use crate::testing::TestRoom;

fn room() -> TestRoom {
    let mut room = TestRoom::default();
    let writes = json!([
        {"key": "turn", "value": 3},
        {"key": "id", "value": 9_007_199_254_740_993u64},
        {"key": "numbers", "value": (0..1_000).collect::<Vec<_>>()},
        {"key": "text", "value": "a".repeat(200_000)},
        {"scope": "_map", "key": "a/b%", "value": {"y": 1, "x": [2]}},
    ]);
    room.invoke("_batch_set_state", json!({"writes": writes})).unwrap();
    room
}

#[test]
fn rewritten_expressions_keep_their_meaning() {
    let room = room();
    for (expression, expected) in [
        ("state._shared.turn % 2", json!(1)),
        ("state._shared.numbers[state._shared.turn]", json!(3)),
        ("['a', 'b'][state._shared.turn % 2]", json!("b")),
        ("3 in state._shared.numbers", json!(true)),
        ("state._shared.id + 1", json!(9_007_199_254_740_994u64)),
        ("state._shared.id == 9007199254740992", json!(false)),
        ("state._map", json!({"a/b%": {"y": 1, "x": [2]}})),
        ("state._map['a/b%'].map(name, name)", json!(["x", "y"])),
        ("state._map['a/b%'] == {'x': [2], 'y': 1}", json!(true)),
        ("[has(state._none), 'x' in state._none, size(state._none)]", json!([false, false, 0])),
        ("[{'a': [1]}].map(state, [has(state.a[0]), has(state['b'].c), state.a])", json!([[true, false, [1]]])),
        ("cel.bind(x, state._shared.turn, x * x)", json!(9)),
        ("[1, 2, 3].exists_one(n, n > 2) && [0, 1].exists(n, 1 / n == 1)", json!(true)),
        ("'é has(' + string(has ({'has': 1}.has))", json!("é has(true")),
        ("'a-b'.replace('-', ',').split(',').join('+').indexOf('b')", json!(2)),
        ("type(self) == string && !(-1 > 0)", json!(true)),
        (
            "[timestamp('2026-01-01T00:00:00Z'), duration('90s'), b'a']",
            json!(["2026-01-01T00:00:00.000Z", "90s", "YQ=="]),
        ),
    ] {
        assert_eq!(room.evaluate(expression), Ok(expected), "{expression}");
    }
}

#[test]
fn long_and_deep_expressions_are_refused_with_the_limit() {
    for (expression, limit) in [
        (format!("'{}'", "x".repeat(5_000)), "4096 bytes"),
        ("!".repeat(4_000) + "true", "1024 tokens"),
        ("[".repeat(500) + &"]".repeat(500), "64 nested"),
        ("1+".repeat(500) + "1", "64 nested"),
        ("true?1:".repeat(250) + "1", "64 nested"),
        ("{}".to_owned() + &".a".repeat(500), "64 nested"),
        ("''".to_owned() + &".trim()".repeat(250), "64 nested"),
        ("'a'.matches('((a{99}){99}){99}')".into(), "65536 bytes"),
    ] {
        let error = TestRoom::default().evaluate(&expression).unwrap_err();
        assert!(error.contains(limit), "{expression:.40}: {error}");
    }
}

#[test]
fn deepest_allowed_expressions_fit_on_the_stack() {
    let room = TestRoom::default();
    assert_eq!(room.evaluate(&("1+".repeat(62) + "1")), Ok(json!(63)));
    assert_eq!(room.evaluate(&("[1].all(x,".repeat(30) + "true" + &")".repeat(30))), Ok(json!(true)));
}

#[test]
fn slow_and_hungry_expressions_end_at_the_step_limit() {
    let room = room();
    let doubled = |start: &str, step: &str| format!("[{start}]") + &format!(".map(x, {step})").repeat(50);
    for expression in [
        "N.all(a, N.all(b, N.all(c, true))) || true".to_owned(),
        "N.map(n, T)".into(),
        "T.replace('a', T)".into(),
        "N.map(n, '').join(T)".into(),
        "T.indexOf(T.substring(100000) + 'b')".into(),
        "T.matches('a{900}b')".into(),
        doubled("'ab'", "x + x"),
        doubled("1", "[x, x]"),
    ] {
        let expression = expression.replace('N', "state._shared.numbers").replace('T', "state._shared.text");
        assert_eq!(room.evaluate(&expression), Err(expression_limit()), "{expression}");
    }
}

#[test]
fn malformed_expressions_are_errors() {
    for expression in [
        "",
        "has()",
        "has(1)",
        "a.b{c: 1}",
        "'%.9f'.format([1.0])",
        "cel.bind(1, 2, 3)",
        "'é",
        "€",
        "@source",
        ".state",
    ] {
        assert!(TestRoom::default().evaluate(expression).is_err(), "{expression}");
    }
}

#[test]
fn expression_depends_only_on_the_records_that_it_reads() {
    let mut room = room();
    room.invoke("_register_view", json!({"id": "late", "expr": "state._shared.turn > 5"})).unwrap();
    let draft = room.draft();
    let value = Reader::of_agent(&draft, Some("ada")).evaluate("views.late || self in state._shared");
    assert_eq!(value, Ok(json!(false)));
    assert_eq!(
        draft.finish().0.keys,
        [entry_key("_shared", "turn"), entry_key("_shared", "ada"), key(VIEWS, "late")].into()
    );
}

#[test]
fn cycles_and_long_chains_of_views_end_with_an_error() {
    let mut room = TestRoom::default();
    room.invoke("_register_view", json!({"id": "v0", "expr": "views.v0"})).unwrap();
    for number in 1..=MAX_CHAIN {
        let view = json!({"id": format!("v{number}"), "expr": format!("views.v{}", number - 1)});
        room.invoke("_register_view", view).unwrap();
    }
    assert_eq!(room.evaluate("views.v1"), Ok(json!({"_error": "No such key: v0"})));
    assert!(room.evaluate(&format!("views.v{MAX_CHAIN}")).unwrap().to_string().contains("32 levels"));
}

#[test]
fn view_that_has_become_too_costly_fails_alone() {
    let mut room = room();
    let costly =
        json!({"id": "a", "expr": "state._shared.turn > 3 ? state._shared.text.replace('a', state._shared.text) : ''"});
    room.invoke("_register_view", costly.clone()).unwrap();
    room.invoke("_register_view", json!({"id": "b", "expr": "state._shared.turn"})).unwrap();
    room.invoke("_set_state", json!({"key": "turn", "value": 4})).unwrap();
    let views = Reader::of_agent(&room.draft(), None).json(&["views"]);
    assert_eq!(views, Some(json!({"a": {"_error": expression_limit()}, "b": 4})));
    assert!(room.invoke("_register_view", costly).unwrap_err().is("invalid_cel"));
}
