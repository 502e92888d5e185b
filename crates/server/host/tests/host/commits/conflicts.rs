//! Tests what the error of a commit reports when a condition does not hold.

use std::collections::BTreeMap;
use std::time::Duration;

use base64::prelude::{BASE64_STANDARD, Engine};
use conclave_proto::v1::commit_condition::Kind as Condition;
use conclave_proto::v1::commit_write::Kind as Write;
use conclave_proto::v1::entry_condition::Kind::Absent;
use conclave_proto::v1::{self, ErrorReason};

use super::requests::{ack, commit, commit_if, document_at, entry_at, etag, in_flight, nack, post, put, unchanged};
use super::{JOBS, LAB, LEASE, NOTES, assert_commit_failed_at_field};
use crate::calls::{AckResult, Caller};
use crate::documents::{TEXT, replica};
use crate::state::requests::put_if;
use crate::state::{read, start_host_with_lab_room, write};

/// Sends a commit whose first condition holds and whose second condition is `condition`. Asserts that the commit fails
/// at `condition` and writes nothing. Returns the error's metadata.
async fn assert_commit_fails_at_condition(ada: &Caller, condition: Condition, kind: &str) -> BTreeMap<String, String> {
    let result = ada.commit(commit_if([entry_at("state/result", 0), condition], [put("state/result", "42")])).await;
    assert_eq!(read(ada, "result").await, None);
    assert_commit_failed_at_field(result, ErrorReason::ConditionFailed, &format!("conditions[1].{kind}"))
}

/// Asserts that a commit fails at its second write and undoes the first. Returns the error's metadata.
async fn assert_second_write_fails(ada: &Caller, write: Write, field: &str) -> BTreeMap<String, String> {
    let result = ada.commit(commit([put("state/result", "42"), write])).await;
    assert_eq!(read(ada, "result").await, None);
    assert_commit_failed_at_field(result, ErrorReason::ConditionFailed, &format!("writes[1].{field}"))
}

#[tokio::test]
async fn conflict_on_an_entry_reports_its_revision_and_a_value_of_up_to_1_kib() {
    let (_cluster, ada) = start_host_with_lab_room().await;
    for (bytes, is_reported) in [(0, true), (1_024, true), (1_025, false)] {
        let value = vec![0xfe; bytes];
        let revision = write(&ada, "lock", value.clone()).await;
        let expected = is_reported.then(|| BASE64_STANDARD.encode(value));
        let conditional_put = Write::PutEntry(put_if("lock", "ada", Absent(true)));
        for metadata in [
            assert_commit_fails_at_condition(&ada, entry_at("state/lock", 0), "entry").await,
            assert_second_write_fails(&ada, conditional_put, "put_entry.condition").await,
        ] {
            assert_eq!((&metadata["revision"], metadata.get("value")), (&revision.to_string(), expected.as_ref()));
        }
    }
    let absent = assert_commit_fails_at_condition(&ada, entry_at("state/absent", 1), "entry").await;
    assert_eq!((&*absent["revision"], absent.get("value")), ("0", None));
}

#[tokio::test]
async fn conflict_with_an_earlier_write_of_the_commit_does_not_report_the_stored_value() {
    let (_cluster, ada) = start_host_with_lab_room().await;
    write(&ada, "lock", "stored").await;
    let writes = [put("state/lock", "undone"), Write::PutEntry(put_if("lock", "ada", Absent(true)))];
    let result = ada.commit(commit(writes)).await;
    let metadata = assert_commit_failed_at_field(result, ErrorReason::ConditionFailed, "writes[1].put_entry.condition");
    assert_eq!(metadata.get("value"), None);
    assert_eq!(read(&ada, "lock").await.unwrap().value, "stored");
}

#[tokio::test]
async fn conflict_on_a_prefix_or_a_document_reports_the_revision_of_the_change() {
    let (_cluster, ada) = start_host_with_lab_room().await;
    let since = write(&ada, "game/phase", "lobby").await;
    let changed = write(&ada, "game/round", "1").await;
    let pushed = ada.push(NOTES, replica(1).insert(TEXT, 0, "text").unwrap()).await.unwrap();
    assert_eq!(
        assert_commit_fails_at_condition(&ada, unchanged("game/", since), "unchanged").await["revision"],
        changed.to_string()
    );
    assert_eq!(
        assert_commit_fails_at_condition(&ada, document_at(NOTES, 0), "document").await["revision"],
        pushed.to_string()
    );
    ada.commit(commit_if([unchanged("game/", changed), document_at(NOTES, pushed)], [post("", "ok")])).await.unwrap();
}

#[tokio::test]
async fn conflict_on_the_etag_reports_the_current_etag() {
    let (_cluster, ada) = start_host_with_lab_room().await;
    let old = ada.get_room("lab").await.unwrap().room.unwrap().etag;
    let metadata = [("topic".to_owned(), "plans".to_owned())].into();
    let update = v1::UpdateRoomRequest { name: LAB.into(), metadata, ..Default::default() };
    let current = ada.rooms().update_room(ada.request(update)).await.unwrap().into_inner().room.unwrap().etag;
    assert_eq!(assert_commit_fails_at_condition(&ada, etag(&old), "etag").await["etag"], current);
    ada.commit(commit_if([etag(&current)], [post("", "ok")])).await.unwrap();
}

#[tokio::test]
async fn delivery_that_is_no_longer_in_flight_fails_the_commit_and_the_error_says_why() {
    let (cluster, ada) = start_host_with_lab_room().await;
    let (acked, expired) = (ada.send_and_receive_one_item().await, ada.send_and_receive_one_item().await);
    ada.ack(JOBS, &[acked]).await.unwrap();
    cluster.clock(0).advance(LEASE - Duration::from_secs(60));
    let current = ada.send_and_receive_one_item().await;
    assert_eq!(
        assert_commit_fails_at_condition(&ada, in_flight(JOBS, acked), "delivery").await["delivery"],
        "ALREADY_DONE"
    );
    let metadata = assert_second_write_fails(&ada, ack(JOBS, &[current, acked]), "ack_deliveries.deliveries[1]").await;
    assert_eq!(metadata["delivery"], "ALREADY_DONE");

    cluster.clock(0).advance(Duration::from_secs(120));
    assert_eq!(assert_commit_fails_at_condition(&ada, in_flight(JOBS, expired), "delivery").await["delivery"], "STALE");
    for (write, kind) in [(ack(JOBS, &[current, expired]), "ack"), (nack(JOBS, &[current, expired]), "nack")] {
        assert_eq!(
            assert_second_write_fails(&ada, write, &format!("{kind}_deliveries.deliveries[1]")).await["delivery"],
            "STALE"
        );
    }
    assert_eq!(ada.ack(JOBS, &[current]).await.unwrap(), [AckResult::Acked], "a failed commit ended the delivery");
}
