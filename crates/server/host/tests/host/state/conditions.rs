//! Tests conditional writes, and clients that compete for one key.

use conclave_proto::v1;
use conclave_proto::v1::ErrorReason::{ConditionFailed, RevisionTooOld};
use conclave_proto::v1::entry_condition::Kind::{Absent, Revision};
use futures::future::join_all;
use tokio::time::timeout;

use super::requests::{add, condition, delete, get_for_update, put_if, unchanged};
use super::{
    UnaryStateRequest, assert_refused, read, set_max_stored_changes, start_host_with_lab_room, write,
    write_value_to_each_key,
};
use crate::calls::{Caller, reason};
use crate::cluster::PATIENCE;

#[tokio::test]
async fn put_whose_condition_fails_changes_nothing_and_reports_the_entrys_revision() {
    let (_cluster, ada) = start_host_with_lab_room().await;
    for needs_entry in [Absent(false), Revision(1)] {
        assert_refused(put_if("lock", "bob", needs_entry).send(&ada).await, ConditionFailed, "revision", 0);
    }
    let held = put_if("lock", "ada", Absent(true)).send(&ada).await.unwrap().revision;
    for failing in [Absent(true), Revision(0), Revision(held - 1), Revision(held + 1)] {
        assert_refused(put_if("lock", "bob", failing).send(&ada).await, ConditionFailed, "revision", held);
    }
    assert_eq!(read(&ada, "lock").await.unwrap().value, "ada");

    assert_eq!(put_if("lock", "ada", Revision(held)).send(&ada).await.unwrap().revision, held + 1);
    assert_eq!(put_if("lock", "ada", Absent(false)).send(&ada).await.unwrap().revision, held + 2);
    assert_eq!(put_if("new", "ada", Revision(0)).send(&ada).await.unwrap().revision, held + 3);
}

#[tokio::test]
async fn adding_to_or_deleting_an_entry_takes_effect_only_if_the_condition_holds() {
    let (_cluster, ada) = start_host_with_lab_room().await;
    let add_at = |revision| v1::AddToEntryRequest { condition: condition(Revision(revision)), ..add("visits", 1) };
    let delete_at = |revision| v1::DeleteEntryRequest { condition: condition(Revision(revision)), ..delete("visits") };
    let written = write(&ada, "visits", "1").await;
    assert_refused(add_at(0).send(&ada).await, ConditionFailed, "revision", written);
    let added = add_at(written).send(&ada).await.unwrap();
    assert_eq!(added.sum, 2);
    assert_refused(delete_at(written).send(&ada).await, ConditionFailed, "revision", added.revision);
    assert!(delete_at(added.revision).send(&ada).await.unwrap().deleted);
    assert_refused(delete_at(added.revision).send(&ada).await, ConditionFailed, "revision", 0);
}

#[tokio::test]
async fn prefix_condition_ignores_other_keys_and_reports_the_first_change_under_the_prefix() {
    let (_cluster, ada) = start_host_with_lab_room().await;
    let summarize = async |since| put_if("summary", "done", unchanged("votes/", since)).send(&ada).await;
    let listed = write(&ada, "votes/ada", "yes").await;
    write_value_to_each_key(&ada, ["votes", "votes0", "phase"], "other").await;
    summarize(listed).await.unwrap();

    let votes = write_value_to_each_key(&ada, ["votes/bob", "votes/eve"], "no").await;
    assert_refused(summarize(listed).await, ConditionFailed, "revision", votes[0]);
    summarize(votes[1]).await.unwrap();

    let deleted = delete("votes/ada").send(&ada).await.unwrap().revision;
    assert_refused(summarize(votes[1]).await, ConditionFailed, "revision", deleted);
}

#[tokio::test]
async fn prefix_condition_fails_with_revision_too_old_only_if_the_changes_to_check_were_deleted() {
    let (_cluster, ada) = start_host_with_lab_room().await;
    set_max_stored_changes(&ada, 2).await;
    let revisions = write_value_to_each_key(&ada, ["other"; 5], "value").await;
    let summarize = async |since| put_if("summary", "done", unchanged("votes/", since)).send(&ada).await;
    assert_refused(summarize(revisions[1]).await, RevisionTooOld, "kept_after_revision", revisions[2]);
    summarize(revisions[2]).await.unwrap();
}

#[tokio::test]
async fn no_increment_is_lost_when_clients_concurrently_read_for_update_and_put_conditionally() {
    const CLIENTS: u64 = 8;
    const INCREMENTS: u64 = 10;
    let (_cluster, ada) = start_host_with_lab_room().await;
    write(&ada, "counter", "0").await;
    let client = async |_| {
        for _ in 0..INCREMENTS {
            increment_counter(&ada).await;
        }
    };
    timeout(PATIENCE, join_all((0..CLIENTS).map(client))).await.expect("the clients finish");
    let counter = read(&ada, "counter").await.unwrap();
    assert_eq!((parse_value_as_number(&counter), counter.version), (CLIENTS * INCREMENTS, CLIENTS * INCREMENTS + 1));
}

#[tokio::test]
async fn concurrent_adds_all_succeed_and_each_gets_a_different_sum() {
    let (_cluster, ada) = start_host_with_lab_room().await;
    let responses = join_all((0..50).map(|_| add("counter", 1).send(&ada))).await;
    let mut sums: Vec<i64> = responses.into_iter().map(|response| response.unwrap().sum).collect();
    sums.sort_unstable();
    assert_eq!(sums, Vec::from_iter(1..=50));
}

async fn increment_counter(caller: &Caller) {
    loop {
        let entry = get_for_update("counter").send(caller).await.unwrap().entry.unwrap();
        let next = (parse_value_as_number(&entry) + 1).to_string();
        match put_if("counter", next, Revision(entry.revision)).send(caller).await {
            Ok(_) => return,
            Err(status) => assert_eq!(reason(&status), ConditionFailed),
        }
    }
}

fn parse_value_as_number(entry: &v1::Entry) -> u64 {
    std::str::from_utf8(&entry.value).unwrap().parse().unwrap()
}
