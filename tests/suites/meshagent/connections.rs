//! Checks how connections begin and end, and what they cost.

use std::io::Write;
use std::ops::Range;

use anyhow::{Context, Result};
use conclave_proto::v1::{AttachParticipantRequest, DeleteRoomRequest};
use conclave_tests::cluster::binary;
use conclave_types::limits::MAX_PARTICIPANTS;
use futures::future::try_join_all;
use futures::{StreamExt, TryStreamExt, stream};
use serde_json::json;

use super::fixture::{Fixture, ROOM, ROOM_PATH, all_apis, with_cluster};
use super::messaging::enable;
use super::socket::Socket;

#[test]
fn connection_gets_a_close_frame_only_if_it_must_not_return() {
    with_cluster(1, async |fixture| {
        let address = fixture.cluster.address();
        let second = fixture.cluster.start_extra_gateway()?;
        fixture.wait_for_gateway(&second.address).await?;
        let token = fixture.token("ann", all_apis())?;
        let mut pair = try_join_all([&address, &second.address].map(|at| Socket::join(at, ROOM, &token))).await?;
        let run = pair[0].room["session_id"].clone();
        assert_eq!(pair[1].room["session_id"], run);
        assert_eq!(pair[0].room["room_url"], format!("{}/meshagent/rooms/lab", address.replacen("http", "ws", 1)));

        fixture.cluster.restart_gateway_with_binary(&binary()?).await?;
        assert_eq!(pair.remove(0).end().await?, None, "Python does not return after a close frame");
        fixture.wait_for_gateway(&address).await?;
        let protocol = [("sec-websocket-protocol", format!("meshagent-room.{token}"))];
        let mut browser = Socket::open(&address, ROOM, &protocol).await?;
        assert_eq!(browser.next("room_ready").await?.header["session_id"], run);

        fixture.manage(&["participants", "revoke", "ann"])?;
        assert!(matches!(browser.end().await?, Some((1000, reason)) if reason.contains("revoked")));

        let mut native = Socket::join(&address, ROOM, &fixture.cluster.token("bob").await?).await?;
        enable(&mut native).await?;
        fixture.client.delete_room(DeleteRoomRequest { name: ROOM_PATH.into(), ..Default::default() }).await?;
        assert!(matches!(native.end().await?, Some((1000, _))));
        assert_ne!(fixture.join("bob").await?.room["session_id"], run);

        fill_room(fixture, "full").await?;
        let busy = Socket::open(&address, &format!("full?token={}", fixture.key), &[]).await?;
        assert!(matches!(busy.end().await?, Some((1013, _))), "a temporary refusal must not be an HTTP error");
        Ok(())
    });
}

#[test]
fn idle_connection_holds_no_large_buffer() {
    // Twice the aim of 64 KiB, because resident memory varies with the allocator and the number of threads.
    const MAX_KIB: usize = 128;
    const WARM_UP: usize = 100;
    const MEASURED: usize = 600;
    with_cluster(1, async |fixture| {
        let _first = join_many(fixture, 0..WARM_UP).await?;
        let before = gateway_memory_kib(fixture)?;
        let _others = join_many(fixture, WARM_UP..WARM_UP + MEASURED).await?;
        let each = gateway_memory_kib(fixture)?.saturating_sub(before) / MEASURED;
        writeln!(std::io::stderr(), "an idle MeshAgent connection costs the gateway {each} KiB")?;
        assert!(each <= MAX_KIB);
        Ok(())
    });
}

async fn fill_room(fixture: &Fixture, room: &str) -> Result<()> {
    let client = fixture.cluster.client_with_room("crowd", room).await?;
    let request = |number| AttachParticipantRequest {
        parent: format!("rooms/{room}"),
        participant: format!("crowd#{number}"),
        ..Default::default()
    };
    let attached = stream::iter(0..MAX_PARTICIPANTS).map(|number| client.attach_participant(request(number)));
    Ok(attached.buffer_unordered(50).map_ok(drop).try_collect().await?)
}

/// Connects participants with messaging enabled, ten to a room.
async fn join_many(fixture: &Fixture, numbers: Range<usize>) -> Result<Vec<Socket>> {
    let join = |number: usize| async move {
        let room = format!("room-{}", number / 10);
        let token =
            fixture.sign("idle", json!([{"name": "room", "scope": room}, {"name": "api", "scope": all_apis()}]))?;
        let mut socket = Socket::join(&fixture.cluster.address(), &room, &token).await?;
        enable(&mut socket).await.map(|_| socket)
    };
    stream::iter(numbers).map(join).buffer_unordered(20).try_collect().await
}

fn gateway_memory_kib(fixture: &Fixture) -> Result<usize> {
    let status =
        std::fs::read_to_string(format!("/proc/{}/status", fixture.cluster.gateway_pid().context("no gateway")?))?;
    let line = status.lines().find_map(|line| line.strip_prefix("RssAnon:")).context("no RssAnon")?;
    Ok(line.trim_end_matches("kB").trim().parse()?)
}
