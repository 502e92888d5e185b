//! Tests `ReadBlocks` and `EditBlocks`, alone and in commits.

use conclave_document::markdown::MAX_MARKDOWN_BYTES;
use conclave_proto::methods::Framed;
use conclave_proto::status::metadata_of;
use conclave_proto::v1::block_edit::Place;
use conclave_proto::v1::commit_write::Kind as Write;
use futures::future::join_all;

use super::*;
use crate::calls::reason;
use crate::commits::requests::{commit, commit_if, entry_at, put};
use crate::state::{send_frame, start_host_with_lab_room};

impl Caller {
    async fn edit_blocks(&self, request: v1::EditBlocksRequest) -> Result<u64, Status> {
        Ok(self.documents().edit_blocks(self.request(request)).await?.into_inner().revision)
    }

    async fn read_blocks(&self, request: v1::ReadBlocksRequest) -> Result<v1::ReadBlocksResponse, Status> {
        let request = v1::ReadBlocksRequest { name: NOTES.into(), ..request };
        Ok(self.documents().read_blocks(self.request(request)).await?.into_inner())
    }

    async fn blocks(&self) -> Vec<v1::Block> {
        self.read_blocks(Default::default()).await.unwrap().blocks
    }

    async fn markdown(&self) -> Vec<String> {
        self.blocks().await.into_iter().map(|block| block.markdown).collect()
    }
}

fn edit(place: Option<Place>, markdown: &str) -> v1::EditBlocksRequest {
    let edits = vec![v1::BlockEdit { place, markdown: markdown.into(), expected: None }];
    v1::EditBlocksRequest { name: NOTES.into(), edits, ..Default::default() }
}

pub fn append(document: &str, markdown: &str) -> Write {
    Write::EditBlocks(v1::EditBlocksRequest { name: document.into(), ..edit(None, markdown) })
}

