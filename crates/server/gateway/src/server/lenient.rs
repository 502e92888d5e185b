//! Percent-encodes `<`, `>` and `"` in the queries of HTTP/1 requests, before hyper reads them.
//!
//! curl sends a query such as `?condition=messages.unread>0` as it is typed. hyper refuses these three characters
//! before any service sees the request, and has no setting to allow them.
//!
//! hyper also cannot tell an idle connection from a slow header, so the time limit for a header applies here.

use std::io::{self, IoSlice};
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use conclave_network::Accepted;
use percent_encoding::percent_encode_byte;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::time::{Sleep, sleep};

use super::HEADER_TIMEOUT;
use super::request_lines::RequestLines;

const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";

/// A client's connection whose queries are encoded as they are read. It waits for more bytes than have arrived only
/// within the preface of HTTP/2, because hyper refuses one that comes in pieces.
pub struct LenientQueries {
    connection: Accepted,
    lines: RequestLines,
    /// Number of bytes that are held back, while all that has arrived is a start of [`PREFACE`].
    preface_bytes: Option<usize>,
    /// The rest of the last read, which grew when it was encoded.
    unread: Bytes,
    /// Set while a request's head is incomplete.
    head_deadline: Option<Pin<Box<Sleep>>>,
}

impl LenientQueries {
    pub fn new(connection: Accepted) -> Self {
        LenientQueries {
            connection,
            lines: RequestLines::default(),
            preface_bytes: Some(0),
            unread: Bytes::new(),
            head_deadline: None,
        }
    }
}

impl AsyncRead for LenientQueries {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        while let Some(held) = self.preface_bytes {
            let start = buffer.filled().len();
            ready!(Pin::new(&mut self.connection).poll_read(cx, buffer))?;
            let first = [&PREFACE[..held], &buffer.filled()[start..]].concat();
            buffer.set_filled(start);
            let is_partial = (held + 1..PREFACE.len()).contains(&first.len()) && PREFACE.starts_with(&first);
            self.preface_bytes = is_partial.then_some(first.len());
            if !is_partial {
                self.unread = encode_at(&first, &self.lines.find_unencoded(&first));
            }
        }
        if self.unread.is_empty() {
            if self.lines.is_in_head() {
                let deadline = self.head_deadline.get_or_insert_with(|| Box::pin(sleep(HEADER_TIMEOUT)));
                if deadline.as_mut().poll(cx).is_ready() {
                    return Poll::Ready(Err(io::ErrorKind::TimedOut.into()));
                }
            } else {
                self.head_deadline = None;
            }
            let start = buffer.filled().len();
            ready!(Pin::new(&mut self.connection).poll_read(cx, buffer))?;
            let read = &buffer.filled()[start..];
            let positions = self.lines.find_unencoded(read);
            if positions.is_empty() {
                return Poll::Ready(Ok(()));
            }
            self.unread = encode_at(read, &positions);
            buffer.set_filled(start);
        }
        let count = self.unread.len().min(buffer.remaining());
        buffer.put_slice(&self.unread.split_to(count));
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for LenientQueries {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.connection).poll_write(cx, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.connection).poll_write_vectored(cx, slices)
    }

    fn is_write_vectored(&self) -> bool {
        self.connection.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.connection).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.connection).poll_shutdown(cx)
    }
}

/// Percent-encodes the bytes at `positions`, which must be in ascending order.
fn encode_at(bytes: &[u8], positions: &[usize]) -> Bytes {
    let mut encoded = Vec::with_capacity(bytes.len() + 2 * positions.len());
    let mut copied = 0;
    for &position in positions {
        encoded.extend_from_slice(&bytes[copied..position]);
        encoded.extend_from_slice(percent_encode_byte(bytes[position]).as_bytes());
        copied = position + 1;
    }
    encoded.extend_from_slice(&bytes[copied..]);
    encoded.into()
}

#[cfg(test)]
mod tests {
    use tokio::io::AsyncReadExt;

