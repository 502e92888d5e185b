//! An import keeps each value in a form that compares correctly, or fails.

use conclave_proto::v1::import_sql_rows_request::Mode;

use super::*;

fn import(room: &mut TestRoom, table: &str, format: &str, data: impl Into<bytes::Bytes>, mode: Mode) -> Result<()> {
    let request = ImportSqlRowsRequest {
        name: NAME.into(),
        table: table.into(),
        format: format.into(),
        data: data.into(),
        mode: mode.into(),
        ..Default::default()
    };
    room.call(request).map(drop)
}

#[test]
fn replacing_a_table_keeps_its_key_and_its_children() {
    let mut room = teams();
    import(&mut room, "team", "csv", "id,tier\n1,paid", Mode::Replace).unwrap();
    for rows in ["id,tier\n2,other", "id,tier\n1,a\n1,b", "id,other\n1,a"] {
        assert_eq!(reason(import(&mut room, "team", "csv", rows, Mode::Replace)), Some(ErrorReason::SqlConstraint));
    }
    assert_eq!(listed(&mut room, "tier", "seat, team"), "'paid' 'paid'");
}

#[test]
fn values_fit_their_declared_types() {
    let mut room = shop();
    run(&mut room, "CREATE TABLE sale (at DATETIME, sum REAL, scan BLOB)").unwrap();
    for table in ["sale", "new"] {
        for rows in ["at;sum;scan\n2026-03-01 08:00:00;1.200,75;00ff", "AT\n2026-03-01T18:00:00"] {
            import(&mut room, table, "csv", rows, Mode::Unspecified).unwrap();
        }
        assert_eq!(listed(&mut room, "at", table), "'2026-03-01 08:00:00' '2026-03-01 18:00:00'");
    }
    import(&mut room, "sale", "csv;header=none", ",2,", Mode::Append).unwrap();
    assert_eq!(
        [listed(&mut room, "sum", "sale"), listed(&mut room, "scan", "sale")],
        ["1200.75 NULL 2.0", "X'00FF' NULL NULL"]
    );
    let error = import(&mut room, "sale", "csv", "sum;at\n1.200,75;\n-;", Mode::Append).unwrap_err();
    assert!(error.to_string().contains("line 3 has `-`"), "{error}");
}

#[test]
fn decimals_of_parquet_become_numbers_unless_they_would_lose_digits() {
    let mut room = shop();
    for (number, fits) in [("9.5", true), ("100", true), ("12345678901234567890.01", false)] {
        let sql = format!("SELECT CAST('{number}' AS DECIMAL(30, 2)) AS price");
        let file = room
            .call(QueryTablesRequest { sql, format: "parquet".into(), ..Default::default() })
            .unwrap()
            .rows
            .unwrap();
        assert_eq!(import(&mut room, "prices", "parquet", file.data, Mode::Unspecified).is_ok(), fits);
    }
    assert_eq!(listed(&mut room, "price", "prices"), "9.5 100");
}

#[test]
fn defaults_and_formulas_apply_to_each_record_and_outlast_a_replacement() {
    let mut room = shop();
    run(
        &mut room,
        "CREATE TABLE g (id INTEGER PRIMARY KEY, a DEFAULT 7, b AS (a * 2)); CREATE VIRTUAL TABLE f USING fts5 (a)",
    )
    .unwrap();
    import(&mut room, "g", "jsonl", r#"{"id":1} {"a":1,"b":0} {} {"a":null}"#, Mode::Replace).unwrap();
    assert_eq!(listed(&mut room, "b", "g"), "14 2 14 NULL");
    import(&mut room, "f", "csv", "a\ngreen tea", Mode::Replace).unwrap();
    assert_eq!(listed(&mut room, "a", "f('tea')"), "'green tea'");
}

#[test]
fn failed_export_replaces_nothing() {
    let mut room = shop();
    for (format, content) in [("jsonl", ""), ("json", " \n"), ("csv", ""), ("json", r#"[{"a":5},"#), ("xlsx", "")] {
        assert!(import(&mut room, "t", format, content, Mode::Replace).is_err(), "{format}");
    }
    assert_eq!(listed(&mut room, "a", "t"), "1 2");
}

#[test]
fn dates_and_amounts_of_a_spreadsheet_become_comparable() {
    let mut room = shop();
    run(&mut room, "CREATE TABLE bill (due DATE, paid DATETIME, price REAL)").unwrap();
    let rows = "due;paid;price\n23.11.2026;3/14/2026 2:30 PM;$1,250.50\n#N/A;2026-03-15 08:00;$7";
    import(&mut room, "bill", "csv", rows, Mode::Append).unwrap();
    assert_eq!(listed(&mut room, "due", "bill"), "'2026-11-23' NULL");
    assert_eq!(listed(&mut room, "paid", "bill"), "'2026-03-14 14:30:00' '2026-03-15 08:00'");
    assert_eq!(value(&mut room, "SELECT sum(price) FROM bill"), Kind::Real(1_257.5));
    let error = import(&mut room, "bill", "csv", "due\n1/2/2026", Mode::Append).unwrap_err();
    assert!(error.to_string().contains("csv;date=dmy"), "{error}");
}
