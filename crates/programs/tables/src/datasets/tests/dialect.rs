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
fn intervals_of_one_length_form_one_group() {
    let mut room = TestRoom::new();
    run(&mut room, "CREATE TABLE t (id BIGINT, every INTERVAL)");
    run(&mut room, "INSERT INTO t VALUES (1, '1 month'), (2, '720 hours'), (3, '2 days'), (4, NULL)");
    let days = "SELECT INTERVAL '30 days'";
    for (query, rows) in [
        ("SELECT every, sum(id) FROM t GROUP BY every ORDER BY every", "2 days,3|1 mons,3|,4"),
        ("SELECT sum(id) FROM t GROUP BY -every, id > 0 HAVING count(*) > 1", "3"),
        ("SELECT DISTINCT every FROM t ORDER BY every", "2 days|1 mons|"),
        ("SELECT DISTINCT ON (every) id FROM t ORDER BY every, id DESC", "3|2|4"),
        ("SELECT count(DISTINCT every) FROM t", "2"),
        (
            "SELECT sum(id) OVER (PARTITION BY every), count(*) OVER (PARTITION BY every) FROM t ORDER BY id",
            "3,2|3,2|3,1|4,1",
        ),
        (&*format!("SELECT count(*) FROM (SELECT NULL UNION {days} UNION SELECT every FROM t)"), "3"),
        (&*format!("SELECT count(*) FROM ({days} UNION SELECT INTERVAL '1 month' UNION {days})"), "1"),
        (&*format!("SELECT every FROM t INTERSECT {days}"), "1 mons"),
        (&*format!("SELECT every FROM t EXCEPT {days} ORDER BY 1"), "2 days|"),
        (&*format!("SELECT count(*) FROM (SELECT every FROM t EXCEPT ALL {days})"), "3"),
    ] {
        assert_eq!(run(&mut room, query).join("|"), rows, "{query}");
    }
    for (query, remedy) in [
        ("SELECT count(*) FROM t GROUP BY ROLLUP (every)", "epoch"),
        ("SELECT array_agg(DISTINCT every) FROM t", "subquery"),
        ("WITH RECURSIVE r(s) AS (SELECT INTERVAL '1 day' UNION SELECT s FROM r) SELECT * FROM r", "UNION ALL"),
    ] {
        refused(room.call(statement(query)), remedy);
    }
}

#[test]
fn interval_without_a_unit_or_with_a_lost_fraction_is_refused() {
    let mut room = TestRoom::new();
    run(&mut room, "CREATE TABLE t (every INTERVAL, word TEXT) AS VALUES ('1 day', '1 day 5')");
    for (sql, remedy) in [
        ("SELECT '5'::INTERVAL", "lacks a unit"),
        ("SELECT word::INTERVAL FROM t", "lacks a unit"),
        ("SELECT date_bin('5', now())", "lacks a unit"),
        ("SELECT * FROM t WHERE every > '5'", "lacks a unit"),
        ("SELECT count(*) OVER (ORDER BY now() + every RANGE 5 PRECEDING) FROM t", "lacks a unit"),
        ("INSERT INTO t VALUES ('5', '')", "lacks a unit"),
        ("SELECT INTERVAL '0.001 centuries'", "whole number of months"),
        ("SELECT INTERVAL 1.1 YEAR", "whole number of months"),
        ("SELECT '1.05mon'::INTERVAL", "whole number of days"),
    ] {
        refused(room.call(statement(sql)), remedy);
    }
    refused(call!(room, SearchTableRequest { filter: "every > '5'".into(), format: format() }), "lacks a unit");
    refused(call!(room, InsertTableRowsRequest { rows: json(r#"{"every": "5"}"#) }), "lacks a unit");
    refused(call!(room, InsertTableRowsRequest { rows: file("csv", "every,word\n5,a\n") }), "1 month 15 days");
    let exact = "SELECT INTERVAL '5', INTERVAL '1.5 years', '0.1 mon 1.5 hours'::INTERVAL";
    assert_eq!(run(&mut room, exact), ["5.000000000 secs,18 mons,3 days 1 hours 30 mins"]);
}

#[test]
fn null_is_not_in_a_correlated_subquery_without_rows() {
    let mut room = shop();
    run(&mut room, "CREATE TABLE t (n BIGINT) AS VALUES (1), (3), (NULL)");
    let own = "SELECT id FROM orders WHERE orders.id = t.n";
    for rows in [
        format!("SELECT orders.id FROM ({own}) orders LEFT JOIN customers ON orders.id = customers.id"),
        format!("{own} GROUP BY GROUPING SETS ((id), (id, cents))"),
    ] {
        assert_eq!(run(&mut room, &format!("SELECT n FROM t WHERE n NOT IN ({rows}) ORDER BY n")), ["3", ""]);
        assert_eq!(run(&mut room, &format!("SELECT n IN ({rows}) FROM t ORDER BY n")), ["true", "false", "false"]);
    }
    let others = "SELECT n IN (SELECT nullif(id, 4) FROM orders WHERE id > t.n - 1) FROM t ORDER BY n";
    assert_eq!(run(&mut room, others), ["true", "", "false"]);
}

#[test]
fn replacement_finds_its_column_like_any_name_or_is_refused() {
    let mut room = shop();
    for (query, row) in [
        ("SELECT * REPLACE (NULL AS Cents) FROM orders WHERE id = 1", "1,"),
        ("SELECT o.* REPLACE (cents + 1 AS CENTS) FROM orders o JOIN customers c ON o.id = c.id", "1,501"),
        ("SELECT * REPLACE (0 AS Cents) FROM orders JOIN customers USING (id)", "1,0,Ann"),
        ("SELECT * FROM orders WHERE id = 1 |> SELECT * REPLACE (0 AS Cents)", "1,0"),
    ] {
        assert_eq!(run(&mut room, query), [row], "{query}");
    }
    for (query, cause) in [
        ("SELECT * REPLACE (0 AS cent) FROM orders", "no column cent"),
        ("SELECT o.* REPLACE (0 AS name) FROM orders o, customers", "no column o.name"),
        ("SELECT * REPLACE (0 AS id, 1 AS ID) FROM orders", "twice"),
    ] {
        refused(room.call(statement(query)), cause);
    }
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
