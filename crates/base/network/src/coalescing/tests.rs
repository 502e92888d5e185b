//! Tests which system calls a connection makes when it combines small writes.

use tokio::io::{AsyncReadExt, AsyncWriteExt, duplex};

use super::*;

/// Records each write. Never has anything to read.
#[derive(Default)]
struct Socket(Vec<Vec<u8>>);

impl AsyncWrite for Socket {
    fn poll_write(mut self: Pin<&mut Self>, _: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.0.push(bytes.to_vec());
        Poll::Ready(Ok(bytes.len()))
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }
}

async fn send(connection: &mut (impl AsyncWrite + Unpin), bytes: &[u8]) {
    connection.write_all(bytes).await.unwrap();
    connection.flush().await.unwrap();
}

async fn http2_connection() -> Coalescing<Socket> {
    let mut connection = Coalescing::new(Socket::default());
    send(&mut connection, HTTP2_START).await;
    assert_eq!(connection.inner.0.pop().unwrap(), HTTP2_START);
    connection
}

/// Lets other tasks run and then flushes, as the task of an HTTP/2 connection does when it is woken.
async fn flush_after_other_tasks(connection: &mut Coalescing<Socket>) {
    tokio::task::yield_now().await;
    connection.flush().await.unwrap();
}

#[tokio::test]
async fn small_writes_share_one_system_call() {
    let mut connection = http2_connection().await;
    send(&mut connection, b"a").await;
    send(&mut connection, b"b").await;
    assert!(connection.inner.0.is_empty());
    flush_after_other_tasks(&mut connection).await;
    assert_eq!(connection.inner.0, [b"ab"]);
}

#[tokio::test]
async fn buffered_bytes_are_written_before_a_large_write_and_before_shutdown() {
    let (mut connection, large) = (http2_connection().await, vec![7; LARGE_WRITE_BYTES]);
    for bytes in [&b"a"[..], b"b", &large, b"c"] {
        send(&mut connection, bytes).await;
    }
    connection.shutdown().await.unwrap();
    assert_eq!(connection.inner.0, [&b"ab"[..], &large, b"c"]);
}

#[tokio::test]
async fn writes_that_come_one_at_a_time_are_rarely_buffered() {
    let (mut connection, mut delayed) = (http2_connection().await, 0);
    for sent in 1..=1_000 {
        send(&mut connection, b"a").await;
        delayed += usize::from(connection.inner.0.len() < sent);
        flush_after_other_tasks(&mut connection).await;
        assert_eq!(connection.inner.0.len(), sent);
    }
    assert!((1..50).contains(&delayed), "{delayed} writes were delayed");
}

#[tokio::test]
async fn writes_are_not_delayed_on_a_connection_that_is_not_http2() {
    let (near, mut far) = duplex(64);
    let mut connection = Coalescing::new(near);
    send(&mut far, b"GET / HTTP/1.1\r\n").await;
    assert_eq!(connection.read_u8().await.unwrap(), b'G');
    send(&mut connection, b"HTTP").await;
    drop(connection);
    let mut received = Vec::new();
    far.read_to_end(&mut received).await.unwrap();
    assert_eq!(received, b"HTTP");
}

#[tokio::test]
async fn buffered_writes_reach_a_slow_peer_while_the_writing_task_only_waits_to_read() {
    let (near, mut far) = duplex(16);
    let waiting = tokio::spawn(async move {
        let mut connection = Coalescing::new(near);
        send(&mut connection, HTTP2_START).await;
        send(&mut connection, &[7; 1_000]).await;
        connection.read_u8().await.unwrap()
    });
    let mut received = [0; HTTP2_START.len() + 1_000];
    far.read_exact(&mut received).await.unwrap();
    assert_eq!(received[HTTP2_START.len()..], [7; 1_000]);
    send(&mut far, &[9]).await;
    assert_eq!(waiting.await.unwrap(), 9);
}

#[tokio::test(start_paused = true)]
async fn bytes_in_a_tls_like_buffer_are_flushed_even_if_the_task_only_waits_to_read() {
    let (near, mut far) = duplex(16);
    let waiting = tokio::spawn(async move {
        let mut connection = Coalescing::new(tokio::io::BufWriter::new(near));
        send(&mut connection, HTTP2_START).await;
        send(&mut connection, &[7; 1_000]).await;
        connection.read_u8().await.unwrap()
    });
    let mut received = [0; HTTP2_START.len() + 1_000];
    let read = tokio::time::timeout(std::time::Duration::from_secs(1), far.read_exact(&mut received)).await;
    read.expect("all bytes arrive").unwrap();
    send(&mut far, &[9]).await;
    assert_eq!(waiting.await.unwrap(), 9);
}
