//! Accepts incoming connections.

use std::io::{self, IoSlice};
use std::net::IpAddr;
use std::pin::Pin;
use std::task::{Context, Poll};

use futures::stream::{BoxStream, SelectAll, Stream, StreamExt};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::{TcpListener, TcpStream};
use tonic::transport::server::{Connected, TcpIncoming};

use crate::{Caller, Coalescing, Connection};

/// Stream of incoming connections.
pub enum Incoming {
    /// Connections from TCP listeners, with Nagle's algorithm disabled.
    System(SelectAll<TcpIncoming>),
    /// Connections on a TLS port, each yielded once its handshake is complete. The port may also accept plain text.
    Tls(BoxStream<'static, io::Result<Accepted>>),
    Other(BoxStream<'static, io::Result<Box<dyn Connection>>>),
}

impl From<TcpListener> for Incoming {
    fn from(listener: TcpListener) -> Self {
        vec![listener].into()
    }
}

impl From<Vec<TcpListener>> for Incoming {
    fn from(listeners: Vec<TcpListener>) -> Self {
        Incoming::System(accept_tcp(listeners))
    }
}

/// Returns the connections of all `listeners`, with Nagle's algorithm disabled.
pub fn accept_tcp(listeners: Vec<TcpListener>) -> SelectAll<TcpIncoming> {
    listeners.into_iter().map(|listener| TcpIncoming::from(listener).with_nodelay(Some(true))).collect()
}

impl Stream for Incoming {
    type Item = io::Result<Accepted>;

    fn poll_next(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        match self.get_mut() {
            Incoming::System(incoming) => incoming.poll_next_unpin(cx).map_ok(Accepted::plain_text),
            Incoming::Tls(incoming) => incoming.poll_next_unpin(cx),
            Incoming::Other(incoming) => incoming.poll_next_unpin(cx).map_ok(Accepted::Other),
        }
    }
}

/// An accepted connection.
pub enum Accepted {
    System(Coalescing<TcpStream>, Option<IpAddr>),
    Tls(Coalescing<Box<dyn Connection>>, Caller, IpAddr),
    Other(Box<dyn Connection>),
}

impl Accepted {
    pub fn plain_text(stream: TcpStream) -> Accepted {
        let from = stream.peer_addr().ok().map(|address| address.ip());
        Accepted::System(Coalescing::new(stream), from)
    }

    /// Wraps a TLS stream. Small writes are combined before they are encrypted, so that they share one TLS record.
    pub fn tls(stream: impl Connection, caller: Caller, from: IpAddr) -> Accepted {
        Accepted::Tls(Coalescing::new(Box::new(stream)), caller, from)
    }

    pub fn peer_address(&self) -> Option<IpAddr> {
        match self {
            Accepted::System(_, from) => *from,
            Accepted::Tls(.., from) => Some(*from),
            Accepted::Other(_) => None,
        }
    }
}

impl Connected for Accepted {
    type ConnectInfo = Caller;

    fn connect_info(&self) -> Caller {
        match self {
            Accepted::Tls(_, caller, _) => caller.clone(),
            Accepted::System(..) | Accepted::Other(_) => Caller::Anonymous,
        }
    }
}

impl AsyncRead for Accepted {
    fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        match self.get_mut() {
            Accepted::System(stream, _) => Pin::new(stream).poll_read(cx, buffer),
            Accepted::Tls(stream, ..) => Pin::new(stream).poll_read(cx, buffer),
            Accepted::Other(stream) => Pin::new(stream).poll_read(cx, buffer),
        }
    }
}

impl AsyncWrite for Accepted {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        match self.get_mut() {
            Accepted::System(stream, _) => Pin::new(stream).poll_write(cx, bytes),
            Accepted::Tls(stream, ..) => Pin::new(stream).poll_write(cx, bytes),
            Accepted::Other(stream) => Pin::new(stream).poll_write(cx, bytes),
        }
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        match self.get_mut() {
            Accepted::System(stream, _) => Pin::new(stream).poll_write_vectored(cx, slices),
            Accepted::Tls(stream, ..) => Pin::new(stream).poll_write_vectored(cx, slices),
            Accepted::Other(stream) => Pin::new(stream).poll_write_vectored(cx, slices),
        }
    }

    /// Passes on whether the inner stream supports vectored writes. These send several frames in one system call,
    /// without first copying them into one buffer.
    fn is_write_vectored(&self) -> bool {
        match self {
            Accepted::System(stream, _) => stream.is_write_vectored(),
            Accepted::Tls(stream, ..) => stream.is_write_vectored(),
            Accepted::Other(stream) => stream.is_write_vectored(),
        }
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        match self.get_mut() {
            Accepted::System(stream, _) => Pin::new(stream).poll_flush(cx),
            Accepted::Tls(stream, ..) => Pin::new(stream).poll_flush(cx),
            Accepted::Other(stream) => Pin::new(stream).poll_flush(cx),
        }
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        match self.get_mut() {
            Accepted::System(stream, _) => Pin::new(stream).poll_shutdown(cx),
            Accepted::Tls(stream, ..) => Pin::new(stream).poll_shutdown(cx),
            Accepted::Other(stream) => Pin::new(stream).poll_shutdown(cx),
        }
    }
}
