//! Tests that stale copies of deleted or renamed documents are refused and cannot recreate their content.

use std::time::Duration;

use conclave_types::FeatureLevel;

use super::*;
use crate::cluster::eventually;

const ELSEWHERE: &str = "rooms/lab/documents/notes/elsewhere";
/// Yjs client id of an editor. A room recognises copies of deleted documents by their Yjs client ids, but ignores ids
/// below 1,000.
const EDITOR: u64 = 7_000;

/// Starts a cluster with one room by calling [`lab`]. Then waits for the latest feature level, at which rooms remember
/// deleted and renamed documents.
async fn start_cluster_with_room_at_latest_feature_level() -> (Cluster, Caller) {
    let (cluster, ada) = lab().await;
    let is_newest = || cluster.table_of(0).is_some_and(|table| table.feature_level == FeatureLevel::LATEST);
    eventually("the newest feature level", is_newest).await;
    (cluster, ada)
}

impl Caller {
    /// Appends text with `EditText`, as a client without Yjs does.
    async fn append_text(&self, document: &str, text: &str) {
        let edits = vec![v1::TextEdit { insert: text.into(), ..Default::default() }];
        let request = v1::EditTextRequest { name: document.into(), root: TEXT.into(), edits, ..Default::default() };
        self.documents().edit_text(self.request(request)).await.unwrap();
    }

    /// Opens a document as an editor that reconnects with a local copy.
    async fn open_document_with_local_copy(&self, document: &str, copy: &Replica) -> Result<Opened, Status> {
        let state_vector = copy.state_vector();
        self.open_document(v1::OpenDocumentRequest { name: document.into(), state_vector, ..Default::default() }).await
    }

    /// Opens a document as a client that resumes after `after_revision`.
    async fn resume_document(&self, document: &str, after_revision: u64) -> Result<Opened, Status> {
        let request = v1::OpenDocumentRequest { name: document.into(), after_revision, ..Default::default() };
        self.open_document(request).await
    }
}

fn share_a_yjs_client_id(one: &Replica, other: &Replica) -> bool {
    let other = other.clocks();
    one.clocks().keys().any(|client| other.contains_key(client))
}

#[tokio::test]
async fn leader_uses_a_new_yjs_client_id_for_a_new_document_at_a_reused_path() {
    let (_cluster, ada) = start_cluster_with_room_at_latest_feature_level().await;
    for (way, text) in [("deleted", "new"), ("renamed", "new"), ("replaced", "other new")] {
        let document = format!("rooms/lab/documents/{way}");
        let elsewhere = format!("{document}-elsewhere");
        ada.append_text(&document, "old").await;
        let copy = ada.read_document(&document).await;
        if way == "renamed" {
            ada.rename(&document, &elsewhere).await.unwrap();
        } else {
            ada.delete_document(&document).await.unwrap();
        }
        if way == "replaced" {
            ada.append_text(&elsewhere, "other ").await;
            ada.rename(&elsewhere, &document).await.unwrap();
        }
        ada.append_text(&document, "new").await;
        let present = ada.read_document(&document).await;
        assert_eq!(present.text(TEXT), text, "{way}");
        assert!(!share_a_yjs_client_id(&copy, &present), "{way}: both documents have the same client");
        assert_eq!(
            refusal(ada.open_document_with_local_copy(&document, &copy).await),
            ErrorReason::DocumentNotFound,
            "{way}"
        );
    }
}

