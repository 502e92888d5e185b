//! Measures the gateway's resident memory for each idle connection that speaks the protocol of MeshAgent's SDKs.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use conclave_bench::bench::Bench;
use conclave_bench::report::{OURS, Row, Target};
use conclave_bench::usage::{raise_open_files_limit, resident_mib};
use futures::{SinkExt, StreamExt};
use serde_json::json;
use tokio::net::TcpStream;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};
use tokio_tungstenite::tungstenite::protocol::WebSocketConfig;
use tokio_tungstenite::{WebSocketStream, client_async_with_config};

use super::{FSYNC, OUR_VERSION};

const CONNECTIONS: usize = 2_000;
const CONNECTIONS_PER_ROOM: usize = 10;
/// Number of connections that are opened before the first reading, so that costs that arise only once are left out.
const WARM_UP_CONNECTIONS: usize = 100;
const TARGET_KIB: f64 = 64.0;
/// Time for the allocator to return freed memory before a reading.
const SETTLING: Duration = Duration::from_secs(3);
const JOIN_TIMEOUT: Duration = Duration::from_secs(30);

type Socket = WebSocketStream<TcpStream>;

pub async fn run() -> Result<Vec<Row>> {
    raise_open_files_limit(2 * CONNECTIONS as u64)?;
    let bench = Bench::start_without_leader_balancing().await?;
    bench.cluster.wait_for_latest_feature_level().await?;
    let gateway = bench.cluster.gateway_pid().context("the gateway does not run")?;
    let token = bench.cluster.token("idle").await?;
    let mut readers = JoinSet::new();
    let mut resident = Vec::new();
    for count in [WARM_UP_CONNECTIONS, CONNECTIONS] {
        for _ in 0..count {
            let joined = join(bench.cluster.gateway_address(), readers.len() / CONNECTIONS_PER_ROOM, &token);
            let mut socket = timeout(JOIN_TIMEOUT, joined).await.context("a connection did not join in time")??;
            // Reading answers the gateway's pings.
            readers.spawn(async move { while let Some(Ok(_)) = socket.next().await {} });
        }
        sleep(SETTLING).await;
        resident.push(resident_mib(gateway)?);
    }
    ensure!(readers.try_join_next().is_none(), "the gateway ended an idle connection");
    let kib = (resident[1] - resident[0]) * 1024.0 / CONNECTIONS as f64;
    let config = format!("{CONNECTIONS} connections with messaging, {CONNECTIONS_PER_ROOM} a room");
    let row = Row::new("gateway memory per idle SDK connection", &config, kib, "KiB").of(OURS, OUR_VERSION, FSYNC);
    let detail = format!("resident {:.0} MiB before, {:.0} MiB after", resident[0], resident[1]);
    Ok(vec![row.detail(detail).target(Target::AtMost(TARGET_KIB))])
}

/// Joins a room and enables messaging.
async fn join(address: &str, room: usize, token: &str) -> Result<Socket> {
    let stream = TcpStream::connect(address).await?;
    stream.set_nodelay(true)?;
    let url = format!("ws://{address}/meshagent/rooms/idle-{room}?token={token}");
    let config = WebSocketConfig::default().read_buffer_size(4 << 10);
    let (mut socket, _) = client_async_with_config(url, stream, Some(config)).await?;
    read_until(&mut socket, "room_ready").await?;
    let header = json!({"toolkit": "messaging", "tool": "enable", "arguments": {"type": "empty"}}).to_string();
    let id = &1u64.to_be_bytes()[..];
    let one = &1u32.to_be_bytes()[..];
    socket.feed([id, &[0; 4], one, b"room.invoke_tool"].concat().into()).await?;
    socket.send([id, one, &(header.len() as u64).to_be_bytes(), header.as_bytes()].concat().into()).await?;
    read_until(&mut socket, "messaging.enabled").await?;
    Ok(socket)
}

async fn read_until(socket: &mut Socket, word: &str) -> Result<()> {
    loop {
        let packet = socket.next().await.context("the socket ended")??;
        ensure!(!packet.is_close(), "the gateway refused a connection: {packet}");
        if String::from_utf8_lossy(&packet.into_data()).contains(word) {
            return Ok(());
        }
    }
}