#[tokio::test]
async fn saved_version_reads_as_markdown_and_as_a_tree() {
    let (_cluster, ada) = start_host_with_lab_room().await;
    ada.edit_blocks(edit(None, "# Plan\n\n[terms](/a)")).await.unwrap();
    let (version, old) = (ada.save("").await.unwrap(), ada.blocks().await);
    let replacement = edit(Some(Place::Replace(old[1].id.clone())), "[terms](/b)");
    let revision = ada.edit_blocks(replacement.clone()).await.unwrap();
    assert_eq!(ada.edit_blocks(replacement).await.unwrap(), revision, "an edit without a difference");
    assert_eq!(ada.markdown().await, ["# Plan", "[terms](/b)"]);
    assert_eq!(ada.read_blocks(v1::ReadBlocksRequest { version, ..Default::default() }).await.unwrap().blocks, old);
    for (version, target) in [(version, r#""/a""#), (0, r#""/b""#)] {
        let pointer = "/$tree/default/children/1/children/0/delta/0/attributes/link/href".into();
        let request = v1::DescribeDocumentRequest { name: NOTES.into(), pointer, version, ..Default::default() };
        assert_eq!(ada.documents().describe_document(ada.request(request)).await.unwrap().into_inner().json, target);
    }
}

#[tokio::test]
async fn refused_edit_names_its_field_and_changes_nothing() {
    let (_cluster, ada) = start_host_with_lab_room().await;
    let after_good_edit = |mut request: v1::EditBlocksRequest| {
        request.edits.insert(0, v1::BlockEdit { markdown: "good".into(), ..Default::default() });
        request
    };
    let mut expecting = edit(Some(Place::ReplaceAll(true)), "");
    expecting.edits[0].expected = Some("other".into());
    let unknown_key = v1::EditBlocksRequest { schema: [("b".into(), "c".into())].into(), ..edit(None, "") };
    let rows = [
        (edit(Some(Place::After("1-1".into())), "a"), ErrorReason::BlockNotFound, "edits[1].after"),
        (expecting, ErrorReason::BlockChanged, "edits[1].expected"),
        (edit(None, "a|b\n-|-"), ErrorReason::FieldInvalid, "edits[1].markdown"),
        (edit(Some(Place::Delete("1-1".into())), "a"), ErrorReason::FieldInvalid, "edits[1].markdown"),
        (edit(Some(Place::ReplaceAll(false)), "a"), ErrorReason::FieldInvalid, "edits[1].replace_all"),
        (unknown_key, ErrorReason::FieldInvalid, "schema"),
        (edit(None, &"a".repeat(MAX_MARKDOWN_BYTES)), ErrorReason::TooLarge, "edits"),
    ];
    let refuse_all = async || {
        for (request, expected, field) in &rows {
            let status = ada.edit_blocks(after_good_edit(request.clone())).await.unwrap_err();
            assert_eq!((reason(&status), &*metadata_of(&status)["field"]), (*expected, *field));
        }
    };
    refuse_all().await;
    let without_creating = v1::EditBlocksRequest { create: Some(false), ..edit(None, "a") };
    assert_eq!(refusal(ada.edit_blocks(without_creating).await), ErrorReason::DocumentNotFound);
    ada.edit_blocks(edit(None, "first")).await.unwrap();
    refuse_all().await;
    ada.edit_blocks(edit(None, "second")).await.unwrap();
    assert_eq!(ada.markdown().await, ["first", "second"]);
}

#[tokio::test]
async fn retried_deletion_gets_its_first_result_as_call_commit_or_frame() {
    let (_cluster, ada) = start_host_with_lab_room().await;
    ada.edit_blocks(edit(None, "a\n\nb\n\nc\n\nd")).await.unwrap();
    let blocks = ada.blocks().await;
    let delete = |index: usize| edit(Some(Place::Delete(blocks[index].id.clone())), "");
    let call = v1::EditBlocksRequest { request_id: "call".into(), ..delete(0) };
    assert_eq!(ada.edit_blocks(call.clone()).await.unwrap(), ada.edit_blocks(call).await.unwrap());
    let call = v1::CommitRequest { request_id: "commit".into(), ..commit([Write::EditBlocks(delete(1))]) };
    assert_eq!(ada.commit(call.clone()).await.unwrap(), ada.commit(call).await.unwrap());

    let (frame, mut session) = (commit([Write::EditBlocks(delete(2))]), ada.begin("lab").await.unwrap());
    let first = send_frame(&mut session, 1, frame.clone()).await;
    // The second frame counts as resent too, but was lost.
    let mut session = ada.resume("lab", session.token(), 2).await.unwrap();
    assert_eq!(send_frame(&mut session, 1, frame).await, first);
    send_frame(&mut session, 2, commit([append(NOTES, "e")])).await;
    assert_eq!(ada.markdown().await, ["d", "e"]);
}

#[tokio::test]
async fn commit_edits_blocks_together_with_its_other_writes_or_not_at_all() {
    let (_cluster, ada) = start_host_with_lab_room().await;
    let failing = || ada.commit(commit_if([entry_at("state/done", 1 << 20)], [append(NOTES, "lost")]));
    assert_eq!(refusal(failing().await), ErrorReason::ConditionFailed);
    assert_eq!(refusal(ada.describe(NOTES).await), ErrorReason::DocumentNotFound);
    let writes = [append("documents/z", "z"), put("state/done", "1"), append(NOTES, "a")];
    let results = ada.commit(commit(writes)).await.unwrap().results;
    assert!(results.is_sorted_by(|one, next| one.revision < next.revision), "{results:?}");
    assert_eq!(refusal(failing().await), ErrorReason::ConditionFailed);
    for (second, field) in [
        (Write::EditBlocks(edit(Some(Place::Before("1-1".into())), "")), "writes[1].edit_blocks.edits[0].before"),
        (append("documents/z", "twice"), "writes[1].edit_blocks.name"),
    ] {
        let status = ada.commit(commit([append("documents/z", "lost"), second])).await.unwrap_err();
        assert_eq!(metadata_of(&status)["field"], field);
    }
    ada.commit(commit([append(NOTES, "b")])).await.unwrap();
    assert_eq!(ada.markdown().await, ["a", "b"]);
    assert_eq!(ada.describe("rooms/lab/documents/z").await.unwrap().json, r#"{"default":"<paragraph>z</paragraph>"}"#);
}

#[tokio::test]
async fn commits_of_a_session_see_each_other_and_concurrent_commits_take_turns() {
    let (_cluster, ada) = start_host_with_lab_room().await;
    let expecting = |expected: String, next: usize| {
        let mut request = edit(Some(Place::ReplaceAll(true)), &next.to_string());
        request.edits[0].expected = Some(expected);
        Write::EditBlocks(request)
    };
    let mut session = ada.begin("lab").await.unwrap();
    session.ask(1, commit([append(NOTES, "1")]).into_body());
    (2..=4).for_each(|next| session.ask(next as u64, commit([expecting((next - 1).to_string(), next)]).into_body()));
    for sequence in 1..=4 {
        let reply = session.reply(sequence).await;
        assert!(matches!(reply, v1::server_frame::Body::Commit(_)), "{reply:?}");
    }
    let rivals = (5..13).map(|next| {
        let mut writes = [append("documents/log", "tried"), expecting("4".into(), next)];
        writes.rotate_left(next % 2);
        ada.commit(commit(writes))
    });
    assert_eq!(join_all(rivals).await.iter().filter(|result| result.is_ok()).count(), 1);
}

#[tokio::test]
async fn pages_of_blocks_show_one_revision() {
    let (_cluster, ada) = start_host_with_lab_room().await;
    // A code block takes the least time for its size.
    for number in 0..5 {
        ada.edit_blocks(edit(None, &format!("```\n{}\n```", number.to_string().repeat(900_000)))).await.unwrap();
    }
    let first = ada.read_blocks(Default::default()).await.unwrap();
    ada.edit_blocks(edit(Some(Place::Delete(first.blocks[0].id.clone())), "")).await.unwrap();
    let next = v1::ReadBlocksRequest { page_token: first.next_page_token, ..Default::default() };
    let second = ada.read_blocks(next).await.unwrap();
    assert_eq!((first.blocks.len(), second.blocks.len(), &*second.next_page_token), (4, 1, ""));
    assert!(second.blocks[0].markdown.starts_with("```\n444"));
}

#[tokio::test]
async fn tree_or_diff_with_too_many_formats_is_refused_as_too_large() {
    let (_cluster, ada) = start_host_with_lab_room().await;
    let version = ada.push(NOTES, vec![0, 0]).await.and(ada.save("").await).unwrap();
    // Client 1 writes a format of 1 MiB into the text `t`, and 300 embeds to its right.
    let mut update = b"\x01\xad\x02\x01\x00\x06\x01\x01t\x01f\x80\x80\x40".to_vec();
    update.extend(format!("\"{}\"", "x".repeat((1 << 20) - 2)).bytes());
    (0..300).for_each(|_| update.extend(b"\x85\x01\x00\x011"));
    update.push(0);
    ada.push(NOTES, update).await.unwrap();
    let diff = v1::DiffDocumentRequest { name: NOTES.into(), from_version: version, ..Default::default() };
    assert_eq!(refusal(ada.value_at("/$tree").await), ErrorReason::TooLarge);
    assert_eq!(refusal(ada.documents().diff_document(ada.request(diff)).await), ErrorReason::TooLarge);
}
