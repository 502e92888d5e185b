//! Tests memories through their requests.

mod sources;

use conclave_proto::v1;
use serde_json::{Value, json};

use crate::Result;
use crate::testing::TestRoom;

pub const NAME: &str = "rooms/lab/memories/facts";

pub fn room() -> TestRoom {
    let mut room = TestRoom::new();
    room.call(v1::CreateMemoryRequest { name: NAME.into(), ..Default::default() }).unwrap();
    room
}

pub fn upsert(room: &mut TestRoom, dataset: &str, records: Value) -> Result<()> {
    let (dataset, records_json) = (dataset.to_owned(), records.to_string());
    room.call(v1::UpsertMemoryRecordsRequest { name: NAME.into(), dataset, records_json, ..Default::default() })
        .map(drop)
}

pub fn rows(room: &mut TestRoom, statement: &str) -> Result<String> {
    let request = v1::QueryMemoryRequest { name: NAME.into(), statement: statement.into(), ..Default::default() };
    Ok(room.call(request)?.rows_json.concat())
}

fn chat(text: &str) -> v1::MemorySource {
    v1::MemorySource { source: "chat".into(), text: text.into(), ..Default::default() }
}

fn ingest(room: &mut TestRoom, source: v1::MemorySource) -> Vec<String> {
    room.call(v1::IngestMemoryRequest { name: NAME.into(), sources: vec![source], ..Default::default() })
        .unwrap()
        .entity_ids
}

fn recall(room: &mut TestRoom, query: &str, vector: &[f32]) -> Vec<String> {
    let (name, query, model) = (NAME.into(), query.into(), "small".into());
    let request = v1::RecallMemoryRequest { name, query, model, vector: vector.into(), limit: 3, ..Default::default() };
    room.call(request).unwrap().matches.into_iter().map(|found| found.entity_id).collect()
}

#[test]
fn evidence_for_each_question_is_among_the_first_three() {
    let turns = [
        ("Mia: Where did you spend your holiday?", None),
        ("Tom: In Portugal, by the sea.", Some("Where was the holiday?")),
        ("Mia: I adopted two kittens meanwhile.", Some("What did Mia adopt?")),
        ("Tom: Lovely. I am training for a marathon.", Some("Which race does Tom train for?")),
        ("Mia: My sister opened a café in Leeds.", Some("Who runs a cafe?")),
        ("Tom: 来年は東京に引っ越します。", Some("東京")),
        ("Mia: Any allergies, before I cook?", None),
        ("Tom: Only peanuts.", Some("Is there an \"allergy* (NEAR: food?")),
    ];
    let mut room = room();
    let ids = turns.map(|(text, _)| ingest(&mut room, chat(text)).remove(0));
    room.reopen();
    for ((_, question), id) in turns.into_iter().zip(ids) {
        assert!(question.is_none_or(|question| recall(&mut room, question, &[]).contains(&id)), "{question:?}");
    }
    assert!(recall(&mut room, "?!", &[]).is_empty());
}

