//! Tests of `DatabaseService` inside the engine.

mod imports;
mod scripts;

use std::time::Duration;

use arrow_ipc::reader::StreamReader;
use conclave_proto::v1::sql_value::Kind;
use conclave_proto::v1::*;

use crate::Result;
use crate::testing::TestRoom;

const NAME: &str = "rooms/r/databases/shop";
const COUNTING: &str = "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n)";

fn shop() -> TestRoom {
    let mut room = TestRoom::new();
    room.call(CreateDatabaseRequest { name: NAME.into(), ..Default::default() }).unwrap();
    run(&mut room, "CREATE TABLE t (a INTEGER UNIQUE); INSERT INTO t VALUES (1), (2)").unwrap();
    room
}

fn request(sql: &str) -> ExecuteSqlRequest {
    let statements = vec![SqlStatement { sql: sql.into(), ..Default::default() }];
    ExecuteSqlRequest { name: NAME.into(), statements, ..Default::default() }
}

fn run(room: &mut TestRoom, sql: &str) -> Result<SqlResult> {
    Ok(room.call(request(sql))?.results.remove(0))
}

fn value(room: &mut TestRoom, sql: &str) -> Kind {
    run(room, sql).unwrap().rows[0].values[0].kind.clone().unwrap()
}

/// Returns the values of one expression with spaces between them.
fn listed(room: &mut TestRoom, expression: &str, source: &str) -> String {
    let Kind::Text(text) = value(room, &format!("SELECT group_concat(quote({expression}), ' ') FROM {source}")) else {
        unreachable!()
    };
    text
}

fn teams() -> TestRoom {
    let mut room = shop();
    let schema = "CREATE TABLE team (id INTEGER PRIMARY KEY, tier TEXT); INSERT INTO team VALUES (1, 'free');
        CREATE TABLE seat (team REFERENCES Team ON DELETE CASCADE); INSERT INTO seat VALUES (1), (1)";
    run(&mut room, schema).unwrap();
    room
}

fn reason<T>(result: Result<T>) -> Option<ErrorReason> {
    result.err().map(|error| error.0.reason)
}

#[test]
fn failed_statement_undoes_its_transaction_and_is_named() {
    let mut room = shop();
    for (sql, expected_changes) in [("INSERT OR FAIL INTO t VALUES (4), (1)", None), ("DELETE FROM t", Some(1))] {
        let mut both = request("INSERT INTO t VALUES (3)");
        both.statements.push(SqlStatement { sql: sql.into(), expected_changes, ..Default::default() });
        let error = room.call(both).unwrap_err().0;
        assert_eq!((error.reason, error.metadata["index"].as_str()), (ErrorReason::SqlConstraint, "1"));
    }
    let deferred = "CREATE TABLE c (a REFERENCES t (a) DEFERRABLE INITIALLY DEFERRED); INSERT INTO c VALUES (9)";
    assert_eq!(reason(run(&mut room, deferred)), Some(ErrorReason::SqlConstraint));
    assert_eq!(value(&mut room, "SELECT sum(a) FROM t"), Kind::Integer(3));
    assert_eq!(run(&mut room, "CREATE TABLE c (a)").unwrap().changes, 0);
}

#[test]
fn parameters_keep_their_types_and_must_match_in_number() {
    let mut room = shop();
    let kinds = [Kind::Integer(i64::MIN), Kind::Real(0.1), Kind::Text("'; --\0".into()), Kind::Blob(vec![255].into())];
    let values = kinds.map(|kind| SqlValue { kind: Some(kind) });
    let mut select = |sql: &str| {
        let mut request = request(sql);
        request.statements[0].parameters = values[1..].to_vec();
        request.statements[0].named_parameters.insert("first".into(), values[0].clone());
        room.call(request)
    };
    assert_eq!(select("SELECT :first, ?, ?, ?").unwrap().results[0].rows[0].values, values);
    for sql in ["SELECT ?", "SELECT ?, ?, ?, :other", "SELECT ?, ?, ?; DELETE FROM t"] {
        assert_eq!(reason(select(sql)), Some(ErrorReason::SqlInvalid), "{sql}");
    }
}

