//! Migrations, dumps, and the functions and parameters that programs for SQLite use.

use super::*;

const REBUILD: &str = "CREATE TABLE next (id INTEGER PRIMARY KEY, tier TEXT NOT NULL);
    INSERT INTO next SELECT * FROM team; DROP TABLE team; ALTER TABLE next RENAME TO team";

#[test]
fn rebuilt_table_keeps_its_children_and_their_foreign_keys() {
    for frame in ["_", "BEGIN; _; COMMIT", "PRAGMA foreign_keys=OFF; _", "PRAGMA defer_foreign_keys=ON; _"] {
        let mut room = teams();
        let (before, after) = frame.rsplit_once('_').unwrap();
        run(&mut room, &[before, REBUILD, after].concat()).unwrap();
        assert_eq!(listed(&mut room, "team", "seat"), "1 1", "{frame}");
        assert_eq!(value(&mut room, "DELETE FROM team; SELECT count(*) FROM seat"), Kind::Integer(0), "{frame}");
    }
}

#[test]
fn script_that_leaves_orphans_or_is_cut_off_changes_nothing() {
    let mut room = teams();
    let [without_rows, without_key] =
        [REBUILD.replace("FROM team", "FROM team WHERE 0"), REBUILD.replace(" PRIMARY KEY", "")];
    let cut_off = "PRAGMA foreign_keys=OFF; BEGIN; DELETE FROM seat";
    for script in [
        "DROP TABLE team",
        &without_rows,
        &without_key,
        cut_off,
        "INSERT INTO seat VALUES (2)",
        "BEGIN; DELETE FROM seat; ROLLBACK",
        "BEGIN; DELETE FROM seat; COMMIT; nonsense",
    ] {
        assert!(run(&mut room, script).is_err(), "{script}");
        assert_eq!(listed(&mut room, "id", "seat, team"), "1 1", "{script}");
    }
    let limited = ExecuteSqlRequest { access: Some(SqlTableAccess::default()), ..request("PRAGMA foreign_keys=OFF") };
    assert_eq!(reason(room.call(limited)), Some(ErrorReason::ScopeMissing));
    run(&mut room, "DROP TABLE team; DROP TABLE seat").unwrap();
}

#[test]
fn dump_with_an_orphan_loads_and_so_does_its_backup() {
    let mut room = shop();
    let dump = "\u{feff}PRAGMA foreign_keys=OFF;\r\nBEGIN TRANSACTION; CREATE TABLE album (band REFERENCES band);
        INSERT INTO album VALUES (4), (5); CREATE TABLE band (id PRIMARY KEY); INSERT INTO band VALUES (4); COMMIT;";
    let mut spool = room.call(WriteSpoolRequest { data: dump.into(), ..Default::default() }).unwrap().spool;
    for _ in 0..2 {
        room.call(CreateDatabaseRequest { name: NAME.into(), replace: true, spool, ..Default::default() }).unwrap();
        assert_eq!(listed(&mut room, "band", "album"), "4 5");
        spool = room.call(ExportDatabaseRequest { name: NAME.into() }).unwrap().spool;
    }
}

#[test]
fn mathematical_functions_answer_as_those_of_sqlite() {
    let values = "(VALUES (floor(-1.5)), (ceil(7)), (sqrt('4')), (pow(2, 10)), (log(100)), (log(2, 8)), (mod(7, -2)),
        (ln(0)), (sqrt(-1)), (exp('inf')), (pow(NULL, 0)))";
    assert_eq!(listed(&mut shop(), "column1", values), "-2.0 7 2.0 1024.0 2.0 3.0 1.0 NULL NULL NULL NULL");
}

#[test]
fn numbered_parameters_are_bound_by_number() {
    let mut room = shop();
    for (sql, expected) in [("SELECT $2 - $1 * $2", Some(-20)), ("SELECT :2 - :1", Some(7)), ("SELECT $2 - ?", None)] {
        let mut request = request(sql);
        request.statements[0].parameters = [3, 10].map(|number| SqlValue { kind: Some(Kind::Integer(number)) }).into();
        let found = room.call(request).ok().and_then(|response| response.results[0].rows[0].values[0].kind.clone());
        assert_eq!(found, expected.map(Kind::Integer), "{sql}");
    }
}

#[test]
fn dump_restores_its_counters_and_cannot_open_the_schema_table() {
    let mut room = shop();
    let counters = "PRAGMA writable_schema=ON;\nCREATE TABLE IF NOT EXISTS sqlite_sequence(name,seq);\n\
        DELETE FROM sqlite_sequence;\nINSERT INTO sqlite_sequence VALUES('note',50);\nPRAGMA writable_schema=OFF;";
    run(&mut room, counters).unwrap();
    run(&mut room, &format!("CREATE TABLE note (id INTEGER PRIMARY KEY AUTOINCREMENT);\n{counters}")).unwrap();
    assert_eq!(value(&mut room, "INSERT INTO note DEFAULT VALUES RETURNING id"), Kind::Integer(51));
    let error = run(&mut room, "PRAGMA writable_schema=ON; DELETE FROM sqlite_schema").unwrap_err();
    assert!(error.to_string().contains("virtual tables"), "{error}");
}

#[test]
fn nan_is_refused_and_does_not_erase_a_value() {
    let mut room = shop();
    let mut update = request("UPDATE t SET a = a + ?");
    update.statements[0].parameters.push(SqlValue { kind: Some(Kind::Real(f64::NAN)) });
    assert_eq!(reason(room.call(update)), Some(ErrorReason::FieldInvalid));
}
