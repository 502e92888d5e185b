//! Tests watches that start with a snapshot, or that get one because the changes that they missed are no longer
//! available.

use conclave_proto::v1::entry_change::Kind::{Deleted, Written};
use conclave_proto::v1::watch_entries_response::Body;

use super::requests::{delete, watch, watch_key};
use super::watcher::Watcher;
use super::{
    UnaryStateRequest, keys_of, kinds_and_keys_of, revisions_of, set_max_stored_changes, start_host_with_lab_room,
    write, write_value_to_each_key,
};

/// Number and size of the values to write. In total, the values are larger than the host's buffer of recent events and
/// all transport buffers combined.
const MANY: usize = 200;
const VALUE_BYTES: usize = 64 << 10;

#[tokio::test]
async fn snapshot_of_one_watched_key_omits_longer_keys_that_start_with_it() {
    let (_cluster, ada) = start_host_with_lab_room().await;
    let revisions = write_value_to_each_key(&ada, ["phase", "phase/next"], "value").await;
    for (key, expected) in [("phase", vec!["phase"]), ("absent", vec![])] {
        let mut watcher = Watcher::open(&ada, watch_key(key, 0)).await.unwrap();
        let (revision, entries) = watcher.snapshot().await;
        assert_eq!((revision, keys_of(&entries)), (revisions[1], expected));
        assert_eq!(watcher.live().await, revision);
    }
}

#[tokio::test]
async fn multi_part_snapshot_shows_one_revision_and_concurrent_writes_arrive_after_it() {
    let (cluster, ada) = start_host_with_lab_room().await;
    let keys: Vec<String> = (0..MANY).map(|number| format!("files/{number:03}")).collect();
    let revisions = write_value_to_each_key(&ada, &keys, vec![b'v'; VALUE_BYTES]).await;
    let bob = cluster.caller_at_leader("lab", "bob").await;
    let mut watcher = Watcher::open(&bob, watch("files/", 0)).await.unwrap();
    let (revision, first) = watcher.snapshot_part().await;
    assert_eq!((revision, first.more, watcher.cursor), (revisions[MANY - 1], true, 0));

    // Change the last keys before the host reads them. The host cannot have reached them yet, because the watcher has
    // stopped reading the snapshot.
    write(&ada, "files/199", "replaced").await;
    delete("files/198").send(&ada).await.unwrap();
    let last_write = write(&ada, "files/200", "created").await;

    let entries = watcher.read_rest_of_snapshot(revision, first).await;
    assert_eq!(keys_of(&entries), keys);
    assert_eq!(entries.iter().map(|entry| entry.revision).collect::<Vec<_>>(), revisions);
    let changes = watcher.events(3).await;
    assert_eq!(kinds_and_keys_of(&changes), [(Written, "files/199"), (Deleted, "files/198"), (Written, "files/200")]);
    assert_eq!(watcher.live().await, last_write);
}

#[tokio::test]
async fn watcher_catches_up_although_the_room_trims_the_changes_made_during_its_snapshot() {
    let (cluster, ada) = start_host_with_lab_room().await;
    set_max_stored_changes(&ada, 2).await;
    write_value_to_each_key(&ada, (0..MANY).map(|number| format!("files/{number:03}")), vec![b'v'; VALUE_BYTES]).await;
    let bob = cluster.caller_at_leader("lab", "bob").await;
    let mut watcher = Watcher::open(&bob, watch("files/", 0)).await.unwrap();
    let (revision, first) = watcher.snapshot_part().await;

    let watched = write(&ada, "files/000", "replaced").await;
    let others = write_value_to_each_key(&ada, ["other"; 5], "value").await;

    watcher.read_rest_of_snapshot(revision, first).await;
    assert_eq!(revisions_of(&watcher.batch().await), [watched]);
    assert_eq!(watcher.live().await, others[4]);
}

#[tokio::test]
async fn watch_from_a_too_old_revision_gets_a_gap_and_a_full_snapshot_again_after_an_interruption() {
    let (_cluster, ada) = start_host_with_lab_room().await;
    set_max_stored_changes(&ada, 2).await;
    let keys = ["a", "b", "c", "d", "e"];
    let revisions = write_value_to_each_key(&ada, keys, vec![b'v'; VALUE_BYTES]).await;
    let mut interrupted = Watcher::open(&ada, watch("", revisions[1])).await.unwrap();
    interrupted.gap().await;
    assert!(interrupted.snapshot_part().await.1.more);
    assert_eq!(interrupted.cursor, revisions[1]);

    let mut resumed = Watcher::open(&ada, watch("", interrupted.cursor)).await.unwrap();
    let gap = resumed.gap().await;
    assert_eq!((gap.from_revision, gap.to_revision), (revisions[1], revisions[4]));
    assert_eq!(keys_of(&resumed.snapshot().await.1), keys);
    assert_eq!(resumed.live().await, revisions[4]);

    let mut just_in_time = Watcher::open(&ada, watch("", revisions[2])).await.unwrap();
    assert_eq!(revisions_of(&just_in_time.events(2).await), revisions[3..]);
}

#[tokio::test]
async fn slow_watcher_gets_each_change_once_and_no_snapshot_if_the_changes_are_still_stored() {
    let (cluster, ada) = start_host_with_lab_room().await;
    let bob = cluster.caller_at_leader("lab", "bob").await;
    let mut slow = Watcher::open_live(&bob, watch_key("image", 0)).await;
    let revisions = write_value_to_each_key(&ada, ["image"; MANY], vec![b'v'; VALUE_BYTES]).await;
    assert_eq!(revisions_of(&slow.events(MANY).await), revisions);
    let live = write(&ada, "image", "small").await;
    assert_eq!(revisions_of(&slow.batch().await), [live]);
}

#[tokio::test]
async fn slow_watcher_gets_a_gap_and_a_snapshot_if_unread_changes_were_dropped_from_history() {
    let (cluster, ada) = start_host_with_lab_room().await;
    set_max_stored_changes(&ada, 2).await;
    let bob = cluster.caller_at_leader("lab", "bob").await;
    let mut slow = Watcher::open_live(&bob, watch_key("image", 0)).await;
    let revisions = write_value_to_each_key(&ada, ["image"; MANY], vec![b'v'; VALUE_BYTES]).await;

    let mut received = Vec::new();
    let gap = loop {
        match slow.next().await.unwrap() {
            Body::EventBatch(batch) => received.extend(revisions_of(&batch.events().unwrap())),
            Body::Gap(gap) => break gap,
            Body::Live(live) => panic!("{live:?}"),
        }
    };
    assert_eq!(received, revisions[..received.len()]);
    assert_eq!((gap.from_revision + 1, gap.to_revision), (revisions[received.len()], revisions[MANY - 1]));
    assert_eq!(slow.snapshot().await.1[0].revision, revisions[MANY - 1]);
    let live = write(&ada, "image", "small").await;
    assert_eq!(revisions_of(&slow.batch().await), [live]);
}
