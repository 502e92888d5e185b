//! Tests that a retried write takes effect only once. The retry gets the result of the first attempt, but without the
//! previous entry that `return_previous` asks for.

use conclave_proto::v1::entry_condition::Kind as Condition;
use conclave_proto::v1::{self, ErrorReason};

use super::requests::{add, delete, describe, put, put_if, unchanged};
use super::{
    UnaryStateRequest, assert_refused, read, send_frame, start_host_with_lab_room, write, write_value_to_each_key,
};
use crate::calls::Caller;

type Writes = (v1::PutEntryRequest, v1::AddToEntryRequest, v1::DeleteEntryRequest);
type Responses = (v1::PutEntryResponse, v1::AddToEntryResponse, v1::DeleteEntryResponse);

/// Creates three entries, and returns a put, an add and a delete, one for each entry. Each request sets
/// `return_previous`. The put requires its entry to be unchanged, so its condition no longer holds once the put has
/// been applied.
async fn prepare_put_add_and_delete(ada: &Caller) -> Writes {
    let revisions = write_value_to_each_key(ada, ["phase", "visits", "lock"], "40").await;
    (
        v1::PutEntryRequest { return_previous: true, ..put_if("phase", "play", unchanged("phase", revisions[0])) },
        v1::AddToEntryRequest { return_previous: true, ..add("visits", 2) },
        v1::DeleteEntryRequest { return_previous: true, ..delete("lock") },
    )
}

/// Clears the field `previous` (the entry before the write) in each response, and asserts that the field was set.
fn strip_previous_entry_fields((mut put, mut add, mut delete): Responses) -> Responses {
    assert!(put.previous.take().is_some() && add.previous.take().is_some() && delete.previous.take().is_some());
    assert_eq!((add.sum, delete.deleted), (42, true));
    (put, add, delete)
}

#[tokio::test]
async fn retry_with_a_request_id_gets_the_first_result_except_for_the_previous_entry_field() {
    let (_cluster, ada) = start_host_with_lab_room().await;
    let (mut put, mut add, mut delete) = prepare_put_add_and_delete(&ada).await;
    (put.request_id, add.request_id, delete.request_id) = ("put".into(), "add".into(), "delete".into());
    let send_all = async || {
        (
            put.clone().send(&ada).await.unwrap(),
            add.clone().send(&ada).await.unwrap(),
            delete.clone().send(&ada).await.unwrap(),
        )
    };
    let first = send_all().await;
    let later = write_value_to_each_key(&ada, ["phase", "visits", "lock"], "100").await;

    assert_eq!(send_all().await, strip_previous_entry_fields(first));
    assert_eq!(describe().send(&ada).await.unwrap().revision, later[2], "a retry changed the room");
}

#[tokio::test]
async fn resent_write_frame_gets_its_original_result_but_with_the_field_previous_unset() {
    let (_cluster, ada) = start_host_with_lab_room().await;
    let (put, add, delete) = prepare_put_add_and_delete(&ada).await;
    let mut session = ada.begin("lab").await.unwrap();
    let first = (
        send_frame(&mut session, 1, put.clone()).await,
        send_frame(&mut session, 2, add.clone()).await,
        send_frame(&mut session, 3, delete.clone()).await,
    );
    let later = write_value_to_each_key(&ada, ["phase", "visits", "lock"], "100").await;

    let mut resumed = ada.resume("lab", session.token(), 3).await.unwrap();
    let again = (
        send_frame(&mut resumed, 1, put).await,
        send_frame(&mut resumed, 2, add).await,
        send_frame(&mut resumed, 3, delete).await,
    );
    assert_eq!(again, strip_previous_entry_fields(first));
    assert_eq!(describe().send(&ada).await.unwrap().revision, later[2], "a retry changed the room");
}

#[tokio::test]
async fn retry_of_a_refused_write_is_refused_although_its_condition_now_holds() {
    let (_cluster, ada) = start_host_with_lab_room().await;
    let held = write(&ada, "lock", "bob").await;
    let acquire = v1::PutEntryRequest { request_id: "once".into(), ..put_if("lock", "ada", Condition::Absent(true)) };
    assert_refused(acquire.clone().send(&ada).await, ErrorReason::ConditionFailed, "revision", held);
    delete("lock").send(&ada).await.unwrap();
    assert_refused(acquire.send(&ada).await, ErrorReason::ConditionFailed, "revision", held);
    assert_eq!(read(&ada, "lock").await, None);
}

#[tokio::test]
async fn request_id_reused_for_another_key_is_refused() {
    let (_cluster, ada) = start_host_with_lab_room().await;
    let with_id = |key| v1::PutEntryRequest { request_id: "once".into(), ..put(key, "value") };
    with_id("first").send(&ada).await.unwrap();
    assert_refused(with_id("second").send(&ada).await, ErrorReason::FieldInvalid, "field", "request_id");
    assert_eq!(read(&ada, "second").await, None);
}
