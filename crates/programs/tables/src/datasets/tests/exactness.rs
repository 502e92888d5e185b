//! Numbers, instants and omitted fields mean what was written.

use conclave_proto::v1::table_value::Kind as Value;
use conclave_proto::v1::{TableField, TableRecord, TableRecords, TableValue};
use prost::Message;

use super::*;

fn field(name: &str, value: Value) -> TableField {
    TableField { name: name.into(), value: Some(TableValue { kind: Some(value) }) }
}

#[test]
fn constant_equals_the_decimal_or_small_float_that_it_names() {
    let mut room = TestRoom::new();
    run(&mut room, "CREATE TABLE t (id INT, price DECIMAL(10, 2), wide DECIMAL(38, 18), score FLOAT, big DOUBLE)");
    run(&mut room, "INSERT INTO t VALUES (1, 16.99, 16.99, 0.7, 16.99), (2, 20, -12345678901234567.01, 0.1, 1e300)");
    assert_eq!(
        run(&mut room, "SELECT wide FROM t"),
        ["16.990000000000000000", "-12345678901234567.010000000000000000"]
    );
    let filters = "price = 16.99|NOT price > 16.99|price IN (1, 16.99)|price BETWEEN 16.99 AND 16.99|price * 3 = 50.97|\
        price * 1.1 = 18.689|coalesce(price, 0.5) = 16.99|CASE price WHEN 16.99 THEN true END|price = big|big < 1e299|\
        wide <> -12345678901234567.01|score >= 0.7|score IN (0.7, 2)|price < 1e300 AND big = 16.9900000000000000001";
    for filter in filters.split('|') {
        assert_eq!(run(&mut room, &format!("SELECT id FROM t WHERE {filter}")), ["1"], "{filter}");
        assert_eq!(ids(call!(room, SearchTableRequest { filter: filter.into(), format: format() })), [1], "{filter}");
    }
    assert_eq!(
        run(&mut room, "SELECT price = 16.99, sum(id) FROM t GROUP BY price = 16.99 HAVING sum(price) = 16.99"),
        ["true,1"]
    );
    let parameters = vec![field("most", Value::Real(16.99))];
    room.call(QueryTablesRequest { parameters, ..statement("DELETE FROM t WHERE price > $most") }).unwrap();
    run(&mut room, "UPDATE t SET wide = wide + 0.1");
    call!(room, UpdateTableRowsRequest { filter: "true".into(), assignments: set("wide", "wide + 0.2") }).unwrap();
    assert_eq!(run(&mut room, "SELECT wide FROM t"), ["17.290000000000000000"]);
}

#[test]
fn instant_stays_the_same_in_a_column_with_a_zone() {
    let mut room = TestRoom::new();
    run(&mut room, r#"CREATE TABLE t AS SELECT 0 AS id, arrow_cast(NULL, 'Timestamp(us, "-08:00")') AS due"#);
    run(&mut room, "INSERT INTO t VALUES (1, TIMESTAMPTZ '2026-01-01 12:00:00+01:00'), (2, now() + INTERVAL '1 hour')");
    assert_eq!(run(&mut room, "SELECT due FROM t WHERE due < now()"), ["2026-01-01T03:00:00-08:00"]);
    let filter = "due BETWEEN now() AND now() + INTERVAL '2 hours'".into();
    run(&mut room, "INSERT INTO t VALUES (3, '9999-12-31')");
    assert_eq!(run(&mut room, "SELECT id FROM t WHERE due > now() + INTERVAL '1 day'"), ["3"]);
    assert_eq!(ids(call!(room, SearchTableRequest { filter: filter, format: format() })), [2]);
}

#[test]
fn merge_changes_only_what_each_record_names_and_writes_no_equal_row() {
    let [one, two] = [1, 2].map(|id| field("id", Value::Integer(id)));
    let records =
        [vec![one], vec![field("name", Value::Text("Al".into())), two]].map(|fields| TableRecord { fields }).into();
    let records = TableData {
        format: "records".into(),
        data: TableRecords { records }.encode_to_vec().into(),
        ..Default::default()
    };
    for rows in [json(r#"{"id":1} {"name":"Al","id":2}"#), Some(records)] {
        let mut room = people();
        let mut merge =
            |rows| call!(room, InsertTableRowsRequest { rows: rows, merge_on: "id".into() }).unwrap().version;
        assert_eq!(merge(rows.clone()), merge(rows));
        merge(json(r#"{"id":3,"name":null}"#));
        assert_eq!(run(&mut room, "SELECT * FROM t ORDER BY id"), ["1,Ada", "2,Al", "3,"]);
    }
}

#[test]
fn type_from_the_first_rows_refuses_what_it_would_change() {
    let mut room = TestRoom::new();
    call!(room, CreateTableRequest { rows: json(r#"{"line":{"price":5},"sizes":[1],"later":null}"#) }).unwrap();
    for (rows, words) in [
        (r#"{"line":{"price":9.99}}"#, "fraction"),
        (r#"{"sizes":[1.5]}"#, "fraction"),
        (r#"{"line":{"tax":1}}"#, "evolve"),
    ] {
        refused(call!(room, InsertTableRowsRequest { rows: json(rows) }), words);
    }
    let rows = room.call(statement("SELECT [1.5] AS sizes")).unwrap().rows;
    refused(call!(room, InsertTableRowsRequest { rows: rows }), "fraction");
    call!(room, InsertTableRowsRequest { rows: json(r#"{"line":{"price":9.0},"later":"text"}"#) }).unwrap();
    refused(call!(room, InsertTableRowsRequest { rows: json(r#"{"later":9}"#) }), "change its type");
    refused(call!(room, InsertTableRowsRequest { rows: file("csv", "sizes\n[1.5]") }), "line 2");
}

#[test]
fn integer_overflow_is_an_error() {
    let mut room = TestRoom::new();
    run(&mut room, "CREATE TABLE t AS SELECT 50000::INT AS n");
    for value in ["n * n", "n + 9223372036854775807", "n * 1000000 * n * n"] {
        refused(room.call(statement(&format!("SELECT {value} FROM t"))), "overflow");
    }
    let counting = "WITH RECURSIVE c(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM c WHERE i < 3)";
    let sql =
        format!("{counting} SELECT (i + 2) / 2, sum(n - i) FROM c, t GROUP BY (i + 2) / 2 ORDER BY 1 LIMIT 1 + 1");
    assert_eq!(run(&mut room, &sql), ["1,49999", "2,99995"]);
    assert_eq!(
        run(
            &mut room,
            "SELECT i * 2, sum(i + 1) OVER () FROM (VALUES (1 + 1)) v(i) GROUP BY ROLLUP (i) ORDER BY i + 1"
        ),
        ["4,3", ",3"]
    );
    assert_eq!(run(&mut room, "SELECT n * 2, n > 0.5 FROM t GROUP BY ROLLUP (n * 2, n > 0.5)").len(), 3);
    assert_eq!(run(&mut room, &format!("SELECT n{} FROM t", " + n".repeat(20))), ["1050000"]);
}
