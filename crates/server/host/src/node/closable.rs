//! Lets a stopping host close the connections that it has accepted.
//!
//! tonic serves each connection in a task of its own, which goes on after the server has ended. That task holds the
//! host's services, and through them the store. So one caller that stays silent would keep the store from closing.

use std::io::{self, IoSlice};
use std::pin::Pin;
use std::task::{Context, Poll};

use conclave_network::{Accepted, Caller};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio_util::sync::{CancellationToken, WaitForCancellationFutureOwned};
use tonic::transport::server::Connected;

/// A connection whose reads and writes fail instead of waiting, once its token is cancelled.
pub(super) struct Closable {
    connection: Accepted,
    closed: Pin<Box<WaitForCancellationFutureOwned>>,
}

impl Closable {
    pub(super) fn new(connection: Accepted, close: &CancellationToken) -> Closable {
        // A child token has a lock of its own, so connections do not contend.
        Closable { connection, closed: Box::pin(close.child_token().cancelled_owned()) }
    }

    fn poll_unless_closed<T>(
        &mut self,
        cx: &mut Context<'_>,
        poll: impl FnOnce(Pin<&mut Accepted>, &mut Context<'_>) -> Poll<io::Result<T>>,
    ) -> Poll<io::Result<T>> {
        match poll(Pin::new(&mut self.connection), cx) {
            Poll::Pending => self.closed.as_mut().poll(cx).map(|()| Err(io::ErrorKind::ConnectionAborted.into())),
            ready => ready,
        }
    }
}

impl Connected for Closable {
    type ConnectInfo = Caller;

    fn connect_info(&self) -> Caller {
        self.connection.connect_info()
    }
}

impl AsyncRead for Closable {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        self.poll_unless_closed(cx, |connection, cx| connection.poll_read(cx, buffer))
    }
}

impl AsyncWrite for Closable {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.poll_unless_closed(cx, |connection, cx| connection.poll_write(cx, bytes))
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        self.poll_unless_closed(cx, |connection, cx| connection.poll_write_vectored(cx, slices))
    }

    fn is_write_vectored(&self) -> bool {
        self.connection.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.poll_unless_closed(cx, |connection, cx| connection.poll_flush(cx))
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.poll_unless_closed(cx, |connection, cx| connection.poll_shutdown(cx))
    }
}
