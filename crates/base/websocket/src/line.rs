//! Wraps the connection under a WebSocket with idle timeouts. A slow peer is tolerated; a peer that makes no progress
//! is disconnected.

use std::io::{self, Read, Write};
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use conclave_budget::Footprint;
use conclave_network::Connection;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::time::{Instant, Sleep, sleep};
use tokio_tungstenite::tungstenite::Error;

/// Time after which the gateway disconnects a peer that accepts no data. `READ_IDLE_TIMEOUT` is the same for a peer
/// that sends no data.
const WRITE_IDLE_TIMEOUT: Duration = Duration::from_secs(40);
const READ_IDLE_TIMEOUT: Duration = Duration::from_secs(60);

pub struct Line {
    connection: Box<dyn Connection>,
    pub footprint: Footprint,
    reading: IdleTimeout,
    writing: IdleTimeout,
    /// Number of bytes that were read from the connection.
    pub read_bytes: u64,
    /// Number of attempts to write or flush.
    pub writes: u64,
    /// Number of bytes that the connection has taken.
    pub written_bytes: u64,
}

impl Line {
    pub fn new(connection: impl Connection, footprint: Footprint) -> Line {
        let (reading, writing) = (IdleTimeout::new(READ_IDLE_TIMEOUT), IdleTimeout::new(WRITE_IDLE_TIMEOUT));
        Line {
            connection: Box::new(connection),
            footprint,
            reading,
            writing,
            read_bytes: 0,
            writes: 0,
            written_bytes: 0,
        }
    }

    /// Runs `attempt` on the connection. If it returns `WouldBlock`, the task is woken when the connection is ready.
    /// Fails once the footprint is cut.
    pub fn poll<T>(
        &mut self,
        context: &mut Context<'_>,
        attempt: impl FnOnce(&mut Now<'_, '_>) -> Result<T, Error>,
    ) -> Poll<Result<T, Error>> {
        self.footprint.wake_on_cut(context.waker());
        if self.footprint.is_cut() {
            return Poll::Ready(Err(Error::Io(io::ErrorKind::OutOfMemory.into())));
        }
        match attempt(&mut Now { line: self, context }) {
            Err(Error::Io(error)) if error.kind() == io::ErrorKind::WouldBlock => Poll::Pending,
            done => Poll::Ready(done),
        }
    }

    /// True if the last write could not go through.
    pub fn is_write_blocked(&self) -> bool {
        self.writing.end.is_some()
    }
}

/// Adapts the async connection to the standard `Read` and `Write` traits, without blocking. After a call returns
/// `WouldBlock`, the task is woken when the connection is ready.
pub struct Now<'a, 'b> {
    line: &'a mut Line,
    context: &'a mut Context<'b>,
}

impl Read for Now<'_, '_> {
    fn read(&mut self, bytes: &mut [u8]) -> io::Result<usize> {
        let mut bytes = ReadBuf::new(bytes);
        let read = Pin::new(&mut self.line.connection).poll_read(self.context, &mut bytes);
        now(self.line.reading.with(read, self.context))?;
        self.line.read_bytes += bytes.filled().len() as u64;
        Ok(bytes.filled().len())
    }
}

impl Write for Now<'_, '_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.line.writes += 1;
        let written = Pin::new(&mut self.line.connection).poll_write(self.context, bytes);
        if written.is_ready() && self.line.writing.end.is_some() {
            // This write was blocked and has now gone through, which proves that the peer is alive. So reset the read
            // timeout too, not only the write timeout.
            self.line.reading.end = None;
        }
        now(self.line.writing.with(written, self.context)).inspect(|bytes| self.line.written_bytes += *bytes as u64)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.line.writes += 1;
        now(Pin::new(&mut self.line.connection).poll_flush(self.context))
    }
}

fn now<T>(polled: Poll<io::Result<T>>) -> io::Result<T> {
    match polled {
        Poll::Ready(done) => done,
        Poll::Pending => Err(io::ErrorKind::WouldBlock.into()),
    }
}

/// An idle timeout for one direction of a connection.
struct IdleTimeout {
    limit: Duration,
    /// Deadline of the current wait, or `None` if no operation is pending.
    end: Option<Instant>,
    /// Timer that wakes the task to check the deadline `end`. Most waits end long before the timeout, so resetting the
    /// timer for each wait would be wasteful. The timer is set again only when it fires.
    timer: Pin<Box<Sleep>>,
}

impl IdleTimeout {
    fn new(limit: Duration) -> IdleTimeout {
        IdleTimeout { limit, end: None, timer: Box::pin(sleep(limit)) }
    }

    /// Returns `polled`, the result of polling a read or a write. Returns `TimedOut` instead once that operation has
    /// been pending for longer than `self.limit`.
    fn with<T>(&mut self, polled: Poll<io::Result<T>>, context: &mut Context<'_>) -> Poll<io::Result<T>> {
        if polled.is_ready() {
            self.end = None;
            return polled;
        }
        let end = *self.end.get_or_insert_with(|| Instant::now() + self.limit);
        loop {
            ready!(self.timer.as_mut().poll(context));
            if self.timer.deadline() >= end {
                return Poll::Ready(Err(io::ErrorKind::TimedOut.into()));
            }
            self.timer.as_mut().reset(end);
        }
    }
}
