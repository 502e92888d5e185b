//! Streams, and the jobs that write them.

use anyhow::Result;
use conclave_client::{Client, ClientError, EventStream, UpdateKind};
use conclave_proto::v1::*;
use serde_json::{Value, json};

use crate::{HOUR, PROJECT, TestCluster, advance, until};

const NAME: &str = "rooms/lab/streams/a";

async fn append(client: &Client, data: &[u8]) -> Result<AppendToStreamResponse, ClientError> {
    client.call(AppendToStreamRequest { name: NAME.into(), data: data.to_vec().into(), ..Default::default() }).await
}

fn follow() -> FollowStreamRequest {
    FollowStreamRequest { name: NAME.into(), ..Default::default() }
}

async fn piece(reader: &mut EventStream<FollowStreamRequest>) -> Result<StreamPiece, ClientError> {
    loop {
        if let UpdateKind::Events(batch) = reader.next().await.unwrap()?.kind
            && let Some(event::Kind::StreamPiece(piece)) = batch.events().unwrap().remove(0).kind
        {
            return Ok(piece);
        }
    }
}

impl TestCluster {
    /// Makes the requests in the room `lab`. Each answer must contain the given text.
    pub(super) async fn expect(&self, token: &str, rows: impl IntoIterator<Item = (&str, Value, &str)>) -> Result<()> {
        for (line, body, expected) in rows {
            let (_, answer) = self.ask(token, &line.replacen(' ', " rooms/lab/", 1), body).await?;
            assert!(answer.to_string().contains(expected), "{line}: {answer} lacks {expected}");
        }
        Ok(())
    }
}

