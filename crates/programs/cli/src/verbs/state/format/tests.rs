use super::*;

fn entry_with_value(value: &'static [u8]) -> v1::Entry {
    v1::Entry {
        key: "game/phase".into(),
        value: value.into(),
        revision: 7,
        create_revision: 3,
        version: 2,
        writer: "ann".into(),
        update_time: Some(Timestamp { seconds: 1_700_000_000, nanos: 0 }),
        ..Default::default()
    }
}

fn listing_with_one_entry(entry: v1::Entry) -> Listing {
    Listing { entries: vec![entry], revision: 9, changed: false, keys_only: false }
}

fn parsed(rendered: Result<String>) -> Value {
    serde_json::from_str(&rendered.expect("rendered")).expect("one JSON document")
}

#[test]
fn json_entry_has_all_fields_and_encodes_a_binary_value_as_base64() {
    assert_eq!(
        parsed(entry(Output::Json, &entry_with_value(&[0xff, 0]))),
        json!({
            "key": "game/phase", "revision": 7, "create_revision": 3, "version": 2, "writer": "ann",
            "update_time": "2023-11-14T22:13:20Z", "expire_time": null, "headers": {},
            "value": "/wA=", "encoding": "base64",
        })
    );
}

#[test]
fn control_characters_in_values_and_headers_are_never_printed() {
    const CONTROLS: &str = "a\x1b[2J\r\x7f\u{9b}2J";
    let headers = [(CONTROLS.to_owned(), CONTROLS.to_owned())].into();
    let with_controls = v1::Entry { headers, ..entry_with_value(CONTROLS.as_bytes()) };
    for output in [Output::Table, Output::Json] {
        for rendered in [entry(output, &with_controls), listing(output, &listing_with_one_entry(with_controls.clone()))]
        {
            let text = rendered.expect("rendered");
            assert!(!text.contains(|c: char| c.is_control() && c != '\n'), "{text:?}");
        }
    }
    assert_eq!(parsed(entry(Output::Json, &with_controls))["value"], CONTROLS);
}

#[test]
fn listing_shows_values_unless_only_keys_were_read() {
    let with_values = listing_with_one_entry(entry_with_value(b"lobby"));
    assert_eq!(
        listing(Output::Table, &with_values).expect("a table"),
        "KEY         REVISION  WRITER  EXPIRE TIME  VALUE\ngame/phase  7         ann     -            lobby\n"
    );
    let document = parsed(listing(Output::Json, &with_values));
    assert_eq!((&document["revision"], &document["entries"][0]["value"]), (&json!(9), &json!("lobby")));

    let keys_only = Listing { keys_only: true, ..with_values };
    assert_eq!(
        listing(Output::Table, &keys_only).expect("a table"),
        "KEY         REVISION  WRITER  EXPIRE TIME\ngame/phase  7         ann     -\n"
    );
    let listed = &parsed(listing(Output::Json, &keys_only))["entries"][0];
    assert_eq!((&listed["key"], listed.get("value"), listed.get("headers")), (&json!("game/phase"), None, None));
}

#[test]
fn write_output_shows_the_previous_entry_only_with_the_previous_flag() {
    let flags = |previous| EntryWriteArgs {
        if_revision: None,
        if_absent: false,
        if_present: false,
        if_unchanged: None,
        since: None,
        previous,
    };
    let fields = || vec![("revision", json!(8))];
    let previous = entry_with_value(b"lobby");
    assert_eq!(parsed(write_result(Output::Json, fields(), &flags(false), None)), json!({"revision": 8}));
    assert_eq!(
        parsed(write_result(Output::Json, fields(), &flags(true), None)),
        json!({"revision": 8, "previous": null})
    );
    assert_eq!(
        write_result(Output::Table, fields(), &flags(true), Some(&previous)).expect("a table"),
        "REVISION  PREVIOUS REVISION  PREVIOUS VALUE\n8         7                  lobby\n"
    );
}

#[test]
fn limits_table_prints_the_entry_count_directly_above_the_entry_limit() {
    let limits = Some(v1::StateLimits { max_entries: 10, ..Default::default() });
    let described = v1::DescribeStateResponse { entry_count: 2, limits, ..Default::default() };
    let table = format_state_size_and_limits(Output::Table, &described).expect("a table");
    assert!(table.starts_with("entries              2\nmax entries          10\n"), "{table}");
    assert_eq!(parsed(format_state_size_and_limits(Output::Json, &described))["max_entries"], 10);
}
