//! Tests SQL, and what confines it.

use std::time::Duration;

use conclave_proto::v1::{ListTablesRequest, TableField, TableGrant, TableSource, TableValue, table_value};

use super::*;

#[test]
fn statements_write_and_a_query_joins_two_versions() {
    let mut room = people();
    assert_eq!(room.call(statement("UPDATE t SET name = upper(name) WHERE id > 1")).unwrap().row_count, 2);
    run(&mut room, "INSERT INTO t SELECT id + 10, name FROM t");
    run(&mut room, "DELETE FROM t WHERE id IN (SELECT max(id) FROM t)");
    run(&mut room, "CREATE TABLE \"Totals\" AS SELECT count(*) AS n FROM t");
    assert_eq!(run(&mut room, "SELECT n FROM Totals"), ["5"]);
    run(&mut room, "INSERT INTO Totals VALUES (NULL)");
    run(&mut room, "DROP TABLE Totals");
    refused(room.call(statement("SELECT n FROM Totals")), "not found");

    let sources = vec![TableSource { alias: "earlier".into(), table: "t".into(), version: 2, ..Default::default() }];
    let mut with_earlier = |sql: &str| room.call(QueryTablesRequest { sources: sources.clone(), ..statement(sql) });
    let joined =
        with_earlier("SELECT earlier.name AS was, t.name FROM t JOIN earlier ON t.id = earlier.id WHERE t.id = 2");
    assert_eq!(lines(joined.unwrap().rows), ["Alan,ALAN"]);
    refused(with_earlier("DELETE FROM earlier"), "version");
}

#[test]
fn columns_of_the_same_name_both_arrive() {
    let sql = "SELECT a.id, b.id, b.name FROM t a JOIN t b ON b.id = a.id + 2";
    let rows = people().call(QueryTablesRequest { format: "csv".into(), ..statement(sql) }).unwrap().rows.unwrap();
    assert_eq!(rows.data, "a.id,b.id,name\n1,3,Grace\n");
}

#[test]
fn column_with_capitals_needs_quotes_in_sql_but_merges_in_any_case() {
    let mut room = TestRoom::new();
    run(&mut room, "CREATE TABLE t AS SELECT 1 AS \"ID\", 'old' AS name");
    refused(room.call(statement("SELECT ID FROM t")), "\"ID\" column.");
    let rows = TableData { format: "csv".into(), data: "id,name\n1,new\n".into(), ..Default::default() };
    call!(room, InsertTableRowsRequest { rows: Some(rows), merge_on: "id".into() }).unwrap();
    assert_eq!(run(&mut room, "SELECT * FROM t"), ["1,new"]);
}

#[test]
fn change_to_integers_that_would_lose_a_fraction_names_the_new_type() {
    let mut room = TestRoom::new();
    run(&mut room, "CREATE TABLE t AS SELECT 1.5 AS a");
    let column = conclave_proto::v1::TableColumn { name: "a".into(), data_type: "Int64".into(), ..Default::default() };
    refused(call!(room, AlterTableRequest { change_columns: vec![column] }), "would lose a fraction as Int64");
}

#[test]
fn parameter_stays_a_value() {
    let mut room = people();
    let value = Some(TableValue { kind: Some(table_value::Kind::Text("'); DROP TABLE t; --".into())) });
    let parameters = vec![TableField { name: "who".into(), value }];
    let mut with_value = |sql: &str| room.call(QueryTablesRequest { parameters: parameters.clone(), ..statement(sql) });
    with_value("INSERT INTO t VALUES (4, $1)").unwrap();
    assert_eq!(lines(with_value("SELECT id FROM t WHERE name = $who").unwrap().rows), ["4"]);
    refused(with_value("SELECT id FROM t WHERE name = $other"), "$other");
}

#[test]
fn json_functions_follow_keys_and_paths() {
    let mut room = people();
    run(&mut room, r#"UPDATE t SET name = '{"a": [7, {"b": "x"}]}' WHERE id = 1"#);
    let sql = "SELECT json_get_int(json_get(name, 'a'), '0'), json_extract(name, '$.a[1].b'), json_exists(name, 'c')
        FROM t WHERE json_array_length(name, 'a') = 2";
    assert_eq!(run(&mut room, sql), ["7,\"x\",false"]);
}

#[test]
fn sql_reaches_no_file_and_no_setting() {
    let mut room = people();
    let folder = tempfile::tempdir().unwrap();
    let [present, absent] = ["in.csv", "out.csv"].map(|name| folder.path().join(name).display().to_string());
    std::fs::write(&present, "a\n1\n").unwrap();
    for sql in [
        format!("CREATE EXTERNAL TABLE e STORED AS CSV LOCATION '{present}'"),
        format!("SELECT * FROM '{present}'"),
        format!("COPY t TO '{absent}'"),
        format!("EXPLAIN ANALYZE COPY t TO '{absent}'"),
        "SET datafusion.runtime.memory_limit = '9G'".into(),
        "EXPLAIN ANALYZE DELETE FROM t".into(),
        "SELECT 1; DELETE FROM t".into(),
        "UPDATE t SET _rowid = 1".into(),
        format!("SELECT {}1{}", "(".repeat(500), ")".repeat(500)),
    ] {
        assert!(room.call(statement(&sql)).is_err(), "{sql}");
    }
    assert_eq!(std::fs::read_dir(&folder).unwrap().count(), 1);
    assert_eq!(run(&mut room, "SELECT count(*) FROM t"), ["3"]);
}

#[test]
fn query_ends_at_the_limits_of_memory_and_time() {
    let mut room = TestRoom::new();
    let wide = "SELECT concat(repeat('x', 10000), CAST(value AS TEXT)) AS x FROM generate_series(1, 40000) ORDER BY x";
    refused(room.call(statement(wide)), "needs more than");
    room.time_limit = Duration::from_millis(200);
    room.reopen();
    refused(room.call(statement("SELECT sum(value % 7) FROM generate_series(1, 1000000000000)")), "time_limit");
}

#[test]
fn every_table_of_a_statement_needs_scope_and_grant() {
    let mut room = people();
    run(&mut room, "CREATE TABLE hidden AS SELECT 1 AS id");
    let forbidden = [
        "SELECT * FROM t WHERE id IN (SELECT id FROM hidden)",
        "DELETE FROM t",
        "DROP TABLE t",
        "SELECT * INTO u FROM t",
    ];
    let grants = vec![TableGrant { table: "t".into(), read: true, ..Default::default() }];
    for sql in forbidden {
        refused(
            room.call(QueryTablesRequest { restricted: true, grants: grants.clone(), ..statement(sql) }),
            "does not allow",
        );
    }
    refused(room.call(QueryTablesRequest { read_only: true, ..statement("DELETE FROM t") }), "read-only");
    room.scopes = vec!["tables.read=t".into()];
    for sql in forbidden {
        refused(room.call(statement(sql)), "does not allow");
    }
    assert_eq!(run(&mut room, "WITH u AS (SELECT id FROM t) SELECT sum(id) FROM u"), ["6"]);
    assert_eq!(
        room.call(ListTablesRequest { parent: "rooms/r".into(), ..Default::default() }).unwrap().tables.len(),
        1
    );
    room.scopes = vec!["tables=t".into()];
    refused(call!(room, RenameTableRequest { new_table: "u".into() }), "does not allow");
}
