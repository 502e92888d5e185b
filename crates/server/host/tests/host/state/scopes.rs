//! Tests tokens whose scope `state` covers only some keys.

use conclave_proto::methods::Framed;
use conclave_proto::v1::{self, ErrorReason};
use tonic::Status;

use super::requests::{
    add, delete, describe, get, get_for_update, history, key_history_request, list, put, put_if, request_progress,
    unchanged, update_limits, watch, watch_key,
};
use super::watcher::Watcher;
use super::{
    UnaryStateRequest, assert_refused, caller_limited_to_state_keys, keys_of, send_frame, start_host_with_lab_room,
    write,
};

/// Asserts that a call failed because the token lacks the needed right to the state keys that the request field
/// `field` selects.
#[track_caller]
fn assert_denied<T>(result: Result<T, Status>, field: &str) {
    assert_refused(result, ErrorReason::ScopeMissing, "field", field);
}

#[tokio::test]
async fn read_only_prefix_allows_every_read_and_no_write() {
    let (cluster, ada) = start_host_with_lab_room().await;
    let revision = write(&ada, "config/size", "1").await;
    let bob = caller_limited_to_state_keys(&cluster, &[], &["config/*"]).await;
    assert_denied(put("config/size", "2").send(&bob).await, "name");
    assert_denied(add("config/size", 1).send(&bob).await, "name");
    assert_denied(delete("config/size").send(&bob).await, "name");
    assert_denied(get_for_update("config/size").send(&bob).await, "name");
    let mut session = bob.begin("lab").await.unwrap();
    session.ask(1, put("config/size", "2").into_body());
    assert_eq!(session.refused(1).await, ErrorReason::ScopeMissing);

    assert_eq!(send_frame(&mut session, 2, get("config/size")).await.entry.unwrap().value, "1");
    assert_eq!(keys_of(&list("config/").send(&bob).await.unwrap().entries), ["config/size"]);
    assert_eq!(history("config/s").send(&bob).await.unwrap().events.len(), 1);
    assert_eq!(Watcher::open_live(&bob, watch("config/", 0)).await.cursor, revision);
    assert_eq!(request_progress().send(&bob).await.unwrap().revision, revision);
    assert_eq!(describe().send(&bob).await.unwrap().entry_count, 1);
}

#[tokio::test]
async fn token_limited_to_a_key_prefix_is_denied_other_keys_and_wider_prefixes() {
    let (cluster, _) = start_host_with_lab_room().await;
    let bob = caller_limited_to_state_keys(&cluster, &["locks/*"], &[]).await;
    let revision = write(&bob, "locks/a", "bob").await;
    put_if("locks/b", "bob", unchanged("locks/", revision)).send(&bob).await.unwrap();
    assert_denied(put("locks", "bob").send(&bob).await, "name");
    assert_denied(get("phase").send(&bob).await, "name");
    for wider in ["", "locks"] {
        assert_denied(list(wider).send(&bob).await, "prefix");
        assert_denied(history(wider).send(&bob).await, "prefix");
        assert_denied(Watcher::open(&bob, watch(wider, 0)).await, "prefix");
        let conditional = put_if("locks/c", "bob", unchanged(wider, revision));
        assert_denied(conditional.send(&bob).await, "condition.unchanged.prefix");
    }
    let raise = update_limits(v1::StateLimits { max_entries: 1_000_000, ..Default::default() });
    assert_refused(raise.send(&bob).await, ErrorReason::ScopeMissing, "needs", "rooms.write");
}

#[tokio::test]
async fn scope_for_one_exact_key_does_not_allow_using_that_key_as_a_prefix() {
    let (cluster, _) = start_host_with_lab_room().await;
    let bob = caller_limited_to_state_keys(&cluster, &["phase"], &[]).await;
    let revision = write(&bob, "phase", "lobby").await;
    assert_eq!(key_history_request("phase").send(&bob).await.unwrap().events.len(), 1);
    assert_eq!(Watcher::open_live(&bob, watch_key("phase", 0)).await.cursor, revision);

    assert_denied(put("phase/next", "play").send(&bob).await, "name");
    assert_denied(list("phase").send(&bob).await, "prefix");
    assert_denied(Watcher::open(&bob, watch("phase", 0)).await, "prefix");
    assert_denied(Watcher::open(&bob, watch_key("phase/next", 0)).await, "key");
    assert_denied(key_history_request("phase/next").send(&bob).await, "key");
}