#[test]
fn text_is_stored_once_linked_to_known_names_and_replaced_by_source() {
    let mut room = room();
    upsert(&mut room, "", json!([{"entity_id": "p1", "name": "marie curie"}])).unwrap();
    let [first, again] = [(); 2].map(|()| ingest(&mut room, chat("Marie Curie found radium.")));
    assert_eq!(first, again);
    assert_eq!(rows(&mut room, "MATCH (:MEMORY)-[:MENTIONS]->(e) RETURN e.entity_id").unwrap(), r#"["p1"]"#);
    ingest(&mut room, v1::MemorySource { replace: true, ..chat("nothing new") });
    room.call(v1::OptimizeMemoryRequest { name: NAME.into(), ..Default::default() }).unwrap();
    assert!(recall(&mut room, "radium", &[]).is_empty());
    assert_eq!(rows(&mut room, "MATCH (r:RELATIONSHIP) RETURN count(*)").unwrap(), "[0]");
}

#[test]
fn whole_table_replaces_its_earlier_rows_and_headers_are_no_names() {
    let mut room = room();
    for (table, filter, text, mentioned) in [
        ("crew", "", "Name: Ada", r#"["Ada"]"#),
        ("crew", "id = 2", "Name: Bob", r#"["Ada"]["Bob"]"#),
        ("ships", "", "Name: Fram", r#"["Ada"]["Bob"]["Fram"]"#),
        ("crew", "", "Name: Bob", r#"["Bob"]["Fram"]"#),
    ] {
        let metadata = [("table".to_owned(), table.to_owned())].into();
        let request = v1::IngestMemoryRequest {
            name: NAME.into(),
            sources: vec![v1::MemorySource { text: text.into(), metadata, ..Default::default() }],
            table: table.into(),
            table_filter: filter.into(),
            ..Default::default()
        };
        room.call(request).unwrap();
        let found = rows(&mut room, "MATCH (:MEMORY)-[:MENTIONS]->(e) RETURN e.name ORDER BY e.name");
        assert_eq!(found.unwrap(), mentioned);
    }
}

#[test]
fn exclusive_fact_outdates_the_others() {
    let mut room = room();
    for city in ["Oslo", "Rome", "Oslo"] {
        let fact = v1::MemoryFact { source: "Ada".into(), target: city.into(), exclusive: true, ..Default::default() };
        ingest(&mut room, v1::MemorySource { facts: vec![fact], ..chat("she moved") });
        let valid = rows(&mut room, "MATCH ()-[r]->(c) WHERE r.invalid_at IS NULL RETURN c.name");
        assert_eq!(valid.unwrap(), json!([city]).to_string());
    }
}

#[test]
fn upsert_merges_and_a_bad_record_undoes_its_call() {
    let mut room = room();
    upsert(&mut room, "", json!([{"name": "Ada", "context": "poet"}, {"name": "Ada", "context": null, "age": 36}]))
        .unwrap();
    for bad in [json!(1), json!({}), json!({"name": "x", "confidence": "high"}), json!({"name": "x".repeat(70_000)})] {
        let error = upsert(&mut room, "", json!([{"name": "Bob"}, bad])).unwrap_err().to_string();
        assert!(error.contains("record 2"), "{error}");
    }
    assert_eq!(rows(&mut room, "MATCH (e) RETURN e.context, e.age").unwrap(), r#"["poet",36]"#);
    room.call(v1::CreateMemoryRequest { name: NAME.into(), replace: true, ..Default::default() }).unwrap();
    assert_eq!(rows(&mut room, "MATCH (e) RETURN *").unwrap(), "");
}

#[test]
fn dataset_is_listed_by_pages_and_deleted() {
    let mut room = room();
    upsert(&mut room, "Note", json!([{"id": 1}, {"id": 2}, {"id": 1}, {"id": 3}])).unwrap();
    let page = |page_token| v1::ListMemoryRecordsRequest {
        name: NAME.into(),
        dataset: "Note".into(),
        page_size: 2,
        page_token,
    };
    let first = room.call(page(String::new())).unwrap();
    assert_eq!(room.call(page(first.next_page_token)).unwrap().records_json, [r#"{"id":3}"#]);
    let delete =
        v1::DeleteMemoryRecordsRequest { name: NAME.into(), datasets: vec!["Note".into()], ..Default::default() };
    assert_eq!(room.call(delete).unwrap().record_count, 3);
}

#[test]
fn embedding_counts_only_for_its_text_and_model() {
    let mut room = room();
    upsert(&mut room, "", json!([{"entity_id": "a", "name": "cat"}, {"entity_id": "b", "name": "dog"}])).unwrap();
    let missing = |model: &str| v1::ListMissingEmbeddingsRequest { name: NAME.into(), model: model.into() };
    let mut embeddings = room.call(missing("small")).unwrap().embeddings;
    embeddings.iter_mut().for_each(|embedding| embedding.vector = vec![3.0, 1.0]);
    upsert(&mut room, "", json!([{"entity_id": "b", "name": "car"}])).unwrap();
    room.call(v1::PutMemoryEmbeddingsRequest {
        name: NAME.into(),
        model: "small".into(),
        embeddings,
        ..Default::default()
    })
    .unwrap();
    assert_eq!(recall(&mut room, "pet", &[1.0, 0.0]), ["a"]);
    assert_eq!(["small", "large"].map(|model| room.call(missing(model)).unwrap().embeddings.len()), [1, 2]);
}
