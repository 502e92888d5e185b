//! Tests a room's secrets through `SecretService`.

use bytes::Bytes;
use conclave_proto::v1::{self, ErrorReason, Topic};
use conclave_storage::{EngineView, Family, KeyRange};
use conclave_types::limits::MAX_SECRET_BYTES;

use crate::calls::{Caller, reason};
use crate::cluster::Cluster;
use crate::state::watcher::Watcher;
use crate::state::{assert_refused, start_host_with_lab_room, write};

async fn cluster_and_secrets_caller() -> (Cluster, Caller) {
    let (cluster, admin) = start_host_with_lab_room().await;
    let ada = admin.claiming(cluster.claims_with_scopes("ada", &["admin", "secrets"]));
    (cluster, ada)
}

fn resource(name: &str) -> String {
    format!("rooms/lab/secrets/{name}")
}

fn put(name: &str, value: impl Into<Bytes>) -> v1::PutSecretRequest {
    v1::PutSecretRequest { name: resource(name), value: value.into(), ..Default::default() }
}

fn get(name: &str) -> v1::GetSecretRequest {
    v1::GetSecretRequest { name: resource(name) }
}

fn delete(name: &str) -> v1::DeleteSecretRequest {
    v1::DeleteSecretRequest { name: resource(name), ..Default::default() }
}

fn list() -> v1::ListSecretsRequest {
    v1::ListSecretsRequest { parent: "rooms/lab".into() }
}

#[tokio::test]
async fn secret_can_be_put_idempotently_and_then_read_listed_and_deleted() {
    let (_cluster, ada) = cluster_and_secrets_caller().await;
    let once = v1::PutSecretRequest { if_version: Some(0), request_id: "once".into(), ..put("db/password", "a") };
    let written = ada.call(once.clone()).await.unwrap();
    assert_eq!(ada.call(once.clone()).await.unwrap(), written);
    let again = ada.call(v1::PutSecretRequest { request_id: "again".into(), ..once }).await;
    assert_refused(again, ErrorReason::ConditionFailed, "revision", written.version);

    let read = ada.call(get("db/password")).await.unwrap();
    assert_eq!((&*read.value, read.revision), (&b"a"[..], written.revision));
    let secret = read.secret.unwrap();
    assert_eq!((&secret.name, secret.version, &*secret.updated_by), (&resource("db/password"), written.version, "ada"));
    assert_eq!(ada.call(list()).await.unwrap().secrets, [secret]);

    let outdated = v1::DeleteSecretRequest { if_version: Some(written.version + 1), ..delete("db/password") };
    assert_refused(ada.call(outdated).await, ErrorReason::ConditionFailed, "field", "if_version");
    assert!(ada.call(delete("db/password")).await.unwrap().existed);
    assert!(!ada.call(delete("db/password")).await.unwrap().existed);
    assert_eq!(reason(&ada.call(get("db/password")).await.unwrap_err()), ErrorReason::SecretNotFound);
}

#[tokio::test]
async fn value_of_a_secret_is_in_no_log_entry_record_or_event() {
    let (cluster, ada) = cluster_and_secrets_caller().await;
    let mut watcher = Watcher::watch_room_topics(&ada, &[Topic::State, Topic::Messages], 0).await;
    watcher.live().await;
    ada.call(v1::PutSecretRequest { request_id: "id".into(), ..put("a", "the secret value") }).await.unwrap();
    let revision = write(&ada, "a", "the public value").await;
    assert_eq!(watcher.events(1).await[0].revision, revision);

    let is_stored = |text: &str| {
        let everything = |family| cluster.engine(0).scan(family, KeyRange { from: vec![], to: vec![0xff; 8] });
        let mut values = Family::ALL.into_iter().flat_map(everything).map(|pair| pair.unwrap().1);
        values.any(|value| value.windows(text.len()).any(|part| part == text.as_bytes()))
    };
    assert!(is_stored("the public value"));
    assert!(!is_stored("the secret value"));
}

#[tokio::test]
async fn access_to_a_secret_is_checked_by_name_whether_or_not_the_secret_exists() {
    let (cluster, ada) = cluster_and_secrets_caller().await;
    for name in ["hidden", "readable", "writable"] {
        ada.call(put(name, "")).await.unwrap();
    }
    let bob = ada.claiming(cluster.claims_with_scopes("bob", &["state", "secrets.read=read*", "secrets=writable"]));
    let admin = ada.claiming(cluster.claims("admin"));
    for (caller, name) in [(&bob, "hidden"), (&bob, "absent"), (&admin, "readable")] {
        assert_refused(caller.call(get(name)).await, ErrorReason::ScopeMissing, "needs", "secrets");
    }
    for (caller, name) in [(&bob, "readable"), (&bob, "absent"), (&admin, "writable")] {
        let needs = "secrets, not read-only";
        assert_refused(caller.call(put(name, "b")).await, ErrorReason::ScopeMissing, "needs", needs);
        assert_refused(caller.call(delete(name)).await, ErrorReason::ScopeMissing, "needs", needs);
    }
    assert_refused(admin.call(list()).await, ErrorReason::ScopeMissing, "needs", "secrets");

    assert_eq!(bob.call(get("readable")).await.unwrap().value, "");
    bob.call(put("writable", "b")).await.unwrap();
    let names: Vec<_> = bob.call(list()).await.unwrap().secrets.into_iter().map(|secret| secret.name).collect();
    assert_eq!(names, [resource("readable"), resource("writable")]);
}

#[tokio::test]
async fn secret_of_maximum_size_is_stored_and_errors_name_the_invalid_field() {
    let (_cluster, ada) = cluster_and_secrets_caller().await;
    let (longest, largest) = ("n".repeat(512), vec![7; MAX_SECRET_BYTES]);
    ada.call(put(&longest, largest.clone())).await.unwrap();
    assert_eq!(ada.call(get(&longest)).await.unwrap().value, largest);
    for (request, expected, field) in [
        (put("a", vec![7; MAX_SECRET_BYTES + 1]), ErrorReason::TooLarge, "value"),
        (put("", "a"), ErrorReason::NameInvalid, "secret"),
        (put("a\nb", "a"), ErrorReason::NameInvalid, "secret"),
        (put(&"n".repeat(513), "a"), ErrorReason::NameInvalid, "secret"),
        (
            v1::PutSecretRequest { name: "rooms/lab/state/a".into(), ..put("a", "a") },
            ErrorReason::NameInvalid,
            "resource",
        ),
        (v1::PutSecretRequest { request_id: "x".repeat(65), ..put("a", "a") }, ErrorReason::TooLarge, "request_id"),
    ] {
        assert_refused(ada.call(request).await, expected, "field", field);
    }
}
