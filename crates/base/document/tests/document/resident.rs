//! Tests that a document that stays loaded gives the answers of one that is loaded for each request.

use bytes::Bytes;
use conclave_document::change::{Patch, TextEdit};
use conclave_document::{Change, Replica, Resident, compact, to_json};
use conclave_types::{Fit, YjsClient};
use serde_json::{Value, json};

use crate::author::{Author, GcMode, Random, Server, change};

const LEADER: YjsClient = YjsClient(7);

/// A store, and the document that a leader keeps loaded from it.
#[derive(Default)]
struct Leader {
    server: Server,
    /// The compacted form of the first `compacted` updates.
    base: Option<Bytes>,
    compacted: usize,
    /// The document, and the number of updates that it was given.
    kept: Option<(Resident, usize)>,
    loads: usize,
}

impl Leader {
    fn stored(&self) -> (Option<&[u8]>, &[Bytes]) {
        (self.base.as_deref(), &self.server.log[self.compacted..])
    }

    fn resident(&mut self) -> &mut Resident {
        let kept = self.kept.take().and_then(|(resident, seen)| resident.catch_up(&self.server.log[seen..]).unwrap());
        let resident = kept.unwrap_or_else(|| {
            self.loads += 1;
            let (base, tail) = self.stored();
            Resident::load(base, tail, Some(LEADER)).unwrap()
        });
        &mut self.kept.insert((resident, self.server.log.len())).0
    }

    fn make(&mut self, change: &Change) {
        let update = self.resident().change(change, 0).unwrap().unwrap();
        assert_eq!(self.server.offer(update), Ok(Fit::New));
    }

    fn compact(&mut self) {
        let (base, tail) = self.stored();
        self.base = Some(compact(base, tail, &self.server.clocks).unwrap());
        self.compacted = self.server.log.len();
    }

    fn json_after(&self, update: Option<Bytes>) -> Value {
        let (base, tail) = self.stored();
        to_json(base, &Vec::from_iter(tail.iter().cloned().chain(update))).unwrap()
    }
}

fn patch(steps: &Value) -> Change {
    Change::Patch(Patch::parse(&steps.to_string()).unwrap())
}

fn pick<T: Clone>(random: &mut Random, choices: &[T]) -> T {
    choices[random.below(choices.len() as u32) as usize].clone()
}

/// Returns the pointers of all values below `pointer`, and for each value some that select nothing.
fn pointers(pointer: &str, value: &Value) -> Vec<String> {
    let children: Vec<(String, &Value)> = match value {
        Value::Object(entries) => entries.iter().map(|(key, inner)| (key.replace('/', "~1"), inner)).collect(),
        Value::Array(elements) => elements.iter().enumerate().map(|(at, inner)| (at.to_string(), inner)).collect(),
        _ => Vec::new(),
    };
    let below = children.iter().flat_map(|(token, inner)| pointers(&format!("{pointer}/{token}"), inner));
    let others = ["", "/0", "/00", "/-", "/new", "/a~1b/0"].map(|rest| format!("{pointer}{rest}"));
    below.chain(others).collect()
}

fn random_change(random: &mut Random, pointers: &[String]) -> Change {
    if random.below(4) == 0 {
        let root = pick(random, &["text", "notes", "notes", "map", "fresh"]).to_owned();
        let edit = |_| {
            let at = [None, Some(0), Some(random.below(6))][random.below(3) as usize];
            // The authors do not know of pairs, and would split them.
            let insert = pick(random, &["", "é", if root == "notes" { "🌍" } else { "ab" }]).to_owned();
            TextEdit { at, delete: random.below(3) / 2, insert }
        };
        return Change::Text { edits: (0..2).map(edit).collect(), root };
    }
    let numbers = json!([-0.0, 0.1, 3e9, 9_007_199_254_740_994_u64, 1e19]);
    let values = [json!({}), json!([]), json!(""), json!("word"), json!({"a/b": [1, {"c": null}]}), numbers];
    let steps = (0..1 + random.below(3) / 2).map(|_| {
        let op = pick(random, &["add", "add", "replace", "remove", "copy", "move", "test"]);
        json!({"op": op, "from": pick(random, pointers), "path": pick(random, pointers), "value": pick(random, &values)})
    });
    patch(&steps.collect())
}

