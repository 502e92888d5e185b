//! Tests the limits of a room's state.

use conclave_proto::v1::ErrorReason::StateFull;
use conclave_proto::v1::StateLimits;
use conclave_types::limits::MAX_ENTRY_BYTES;

use super::requests::{add, delete, describe, history, put, update_limits};
use super::{
    UnaryStateRequest, assert_refused, revisions_of, start_host_with_lab_room, write, write_value_to_each_key,
};

const MIB: u64 = 1 << 20;

#[tokio::test]
async fn room_over_a_lowered_entry_limit_allows_updates_of_entries_but_refuses_new_entries() {
    let (_cluster, ada) = start_host_with_lab_room().await;
    write_value_to_each_key(&ada, ["a", "b", "c"], "1").await;
    update_limits(StateLimits { max_entries: 2, ..Default::default() }).send(&ada).await.unwrap();
    assert_eq!(add("a", 1).send(&ada).await.unwrap().sum, 2);
    assert_refused(put("d", "1").send(&ada).await, StateFull, "field", "max_entries");

    delete("a").send(&ada).await.unwrap();
    assert_refused(add("d", 1).send(&ada).await, StateFull, "limit", 2);
    delete("b").send(&ada).await.unwrap();
    write(&ada, "d", "1").await;
    assert_eq!(describe().send(&ada).await.unwrap().entry_count, 2);
}

#[tokio::test]
async fn state_fills_exactly_to_its_byte_limit_and_accepts_more_after_an_entry_shrinks() {
    let (_cluster, ada) = start_host_with_lab_room().await;
    update_limits(StateLimits { max_bytes: MIB, ..Default::default() }).send(&ada).await.unwrap();
    // Each key has one byte, so each entry counts as exactly `MAX_ENTRY_BYTES`.
    write_value_to_each_key(&ada, ["a", "b", "c", "d"], vec![b'v'; MAX_ENTRY_BYTES - 1]).await;
    assert_eq!(describe().send(&ada).await.unwrap().size_bytes, MIB);
    assert_refused(put("e", "").send(&ada).await, StateFull, "field", "max_bytes");
    assert_refused(put("a", vec![b'v'; MAX_ENTRY_BYTES]).send(&ada).await, StateFull, "limit", MIB);

    write(&ada, "a", "").await;
    write(&ada, "e", "").await;
    assert_eq!(describe().send(&ada).await.unwrap().entry_count, 5);
}

#[tokio::test]
async fn lowering_the_byte_limit_of_changes_drops_the_oldest() {
    let (_cluster, ada) = start_host_with_lab_room().await;
    let revisions = write_value_to_each_key(&ada, ["image"; 6], vec![b'v'; 220 << 10]).await;
    update_limits(StateLimits { max_change_bytes: MIB, ..Default::default() }).send(&ada).await.unwrap();
    let state = describe().send(&ada).await.unwrap();
    assert_eq!((state.change_count, state.kept_after_revision), (4, revisions[1]));
    assert_eq!(revisions_of(&history("").send(&ada).await.unwrap().events), revisions[2..]);
}