#[tokio::test]
async fn document_in_a_recreated_room_is_edited_with_a_new_yjs_client_id() {
    let (_cluster, ada) = start_cluster_with_room_at_latest_feature_level().await;
    ada.append_text(NOTES, "old").await;
    let copy = ada.read_document(NOTES).await;
    ada.delete_room("lab").await.unwrap();
    ada.create_room("lab").await.unwrap();
    ada.append_text(NOTES, "new").await;
    assert!(!share_a_yjs_client_id(&copy, &ada.read_document(NOTES).await));
    // The host must refuse a client's copy of a document from the deleted room. It recognises such a copy only after a
    // background task has removed that room's data. So poll until the host refuses the copy.
    let refused = async {
        while ada.open_document_with_local_copy(NOTES, &copy).await.is_ok() {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    };
    timeout(PATIENCE, refused).await.expect("the copy is never refused");
    assert_eq!(refusal(ada.open_document_with_local_copy(NOTES, &copy).await), ErrorReason::DocumentNotFound);
}

#[tokio::test]
async fn opening_a_deleted_or_renamed_document_with_an_old_local_copy_is_refused() {
    let (_cluster, ada) = start_cluster_with_room_at_latest_feature_level().await;
    let mut old = replica(EDITOR);
    ada.push(NOTES, old.insert(TEXT, 0, "old").unwrap()).await.unwrap();
    assert!(ada.open_document_with_local_copy(NOTES, &old).await.is_ok(), "it is there");
    ada.rename(NOTES, ELSEWHERE).await.unwrap();
    assert_eq!(refusal(ada.open_document_with_local_copy(NOTES, &old).await), ErrorReason::DocumentNotFound);
    assert!(ada.open_document_with_local_copy(ELSEWHERE, &old).await.is_ok(), "it has another name");
    ada.delete_document(ELSEWHERE).await.unwrap();
    assert_eq!(refusal(ada.open_document_with_local_copy(ELSEWHERE, &old).await), ErrorReason::DocumentNotFound);
    assert!(ada.list_paths(0, "").await.0.is_empty(), "no document is made for a copy");

    let mut new = replica(EDITOR + 1);
    ada.push(NOTES, new.insert(TEXT, 0, "new").unwrap()).await.unwrap();
    assert_eq!(refusal(ada.open_document_with_local_copy(NOTES, &old).await), ErrorReason::DocumentNotFound);
    assert!(ada.open_document_with_local_copy(NOTES, &new).await.is_ok());
    assert_eq!(ada.read_document(NOTES).await.text(TEXT), "new");
}

#[tokio::test]
async fn resuming_a_document_stream_is_refused_if_its_path_now_names_another_document() {
    let (_cluster, ada) = start_cluster_with_room_at_latest_feature_level().await;
    let (mut old, mut new) = (replica(EDITOR), replica(EDITOR + 1));
    let cursor = ada.push(NOTES, old.insert(TEXT, 0, "old").unwrap()).await.unwrap();
    ada.push(NOTES, old.insert(TEXT, 3, " text").unwrap()).await.unwrap();
    let mut resumed = ada.resume_document(NOTES, cursor).await.unwrap();
    resumed.until_live(&mut replica(1)).await;
    assert_eq!((resumed.states, resumed.updates), (0, 1), "the same document goes on");

    ada.rename(NOTES, ELSEWHERE).await.unwrap();
    assert_eq!(refusal(ada.resume_document(NOTES, cursor).await), ErrorReason::DocumentNotFound);
    assert_eq!(ada.list_paths(0, "").await.0, ["notes/elsewhere"], "no document is made for a cursor");
    let first = ada.push(NOTES, new.insert(TEXT, 0, "new").unwrap()).await.unwrap();
    assert_eq!(refusal(ada.resume_document(NOTES, cursor).await), ErrorReason::DocumentNotFound);
    assert!(ada.resume_document(NOTES, first).await.is_ok());

    // Delete the second document, and move the first document back to its original path. A client can again resume from
    // the revision `cursor`, at which the first document had this path. Resuming from the revision `first` must fail,
    // because the path then belonged to the second document.
    ada.delete_document(NOTES).await.unwrap();
    ada.rename(ELSEWHERE, NOTES).await.unwrap();
    assert_eq!(refusal(ada.resume_document(NOTES, first).await), ErrorReason::DocumentNotFound);
    assert!(ada.resume_document(NOTES, cursor).await.is_ok());
}

#[tokio::test]
async fn pushing_old_content_recreates_a_deleted_document_only_if_create_is_true() {
    let (_cluster, ada) = start_cluster_with_room_at_latest_feature_level().await;
    let update = replica(EDITOR).insert(TEXT, 0, "old").unwrap();
    let request = v1::PushUpdateRequest { request_id: "first".into(), ..push_request(NOTES, update.clone()) };
    let push = async |request: &v1::PushUpdateRequest| -> Result<u64, Status> {
        Ok(ada.documents().push_update(ada.request(request.clone())).await?.into_inner().revision)
    };
    let first = push(&request).await.unwrap();
    ada.delete_document(NOTES).await.unwrap();
    assert_eq!(refusal(ada.push(NOTES, update.clone()).await), ErrorReason::DocumentNotFound);
    assert_eq!(push(&request).await.unwrap(), first, "the same request gets its first answer");
    assert!(ada.list_paths(0, "").await.0.is_empty());

    let backup = v1::PushUpdateRequest { create: Some(true), ..push_request(NOTES, update) };
    push(&backup).await.unwrap();
    assert_eq!(ada.read_document(NOTES).await.text(TEXT), "old");
}
