//! Combines the small writes of a busy HTTP/2 connection into one system call.
//!
//! The h2 crate makes a separate write for each frame of 256 bytes or more. Tokio also runs a connection's task as soon
//! as one stream has a frame, so frames do not accumulate. A connection that carries hundreds of streams would
//! therefore make one system call per message, and that call costs more than handling the message.
//!
//! In this module, a flush only schedules the write. The write happens once the other ready tasks have run and added
//! their frames. No timer is involved, so a process with nothing else to do writes at once. If no other task added a
//! frame during such a delay, the connection skips the delay for its next few writes.
//!
//! A scheduled write relies on the task that drives the connection. That task must flush or read whenever it is woken,
//! and must shut the connection down at the end. The tasks of HTTP/2 connections do both, but those of other protocols
//! might not. Writes of any other protocol are therefore passed through without delay.

use std::io::{self, IoSlice};
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, Wake, Waker, ready};

use conclave_faults::{Count, is_counting};
use futures::task::AtomicWaker;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use crate::frame_count::FrameCount;

/// First bytes that the client of an HTTP/2 connection sends.
const HTTP2_START: &[u8] = b"PRI * HTTP/2.0";
/// Size from which a write is not buffered, because copying it would cost about as much as a system call.
const LARGE_WRITE_BYTES: usize = 16 << 10;
const MAX_BUFFERED_BYTES: usize = 64 << 10;
/// Maximum number of consecutive writes that skip the buffer. Buffering is useless if no second write joins the
/// buffered one, so the next few writes then skip the buffer. Their number roughly doubles after each useless
/// buffering, up to this limit.
const MAX_UNBUFFERED_WRITES: u32 = 32;

/// A connection that combines small writes if it carries HTTP/2.
pub struct Coalescing<T> {
    inner: T,
    /// True if the connection carries HTTP/2. `None` until the first bytes are read or written.
    is_http2: Option<bool>,
    buffer: Vec<u8>,
    /// Number of bytes of `buffer` that are written already.
    written: usize,
    /// Number of writes in `buffer`.
    writes: u32,
    is_write_scheduled: bool,
    /// True if `buffer` was written to `inner`, and `inner` was not flushed since. The flush matters for TLS: if the
    /// socket is full, the TLS layer holds the remaining bytes until the next flush.
    is_flush_needed: bool,
    due: Arc<Due>,
    /// Number of upcoming writes that bypass `buffer` and go directly to the connection.
    unbuffered_writes: u32,
    /// Number of writes that skip the buffer after buffering was useless, that is, after a delayed flush contained only
    /// one write. Roughly doubles each time that happens, and returns to 0 when a flush combines several writes.
    backoff: u32,
    /// For what is read and what is written, while a benchmark counts.
    frames: Option<Box<[FrameCount; 2]>>,
}

/// A waker that marks the delayed flush as due and wakes the connection's task. It fires once the runtime's other ready
/// tasks have run.
#[derive(Default)]
struct Due {
    is_due: AtomicBool,
    task: AtomicWaker,
}

impl Wake for Due {
    fn wake(self: Arc<Self>) {
        self.is_due.store(true, Ordering::Release);
        self.task.wake();
    }
}

impl<T: AsyncWrite + Unpin> Coalescing<T> {
    pub fn new(inner: T) -> Self {
        Coalescing {
            inner,
            is_http2: None,
            buffer: Vec::new(),
            written: 0,
            writes: 0,
            is_write_scheduled: false,
            is_flush_needed: false,
            due: Arc::default(),
            unbuffered_writes: 0,
            backoff: 0,
            frames: is_counting().then(Box::default),
        }
    }