#[test]
fn sql_reaches_no_file_and_no_setting() {
    let mut room = shop();
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("out");
    let refused = "ATTACH 'F' AS f|ATTACH trim('F') AS f|VACUUM INTO 'F'|COMMIT; VACUUM INTO 'F'|BEGIN| -- nothing|\
        SELECT load_extension('F')|SELECT writefile('F', 1)|PRAGMA temp_store_directory = 'F'|PRAGMA wal_checkpoint|\
        PRAGMA journal_mode = OFF|PRAGMA max_page_count = 1000000|SELECT * FROM pragma_database_list|\
        CREATE TEMP TABLE x (a)|CREATE TABLE temp.x (a)|DELETE FROM sqlite_schema|DELETE FROM t\0 WHERE 0";
    for sql in refused.split('|') {
        let sql = sql.replace("'F'", &format!("'{}'", path.display()));
        assert_eq!(reason(run(&mut room, &sql)), Some(ErrorReason::SqlInvalid), "{sql}");
    }
    assert!(!path.exists());
}

#[test]
fn text_index_trigger_and_renaming_work_on_another_server() {
    let mut room = shop();
    let schema = "PRAGMA foreign_keys = ON; PRAGMA user_version = 7; CREATE VIRTUAL TABLE f USING fts5(text);
        CREATE TRIGGER copy AFTER INSERT ON t BEGIN INSERT INTO f VALUES ('green tea'); END; ALTER TABLE t RENAME TO u";
    run(&mut room, schema).unwrap();
    assert_eq!(run(&mut room, "INSERT INTO u VALUES (3)").unwrap().changes, 1);
    room.reopen();
    room.scopes = vec!["sql.read=shop".into()];
    assert_eq!(value(&mut room, "SELECT count(*) FROM f('tea')"), Kind::Integer(1));
    for sql in ["SELECT 1; DELETE FROM u", "PRAGMA user_version = 8", "DROP TABLE f"] {
        assert_eq!(reason(run(&mut room, sql)), Some(ErrorReason::ScopeMissing), "{sql}");
    }
    assert_eq!(value(&mut room, "PRAGMA user_version"), Kind::Integer(7));
}

#[test]
fn endless_statement_ends_without_effect() {
    let mut room = shop();
    room.time_limit = Duration::ZERO;
    room.reopen();
    let error = run(&mut room, &format!("DELETE FROM t; {COUNTING} SELECT max(i) FROM n")).unwrap_err().0;
    assert_eq!((error.reason, error.metadata["field"].as_str()), (ErrorReason::SqlLimit, "time"));
    assert_eq!(value(&mut room, "SELECT count(*) FROM t"), Kind::Integer(2));
}

#[test]
fn limited_call_cannot_reach_other_tables() {
    let mut room = shop();
    run(&mut room, "CREATE TABLE Secret (a INTEGER UNIQUE); CREATE VIEW v AS SELECT a FROM secret").unwrap();
    let access = SqlTableAccess { read: vec!["T".into(), "v".into()], write: vec!["t".into()], ..Default::default() };
    let mut limited = |sql: &str| reason(room.call(ExecuteSqlRequest { access: Some(access.clone()), ..request(sql) }));
    assert_eq!(limited("UPDATE t SET a = 5 WHERE a IN (SELECT value FROM json_each('[1]'))"), None);
    let refused = "SELECT * FROM v|SELECT count(*) FROM secret|SELECT a FROM t NATURAL JOIN secret|DELETE FROM secret|\
        INSERT INTO t SELECT * FROM secret|DROP TABLE t|CREATE TABLE x (a)|ALTER TABLE secret RENAME TO x";
    for sql in refused.split('|') {
        assert_eq!(limited(sql), Some(ErrorReason::ScopeMissing), "{sql}");
    }
}

#[test]
fn large_result_comes_in_pages_for_its_participant_until_it_expires() {
    let mut room = shop();
    let SqlResult { mut rows, spool, .. } =
        run(&mut room, &format!("{COUNTING} SELECT i, zeroblob(10000) FROM n LIMIT 300")).unwrap();
    let page = |index| ReadSqlRowsRequest { name: NAME.into(), spool: spool.clone(), index };
    for index in 0..2 {
        let page = room.call(page(index)).unwrap();
        assert_eq!(page.more, index == 0);
        rows.extend(page.rows);
    }
    assert!(rows.iter().map(|row| row.values[0].kind.clone()).eq((1..=300).map(|i| Some(Kind::Integer(i)))));
    for (participant, later_ms) in [("eve", 0), ("ada", 600_000)] {
        room.participant = participant.into();
        room.now_ms += later_ms;
        assert_eq!(reason(room.call(page(0))), Some(ErrorReason::SpoolGone));
    }
}

