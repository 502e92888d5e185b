//! A client of HTTP/1, WebSockets or SMTP that stops sending or reading.

use std::convert::Infallible;
use std::future::pending;
use std::io;
use std::net::SocketAddr;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpSocket, TcpStream};
use tokio::time::sleep;

use super::crowd::{End, MISSING_BYTES, Script, Start, TRICKLE, Verdict};

/// Keeps the kernel from reading in the client's place.
const RECEIVE_BUFFER_BYTES: u32 = 4 << 10;
const PIECE_BYTES: usize = 1 << 10;

pub async fn connect(address: SocketAddr) -> io::Result<TcpStream> {
    let socket = TcpSocket::new_v4()?;
    socket.set_recv_buffer_size(RECEIVE_BUFFER_BYTES)?;
    socket.connect(address).await
}

/// Returns the head of an HTTP/1 request. `headers` are whole lines.
pub fn head(request_line: &str, token: &str, headers: &str) -> String {
    format!("{request_line} HTTP/1.1\r\nhost: 127.0.0.1\r\nauthorization: Bearer {token}\r\n{headers}\r\n")
}

/// Returns the start of a request with a body of this type and length.
pub fn with_body(request_line: &str, token: &str, content_type: &str, length: usize) -> Start {
    Start::Text(head(request_line, token, &format!("content-type: {content_type}\r\ncontent-length: {length}\r\n")))
}

pub fn upgrade(path: &str, token: &str) -> Start {
    let headers = "connection: upgrade\r\nupgrade: websocket\r\nsec-websocket-version: 13\r\n\
                   sec-websocket-key: AAAAAAAAAAAAAAAAAAAAAA==\r\n";
    Start::Upgrade(head(&format!("GET {path}"), token, headers))
}

/// Returns a binary WebSocket message, whose mask is zero.
pub fn message(payload: &[u8]) -> Vec<u8> {
    let length = match payload.len() {
        length @ ..126 => vec![0x80 | length as u8],
        length @ ..65_536 => [&[0xfe][..], &(length as u16).to_be_bytes()].concat(),
        length => [&[0xff][..], &(length as u64).to_be_bytes()].concat(),
    };
    [&[0x82], &length[..], &[0; 4], payload].concat()
}

pub async fn run(socket: TcpStream, script: Script, is_slow: bool, verdict: Verdict) {
    // An error drops the verdict, which counts as a refusal.
    let _ = play(socket, script, is_slow, verdict).await;
}

async fn play(mut socket: TcpStream, script: Script, is_slow: bool, verdict: Verdict) -> io::Result<Infallible> {
    let Script { start, mut body, end, .. } = script;
    let (Start::Text(head) | Start::Upgrade(head)) = &start else { return Err(io::ErrorKind::Unsupported.into()) };
    let (mut input, mut output) = socket.split();
    let mut piece = vec![0; PIECE_BYTES];
    output.write_all(head.as_bytes()).await?;
    if let Start::Upgrade(_) = start {
        let length = input.read(&mut piece).await?;
        if !piece.starts_with(b"HTTP/1.1 101") {
            let _ = verdict.send(Some(String::from_utf8_lossy(&piece[..length]).into()));
            return pending().await;
        }
    }
    let missing = body.split_off(body.len() - if end == End::Unfinished { MISSING_BYTES } else { 0 });
    let send = async {
        output.write_all(&body).await?;
        for byte in missing.iter().take(if is_slow { MISSING_BYTES - 1 } else { 0 }) {
            sleep(TRICKLE).await;
            output.write_all(&[*byte]).await?;
        }
        pending::<io::Result<Infallible>>().await
    };
    let read = async {
        let length = input.read(&mut piece).await?;
        let answer = &piece[..length];
        let _ = verdict.send(is_refusal(answer).then(|| String::from_utf8_lossy(answer).into()));
        while is_slow && input.read(&mut piece).await? > 0 {
            sleep(TRICKLE).await;
        }
        pending::<io::Result<Infallible>>().await
    };
    tokio::select! {
        biased;
        ended = read => ended,
        ended = send => ended,
    }
}

/// Recognises a refusal by the first bytes of the answer. Those of an editor's or a mail's protocol count as admitted.
fn is_refusal(answer: &[u8]) -> bool {
    const CLOSE_FRAME: u8 = 0x88;
    let text = String::from_utf8_lossy(answer);
    let status = text.split_once("grpc-status:").map(|(_, rest)| rest.trim_start());
    answer.first().is_none_or(|first| *first == CLOSE_FRAME)
        || ["HTTP/1.1 4", "HTTP/1.1 5", "421 "].iter().any(|start| text.starts_with(start))
        || status.is_some_and(|status| !status.starts_with('0'))
}
