//! Tests entries with a time to live.
//!
//! The tests advance a host's clock to make entries expire. That does not wake the timer that removes expired entries.
//! In most tests, the next request therefore meets an entry that has expired but is still stored.

use std::time::Duration;

use conclave_proto::time::{duration_of_ms, timestamp_from_protobuf};
use conclave_proto::v1::entry_change::Kind::{Expired, Written};
use conclave_proto::v1::entry_condition::Kind::{Absent, Revision};
use conclave_proto::v1::{self, ErrorReason};

use super::requests::{add, describe, get, list, put, put_if, unchanged, watch};
use super::watcher::Watcher;
use super::{
    UnaryStateRequest, assert_refused, keys_of, kinds_and_keys_of, read, start_cluster_with_lab_room,
    start_host_with_lab_room, write,
};
use crate::calls::{Caller, refusal};
use crate::cluster::{Cluster, THREE_HOSTS};

const TTL_MS: u64 = 30_000;
/// Time to wait until an entry whose time to live is [`TTL_MS`] has certainly expired. The margin allows for a leader
/// that slows its clock by 10% to align it with the other hosts' clocks.
const PAST_TTL: Duration = Duration::from_secs(40);

async fn write_with_ttl(ada: &Caller, key: &str, ttl_ms: u64) -> u64 {
    v1::PutEntryRequest { ttl: Some(duration_of_ms(ttl_ms)), ..put(key, "1") }.send(ada).await.unwrap().revision
}

/// Writes the entry `lock`, and advances the host's clock past its time to live. Returns the entry's revision.
async fn write_lock_and_let_it_expire(cluster: &Cluster, ada: &Caller) -> u64 {
    let revision = write_with_ttl(ada, "lock", TTL_MS).await;
    cluster.clock(0).advance(PAST_TTL);
    revision
}

#[tokio::test]
async fn expired_entry_is_absent_for_get_list_and_snapshot() {
    let (cluster, ada) = start_host_with_lab_room().await;
    write(&ada, "phase", "lobby").await;
    write_lock_and_let_it_expire(&cluster, &ada).await;
    assert_eq!(read(&ada, "lock").await, None);

    write_lock_and_let_it_expire(&cluster, &ada).await;
    assert_eq!(keys_of(&list("").send(&ada).await.unwrap().entries), ["phase"]);

    write_lock_and_let_it_expire(&cluster, &ada).await;
    let mut watcher = Watcher::open(&ada, watch("", 0)).await.unwrap();
    assert_eq!(keys_of(&watcher.snapshot().await.1), ["phase"]);
}

#[tokio::test]
async fn expired_entry_is_absent_for_conditions_and_add() {
    let (cluster, ada) = start_host_with_lab_room().await;
    let held = write_lock_and_let_it_expire(&cluster, &ada).await;
    let renewal = put_if("lock", "renewed", Revision(held)).send(&ada).await;
    assert_refused(renewal, ErrorReason::ConditionFailed, "revision", 0);

    let held = write_lock_and_let_it_expire(&cluster, &ada).await;
    let guarded = put_if("result", "done", unchanged("lock", held)).send(&ada).await;
    assert_eq!(refusal(guarded), ErrorReason::ConditionFailed);

    write_lock_and_let_it_expire(&cluster, &ada).await;
    assert_eq!(add("lock", 5).send(&ada).await.unwrap().sum, 5);
    assert_eq!(read(&ada, "lock").await.unwrap().expire_time, None);
}

#[tokio::test]
async fn watcher_sees_the_expiry_before_the_write_that_replaces_the_expired_entry() {
    let (cluster, ada) = start_host_with_lab_room().await;
    let mut watcher = Watcher::open_live(&ada, watch("", 0)).await;
    write_lock_and_let_it_expire(&cluster, &ada).await;
    put_if("lock", "bob", Absent(true)).send(&ada).await.unwrap();
    let events = watcher.events(3).await;
    assert_eq!(kinds_and_keys_of(&events), [(Written, "lock"), (Expired, "lock"), (Written, "lock")]);
    assert_eq!(events[1].participant, "");
    assert_eq!(read(&ada, "lock").await.unwrap().version, 1);
}

#[tokio::test]
async fn expired_entry_is_removed_and_reported_without_any_further_request() {
    let (_cluster, ada) = start_host_with_lab_room().await;
    let mut watcher = Watcher::open_live(&ada, watch("", 0)).await;
    write_with_ttl(&ada, "lock", 1).await;
    assert_eq!(kinds_and_keys_of(&watcher.events(2).await), [(Written, "lock"), (Expired, "lock")]);
    let state = describe().send(&ada).await.unwrap();
    assert_eq!((state.entry_count, state.size_bytes), (0, 0));
}

#[tokio::test]
async fn adding_to_an_entry_keeps_its_expiry_time_but_a_put_replaces_the_expiry_time() {
    let (cluster, ada) = start_host_with_lab_room().await;
    for key in ["added", "renewed", "made-permanent"] {
        write_with_ttl(&ada, key, TTL_MS).await;
    }
    let before = read(&ada, "added").await.unwrap();
    let written_at = timestamp_from_protobuf(&before.update_time.unwrap()).unwrap();
    assert_eq!(timestamp_from_protobuf(&before.expire_time.unwrap()), Some(written_at.plus_ms(TTL_MS)));
    add("added", 1).send(&ada).await.unwrap();
    assert_eq!(read(&ada, "added").await.unwrap().expire_time, before.expire_time);
    write_with_ttl(&ada, "renewed", 10 * TTL_MS).await;
    write(&ada, "made-permanent", "1").await;

    cluster.clock(0).advance(PAST_TTL);
    assert_eq!(keys_of(&list("").send(&ada).await.unwrap().entries), ["made-permanent", "renewed"]);
}

#[tokio::test]
async fn entry_read_as_expired_stays_absent_under_a_new_leader_whose_clock_is_behind() {
    let (mut cluster, ada) = start_cluster_with_lab_room(THREE_HOSTS).await;
    let (leader, term) = cluster.leader("lab").await;
    let held = write_with_ttl(&ada, "lock", TTL_MS).await;
    cluster.clock(leader).advance(PAST_TTL);
    assert_eq!(read(&ada, "lock").await, None);

    cluster.kill(leader).await;
    cluster.wait_for_next_leader("lab", term).await;
    let (ada, got) = cluster.retry_on_current_leader("lab", "ada", async |ada| get("lock").send(ada).await).await;
    assert_eq!(refusal(got), ErrorReason::EntryNotFound);
    let renewal = put_if("lock", "renewed", Revision(held)).send(&ada).await;
    assert_refused(renewal, ErrorReason::ConditionFailed, "revision", 0);
}