#[test]
fn mixed_columns_get_an_arrow_type_that_loses_no_value() {
    let sql = "VALUES (1, 1, 9007199254740993, 1, NULL), (NULL, 0.5, 0.5, x'ff', NULL)";
    let response = shop().call(ExecuteSqlRequest { format: "arrow".into(), ..request(sql) }).unwrap();
    let batch = StreamReader::try_new(&response.results[0].arrow_rows[..], None).unwrap().next().unwrap().unwrap();
    let types: Vec<String> = batch.schema_ref().fields().iter().map(|field| field.data_type().to_string()).collect();
    assert_eq!(types, ["Int64", "Float64", "Utf8", "Binary", "Utf8"]);
}

#[test]
fn repeated_column_name_gets_its_position_in_a_file() {
    let mut room = shop();
    let query = ExecuteSqlRequest { format: "jsonl".into(), ..request("SELECT 1 AS a, 2 AS a") };
    let spool = room.call(query).unwrap().results.remove(0).spool;
    let chunk = room.call(ReadSpoolRequest { parent: "rooms/r".into(), spool, index: 0 }).unwrap();
    assert_eq!(chunk.data, "{\"a\":1,\"a:2\":2}\n");
}

#[test]
fn rows_survive_each_format() {
    let mut room = shop();
    for format in ["csv", "jsonl", "parquet"] {
        let query = ExecuteSqlRequest { format: format.into(), ..request("SELECT a, '007' AS code FROM t") };
        let spool = room.call(query).unwrap().results.remove(0).spool;
        let import = ImportSqlRowsRequest {
            name: NAME.into(),
            table: "a\"b".into(),
            format: format.into(),
            spool,
            ..Default::default()
        };
        assert_eq!(room.call(import).unwrap().changes, 2, "{format}");
    }
    assert_eq!(value(&mut room, "SELECT sum(a) FROM [a\"b] WHERE code = '007'"), Kind::Integer(9));
}

#[test]
fn only_an_intact_file_replaces_a_database() {
    let mut room = shop();
    let spool = room.call(ExportDatabaseRequest { name: NAME.into() }).unwrap().spool;
    let file = room.call(ReadSpoolRequest { spool, ..Default::default() }).unwrap().data;
    run(&mut room, "DELETE FROM t").unwrap();
    for (data, rows) in [(file.slice(..0), 0), (file.slice(9..), 0), (file.slice(..8_192), 0), (file.clone(), 2)] {
        let spool = room.call(WriteSpoolRequest { data, ..Default::default() }).unwrap().spool;
        let created =
            room.call(CreateDatabaseRequest { name: NAME.into(), replace: true, spool, ..Default::default() });
        assert_eq!(reason(created), (rows == 0).then_some(ErrorReason::FieldInvalid));
        assert_eq!(value(&mut room, "SELECT count(*) FROM t"), Kind::Integer(rows));
        room.reopen();
    }
    assert_eq!(value(&mut room, "SELECT count(*) FROM t"), Kind::Integer(2));
}

#[test]
fn pages_list_only_readable_databases() {
    let mut room = shop();
    for name in ["a/1", "b"] {
        room.call(CreateDatabaseRequest { name: format!("rooms/r/databases/{name}"), ..Default::default() }).unwrap();
    }
    room.scopes = vec!["sql.read=a/*".into(), "sql=shop".into()];
    let request = ListDatabasesRequest { parent: "rooms/r".into(), page_size: 1, ..Default::default() };
    let first = room.call(request.clone()).unwrap();
    let last = room.call(ListDatabasesRequest { page_token: first.next_page_token, ..request }).unwrap();
    assert_eq!(
        [&first.databases[0].name, &last.databases[0].name, &last.next_page_token],
        ["rooms/r/databases/a/1", NAME, ""]
    );
}
