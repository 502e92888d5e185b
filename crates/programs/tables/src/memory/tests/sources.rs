//! A memory follows its sources, and recall can be restricted to some.

use super::*;
use crate::words::tests::LANGUAGES;

fn from(source: &str, text: &str) -> v1::MemorySource {
    v1::MemorySource { source: source.into(), ..chat(text) }
}

fn export(room: &mut TestRoom) -> Vec<Value> {
    let page = room.call(v1::ListMemoryRecordsRequest { name: NAME.into(), ..Default::default() }).unwrap();
    page.records_json.iter().map(|json| serde_json::from_str(json).unwrap()).collect()
}

fn names(room: &mut TestRoom) -> String {
    Vec::from_iter(export(room).iter().filter_map(|entity| entity["name"].as_str())).join(" ")
}

#[test]
fn repeated_turn_is_kept_in_its_place_also_through_an_export() {
    let mut original = room();
    for turn in ["paid?", "yes", "rain", "late", "allergy?", "allergy?\n\nyes", "air?", "no"] {
        ingest(&mut original, chat(turn));
    }
    ingest(&mut original, from("", "colour?\n\nblue"));
    assert_eq!(names(&mut original), "paid? yes rain late allergy? yes air? no colour? blue");
    let mut copy = room();
    upsert(&mut copy, "", export(&mut original).into()).unwrap();
    for (question, count) in [("allergy", 3), ("colour", 2)] {
        let found = recall(&mut copy, question, &[]);
        assert_eq!((found.len(), found), (count, recall(&mut original, question, &[])));
    }
}

#[test]
fn statement_that_is_made_again_ranks_as_the_newest() {
    let mut room = room();
    let [_, tea, coffee] =
        ["drinks coffee", "drinks tea", "drinks coffee"].map(|text| ingest(&mut room, from("", text)).remove(0));
    assert_eq!(recall(&mut room, "drinks", &[]), [coffee, tea]);
}

#[test]
fn same_text_at_another_stated_time_is_another_passage() {
    for source in ["diary", ""] {
        let mut room = room();
        for time in ["2024-06-01", "2025-06-01", "2025-06-01"] {
            ingest(&mut room, v1::MemorySource { valid_time: time.parse().ok(), ..from(source, "ran") });
        }
        assert_eq!(names(&mut room), "ran ran");
    }
}

#[test]
fn exact_source_with_a_final_star_spares_the_sources_that_begin_like_it() {
    let mut room = room();
    ingest(&mut room, from("notes*", "starred"));
    ingest(&mut room, from("notes-2027", "kept"));
    let exact_sources = vec!["notes*".into(), "notes-".into()];
    room.call(v1::DeleteMemorySourcesRequest { name: NAME.into(), exact_sources, ..Default::default() }).unwrap();
    assert_eq!(names(&mut room), "kept");
}

#[test]
fn forgotten_source_takes_only_what_came_from_it_alone() {
    let mut room = room();
    let fact = |target: &str| v1::MemoryFact { source: "Ada".into(), target: target.into(), ..Default::default() };
    ingest(&mut room, v1::MemorySource { facts: ["Oslo", "Rome", "Bern"].map(fact).into(), ..from("a/1", "with Bob") });
    ingest(&mut room, v1::MemorySource { facts: vec![fact("Rome")], ..from("a/10", "ten") });
    ingest(&mut room, from("", "unnamed"));
    let entity_ids = ingest(&mut room, from("a/1", "with Eve"))[..1].into();
    room.call(v1::DeleteMemoryRecordsRequest { name: NAME.into(), entity_ids, ..Default::default() }).unwrap();
    upsert(&mut room, "", json!([{"name": "Bern"}])).unwrap();
    let page =
        |page_token| v1::ListMemorySourcesRequest { name: NAME.into(), page_size: 1, page_token, ..Default::default() };
    let first = room.call(page(String::new())).unwrap();
    let last = room.call(page(first.next_page_token)).unwrap();
    assert_eq!([first.sources, last.sources, vec![last.next_page_token]].concat(), ["a/1", "a/10", ""]);
    for (pattern, left) in
        [("a/1", "Ada Rome Bern ten unnamed"), ("a/1", "Ada Rome Bern ten unnamed"), ("*", "Bern unnamed")]
    {
        room.call(v1::DeleteMemorySourcesRequest {
            name: NAME.into(),
            sources: vec![pattern.into()],
            ..Default::default()
        })
        .unwrap();
        assert_eq!(names(&mut room), left);
    }
}

#[test]
fn filter_applies_before_the_limit_and_to_neighbours() {
    let mut room = room();
    let valid_time = "2020-01-01T00:00:00Z".parse().ok();
    let metadata = [("user".to_owned(), "ada".to_owned())];
    let wanted = ingest(
        &mut room,
        v1::MemorySource { metadata: metadata.clone().into(), valid_time, ..chat("some tea in a long text") },
    );
    ingest(&mut room, chat("of another user"));
    ingest(&mut room, from("noise", &"tea\n\n".repeat(300)));
    for (filter, count) in [
        (v1::MemoryFilter { sources: vec!["ch*".into()], ..Default::default() }, 2),
        (v1::MemoryFilter { metadata: metadata.into(), ..Default::default() }, 1),
        (v1::MemoryFilter { start_time: valid_time, end_time: "2020-01-02".parse().ok(), ..Default::default() }, 1),
    ] {
        let found = room
            .call(v1::RecallMemoryRequest {
                name: NAME.into(),
                query: "tea".into(),
                filter: Some(filter),
                ..Default::default()
            })
            .unwrap();
        assert_eq!((&found.matches[0].entity_id, found.matches.len(), found.filtered), (&wanted[0], count, true));
    }
}

#[test]
fn nearest_passage_is_recalled_although_others_share_a_word() {
    for unrelated in [0, 50] {
        let mut room = room();
        let wanted = ingest(&mut room, from("", "allergic to peanuts")).remove(0);
        ingest(&mut room, chat(&["the user paints\n\n".repeat(7), "it rains\n\n".repeat(unrelated)].concat()));
        let mut embeddings = room
            .call(v1::ListMissingEmbeddingsRequest { name: NAME.into(), model: "small".into() })
            .unwrap()
            .embeddings;
        for embedding in &mut embeddings {
            embedding.vector = vec![1.0, if embedding.entity_id == wanted { 1.0 } else { 3.0 }];
        }
        room.call(v1::PutMemoryEmbeddingsRequest {
            name: NAME.into(),
            model: "small".into(),
            embeddings,
            ..Default::default()
        })
        .unwrap();
        assert!(recall(&mut room, "Which foods must the user avoid?", &[1.0, 0.0]).contains(&wanted));
    }
}

#[test]
fn memory_of_level_3_finds_words_of_all_scripts_after_a_write() {
    let mut room = room();
    room.feature_level = 3;
    let ids = LANGUAGES.map(|(text, _)| ingest(&mut room, from("", text)).remove(0));
    room.feature_level = 4;
    assert_eq!(recall(&mut room, LANGUAGES[0].1, &[])[0], ids[0]);
    ingest(&mut room, chat("more"));
    for ((_, word), id) in LANGUAGES.into_iter().zip(ids) {
        assert!(recall(&mut room, word, &[]).contains(&id), "{word}");
    }
}
