//! Shares the streams whose events have no revision.

use std::time::Duration;

use anyhow::Result;
use conclave_client::{EventStream, StreamRequest, UpdateKind};
use conclave_proto::v1::event::Kind;
use conclave_proto::v1::{
    AttachParticipantRequest, Event, OpenDocumentRequest, WatchParticipantsRequest, WatchRoomRequest,
};
use futures::future::try_join_all;
use serde_json::json;
use tokio::time::timeout;

use super::watchers::{count_sharing, start};
use crate::{TestCluster, run_for};

const WATCHERS: u32 = 12;
const ROUNDS: usize = 60;

async fn write(cluster: &TestCluster) -> Result<()> {
    let owner = cluster.owner(crate::PROJECT)?;
    for round in 0..ROUNDS {
        let attach = AttachParticipantRequest {
            parent: "rooms/lab".into(),
            participant: format!("owner#{round}"),
            ..Default::default()
        };
        owner.call(attach).await?;
        cluster.must("POST rooms/lab/documents/a:edit", json!({"root": "text", "edits": [{"insert": "x"}]})).await?;
        cluster.must("POST rooms/lab/queues/a/items", json!({"items": [{"text": "x"}]})).await?;
        run_for(Duration::from_millis(round as u64 % 3)).await;
    }
    Ok(())
}

/// Returns the stream with its events before and after `Live`, once it has been silent for a second.
async fn read<R: StreamRequest>(mut stream: EventStream<R>) -> Result<(EventStream<R>, Vec<Vec<Event>>)> {
    let mut phases = vec![Vec::new()];
    while let Ok(update) = timeout(Duration::from_secs(1), stream.next()).await {
        match update.unwrap()?.kind {
            UpdateKind::Events(batch) => phases.last_mut().unwrap().extend(batch.events()?),
            _ => phases.push(Vec::new()),
        }
    }
    Ok((stream, phases))
}

/// Lets watchers join during the writes. Expects that each sees all of them once, and that all end up sharing.
async fn check<R: StreamRequest + Clone>(request: R, participants: usize, updates: usize) -> Result<()> {
    let (cluster, owner) = start().await?;
    let watchers = (0..WATCHERS).map(async |index| {
        run_for(Duration::from_millis(3) * index).await;
        read(EventStream::open(&owner, request.clone()).await?).await
    });
    let ((), watchers) = tokio::try_join!(write(&cluster), try_join_all(watchers))?;
    for (_, phases) in &watchers {
        assert_eq!(phases.len(), 2, "one Live, and no gap or mark");
        let (mut present, mut revisions) = (0, Vec::new());
        for event in phases.concat() {
            match event.kind.unwrap() {
                Kind::ParticipantSnapshot(snapshot) => present += snapshot.participants.len(),
                Kind::ParticipantChange(_) => present += 1,
                Kind::DocumentUpdate(_) => revisions.push(event.revision),
                _ => {}
            }
        }
        assert!(revisions.is_sorted_by(|earlier, later| earlier < later));
        assert_eq!((present, revisions.len()), (participants, updates));
    }
    assert_eq!(count_sharing(&cluster).await?, WATCHERS as usize);
    Ok(())
}

#[tokio::test]
async fn watchers_of_a_whole_room_join_one_stream_without_a_lost_or_repeated_event() -> Result<()> {
    check(WatchRoomRequest { name: "rooms/lab".into(), ..Default::default() }, ROUNDS, ROUNDS).await
}

#[tokio::test]
async fn watchers_of_participants_join_one_stream_without_a_lost_or_repeated_event() -> Result<()> {
    check(WatchParticipantsRequest { parent: "rooms/lab".into() }, ROUNDS, 0).await
}

#[tokio::test]
async fn readers_of_a_document_join_one_stream_without_a_lost_or_repeated_event() -> Result<()> {
    check(
        OpenDocumentRequest { name: "rooms/lab/documents/a".into(), after_revision: 1, ..Default::default() },
        0,
        ROUNDS,
    )
    .await
}
