//! Tests that first rows, extremes and counts need no scan, and equal those of a scan.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use arrow_array::{ArrayRef, Float64Array, Int64Array, StringArray};
use arrow_schema::DataType;
use xxhash_rust::xxh3::xxh3_64;

use super::*;
use crate::datasets::keys::Address;
use crate::datasets::schema;

/// Returns the same numbers below `bound` for the same seed.
fn numbers(seed: &str, bound: usize) -> impl Iterator<Item = usize> {
    (0..).map(move |count: u32| xxh3_64(format!("{seed} {count}").as_bytes()) as usize % bound)
}

/// Returns a column of 120 values and nulls.
fn column(data_type: &str, values: &[&str]) -> ArrayRef {
    let picks = numbers(data_type, values.len() + 1).take(120);
    let plain: ArrayRef = if data_type.starts_with("Float") {
        Arc::new(picks.map(|pick| values.get(pick).map(|text| text.parse::<f64>().unwrap())).collect::<Float64Array>())
    } else {
        Arc::new(picks.map(|pick| values.get(pick).copied()).collect::<StringArray>())
    };
    schema::cast(&plain, &data_type.parse::<DataType>().unwrap()).unwrap()
}

#[test]
fn indexed_table_gives_the_results_of_a_scan() {
    let texts = ["", "a", "B", "a\0b", "a\0", "10", "9", "é", "\u{ffff}", "😀"];
    let columns = [
        column("Int64", &["-9223372036854775808", "-1", "0", "7", "9223372036854775807"]),
        column("UInt64", &["0", "1", "9223372036854775808", "18446744073709551615"]),
        column("Float64", &["NaN", "-NaN", "inf", "-inf", "0.0", "-0.0", "1.5", "-2"]),
        column("Float32", &["0.0", "-0.0"]),
        column("Utf8", &texts),
        column("Float32", &["NaN", "-NaN", "inf", "-inf", "0.0", "1.5", "-2"]),
        column("Binary", &texts),
        column("Dictionary(Int32, Utf8)", &texts),
        column("Boolean", &["true", "false"]),
        column("Timestamp(ms)", &["1960-01-01T00:00:00", "2026-07-01T00:00:00", "1970-01-01T00:00:00"]),
        column("Decimal128(10, 2)", &["-0.01", "2.56", "2.55", "-300"]),
    ];
    let names = Vec::from_iter((0..columns.len()).map(|position| format!("v{position}")));
    let ids: ArrayRef = Arc::new(Int64Array::from_iter_values(0..120));
    let batch = RecordBatch::try_from_iter(names.iter().map(String::as_str).zip(columns).chain([("id", ids)])).unwrap();
    let [mut plain, mut indexed] = [(); 2].map(|()| {
        let mut room = TestRoom::new();
        call!(room, CreateTableRequest { rows: arrow(&batch) }).unwrap();
        run(&mut room, "DELETE FROM t WHERE id % 7 = 0");
        run(&mut room, "UPDATE t SET id = -id WHERE id % 5 = 0");
        room
    });
    for name in &names {
        index(&mut indexed, name, Kind::Scalar);
        let mut picks = numbers(name, 60);
        let mut pick = |choices: &[&'static str]| choices[picks.next().unwrap() % choices.len()];
        let mut statements = vec![format!("SELECT min({name}), max({name}) FROM t")];
        for order in ["ASC NULLS FIRST", "ASC NULLS LAST", "DESC NULLS FIRST", "DESC NULLS LAST"] {
            for (outputs, further) in [("x", ""), ("x, id", ", id DESC")] {
                let filter = pick(&["true", "true", "id % 3 = 1", "v0 >= 0", "v2 < 1.5", "v4 IS NULL"]);
                let limit = pick(&["1", "3", "20 OFFSET 15", "45", "100"]);
                let rows = format!("(SELECT {name} AS x, id FROM t WHERE {filter}) AS u");
                statements.push(format!("SELECT {outputs} FROM {rows} ORDER BY x {order}{further} LIMIT {limit}"));
            }
        }
        for sql in statements {
            let [expected, found] =
                [&mut plain, &mut indexed].map(|room| batches(room.call(statement(&sql)).unwrap().rows));
            assert_eq!(found, expected, "{sql}");
        }
    }
    let counts = "SELECT count(*), count(v0), count(NULL), count(DISTINCT 1) FROM t";
    assert_eq!(run(&mut indexed, counts), run(&mut plain, &format!("{counts} WHERE id < 1000")));
    assert_eq!(run(&mut indexed, "SELECT count(*) FROM t"), ["102"]);
    assert_eq!(run(&mut indexed, "SELECT count(*) FROM (SELECT id FROM t LIMIT 5)"), ["5"]);
}

#[test]
fn first_rows_extremes_and_counts_read_few_rows() {
    const ROWS: u64 = 10_000;
    let mut room = TestRoom::new();
    let values = "value AS id, CAST(value AS DOUBLE) AS score, CASE WHEN value % 2 = 0 THEN value END AS even";
    run(&mut room, &format!("CREATE TABLE t AS SELECT {values} FROM generate_series(1, {ROWS})"));
    run(&mut room, "DELETE FROM t WHERE id = 2");
    for name in ["id", "score", "even"] {
        index(&mut room, name, Kind::Scalar);
    }
    let steps = Arc::new(AtomicU64::new(0));
    let count_steps = |store: &mut crate::Store| {
        let steps = steps.clone();
        let count = move || steps.fetch_add(1, Ordering::Relaxed) == u64::MAX;
        store.open(&Address::new("t", "")?.key())?.lock().progress_handler(1, Some(count))?;
        Ok(Vec::new())
    };
    room.store.transact(&count_steps).unwrap();
    // A scan takes several of SQLite's instructions for each row.
    for (sql, expected, scans) in [
        ("SELECT id FROM t ORDER BY id LIMIT 2", "1 3", false),
        ("SELECT id FROM t ORDER BY score DESC, id LIMIT 2 OFFSET 1", "9999 9998", false),
        ("SELECT id FROM t ORDER BY even LIMIT 2", "4 6", false),
        ("SELECT id FROM t WHERE even < 5000 ORDER BY even DESC LIMIT 2", "4998 4996", false),
        ("SELECT id FROM t WHERE id > 5000 AND id % 10 = 0 ORDER BY id LIMIT 2", "5010 5020", false),
        ("SELECT id FROM t WHERE even = 9000 ORDER BY id LIMIT 2", "9000", false),
        ("SELECT count(*) FROM t", "9999", false),
        ("SELECT min(even), count(*) AS n, max(score) FROM t", "4,9999,10000.0", false),
        ("SELECT (SELECT max(id) FROM t) - (SELECT min(id) FROM t)", "9999", false),
        ("SELECT id FROM t WHERE id % 9000 = 0 ORDER BY id LIMIT 2", "9000", true),
        ("SELECT id FROM t ORDER BY even DESC, id DESC LIMIT 1", "9999", true),
        ("SELECT max(id), sum(id) FROM t", "10000,50004998", true),
        ("SELECT count(*), max(id) FROM t WHERE id % 2 = 1", "5000,9999", true),
    ] {
        assert_eq!(run(&mut room, sql).join(" "), expected, "{sql}");
        let taken = steps.swap(0, Ordering::Relaxed);
        assert_eq!(taken > ROWS, scans, "{sql} took {taken} instructions");
    }
}
