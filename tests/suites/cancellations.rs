//! Tests that cancelled calls do not end the connection that they share with other calls.

use anyhow::{Context, Result, ensure};
use conclave_tests::cluster::Cluster;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

const HEADERS: u8 = 1;
const RST_STREAM: u8 = 3;
const SETTINGS: u8 = 4;
const GOAWAY: u8 = 7;
const CANCEL: u32 = 8;
/// Ten times what h2 tolerates by default.
const CANCELLED_CALLS: u32 = 200;

fn frame(kind: u8, flags: u8, stream: u32, payload: &[u8]) -> Vec<u8> {
    [&payload.len().to_be_bytes()[size_of::<usize>() - 3..], &[kind, flags], &stream.to_be_bytes(), payload].concat()
}

/// Returns a whole request for `GET http://…/`, as three entries of HPACK's static table.
fn request(stream: u32) -> Vec<u8> {
    const END_OF_STREAM_AND_HEADERS: u8 = 5;
    frame(HEADERS, END_OF_STREAM_AND_HEADERS, stream, &[0x82, 0x86, 0x84])
}

/// Sends calls with their cancellations in one write, as a server finds them after a pause. One more call follows, and
/// must be answered.
async fn cancel_calls_and_call_again(address: &str) -> Result<()> {
    let mut bytes = [b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n".to_vec(), frame(SETTINGS, 0, 0, &[])].concat();
    let last = 2 * CANCELLED_CALLS + 1;
    for stream in (1..last).step_by(2) {
        bytes.extend(request(stream));
        bytes.extend(frame(RST_STREAM, 0, stream, &CANCEL.to_be_bytes()));
    }
    bytes.extend(request(last));
    let mut connection = TcpStream::connect(address).await?;
    connection.write_all(&bytes).await?;
    loop {
        let [a, b, c, kind] = connection.read_u32().await?.to_be_bytes();
        let (_flags, stream) = (connection.read_u8().await?, connection.read_u32().await?);
        let mut payload = vec![0; usize::try_from(u32::from_be_bytes([0, a, b, c]))?];
        connection.read_exact(&mut payload).await?;
        ensure!(kind != GOAWAY, "the server ends the connection: {}", String::from_utf8_lossy(&payload));
        if (kind, stream) == (HEADERS, last) {
            return Ok(());
        }
    }
}

#[tokio::test]
async fn calls_that_were_cancelled_during_a_pause_leave_their_connection_open() -> Result<()> {
    let cluster = Cluster::start(1, 1).await?;
    cluster.client_with_room("ada", "lobby").await?;
    cancel_calls_and_call_again(cluster.host_address(0)).await.context("at the host")?;
    cancel_calls_and_call_again(cluster.address().trim_start_matches("http://")).await.context("at the gateway")
}