    fn poll_write_or_buffer(&mut self, cx: &mut Context<'_>, slices: &[IoSlice<'_>]) -> Poll<io::Result<usize>> {
        let bytes: usize = slices.iter().map(|slice| slice.len()).sum();
        // Detect an HTTP/2 client from the first bytes written. Other bytes leave the protocol unknown, because a tonic
        // server writes its HTTP/2 settings before it reads anything.
        if self.is_http2.is_none() && slices.first().is_some_and(|first| first.starts_with(HTTP2_START)) {
            self.is_http2 = Some(true);
            return Pin::new(&mut self.inner).poll_write_vectored(cx, slices);
        }
        let is_buffered = self.is_http2 == Some(true) && bytes < LARGE_WRITE_BYTES && self.unbuffered_writes == 0;
        if !is_buffered || self.buffer.len() + bytes > MAX_BUFFERED_BYTES {
            ready!(self.poll_write_buffer(cx))?;
            self.unbuffered_writes = self.unbuffered_writes.saturating_sub(1);
            Count::SocketCalls.add();
            return Pin::new(&mut self.inner).poll_write_vectored(cx, slices);
        }
        self.buffer.reserve(bytes);
        slices.iter().for_each(|slice| self.buffer.extend_from_slice(slice));
        self.writes += 1;
        Poll::Ready(Ok(bytes))
    }

    fn schedule_write(&mut self, cx: &Context<'_>) {
        self.is_write_scheduled = true;
        self.due.is_due.store(false, Ordering::Release);
        self.due.task.register(cx.waker());
        // Poll `yield_now` once, only for its side effect: tokio then calls the waker after the other ready tasks have
        // run.
        let _ = pin!(tokio::task::yield_now()).poll(&mut Context::from_waker(&Waker::from(self.due.clone())));
    }

    fn poll_write_buffer_if_due(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        if !self.is_write_scheduled {
            return Poll::Ready(Ok(()));
        }
        self.due.task.register(cx.waker());
        if self.due.is_due.load(Ordering::Acquire) { self.poll_write_buffer(cx) } else { Poll::Ready(Ok(())) }
    }

    fn poll_write_buffer(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        while self.written < self.buffer.len() {
            Count::SocketCalls.add();
            match ready!(Pin::new(&mut self.inner).poll_write(cx, &self.buffer[self.written..]))? {
                0 => return Poll::Ready(Err(io::ErrorKind::WriteZero.into())),
                bytes => self.written += bytes,
            }
            self.is_flush_needed = true;
        }
        if std::mem::take(&mut self.is_write_scheduled) {
            self.backoff = if self.writes > 1 { 0 } else { MAX_UNBUFFERED_WRITES.min(2 * self.backoff + 1) };
            self.unbuffered_writes = self.backoff;
        }
        // Free the buffer instead of reusing it, because a gateway may have very many idle connections.
        (self.buffer, self.written, self.writes) = (Vec::new(), 0, 0);
        Poll::Ready(Ok(()))
    }

    fn poll_flush_inner(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(Pin::new(&mut self.inner).poll_flush(cx))?;
        self.is_flush_needed = false;
        Poll::Ready(Ok(()))
    }
}

impl<T: AsyncRead + AsyncWrite + Unpin> AsyncRead for Coalescing<T> {
    fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, into: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        let before = into.filled().len();
        let read = Pin::new(&mut this.inner).poll_read(cx, into);
        if into.filled().len() > before {
            Count::SocketCalls.add();
            this.is_http2.get_or_insert_with(|| into.filled()[before..].starts_with(HTTP2_START));
            if let (Some([frames, _]), Some(true)) = (this.frames.as_deref_mut(), this.is_http2) {
                frames.add(&into.filled()[before..]);
            }
        }
        // Ignore a write error here, so that the caller still gets the data that the peer has sent. The next flush
        // reports the error.
        let _ = this.poll_write_buffer_if_due(cx);
        if this.is_flush_needed {
            let _ = this.poll_flush_inner(cx);
        }
        read
    }
}

impl<T: AsyncWrite + Unpin> AsyncWrite for Coalescing<T> {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.poll_write_vectored(cx, &[IoSlice::new(bytes)])
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let this = self.get_mut();
        let bytes = ready!(this.poll_write_or_buffer(cx, slices))?;
        if let (Some([_, frames]), Some(true)) = (this.frames.as_deref_mut(), this.is_http2) {
            let mut left = bytes;
            for slice in slices {
                let written = &slice[..left.min(slice.len())];
                frames.add(written);
                left -= written.len();
            }
        }
        Poll::Ready(Ok(bytes))
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        if !this.is_write_scheduled && !this.buffer.is_empty() {
            this.schedule_write(cx);
        }
        ready!(this.poll_write_buffer_if_due(cx))?;
        this.poll_flush_inner(cx)
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        ready!(this.poll_write_buffer(cx))?;
        Pin::new(&mut this.inner).poll_shutdown(cx)
    }
}

#[cfg(test)]
mod tests;
