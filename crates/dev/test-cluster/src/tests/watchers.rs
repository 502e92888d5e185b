use std::time::Duration;

use anyhow::{Context, Result};
use conclave_auth::{AccessibleRooms, GrantedPath, NewTokenContents, PathPattern, PathRights, Rights, Role};
use conclave_client::{Client, EventStream, UpdateKind};
use conclave_proto::v1::{
    CreateRoomRequest, ErrorReason, PutEntryRequest, RevokeTokenRequest, Topic, WatchRoomRequest,
};
use http::Request;
use tokio::time::{Instant, timeout};

use crate::{HOUR, MINUTE, PROJECT, TestCluster, run_for};

type Watcher = EventStream<WatchRoomRequest>;

const LAB: &str = "rooms/lab";
const MS: Duration = Duration::from_millis(1);

pub(super) async fn start() -> Result<(TestCluster, Client)> {
    let cluster = TestCluster::with_settings(&[("CONCLAVE_GATEWAY_METRICS", "true")]).await?;
    let owner = cluster.add_room("lab").await?;
    put(&owner, "first", 1).await?;
    Ok((cluster, owner))
}

/// Returns the contents of a token that reads the keys under `prefix`.
fn reader(name: &str, prefix: &str, lifetime: Duration) -> NewTokenContents {
    let state = PathRights::Paths(vec![GrantedPath { pattern: PathPattern::Prefix(prefix.into()), read_only: true }]);
    let (participant, rights) = (name.parse().unwrap(), Rights { state, ..Rights::default() });
    NewTokenContents { participant, role: Role::User, rooms: AccessibleRooms::All, rights, lifetime }
}

/// Opens a watch, and reads until it is live.
async fn watch(client: &Client, topics: &[Topic]) -> Result<Watcher> {
    let topics = topics.iter().map(|topic| *topic as i32).collect();
    let mut watcher = Watcher::open(client, WatchRoomRequest { name: LAB.into(), topics, after_revision: 0 }).await?;
    while !matches!(watcher.next().await.context("an open stream")??.kind, UpdateKind::Live(_)) {}
    Ok(watcher)
}

async fn watch_with(cluster: &TestCluster, token: &str) -> Result<Watcher> {
    watch(&cluster.gateways[0].client(token)?, &[Topic::State]).await
}

async fn put(client: &Client, key: &str, bytes: usize) -> Result<u64> {
    let put =
        PutEntryRequest { name: format!("{LAB}/state/{key}"), value: vec![7; bytes].into(), ..Default::default() };
    Ok(timeout(MINUTE, client.call(put)).await??.revision)
}

/// Returns the revisions of the next batch.
async fn next(watcher: &mut Watcher) -> Result<Vec<u64>> {
    let update = timeout(MINUTE, watcher.next()).await?.context("an open stream")??;
    let UpdateKind::Events(batch) = update.kind else { anyhow::bail!("{:?} instead of events", update.kind) };
    Ok(batch.events()?.iter().map(|event| event.revision).collect())
}

pub(super) async fn count_sharing(cluster: &TestCluster) -> Result<usize> {
    let page = cluster.gateways[0].http(Request::get("/metrics").body("")?).await?.into_body();
    let count = str::from_utf8(&page)?.lines().find_map(|line| line.strip_prefix("conclave_streams_sharing "));
    Ok(count.context("the metric")?.parse()?)
}

#[tokio::test]
async fn revoked_and_expired_watchers_stop_while_the_others_keep_their_shared_stream() -> Result<()> {
    let (cluster, owner) = start().await?;
    let token = |name, lifetime| cluster.token(PROJECT, &reader(name, "a/", lifetime));
    // The stream of the second watcher becomes the shared one.
    let (mut stays, revoked_token) = (watch_with(&cluster, &token("ann", HOUR)?).await?, token("bob", HOUR)?);
    let mut revoked = watch_with(&cluster, &revoked_token).await?;
    let mut expires = watch_with(&cluster, &token("cy", MINUTE / 6)?).await?;
    let first = put(&owner, "a/1", 1).await?;
    for watcher in [&mut stays, &mut revoked, &mut expires] {
        assert_eq!(next(watcher).await?, [first]);
    }
    assert_eq!(count_sharing(&cluster).await?, 3);

    let parent = format!("projects/{PROJECT}");
    owner.call(RevokeTokenRequest { parent, token: revoked_token, ..Default::default() }).await?;
    run_for(MINUTE / 4).await;
    let second = put(&owner, "a/2", 1).await?;
    assert_eq!((next(&mut stays).await?, count_sharing(&cluster).await?), (vec![second], 1));
    assert_eq!(revoked.next().await.unwrap().unwrap_err().reason, Some(ErrorReason::TokenRevoked));
    assert_eq!(expires.next().await.unwrap().unwrap_err().reason, Some(ErrorReason::TokenExpired));
    Ok(())
}

