use bytes::Bytes;
use serde_json::{Value, json};
use yrs::{Text, XmlFragment};

use super::{Scene, board, first};
use crate::tree::Snapshot;
use crate::tree::recovery::{NO_PLACE, fill, gaps, mend};

/// Client ids below and above that of the first content, because Yjs breaks ties by id.
const CLIENTS: [u64; 2] = [500, 5_000];

impl Scene {
    /// Gives up all edits that were not sent. With `deletions`, the client reports what they deleted.
    fn reopen(&mut self, deletions: &[Bytes]) {
        self.author.clocks = Snapshot::load(&[self.whole_copy()]).unwrap().clocks().unwrap();
        let gaps = gaps(&self.outline, &self.author.clocks);
        self.store(fill(&gaps));
        self.store(mend(&self.outline, &self.author, &gaps, deletions, 7).unwrap().unwrap());
        self.send(deletions);
    }

    fn type_at(&self, index: usize, text: &str) -> Bytes {
        self.edit(&|txn, root| {
            first(txn, root).get(txn, 0).unwrap().into_xml_text().unwrap().insert(txn, index as u32, text)
        })
    }
}

fn text(text: &str) -> Value {
    json!({"board": {"cards": [{"text": {"delta": [{"insert": text, "attributes": {}}]}}]}})
}

#[test]
fn elements_can_be_inserted_where_one_was_lost() {
    for client in CLIENTS {
        for (mut titles, index) in [(vec![], 0), (vec!["a", "b"], 0), (vec!["a", "b"], 1), (vec!["a", "b"], 2)] {
            let mut scene = Scene::with_client(&board(&titles), client);
            for _ in 0..2 {
                scene.insert(index, "card", "lost");
                assert!(!scene.send(&[scene.insert(index, "card", "lost too")]).missing.is_empty());
                scene.reopen(&[]);
                for (index, title) in [(index, "x"), (index + 1, "y")] {
                    scene.send(&[scene.insert(index, "card", title)]);
                    titles.insert(index as usize, title);
                }
                assert_eq!(scene.json(), board(&titles));
            }
        }
    }
}

#[test]
fn typing_goes_on_where_characters_were_lost() {
    for client in CLIENTS {
        for (index, expected) in ["xyab", "axyb", "abxy"].into_iter().enumerate() {
            let mut scene = Scene::with_client(&text("ab"), client);
            scene.type_at(index, "lost");
            scene.reopen(&[]);
            scene.send(&[scene.type_at(index, "x"), scene.type_at(index + 1, "y")]);
            assert_eq!(scene.json(), text(expected));
        }
    }
}

#[test]
fn an_attribute_keeps_its_durable_value_and_can_be_set_again() {
    for reports_deletions in [false, true] {
        let mut scene = Scene::new(&board(&["durable"]));
        if !reports_deletions {
            scene.send(&[scene.set("title", r#""durable""#)]);
        }
        let lost = scene.set("title", r#""lost""#);
        let clocks = Snapshot::load(&[scene.whole_copy()]).unwrap().clocks().unwrap();
        scene.reopen(reports_deletions.then(|| crate::diff(&lost, &clocks).unwrap()).as_slice());
        assert_eq!(scene.json(), board(&["durable"]));
        scene.send(&[scene.set("title", r#""next""#)]);
        assert_eq!(scene.json(), board(&["next"]));
    }
}

#[test]
fn an_edit_without_a_known_place_is_undone_and_reported() {
    let mut scene = Scene::new(&board(&["a"]));
    scene.set("done", "true");
    scene.reopen(&[]);
    assert_eq!(scene.send(&[scene.set("done", "false"), scene.insert(1, "card", "b")]).problems, [NO_PLACE]);
    assert_eq!(scene.json(), board(&["a", "b"]));
}

#[test]
fn edits_that_arrive_late_are_neither_deleted_nor_repeated() {
    let mut scene = Scene::new(&text("a"));
    let late = scene.type_at(1, "b");
    let gaps = gaps(&scene.outline, &Snapshot::load(&[scene.whole_copy()]).unwrap().clocks().unwrap());
    scene.send(&[late]);
    scene.store(fill(&gaps));
    assert_eq!(mend(&scene.outline, &scene.author, &gaps, &[], 7), Ok(None));
    scene.type_at(2, "c");
    scene.send(&[scene.whole_copy()]);
    assert_eq!(scene.json(), text("abc"));
}