    use super::*;

    const RAW: &str = "GET /?a<\"b\"> HTTP/1.1\r\n\r\n";
    const ENCODED: &str = "GET /?a%3C%22b%22%3E HTTP/1.1\r\n\r\n";

    /// Reads `sent` in pieces of every size.
    async fn assert_reads_as(sent: &str, expected: &str) {
        for size in 1..=sent.len() {
            let connection = Accepted::Other(Box::new(io::Cursor::new(sent.as_bytes().to_vec())));
            let mut connection = LenientQueries::new(connection);
            let (mut read, mut piece) = (Vec::new(), vec![0; size]);
            while let count @ 1.. = connection.read(&mut piece).await.unwrap() {
                read.extend_from_slice(&piece[..count]);
            }
            assert_eq!(String::from_utf8_lossy(&read), expected, "pieces of {size}");
        }
    }

    #[tokio::test]
    async fn preface_that_arrives_in_pieces_is_passed_on_whole() {
        let (near, mut far) = tokio::io::duplex(3);
        tokio::spawn(async move { tokio::io::AsyncWriteExt::write_all(&mut far, PREFACE).await });
        let mut read = Vec::with_capacity(100);
        LenientQueries::new(Accepted::Other(Box::new(near))).read_buf(&mut read).await.unwrap();
        assert_eq!(read, PREFACE);
    }

    #[tokio::test]
    async fn only_queries_change_however_the_bytes_are_split() {
        let (length, long) = (RAW.len(), "x".repeat(100));
        let chunks = format!("{length:x}\r\n{RAW}\r\n{length:X};a=\"?>\"\r\n{RAW}\r\n0\r\n");
        for earlier in [
            String::new(),
            "\r\n".to_owned(),
            format!("GET /\"{long}\" HTTP/1.1\r\nreferer: /?{long}>\r\n{long}: 1\r\n\r\n"),
            "GET / HTTP/1.1\r\nUpgrade: h2c\r\n\r\n".to_owned(),
            "PUT / HTTP/1.1\r\ncontent-length: 0\r\n\r\n".to_owned(),
            format!("PUT / HTTP/1.1\r\nContent-Length:\t{length} \r\n\r\n{RAW}"),
            format!("PUT / HTTP/1.1\r\nTransfer-Encoding: Chunked\r\n\r\n{chunks}\r\n"),
            format!("PUT / HTTP/1.1\r\ntransfer-encoding: chunked\r\n\r\n{chunks}content-length: 9\r\na: ?>\r\n\r\n"),
        ] {
            assert_reads_as(&format!("{RAW}{earlier}{RAW}"), &format!("{ENCODED}{earlier}{ENCODED}")).await;
        }
    }

    #[tokio::test]
    async fn nothing_changes_after_another_protocol_or_unusual_framing() {
        let padded = format!("PUT / HTTP/1.1\r\ncontent-length: {:0>100}\r\n\r\n", RAW.len());
        for earlier in [
            "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n",
            "GET / HTTP/1.1\r\nUpgrade: websocket\r\n\r\n",
            "CONNECT a:1 HTTP/1.1\r\n\r\n",
            "GET / HTTP/1.1\n\n",
            "PUT / HTTP/1.1\r\ncontent-length: 0\r\ncontent-length: 0\r\n\r\n",
            "PUT / HTTP/1.1\r\ntransfer-encoding: chunked\r\ncontent-length: 0\r\n\r\n",
            "PUT / HTTP/1.1\r\ntransfer-encoding: gzip, chunked\r\n\r\n0\r\n\r\n",
            "PUT / HTTP/1.1\r\ntransfer-encoding: chunked\r\n\r\nffffffffffffffff\r\n",
            "PUT / HTTP/1.1\r\ncontent-length: +0\r\n\r\n",
            &padded,
        ] {
            let sent = format!("{earlier}{RAW}{RAW}");
            assert_reads_as(&sent, &sent).await;
        }
    }
}
