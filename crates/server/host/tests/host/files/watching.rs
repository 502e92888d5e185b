//! Tests the events of files, live and from storage.

use conclave_proto::v1::commit_write::Kind as Write;
use conclave_proto::v1::watch_files_response::Body;
use conclave_proto::v1::{self, Topic, commit_condition, event};

use super::{LAB, begin_upload, finish, move_file, put};
use crate::state::start_host_with_lab_room;
use crate::state::watcher::Watcher;

fn describe(events: &[v1::Event]) -> Vec<String> {
    let describe = |event: &v1::Event| match &event.kind {
        Some(event::Kind::FileChange(file)) => format!("{:?} {} {}", file.kind(), file.path, file.new_path),
        _ => "other".to_owned(),
    };
    events.iter().map(|event| describe(event).trim_end().to_owned()).collect()
}

#[tokio::test]
async fn move_across_the_edge_of_a_scope_or_prefix_looks_like_a_write_or_a_deletion() {
    let (cluster, ada) = start_host_with_lab_room().await;
    let bob = ada.claiming(cluster.claims_with_scopes("bob", &["rooms.read", "files.read=in/*"]));
    let mut live = Watcher::watch_room_topics(&bob, &[], 0).await;
    live.live().await;
    ada.call(put("secret", "x")).await.unwrap();
    for (from, to) in [("secret", "in/a"), ("in/a", "in/b"), ("in/b", "hidden")] {
        ada.call(move_file(from, to)).await.unwrap();
    }
    let events = live.events(3).await;
    assert_eq!(describe(&events), ["Written in/a", "Moved in/a in/b", "Deleted in/b"]);
    assert_eq!(Watcher::watch_room_topics(&bob, &[Topic::Files], 0).await.events(3).await, events);

    let request =
        v1::WatchFilesRequest { parent: LAB.into(), prefix: "in/".into(), after_revision: events[0].revision };
    let mut stream = ada.files().watch_files(ada.request(request)).await.unwrap().into_inner();
    let Some(Body::EventBatch(batch)) = stream.message().await.unwrap().unwrap().body else { panic!("no events") };
    assert_eq!(batch.events().unwrap(), events[1..]);
}

#[tokio::test]
async fn commit_with_files_arrives_in_one_batch_and_in_the_order_of_the_room() {
    let (_cluster, ada) = start_host_with_lab_room().await;
    let mut live = Watcher::watch_room_topics(&ada, &[Topic::Files, Topic::State], 0).await;
    live.live().await;
    let writes = [
        Write::PutFile(put("a", "x")),
        Write::PutEntry(v1::PutEntryRequest { name: "state/head".into(), ..Default::default() }),
        Write::FinishUpload(finish(&begin_upload(&ada, "b", "").await, 0)),
        Write::MoveFile(move_file("b", "c")),
        Write::DeleteFile(v1::DeleteFileRequest { name: "files/a".into(), ..Default::default() }),
    ];
    let absent = commit_condition::Kind::File(v1::FileRevision { name: "files/a".into(), revision: 0 });
    let commit = v1::CommitRequest {
        parent: LAB.into(),
        conditions: vec![v1::CommitCondition { kind: Some(absent) }],
        writes: writes.map(|write| v1::CommitWrite { kind: Some(write) }).into(),
        ..Default::default()
    };
    assert_eq!(ada.call(commit).await.unwrap().results[4].deleted, Some(true));
    let events = live.batch().await;
    assert_eq!(describe(&events), ["Written a", "other", "Written b", "Moved b c", "Deleted a"]);
    assert_eq!(Watcher::watch_room_topics(&ada, &[Topic::Files, Topic::State], 0).await.batch().await, events);
}
