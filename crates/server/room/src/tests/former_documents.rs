//! Tests that a room recognises a client's copy of a deleted or renamed document, until the room's record of that
//! document expires.

use conclave_types::limits::FORMER_DOCUMENT_MS;
use conclave_types::{FeatureLevel, Revision, RoomUid, YjsClient};

use super::audit::audit;
use super::harness::*;
use crate::{Outcome, read};

fn is_copy_of_removed_document(shard: &Shard, document: &str, clients: &[u64]) -> bool {
    is_copy_of_removed_document_in_room(shard, ROOM, document, clients)
}

fn is_copy_of_removed_document_in_room(shard: &Shard, room: RoomUid, document: &str, clients: &[u64]) -> bool {
    let copy = clients.iter().map(|client| (YjsClient(*client), 1)).collect();
    read::is_copy_of_former_document(&shard.tables, SHARD, room, &path(document), &copy).unwrap()
}

#[test]
fn copy_of_a_deleted_document_is_detected_until_its_record_expires() {
    let mut shard = Shard::with_room();
    shard.entry(vec![push("d", &[(7_000, 0, 3)]).into(), push("d", &[(300_000, 0, 1)]).into()]);
    assert!(!is_copy_of_removed_document(&shard, "d", &[7_000]), "it is there");
    // Yjs client 9,000 writes in the same log entry that deletes the document. The room must still remember it as a
    // writer of the deleted document, like clients 7,000 and 300,000.
    shard.entry(vec![push("d", &[(9_000, 0, 1)]).into(), delete_document("d").into()]);
    for clients in [&[7_000][..], &[300_000], &[9_000], &[1_000, 2_000, 9_000]] {
        assert!(is_copy_of_removed_document(&shard, "d", clients), "{clients:?}");
    }
    assert!(!is_copy_of_removed_document(&shard, "d", &[8_000]), "written offline, for a new document");
    assert!(!is_copy_of_removed_document(&shard, "e", &[7_000]), "of another path");
    shard.run(push("d", &[(20_000, 0, 1)]));
    assert!(is_copy_of_removed_document(&shard, "d", &[7_000]), "the new document has nothing of it");
    assert!(!is_copy_of_removed_document(&shard, "d", &[7_000, 20_000]), "who has the new one may go on");
    audit(&shard.tables);
    shard.advance();
    shard.wait(FORMER_DOCUMENT_MS - 1);
    shard.advance();
    assert!(is_copy_of_removed_document(&shard, "d", &[7_000]));
    shard.wait(1);
    shard.advance();
    assert!(!is_copy_of_removed_document(&shard, "d", &[7_000]), "forgotten");
    audit(&shard.tables);
}

#[test]
fn client_copy_of_a_renamed_document_is_recognized_as_stale_at_the_old_path() {
    let mut shard = Shard::with_room();
    shard.run(push("a", &[(7_000, 0, 3)]));
    shard.run(rename_document("a", "b"));
    assert!(is_copy_of_removed_document(&shard, "a", &[7_000]));
    assert!(!is_copy_of_removed_document(&shard, "b", &[7_000]));
    shard.run(rename_document("b", "a"));
    assert!(!is_copy_of_removed_document(&shard, "a", &[7_000]), "it is back");
    assert!(is_copy_of_removed_document(&shard, "b", &[7_000]));
    audit(&shard.tables);
}

#[test]
fn document_counts_as_replaced_if_it_left_its_path_after_the_watchers_revision() {
    let mut shard = Shard::with_room();
    let followed_former = |shard: &Shard, up_to| {
        read::watched_document_was_replaced(&shard.tables, SHARD, ROOM, &path("a"), Revision(up_to)).unwrap()
    };
    shard.run(push("a", &[(7_000, 0, 1)]));
    let first = shard.revision();
    assert!(!followed_former(&shard, first - 1), "no document was there before");
    shard.run(delete_document("a"));
    assert!(followed_former(&shard, first), "it is gone");
    shard.run(push("a", &[(8_000, 0, 1)]));
    let second = shard.revision();
    assert!(followed_former(&shard, first), "another one is there");
    shard.run(push("a", &[(8_000, 1, 2)]));
    assert!(!followed_former(&shard, second), "the same one, with a new update");

    shard.run(push("b", &[(9_000, 0, 1)]));
    let before_renaming = shard.revision();
    shard.run(rename_document("a", "c"));
    shard.run(rename_document("b", "a"));
    let renamed = shard.revision();
    assert!(followed_former(&shard, before_renaming), "one that is older than the cursor has the path now");
    shard.run(rename_document("a", "b"));
    shard.run(rename_document("c", "a"));
    assert!(!followed_former(&shard, before_renaming), "the document is back");
    assert!(followed_former(&shard, renamed), "the cursor is of the one that has left again");
    audit(&shard.tables);
}

#[test]
fn yjs_client_ids_below_1000_do_not_identify_a_copy_of_a_deleted_document() {
    let mut shard = Shard::with_room();
    let template = || push("d", &[(999, 0, 3)]);
    shard.entry(vec![template().into(), push("d", &[(1_000, 0, 1)]).into(), delete_document("d").into()]);
    assert!(!is_copy_of_removed_document(&shard, "d", &[999]), "it has the template alone");
    assert!(is_copy_of_removed_document(&shard, "d", &[999, 1_000]));
    shard.run(template());
    assert!(
        is_copy_of_removed_document(&shard, "d", &[999, 1_000]),
        "all that it shares with the new document is the template"
    );
    shard.run(delete_document("d"));
    assert_eq!(count_removed_document_records(&shard), 1, "nothing is remembered of the template");
    audit(&shard.tables);
}

