use bytes::Bytes;
use conclave_types::YjsClient;
use proptest::prelude::*;
use yrs::{Map, WriteTxn, XmlFragment};

use super::{Scene, board, schema_json};
use crate::tree::{Completeness, Outline, Snapshot, build, review};

#[test]
fn a_forbidden_value_is_undone_for_everyone_and_later_edits_apply() {
    for (name, value, problem) in [
        ("title", "7", "`title` of `card` must be string, not 7"),
        ("title", "null", "`title` of `card` must be string, not null"),
        ("title", "[]", "`title` of `card` must be a string, number, boolean or null"),
        ("size", "2", "`size` of `card` must be one of 1, 2.5, not 2"),
        ("color", "1", "`card` has no attribute `color`; allowed: done, size, title"),
    ] {
        let mut scene = Scene::new(&board(&["a"]));
        let review = scene.send(&[scene.set(name, value)]);
        assert_eq!((review.problems, review.updates[0].corrects_author), (vec![problem.to_owned()], true));
        assert_eq!(scene.json(), board(&["a"]));
        scene.send(&[scene.set(name, value), scene.set("title", r#""b""#)]);
        assert_eq!(scene.json(), board(&["b"]));
    }
}

#[test]
fn a_forbidden_element_is_undone_and_its_neighbour_stays() {
    let mut scene = Scene::new(&board(&["a"]));
    let review = scene.send(&[scene.insert(1, "board", "bad"), scene.insert(2, "card", "b")]);
    assert_eq!(review.problems, ["`board` cannot contain `board`; allowed: card, text"]);
    assert_eq!(scene.json(), board(&["a", "b"]));
}

#[test]
fn an_update_cannot_change_the_schema() {
    let mut scene = Scene::new(&board(&[]));
    let update = scene.edit(&|txn, _| {
        txn.get_or_insert_map("$schema").insert(txn, "json", "{}");
    });
    assert_eq!(scene.send(&[update]).problems, ["only the root type `xml` can be edited"]);
    assert_eq!(Snapshot::load(&scene.stored).unwrap().schema_text(), Ok(Some(schema_json().to_string())));
}

#[test]
fn a_new_deletion_is_no_echo_even_beside_known_blocks() {
    let mut scene = Scene::new(&board(&["a", "b"]));
    assert!(scene.outline.is_echo(&scene.whole_copy()));
    let deletion = scene.edit(&|txn, root| root.remove(txn, 0));
    assert!(!scene.outline.is_echo(&deletion) && !scene.outline.is_echo(&scene.whole_copy()));
    assert!(!scene.send(&[scene.whole_copy()]).updates[0].is_simple);
    assert!(scene.outline.is_echo(&deletion) && scene.outline.is_echo(&scene.whole_copy()));
    assert_eq!(scene.json(), board(&["b"]));
}

#[test]
fn an_echo_may_delete_the_loser_of_two_concurrent_values() {
    let [mut scene, other] = [1, 2].map(|client| Scene::with_client(&board(&["a"]), client));
    scene.send(&[scene.set("title", r#""loser""#), other.set("title", r#""winner""#)]);
    assert!(scene.outline.is_echo(&scene.whole_copy()));
    assert_eq!(scene.json(), board(&["winner"]));
}

#[test]
fn an_echo_is_recognized_under_the_id_that_pycrdt_makes_of_a_wide_one() {
    let mut scene = Scene::new(&board(&[]));
    let written_by = |client| build(&scene.author.schema, &board(&["a"]), YjsClient(client), &String::new).unwrap();
    let (wide, echo) = (written_by(5_504_910_095_592_506), written_by(3_268_914_874));
    scene.store(wide);
    assert!(scene.outline.is_echo(&echo));
}

#[test]
fn an_outline_is_bounded_and_does_not_grow_while_one_value_is_overwritten() {
    let mut scene = Scene::new(&board(&["a"]));
    let sizes = [(); 9].map(|()| {
        scene.send(&[scene.set("done", "true")]);
        scene.outline.bytes()
    });
    assert_eq!(sizes[1], sizes[8]);
    assert!(Outline::default().add(&scene.whole_copy(), 500).is_err());
}

proptest! {
    #[test]
    fn no_damaged_update_breaks_the_schema(changes in prop::collection::vec((any::<usize>(), 0..12u8), 1..3)) {
        let mut scene = Scene::new(&board(&["a", "b"]));
        let edits = [scene.insert(1, "card", "c"), scene.set("title", r#""d""#), scene.set("done", "true")];
        let mut update = crate::gather(&edits, usize::MAX)[0].update.to_vec();
        for (place, byte) in changes {
            let place = place % update.len();
            update[place] = byte;
        }
        let reviewed = review(&scene.outline, &scene.author, &[Bytes::from(update)], 7).unwrap_or_default();
        scene.stored.extend(reviewed.updates.into_iter().map(|reviewed| reviewed.update));
        let json = Snapshot::load(&scene.stored).unwrap().tree_json("xml", Some(&scene.author.schema)).unwrap();
        prop_assert_eq!(scene.author.schema.validate(&json, Completeness::InProgress, 1), []);
    }
}