#[tokio::test]
async fn watchers_with_other_rights_filters_or_projects_share_nothing() -> Result<()> {
    let (cluster, owner) = start().await?;
    let stranger = cluster.add_project("other").await?;
    stranger.call(CreateRoomRequest { name: LAB.into(), ..Default::default() }).await?;
    put(&stranger, "first", 1).await?;
    let mut ann = watch_with(&cluster, &cluster.token(PROJECT, &reader("ann", "a/", HOUR))?).await?;
    let mut bob = watch_with(&cluster, &cluster.token(PROJECT, &reader("bob", "b/", HOUR))?).await?;
    let mut others = Vec::new();
    for (client, topic) in [(&owner, Topic::State), (&owner, Topic::Messages), (&stranger, Topic::State)] {
        others.push(watch(client, &[topic]).await?);
    }
    let written = [[put(&owner, "a/1", 1).await?], [put(&owner, "b/1", 1).await?]];
    assert_eq!([next(&mut ann).await?, next(&mut bob).await?], written);
    assert_eq!(count_sharing(&cluster).await?, 0);
    Ok(())
}

#[tokio::test]
async fn watcher_that_stops_reading_delays_no_other_and_later_misses_nothing() -> Result<()> {
    let (cluster, owner) = start().await?;
    let token = cluster.owner_token(PROJECT)?;
    let (mut fast, mut slow) = (watch_with(&cluster, &token).await?, watch_with(&cluster, &token).await?);
    let mut written = Vec::new();
    while written.len() < 2 || count_sharing(&cluster).await? == 2 {
        let (revision, acknowledged) = (put(&owner, "large", 60_000).await?, Instant::now());
        assert_eq!(next(&mut fast).await?, [revision]);
        assert!(acknowledged.elapsed() < 10 * MS && written.len() < 1_000);
        written.push(revision);
    }
    let mut heard = Vec::new();
    while heard.len() < written.len() {
        heard.extend(next(&mut slow).await?);
    }
    assert_eq!(heard, written);
    let last = put(&owner, "last", 1).await?;
    assert_eq!((next(&mut slow).await?, count_sharing(&cluster).await?), (vec![last], 2));
    Ok(())
}

/// Their unread events exceed the flow-control windows of the connections that carry replies.
#[tokio::test]
async fn many_stalled_watchers_with_their_own_streams_hold_up_no_reply_and_no_other_watcher() -> Result<()> {
    let (cluster, owner) = start().await?;
    let (asleep, mut stalled) = (cluster.owner(PROJECT)?, Vec::new());
    for _ in 0..100 {
        stalled.push(watch(&asleep, &[]).await?);
    }
    let mut awake = watch(&owner, &[Topic::State]).await?;
    for _ in 0..30 {
        assert_eq!(vec![put(&owner, "large", 60_000).await?], next(&mut awake).await?);
    }
    Ok(())
}

#[tokio::test]
async fn many_watchers_get_fewer_batches_beside_another_project_whether_they_share_or_not() -> Result<()> {
    let (cluster, owner) = start().await?;
    let neighbour = cluster.add_project("other").await?;
    neighbour.call(CreateRoomRequest { name: LAB.into(), ..Default::default() }).await?;
    for topics in [&[Topic::State][..], &[]] {
        let mut watchers = Vec::new();
        for _ in 0..400 {
            watchers.push(watch(&cluster.owner(PROJECT)?, topics).await?);
        }
        put(&neighbour, "quiet", 1).await?;
        let (began, mut written) = (Instant::now(), Vec::new());
        while began.elapsed() < 400 * MS {
            written.push(put(&owner, "busy", 1).await?);
            run_for(10 * MS).await;
        }
        let mut batches: Vec<Vec<u64>> = Vec::new();
        while batches.concat() != written {
            batches.push(next(&mut watchers[200]).await?);
        }
        // A round takes 80 ms.
        assert!(batches.len() <= 8 && written.len() > 24, "{topics:?}: {batches:?}");
    }
    Ok(())
}