#[test]
fn document_copy_from_a_deleted_room_is_recognised_in_a_new_room_of_the_same_name() {
    let mut shard = Shard::with_room();
    for document in 0..100 {
        shard.run(push(&format!("d/{document}"), &[(1_000 + document, 0, 1)]));
    }
    shard.run(delete_room());
    assert!(shard.advance() > 3, "documents go in steps");
    let Outcome::RoomCreated { room, .. } = shard.run(create_room("room")) else { panic!("a new room") };
    for document in 0..100 {
        assert!(is_copy_of_removed_document_in_room(&shard, room, &format!("d/{document}"), &[1_000 + document]));
    }
    assert!(!is_copy_of_removed_document_in_room(&shard, room, "d/1", &[1_002]));
    audit(&shard.tables);
    shard.wait(FORMER_DOCUMENT_MS);
    shard.advance();
    assert_eq!(shard.next_due(), None, "nothing is left");
}

#[test]
fn feature_level_1_stores_no_record_of_a_deleted_document() {
    let mut shard = Shard::with_room();
    shard.level = FeatureLevel::FIRST;
    shard.run(push("d", &[(7_000, 0, 3)]));
    shard.run(delete_document("d"));
    shard.run(push("d", &[(8_000, 0, 3)]));
    shard.run(delete_room());
    shard.advance();
    assert_eq!(shard.next_due(), None);
    assert!(shard.tables.dump().keys().all(|key| key[2] != 7));
}

#[test]
fn at_feature_level_1_one_step_of_purging_a_room_deletes_any_number_of_documents() {
    let mut shard = Shard::with_room();
    shard.level = FeatureLevel::FIRST;
    for document in 0..100 {
        shard.run(create_document(&format!("d/{document}")));
    }
    shard.run(delete_room());
    assert_eq!(shard.run(advance(512)), Outcome::Advanced { more: false }, "all keys fit one step");
}

/// Returns the number of stored records of deleted or renamed documents.
fn count_removed_document_records(shard: &Shard) -> usize {
    shard.tables.dump().keys().filter(|key| key[2] == 7).count()
}

#[test]
fn purge_of_a_deleted_room_takes_one_step_per_document_if_each_has_many_yjs_clients() {
    let mut shard = Shard::with_room();
    let many: Vec<_> = (1_000..6_000).map(|client| (client, 0, 1)).collect();
    for document in ["a", "b", "c"] {
        shard.run(push(document, &many));
    }
    shard.run(delete_room());
    for remembered in 1..=3 {
        assert_eq!(shard.run(advance(512)), Outcome::Advanced { more: true });
        assert_eq!(count_removed_document_records(&shard), remembered);
    }
    shard.advance();
    audit(&shard.tables);
}

#[test]
fn room_remembers_a_limited_number_of_deleted_documents_per_path() {
    let mut shard = Shard::with_room();
    for client in 1_000..1_100 {
        shard.run(push("d", &[(client, 0, 1)]));
        shard.run(delete_document("d"));
        shard.wait(1);
    }
    assert_eq!(count_removed_document_records(&shard), 64);
    assert!(
        is_copy_of_removed_document(&shard, "d", &[1_099]) && !is_copy_of_removed_document(&shard, "d", &[1_000]),
        "the newest are remembered"
    );
    audit(&shard.tables);
    shard.wait_until_removed_documents_expire();
    assert_eq!((count_removed_document_records(&shard), shard.next_due()), (0, None));
}

/// Returns a shard in which `count` documents were created and deleted. The documents are `d/1000`, `d/1001` and so on,
/// written by the Yjs clients 1000, 1001 and so on.
fn shard_with_deleted_documents(count: u64) -> Shard {
    let mut shard = Shard::with_room();
    for first in (1_000..1_000 + count).step_by(250) {
        let commands = (first..first + 250).flat_map(|number| {
            let name = format!("d/{number}");
            [push(&name, &[(number, 0, 1)]).into(), delete_document(&name).into()]
        });
        shard.entry(commands.collect());
        shard.wait(1);
    }
    shard
}

#[test]
fn room_remembers_only_the_newest_10_000_deleted_documents() {
    let mut shard = shard_with_deleted_documents(10_500);
    assert_eq!(count_removed_document_records(&shard), 10_000);
    assert!(
        is_copy_of_removed_document(&shard, "d/1500", &[1_500])
            && !is_copy_of_removed_document(&shard, "d/1499", &[1_499]),
        "the newest are remembered"
    );
    audit(&shard.tables);
    // The room forgets a deleted document after `FORMER_DOCUMENT_MS`. The last 250 documents were deleted one
    // millisecond ago. Wait until the room has forgotten all documents except these 250.
    shard.wait(FORMER_DOCUMENT_MS - 2);
    shard.advance();
    assert_eq!(count_removed_document_records(&shard), 250, "those that were deleted last");
    audit(&shard.tables);
    shard.wait_until_removed_documents_expire();
    assert_eq!((count_removed_document_records(&shard), shard.next_due()), (0, None));
}

#[test]
fn deleting_a_document_reads_a_bounded_number_of_earlier_deletion_records() {
    let mut shard = shard_with_deleted_documents(10_000);
    shard.run(push("d", &[(1_000, 0, 1)]));
    let read = shard.count_reads_of_command(delete_document("d"));
    assert!(read < 30, "{read} pairs were read");
}

#[test]
fn deleting_a_document_reads_a_bounded_number_of_yjs_client_ids() {
    let mut shard = Shard::with_room();
    let many: Vec<_> = (0..50_000).map(|client| (client, 0, 1)).collect();
    shard.run(push("d", &many));
    let read = shard.count_reads_of_command(delete_document("d"));
    assert!(read < 20_000, "{read} pairs were read");
}
