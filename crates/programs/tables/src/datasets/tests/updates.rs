//! The results of a search depend on the rows, and not on their history or their script.

use serde_json::json;
use xxhash_rust::xxh3::xxh3_64;

use super::searching::{point, points};
use super::*;
use crate::words::tests::LANGUAGES;

fn random(seed: i64, bound: u64) -> i64 {
    (xxh3_64(&seed.to_le_bytes()) % bound) as i64
}

/// Changes a counter, a text or a vector. Every second change hits one of five rows.
fn change(step: i64) -> String {
    let id = random(step, if step % 2 == 0 { 5 } else { 1_000 });
    let record = match random(-step, 40) {
        0..10 => json!({"id": id, "body": format!("w{} ", step % 30).repeat(1 + random(step, 3) as usize) + "end"}),
        10..13 if id >= 5 => json!({"id": id, "point": point(1_000 + step)}),
        13 if id >= 5 => json!({"id": id, "point": vec![0; 12]}),
        _ => json!({"id": id, "hits": step}),
    };
    record.to_string()
}

fn scores(room: &mut TestRoom, text: &str, version: u64) -> Vec<String> {
    lines(
        call!(
            room,
            SearchTableRequest { text: text.into(), version: version, columns: vec!["id".into()], format: format() }
        )
        .unwrap()
        .rows,
    )
}

fn nearest(room: &mut TestRoom, vector: Vec<f32>, exact: bool) -> Vec<i64> {
    ids(call!(room, SearchTableRequest { vector: vector, exact: exact, columns: vec!["id".into()], format: format() }))
}

#[test]
fn searches_after_ten_thousand_updates_answer_as_on_a_fresh_copy() {
    let add_indexes = |room: &mut TestRoom| {
        [("point", Kind::Vector), ("body", Kind::Text)].map(|(column, kind)| index(room, column, kind))
    };
    let mut used = TestRoom::new();
    call!(used, CreateTableRequest { rows: points(0..1_000) }).unwrap();
    call!(
        used,
        AlterTableRequest { compute_columns: [set("hits", "0"), set("body", "concat('w', id % 30)")].concat() }
    )
    .unwrap();
    add_indexes(&mut used);
    let first_scores = scores(&mut used, "w1 w2", 0);
    for round in 0..250 {
        let rows = String::from_iter((40 * round..40 * round + 40).map(change));
        call!(used, InsertTableRowsRequest { rows: json(&rows), merge_on: "id".into() }).unwrap();
        if round == 20 {
            assert_eq!(scores(&mut used, "w1 w2", 2), first_scores);
            call!(used, OptimizeTableRequest { keep_ms: Some(0) }).unwrap();
            used.reopen();
        }
        assert_eq!(nearest(&mut used, point(round % 5), false)[0], round % 5, "round {round}");
    }
    let mut fresh = TestRoom::new();
    call!(fresh, CreateTableRequest { rows: call!(used, SearchTableRequest { format: format() }).unwrap().rows })
        .unwrap();
    add_indexes(&mut fresh);
    for number in 0..30 {
        let text = format!("w{number} end");
        assert_eq!(scores(&mut used, &text, 0), scores(&mut fresh, &text, 0));
        let vector = if number == 0 { vec![0.0; 12] } else { point(-number) };
        assert_eq!(nearest(&mut used, vector.clone(), false), nearest(&mut fresh, vector, true), "{number}");
    }
}

#[test]
fn words_of_all_scripts_are_found_also_with_an_index_of_level_3() {
    let mut room = TestRoom::new();
    room.feature_level = 3;
    let rows =
        String::from_iter(LANGUAGES.iter().zip(0..).map(|((body, _), id)| json!({"a": id, "body": body}).to_string()));
    call!(room, CreateTableRequest { rows: json(&rows) }).unwrap();
    index(&mut room, "body", Kind::Text);
    let find =
        |room: &mut TestRoom, text: &str| ids(call!(room, SearchTableRequest { text: text.into(), format: format() }));
    run(&mut room, "INSERT INTO t VALUES (99, 'engines')");
    assert_eq!(find(&mut room, "engine"), [99]);
    room.feature_level = 4;
    for _ in 0..2 {
        for ((_, word), id) in LANGUAGES.into_iter().zip(0..) {
            assert_eq!(find(&mut room, word), [id], "{word}");
        }
        run(&mut room, "DELETE FROM t WHERE a = 99");
    }
    assert!(find(&mut room, "engine 京北").is_empty());
}

#[test]
fn stored_graph_with_row_ids_as_keys_is_used_unless_it_has_many_equal_nodes() {
    for (distinct, is_rebuilt) in [(200, false), (20, true)] {
        let options = usearch::IndexOptions {
            dimensions: 12,
            metric: usearch::MetricKind::L2sq,
            quantization: usearch::ScalarKind::F32,
            ..Default::default()
        };
        let old = usearch::Index::new(&options).unwrap();
        old.reserve(200).unwrap();
        (0..200).for_each(|id| old.add(id as u64 + 1, &point(id % distinct)).unwrap());
        let mut piece = vec![0; old.serialized_length()];
        old.save_to_buffer(&mut piece).unwrap();
        let mut room = TestRoom::new();
        call!(room, CreateTableRequest { rows: points(0..200) }).unwrap();
        index(&mut room, "point", Kind::Vector);
        let stored = room.store.transact(&|store| {
            store.open("tables/t")?.lock().execute("UPDATE graphs SET index_id = 1, piece = ?1", [&piece])?;
            Ok(Vec::new())
        });
        room.commit(stored.unwrap().1);
        room.reopen();
        let before = room.store.head("tables/t").cloned();
        call!(room, OptimizeTableRequest {}).unwrap();
        assert_eq!(room.store.head("tables/t") != before.as_ref(), is_rebuilt);
        assert_eq!(nearest(&mut room, point(-1), false), nearest(&mut room, point(-1), true));
    }
}
