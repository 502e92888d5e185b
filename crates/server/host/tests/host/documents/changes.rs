//! Tests the server-side edits `EditText` and `PatchDocument`. Each edit must produce one Yjs update that merges with
//! concurrent changes of Yjs editors. Invalid edits must be refused.

use conclave_proto::status::metadata_of;
use conclave_proto::v1::restore_document_request::Target;
use conclave_types::limits::MAX_UPDATE_BYTES;
use futures::future::join_all;
use tonic::Code;

use super::*;
use crate::cluster::THREE_HOSTS;

impl Caller {
    async fn edit_text(&self, edits: Vec<v1::TextEdit>) -> Result<u64, Status> {
        self.edit(v1::EditTextRequest { name: NOTES.into(), root: TEXT.into(), edits, ..Default::default() }).await
    }

    async fn edit(&self, request: v1::EditTextRequest) -> Result<u64, Status> {
        Ok(self.documents().edit_text(self.request(request)).await?.into_inner().revision)
    }

    async fn patch(&self, patch: &str) -> Result<u64, Status> {
        let request = v1::PatchDocumentRequest { name: NOTES.into(), patch: patch.into(), ..Default::default() };
        Ok(self.documents().patch_document(self.request(request)).await?.into_inner().revision)
    }

    async fn set_count(&self, count: usize) -> Result<u64, Status> {
        self.patch(&format!(r#"[{{"op":"add","path":"/board/count","value":{count}}}]"#)).await
    }

    pub(super) async fn value_at(&self, pointer: &str) -> Result<String, Status> {
        let request = v1::DescribeDocumentRequest { name: NOTES.into(), pointer: pointer.into(), ..Default::default() };
        Ok(self.documents().describe_document(self.request(request)).await?.into_inner().json)
    }

    async fn json(&self) -> String {
        self.describe(NOTES).await.unwrap().json
    }
}

fn append(text: &str) -> v1::TextEdit {
    v1::TextEdit { insert: text.into(), ..Default::default() }
}

#[tokio::test]
async fn each_server_side_edit_is_one_update_and_merges_with_a_yjs_editors_changes() {
    let (_cluster, ada) = lab().await;
    let first = ada.edit_text(vec![append("hello"), append(" world")]).await.unwrap();
    let mut editor = replica(9);
    let mut opened =
        ada.open_document(v1::OpenDocumentRequest { name: NOTES.into(), ..Default::default() }).await.unwrap();
    opened.until_live(&mut editor).await;
    let typed = editor.insert(TEXT, 0, "> ").unwrap();
    ada.push(NOTES, typed).await.unwrap();
    let bold = v1::TextEdit { position: Some(2), delete_units: 5, insert: "HELLO".into() };
    let second = ada.edit_text(vec![bold]).await.unwrap();
    assert_eq!(second, first + 2, "an update each");
    opened.apply_updates_until_text_is(&mut editor, "> HELLO world").await;
    ada.patch(r#"[{"op":"add","path":"/board","value":{"n":1}},{"op":"test","path":"/board/n","value":1}]"#)
        .await
        .unwrap();
    assert_eq!(ada.json().await, r#"{"board":{"n":1},"text":"> HELLO world"}"#);
    let same = ada.patch(r#"[{"op":"replace","path":"/board/n","value":1}]"#).await.unwrap();
    assert_eq!(same, second + 1, "nothing changed, nothing was pushed");
    let clients = ada.read_document(NOTES).await.clocks().len();
    assert_eq!(clients, 2, "the editor's, and one for all programs");
}

#[tokio::test]
async fn concurrent_server_side_appends_are_all_applied() {
    let (_cluster, ada) = lab().await;
    let appending = (0..20).map(|number| {
        let ada = &ada;
        async move { ada.edit_text(vec![append(&format!("<{number}>"))]).await.unwrap() }
    });
    let mut revisions = join_all(appending).await;
    revisions.sort_unstable();
    revisions.dedup();
    assert_eq!(revisions.len(), 20);
    let text = ada.json().await;
    assert!((0..20).all(|number| text.contains(&format!("<{number}>"))), "{text}");
}

#[tokio::test]
async fn edit_retried_with_the_same_request_id_is_applied_once() {
    let (_cluster, ada) = lab().await;
    let request = v1::EditTextRequest {
        name: NOTES.into(),
        root: TEXT.into(),
        edits: vec![append("once")],
        request_id: "a1".into(),
        ..Default::default()
    };
    let first = ada.edit(request.clone()).await.unwrap();
    assert_eq!(ada.edit(request).await.unwrap(), first);
    assert_eq!(ada.json().await, r#"{"text":"once"}"#);
    ada.edit_text(vec![append(" more")]).await.unwrap();
    assert_eq!(ada.json().await, r#"{"text":"once more"}"#);
}

#[tokio::test]
async fn invalid_edit_names_the_field_and_changes_nothing() {
    let (_cluster, ada) = lab().await;
    ada.edit_text(vec![append("text")]).await.unwrap();
    let field = |status: &Status| metadata_of(status).remove("field").unwrap_or_default();
    let edit = |position, delete_units| v1::TextEdit { position: Some(position), delete_units, insert: "x".into() };
    for (edits, named) in [
        (vec![], "edits"),
        (vec![append(""); 1_001], "edits"),
        (vec![append(&"x".repeat(MAX_UPDATE_BYTES + 1))], "edits"),
        (vec![append("y"), edit(9, 0)], "edits[1].position"),
        (vec![edit(1, 4)], "edits[0].delete"),
    ] {
        let refused = ada.edit_text(edits).await.unwrap_err();
        assert_eq!((refused.code(), field(&refused).as_str()), (Code::InvalidArgument, named), "{refused}");
    }
    for (patch, named) in [
        ("", "patch"),
        ("[{}]", "patch"),
        (r#"[{"op":"remove","path":"/missing/key"}]"#, "operations[0].path"),
        (r#"[{"op":"add","path":"/text/0","value":1}]"#, "operations[0].path"),
    ] {
        let refused = ada.patch(patch).await.unwrap_err();
        assert_eq!((refused.code(), field(&refused).as_str()), (Code::InvalidArgument, named), "{patch}: {refused}");
    }
    let failed = ada.patch(r#"[{"op":"add","path":"/m","value":{}},{"op":"test","path":"/text","value":"x"}]"#).await;
    assert_eq!(refusal(failed), ErrorReason::PatchTestFailed);
    let missing = v1::EditTextRequest {
        name: "rooms/lab/documents/none".into(),
        root: TEXT.into(),
        edits: vec![append("x")],
        create: Some(false),
        ..Default::default()
    };
    assert_eq!(refusal(ada.edit(missing).await), ErrorReason::DocumentNotFound);
    assert_eq!(ada.json().await, r#"{"text":"text"}"#);
}

#[tokio::test]
async fn read_only_token_cannot_edit_or_patch_a_document() {
    let (cluster, ada) = lab().await;
    ada.edit_text(vec![append("text")]).await.unwrap();
    let sync = PathRights::Paths([GrantedPath { pattern: "*".into(), read_only: true }].into());
    let reader = ada.claiming(Claims { rights: Rights { sync, ..Default::default() }, ..cluster.claims("bob") });
    assert_eq!(refusal(reader.edit_text(vec![append("x")]).await), ErrorReason::ScopeMissing);
    assert_eq!(refusal(reader.patch("[]").await), ErrorReason::ScopeMissing);
    assert_eq!(ada.json().await, r#"{"text":"text"}"#);
}

/// Encodes an update by Yjs client 1 that nests the document one level deeper. The update inserts a new map under the
/// key `answer` of the innermost map. The new map holds one word under the key `says`.
fn reply(number: u64) -> Vec<u8> {
    let clock = |clock: u64| if clock < 128 { vec![clock as u8] } else { vec![clock as u8 | 0x80, (clock >> 7) as u8] };
    let inside = |parent: u64| [&[0, 1][..], &clock(parent)].concat();
    let place = if number == 0 { vec![1, 4, b't', b'a', b'l', b'k'] } else { inside(2 * (number - 1)) };
    let map = [&[0x27][..], &place, &[6], b"answer", &[1]].concat();
    let word = [&[0x28][..], &inside(2 * number), &[4], b"says", &[1, 119, 2, b'h', b'i']].concat();
    [&[1, 2, 1][..], &clock(2 * number), &map, &word, &[0]].concat()
}

#[tokio::test]
async fn deeply_nested_document_can_be_described_and_edited() {
    const REPLIES: u64 = 300;
    let (_cluster, ada) = lab().await;
    for number in 0..REPLIES {
        ada.push(NOTES, reply(number)).await.unwrap();
    }
    assert_eq!(ada.json().await.matches(r#""says":"hi""#).count() as u64, REPLIES);
    ada.edit_text(vec![append("read")]).await.unwrap();
    assert!(ada.json().await.ends_with(r#""text":"read"}"#));
}

#[tokio::test]
async fn document_beyond_the_nesting_limit_refuses_reads_and_edits_with_a_typed_error() {
    let (_cluster, ada) = lab().await;
    let replies = Vec::from_iter((0..=conclave_document::MAX_NESTED_TYPES as u64).map(|number| reply(number).into()));
    for part in conclave_document::gather(&replies, MAX_UPDATE_BYTES) {
        ada.push(NOTES, part.update.to_vec()).await.unwrap();
    }
    for pointer in ["", "/talk"] {
        let status = ada.value_at(pointer).await.unwrap_err();
        assert!(status.message().contains("nested deeper than 4096"), "{status}");
        assert_eq!(refusal(Err::<(), _>(status)), ErrorReason::TooLarge);
    }
    assert_eq!(refusal(ada.edit_text(vec![append("x")]).await), ErrorReason::TooLarge);
}

#[tokio::test]
async fn loaded_document_follows_a_refused_patch_a_restore_and_a_new_document_at_its_path() {
    let (_cluster, ada) = lab().await;
    ada.set_count(1).await.unwrap();
    let version = ada.save("one").await.unwrap();
    ada.set_count(2).await.unwrap();
    let halfway = r#"[{"op":"add","path":"/board/count","value":3},{"op":"remove","path":"/board/absent"}]"#;
    assert_eq!(refusal(ada.patch(halfway).await), ErrorReason::FieldInvalid);
    assert_eq!(ada.value_at("/board/count").await.unwrap(), "2");

    ada.restore(Target::Version(version), "").await.unwrap();
    assert_eq!(ada.value_at("/board/count").await.unwrap(), "1");
    ada.set_count(4).await.unwrap();
    assert_eq!(ada.json().await, r#"{"board":{"count":4}}"#);

    ada.delete_document(NOTES).await.unwrap();
    assert_eq!(refusal(ada.value_at("/board").await), ErrorReason::DocumentNotFound);
    ada.edit_text(vec![append("new")]).await.unwrap();
    assert_eq!(refusal(ada.value_at("/board").await), ErrorReason::FieldInvalid);
    assert_eq!(ada.value_at("/text").await.unwrap(), r#""new""#);
}

#[tokio::test]
async fn pointer_read_shows_the_last_patch_while_the_leader_changes() {
    let cluster = Cluster::start(THREE_HOSTS).await;
    cluster.with_room("lab", "ada").await;
    for count in 0..4 {
        cluster.retry_on_current_leader("lab", "ada", async |ada| ada.set_count(count).await).await.1.unwrap();
        cluster.drain(cluster.leader("lab").await.0).await;
        let (_, read) = cluster.retry_on_current_leader("lab", "ada", async |ada| ada.value_at("/board").await).await;
        assert_eq!(read.unwrap(), format!(r#"{{"count":{count}}}"#));
    }
}
