//! The statements for which DataFusion alone gives another result than PostgreSQL. `tests/python/tables` compares many
//! more with DuckDB.

use conclave_proto::v1::table_value::Kind as Value;
use conclave_proto::v1::{TableField, TableValue};

use super::*;

fn shop() -> TestRoom {
    let mut room = TestRoom::new();
    run(&mut room, "CREATE TABLE orders (id BIGINT, cents BIGINT) AS VALUES (1, 500), (2, 500), (4, 700)");
    run(&mut room, "CREATE TABLE customers (id BIGINT, name TEXT) AS VALUES (1, 'Ann'), (3, 'Cy')");
    room
}

#[test]
fn spans_compare_by_their_length_in_queries_and_filters() {
    let mut room = TestRoom::new();
    run(&mut room, "CREATE TABLE t AS SELECT 1 AS id, now() - INTERVAL '2 years' AS at, INTERVAL '1 month' AS every");
    run(&mut room, "INSERT INTO t VALUES (2, now() - INTERVAL '1 hour', INTERVAL '45 days'), (3, NULL, NULL)");
    for filter in ["now() - at < INTERVAL '1 day'", "now() - at < '1 day'", "every > INTERVAL '800 hours'"] {
        assert_eq!(run(&mut room, &format!("SELECT id FROM t WHERE {filter}")), ["2"], "{filter}");
        assert_eq!(ids(call!(room, SearchTableRequest { filter: filter.into(), format: format() })), [2], "{filter}");
    }
    assert_eq!(run(&mut room, "SELECT min(every), max(every) FROM t"), ["1 mons,45 days"]);
    assert_eq!(run(&mut room, "SELECT id FROM t ORDER BY every"), ["1", "2", "3"]);
    let sums = "SELECT DATE '2026-01-31' + INTERVAL '12 hours', DATE '2026-01-31' + INTERVAL '1 day'";
    assert_eq!(run(&mut room, sums), ["2026-01-31T12:00:00,2026-02-01"]);
    refused(room.call(statement("SELECT id FROM t WHERE every IN (SELECT every FROM t)")), "EXISTS");
}

#[test]
fn shared_key_is_that_of_whichever_side_has_one() {
    let mut room = shop();
    for (join, rows) in [
        ("LEFT JOIN customers USING (id)", "1,500,Ann 2,500, 4,700,"),
        ("NATURAL RIGHT JOIN customers", "1,500,Ann 3,,Cy"),
        ("FULL JOIN customers USING (id) WHERE id > 1", "2,500, 3,,Cy 4,700,"),
    ] {
        assert_eq!(run(&mut room, &format!("SELECT * FROM orders {join} ORDER BY id")).join(" "), rows);
    }
    let unmatched = "SELECT id FROM orders LEFT JOIN customers USING (id) WHERE customers.id IS NULL ORDER BY -id";
    assert_eq!(run(&mut room, unmatched), ["4", "2"]);
    let recursive = "WITH RECURSIVE c(id) AS (SELECT 1 UNION ALL SELECT id + 1 FROM c JOIN orders USING (id))";
    assert_eq!(run(&mut room, &format!("{recursive} SELECT max(id) FROM c")), ["3"]);
    refused(room.call(statement("SELECT * FROM orders JOIN customers USING (name)")), "no column \"name\"");
}

#[test]
fn set_operations_with_all_count_rows() {
    let mut room = shop();
    assert_eq!(run(&mut room, "SELECT cents FROM orders EXCEPT ALL SELECT 500 ORDER BY 1"), ["500", "700"]);
    assert_eq!(run(&mut room, "SELECT cents FROM orders INTERSECT ALL SELECT 500"), ["500"]);
}

#[test]
fn clauses_that_would_be_ignored_are_refused() {
    let mut room = shop();
    for (sql, remedy) in [
        ("SELECT count(*) FROM (FROM orders)", "SELECT *"),
        ("SELECT * ILIKE 'c%' FROM orders", "EXCLUDE"),
        ("SELECT * FROM orders TABLESAMPLE (1 ROWS)", "LIMIT"),
        ("SELECT '[a, b]'::TEXT[]", "string_to_array"),
    ] {
        refused(room.call(statement(sql)), remedy);
    }
}

#[test]
fn caret_is_refused_with_both_remedies() {
    let mut room = shop();
    refused(room.call(statement("SELECT 2 ^ 10")), "power(a, b)");
    assert_eq!(run(&mut room, "SELECT power(2, 10) = 1024, (2 XOR 10)"), ["true,8"]);
}

#[test]
fn total_is_exact_or_an_error() {
    let mut room = TestRoom::new();
    let large = "9000000000000000000";
    run(&mut room, &format!("CREATE TABLE t (n BIGINT) AS VALUES ({large}), ({large}), (-{large})"));
    assert_eq!(run(&mut room, "SELECT sum(n), arrow_typeof(sum(n)) FROM t"), [format!("{large},Int64")]);
    for query in [
        "sum(abs(n)) FROM t",
        "sum(n) OVER (ORDER BY n DESC) FROM t",
        "sum(abs(n)::DECIMAL(38, 19)) FROM t",
        "sum(arrow_cast(abs(n), 'Duration(ns)')) FROM t",
        "n * 2 FROM t GROUP BY ROLLUP (n * 2)",
        "-(n - 223372036854775808) FROM t",
    ] {
        refused(room.call(statement(&format!("SELECT {query}"))), "overflow");
    }
}

#[test]
fn stored_fraction_is_rounded_unless_a_cast_cuts_it_off() {
    let mut room = shop();
    run(&mut room, "CREATE TABLE t (a BIGINT, b BIGINT) AS VALUES (100, 0), (49.5, CAST(0.9 AS BIGINT))");
    run(&mut room, "UPDATE t SET a = a * 1.15, b = b + CAST(a * 0.019 AS BIGINT)");
    run(&mut room, "INSERT INTO t SELECT cents / 200.0, CAST(2.7 AS BIGINT) FROM orders WHERE id = 4");
    assert_eq!(run(&mut room, "SELECT * FROM t ORDER BY a"), ["4,2", "58,0", "115,1"]);
}

#[test]
fn number_is_no_time() {
    let mut room = TestRoom::new();
    run(&mut room, "CREATE TABLE t (at TIMESTAMP) AS VALUES (to_timestamp(1767225600))");
    let numbers = room.call(statement("SELECT 1767225600 AS at")).unwrap().rows;
    refused(call!(room, InsertTableRowsRequest { rows: numbers }), "takes no number");
    let value = Some(TableValue { kind: Some(Value::Integer(5)) });
    let assignments = vec![TableAssignment { column: "at".into(), value: value.clone(), ..Default::default() }];
    refused(call!(room, UpdateTableRowsRequest { filter: "true".into(), assignments: assignments }), "takes no number");
    for sql in ["INSERT INTO t VALUES (5)", "UPDATE t SET at = 5", "INSERT INTO t VALUES ($1)"] {
        let parameters = vec![TableField { name: "p".into(), value: value.clone() }];
        refused(room.call(QueryTablesRequest { parameters, ..statement(sql) }), "takes no number");
    }
}