/// Returns the number of requests, and the number of loads that they took.
fn compare_with_fresh_loads(seed: u64) -> (usize, usize) {
    let (mut random, mut leader, mut requests) = (Random::new(seed), Leader::default(), 0);
    let gc_mode = if seed.is_multiple_of(8) { GcMode::KeepsSubdocuments } else { GcMode::Collects };
    let mut author = Author::new(1, gc_mode);
    for step in 0..60 {
        let whole = leader.json_after(None);
        let pointers = pointers("", &whole);
        let mut update = None;
        match random.below(10) {
            0 if !leader.server.log.is_empty() => leader.compact(),
            1..=3 => {
                requests += 1;
                let resident = leader.resident();
                for pointer in &pointers {
                    let found = resident.json(pointer).unwrap();
                    assert_eq!(found.as_ref(), whole.pointer(pointer), "seed {seed}, step {step}: {pointer}");
                }
            }
            _ => {
                requests += 1;
                let asked = random_change(&mut random, &pointers);
                let made = leader.resident().change(&asked, 0);
                update = made.clone().ok().flatten();
                let (base, tail) = leader.stored();
                // The updates may differ in the order of a map's keys.
                let [made, expected] = [made, change(base, tail, LEADER, &asked)]
                    .map(|made| made.map(|update| update.map(|update| leader.json_after(Some(update)))));
                assert_eq!(made, expected, "seed {seed}, step {step}: {asked:?}");
            }
        }
        // An editor's update may reach the store before the leader's, which may also be refused.
        if random.below(2) == 0 {
            leader.server.offer(author.edit(&mut random)).unwrap();
        }
        if let Some(update) = update.filter(|_| random.below(6) > 0) {
            assert_eq!(leader.server.offer(update), Ok(Fit::New), "seed {seed}, step {step}");
        }
        // A root type that the leader has given another kind would confuse the author.
        if seed % 2 == 1 && random.below(8) == 0 && keeps_kinds(&leader.json_after(None)) {
            leader.server.log[author.seen..].iter().for_each(|update| author.apply(update));
            author.seen = leader.server.log.len();
        }
    }
    (requests, leader.loads)
}

fn keeps_kinds(whole: &Value) -> bool {
    whole["text"].is_string() && whole["array"].is_array() && whole["xml"].is_string()
}

#[test]
fn resident_document_answers_like_a_freshly_loaded_one() {
    let seeds = std::env::var("PROPTEST_CASES").map_or(32, |cases| cases.parse().unwrap());
    let (requests, loads): (Vec<usize>, Vec<usize>) = (0..seeds).map(compare_with_fresh_loads).unzip();
    assert!(3 * loads.iter().sum::<usize>() < requests.iter().sum(), "{loads:?} loads for {requests:?} requests");
}

#[test]
fn stored_changes_failed_tests_and_edits_of_others_take_no_load() {
    let (mut leader, mut editor) = (Leader::default(), Replica::new(YjsClient(1)));
    for number in 0..5 {
        leader.make(&patch(&json!([{"op": "add", "path": format!("/root{}/n", number % 2), "value": number}])));
        leader.server.offer(editor.insert("text", 0, "a").unwrap()).unwrap();
        let failing = patch(&json!([{"op": "test", "path": "/root0/n", "value": -1}]));
        leader.resident().change(&failing, 0).unwrap_err();
    }
    assert_eq!(leader.resident().json("/root0/n"), Ok(Some(json!(4))));
    assert_eq!(leader.loads, 1);
}

#[test]
fn change_whose_clocks_another_writer_has_taken_is_not_shown() {
    let mut leader = Leader::default();
    leader.server.offer(Replica::new(YjsClient(1)).insert("text", 0, "old").unwrap()).unwrap();
    let edits = vec![TextEdit { at: Some(0), delete: 3, insert: "own".to_owned() }];
    let own = leader.resident().change(&Change::Text { root: "text".to_owned(), edits }, 0).unwrap().unwrap();
    leader.server.offer(Replica::new(LEADER).insert("text", 0, "not").unwrap()).unwrap();
    // The update adds no clock now, and is stored for its deletion.
    assert_eq!(leader.server.offer(own), Ok(Fit::New));
    assert_eq!(leader.resident().json("/text"), Ok(Some(json!("not"))));
}