#[tokio::test]
async fn bad_input_is_named_and_changes_nothing() -> Result<()> {
    let cluster = TestCluster::start().await?;
    append(&cluster.add_room("lab").await?, b"abc").await?;
    let by = |attempt: u32| json!({"writer": {"job": "q-1", "attempt": attempt}});
    let values = |data: &str| json!({"contentType": "application/json", "text": data});
    let rows = [
        ("GET streams/a?offset=4", Value::Null, "end at 3"),
        ("GET streams/a:follow?offset=18446744073709551615", Value::Null, "end at 3"),
        ("GET streams/b:follow", Value::Null, "STREAM_NOT_FOUND"),
        ("GET streams/b:follow?job=q-9", Value::Null, "STREAM_NOT_FOUND"),
        ("POST streams/a", json!({"ifEndOffset": 2}), "CONDITION_FAILED"),
        ("POST streams/a", json!({"contentType": "image/png"}), "content_type"),
        ("POST streams/a", json!({"ttl": "0.5s"}), "ttl"),
        ("POST streams/a", json!({"text": "a".repeat(262_145)}), "262144"),
        ("POST streams/a:close", json!({}), "revision"),
        ("POST streams/a", json!({"restart": true}), "STREAM_CLOSED"),
        ("POST streams/a:close", json!({"error": "no"}), "STREAM_CLOSED"),
        ("GET streams/a?values=text", Value::Null, r#""abc""#),
        ("POST streams/j", values("[1,\n2] {"), "whole JSON values"),
        ("POST streams/j", values("[1,\n2] 3"), r#""endOffset":"8""#),
        ("GET streams/j?offset=2", Value::Null, "start of a JSON value"),
        ("GET jobs/q", Value::Null, "a hyphen"),
        ("POST queues/q/items", json!({"items": [{"keepResult": "0s"}]}), "keep_result"),
        ("POST queues/q/items", json!({"items": [{}]}), "firstItem"),
        ("POST streams/b", by(1), "DELIVERY_UNKNOWN"),
        ("POST queues/q:receive", json!({}), "deliveries"),
        ("POST streams/b", by(1), "revision"),
        ("POST streams/b", json!({}), "CONDITION_FAILED"),
        ("POST queues/q:nack", json!({"deliveries": [{"item": 1, "attempt": 1}]}), "results"),
        ("POST queues/q:receive", json!({}), "deliveries"),
        ("POST streams/b", by(1), "CONDITION_FAILED"),
        ("POST streams/b:close", by(1), "CONDITION_FAILED"),
        ("PATCH jobs/q-1", json!({"attempt": 2, "progress": {"text": "a".repeat(4097)}}), "4096"),
        ("GET streams/b", Value::Null, "STREAM_STATE_OPEN"),
    ];
    cluster.expect(&cluster.owner_token(PROJECT)?, rows).await
}

#[tokio::test]
async fn sender_controls_only_its_own_jobs_and_uncollected_results_expire() -> Result<()> {
    let cluster = TestCluster::start().await?;
    let owner = cluster.add_room("lab").await?;
    let [ada, eve] =
        ["ada", "eve"].map(|name| cluster.scoped_token(name, "lab", &["queues.submit", "streams=own/*"]).unwrap());
    cluster.expect(&ada, [("POST queues/q/items", json!({"items": [{"keepResult": "60s"}]}), "firstItem")]).await?;
    cluster.must("POST rooms/lab/queues/q:receive", json!({})).await?;
    cluster.must("POST rooms/lab/streams/hidden", json!({})).await?;
    let mut reader = owner.follow_stream(FollowStreamRequest { job: "q-1".into(), ..follow() }).await?;
    let lines = ["GET jobs/q-1", "GET jobs/q-1:watch", "POST jobs/q-1:cancel", "DELETE jobs/q-1"];
    cluster.expect(&eve, lines.map(|line| (line, Value::Null, "JOB_NOT_FOUND"))).await?;
    let rows = [
        ("POST streams/own/a", json!({"writer": {"job": "q-1", "attempt": 1}}), "SCOPE_MISSING"),
        ("GET streams", Value::Null, r#""streams":[]"#),
        ("GET jobs/q-1", Value::Null, "RUNNING"),
        ("POST jobs/q-1:cancel", Value::Null, "true"),
        ("GET jobs/q-1", Value::Null, "CANCELLED"),
    ];
    cluster.expect(&ada, rows).await?;
    assert_eq!(piece(&mut reader).await?.state(), StreamState::Cancelled);
    cluster.wait_for(1, "rooms/lab/queues/q/jobs").await?;
    advance(HOUR).await;
    cluster.wait_for(0, "rooms/lab/queues/q/jobs").await.map(drop)
}

#[tokio::test]
async fn reader_of_a_job_never_gets_the_stream_of_another() -> Result<()> {
    let cluster = TestCluster::start().await?;
    let owner = cluster.add_room("lab").await?;
    let answer = |job: &str| json!({"writer": {"job": job, "attempt": 1}, "text": job});
    let ack = |item: u64| json!({"deliveries": [{"item": item, "attempt": 1}]});
    cluster.must("POST rooms/lab/queues/q/items", json!({"items": vec![json!({"keepResult": "60s"}); 3]})).await?;
    cluster.must("POST rooms/lab/queues/q:receive", json!({"maxItems": 3})).await?;
    cluster.must("POST rooms/lab/streams/a", answer("q-1")).await?;
    cluster.must("POST rooms/lab/queues/q:ack", ack(1)).await?;
    let mut second = owner.follow_stream(FollowStreamRequest { job: "q-2".into(), ..follow() }).await?;
    let mut third = owner.follow_stream(FollowStreamRequest { job: "q-3".into(), ..follow() }).await?;
    cluster.must("DELETE rooms/lab/streams/a", Value::Null).await?;
    cluster.must("POST rooms/lab/streams/a", answer("q-2")).await?;
    assert_eq!(piece(&mut second).await?.data, "q-2");
    cluster.must("POST rooms/lab/queues/q:ack", ack(3)).await?;
    assert_eq!(piece(&mut third).await.unwrap_err().reason, Some(ErrorReason::StreamNotFound));
    Ok(())
}

#[tokio::test]
async fn reader_gets_whole_characters_also_after_a_resume() -> Result<()> {
    let cluster = TestCluster::start().await?;
    let (owner, text) = (cluster.add_room("lab").await?, "a😀b".as_bytes());
    append(&owner, &text[..2]).await?;
    let mut live = owner.follow_stream(follow()).await?;
    assert_eq!(piece(&mut live).await?.data, "a");
    append(&owner, &text[2..3]).await?;
    append(&owner, &text[3..]).await?;
    let resumed = owner.follow_stream(FollowStreamRequest { after_revision: live.cursor(), ..follow() }).await?;
    let mut readers = [live, resumed];
    for reader in &mut readers {
        assert_eq!(piece(reader).await?.data, "😀b");
    }
    cluster.must(&format!("DELETE {NAME}"), Value::Null).await?;
    assert_eq!(piece(&mut readers[0]).await.unwrap_err().reason, Some(ErrorReason::StreamNotFound));
    Ok(())
}

#[tokio::test]
async fn reader_that_stops_delays_nobody_and_misses_nothing() -> Result<()> {
    let cluster = TestCluster::start().await?;
    let owner = cluster.add_room("lab").await?;
    let waiting = FollowStreamRequest { wait: true, ..follow() };
    let stopped = cluster.owner(PROJECT)?.follow_stream(waiting.clone()).await?;
    let (mut stopped, mut other) = (stopped.reconnecting(HOUR), owner.follow_stream(waiting).await?);
    let parts = (0..64).map(|byte| vec![byte; 256 << 10]);
    for part in parts.clone() {
        append(&owner, &part).await?;
        assert!(piece(&mut other).await?.data == part);
    }
    advance(HOUR).await;
    let mut read = Vec::new();
    while read.len() < 16 << 20 {
        read.extend_from_slice(&piece(&mut stopped).await?.data);
    }
    assert!(read == parts.collect::<Vec<_>>().concat());
    Ok(())
}

#[tokio::test]
async fn server_sent_events_and_sessions_follow_a_stream() -> Result<()> {
    let cluster = TestCluster::start().await?;
    let owner = cluster.add_room("lab").await?;
    let seen = append(&owner, b"first").await?.revision;
    let session = conclave_client::Session::open(&owner, "rooms/lab").await?;
    let mut subscription =
        session.subscribe(Subscribe { resource: NAME.into(), offset: 5, ..Default::default() }).await?;
    session
        .append_to_stream(AppendToStreamRequest { name: NAME.into(), data: "second".into(), ..Default::default() })
        .await?;
    session.close_stream(CloseStreamRequest { name: NAME.into(), ..Default::default() }).await?;
    let mut pieces = Vec::<StreamPiece>::new();
    while pieces.last().is_none_or(|last| last.state() == StreamState::Open) {
        if let UpdateKind::Events(batch) = subscription.next().await.unwrap()?.kind
            && let Some(event::Kind::StreamPiece(piece)) = batch.events()?.remove(0).kind
        {
            pieces.push(piece);
        }
    }
    assert_eq!(pieces.into_iter().flat_map(|piece| piece.data).collect::<Vec<_>>(), b"second");

    let request = http::Request::get(format!("/v1/{NAME}:follow?values=text")).header("last-event-id", seen);
    let request = request.header("authorization", format!("Bearer {}", cluster.owner_token(PROJECT)?)).body("")?;
    let events = String::from_utf8(cluster.gateways[0].http(request).await?.into_body().into())?;
    assert!(events.contains(r#""second""#) && events.contains("STREAM_STATE_COMPLETE"), "{events}");
    Ok(())
}

#[tokio::test]
async fn quota_of_storage_stops_appends_but_no_deletion() -> Result<()> {
    let cluster = TestCluster::start().await?;
    let owner = cluster.add_room("lab").await?;
    append(&owner, &vec![0; 200_000]).await?;
    let quota = Some(Quota { subject: "project".into(), stored_bytes: Some(100_000), ..Default::default() });
    owner.call(PutQuotaRequest { parent: "projects/default".into(), quota, etag: String::new() }).await?;
    let refusal =
        until("the refusal", async || append(&owner, b"").await.err().ok_or(anyhow::anyhow!("accepted"))).await?;
    assert_eq!(refusal.reason, Some(ErrorReason::QuotaExceeded));
    cluster.must(&format!("DELETE {NAME}"), Value::Null).await?;
    until("room for more", async || Ok(append(&owner, b"a").await?)).await.map(drop)
}
