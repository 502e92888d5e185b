//! Queues the messages for one socket. The queue is bounded in bytes, and its senders wait in order.

use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;
use conclave_edge::budget::{Charge, Footprint, STALLED_AFTER};
use conclave_edge::websocket::{Gone, Socket};
use serde_json::Value;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc, oneshot};
use tokio::time::timeout;

use crate::error::{Error, Result};
use crate::limits::MAX_OUTPUT_BYTES;
use crate::wire;

/// Least share of the queue that a message takes.
const MIN_MESSAGE_BYTES: usize = 256;
/// Maximum number of messages in one write to the socket.
const MAX_BATCH: usize = 256;
/// Estimated size of the events that wait in a connection's subscriptions while its client does not read.
const BACKLOG_BYTES: usize = 8 << 20;

/// The sending half of the queue.
pub struct Outbox {
    messages: mpsc::UnboundedSender<Box<Outgoing>>,
    space: Arc<Semaphore>,
    footprint: Footprint,
    last_id: AtomicU64,
}

/// The receiving half of the queue.
pub struct Unwritten(mpsc::UnboundedReceiver<Box<Outgoing>>);

/// A queued message. It is boxed because an empty channel reserves room for 32 values.
pub struct Outgoing {
    packets: Vec<Bytes>,
    written: Option<oneshot::Sender<()>>,
    charge: Charge,
    _space: OwnedSemaphorePermit,
}

#[expect(clippy::disallowed_methods, reason = "each message holds a share of MAX_OUTPUT_BYTES")]
pub fn channel() -> (Outbox, Unwritten) {
    let (messages, rx) = mpsc::unbounded_channel();
    let space = Arc::new(Semaphore::new(MAX_OUTPUT_BYTES));
    (Outbox { messages, space, footprint: Footprint::current(), last_id: 0.into() }, Unwritten(rx))
}

impl Outbox {
    pub fn next_id(&self) -> u64 {
        self.last_id.fetch_add(1, Ordering::Relaxed) + 1
    }

    /// Queues a message.
    pub async fn send(&self, id: u64, kind: &str, header: Value, data: Bytes) -> Result<()> {
        self.queue(encode(id, kind, header, data), None).await
    }

    /// Queues a message, and waits until it is written to the socket.
    pub async fn send_and_flush(&self, id: u64, kind: &str, header: Value, data: Bytes) -> Result<()> {
        let (tx, written) = oneshot::channel();
        self.queue(encode(id, kind, header, data), Some(tx)).await?;
        written.await.map_err(|_| Error::disconnected())
    }

    async fn queue(&self, packets: Vec<Bytes>, written: Option<oneshot::Sender<()>>) -> Result<()> {
        let charge = self.footprint.waiting().of(packets.iter().map(Bytes::len).sum());
        let bytes = charge.bytes().clamp(MIN_MESSAGE_BYTES, MAX_OUTPUT_BYTES);
        let space = self.space.clone().acquire_many_owned(bytes as u32).await.map_err(|_| Error::disconnected())?;
        self.messages
            .send(Box::new(Outgoing { packets, written, charge, _space: space }))
            .map_err(|_| Error::disconnected())
    }
}

/// Consumes the parts of a message, so that a waiting sender holds only the packets.
fn encode(id: u64, kind: &str, header: Value, data: Bytes) -> Vec<Bytes> {
    wire::packets(id, kind, &wire::encode_body(&header, &data))
}

impl Unwritten {
    /// Waits for a message, and returns it with those behind it. Cancel-safe.
    pub async fn next_batch(&mut self) -> Option<Vec<Outgoing>> {
        let first = self.0.recv().await;
        let batch = std::iter::once(first?).chain(std::iter::from_fn(|| self.0.try_recv().ok()));
        Some(batch.take(MAX_BATCH).map(|message| *message).collect())
    }

    /// Discards the queued messages, and makes all senders fail.
    pub async fn close(&mut self) {
        self.0.close();
        while self.0.recv().await.is_some() {}
    }
}

/// Writes messages, and notifies the senders that wait for that.
pub async fn write(socket: &Socket, mut batch: Vec<Outgoing>) -> Result<(), Gone> {
    let packets: Vec<Bytes> = batch.iter_mut().flat_map(|message| std::mem::take(&mut message.packets)).collect();
    // The socket counts what it writes.
    batch.iter_mut().for_each(|message| message.charge.set(0));
    let mut writing = pin!(socket.write(packets));
    if let Ok(written) = timeout(STALLED_AFTER, &mut writing).await {
        written?;
    } else {
        let _backlog = Footprint::current().kept().of(BACKLOG_BYTES);
        writing.await?;
    }
    for written in batch.into_iter().filter_map(|message| message.written) {
        // The sender may have stopped waiting.
        let _ = written.send(());
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;

    use super::*;

    #[tokio::test]
    async fn full_queue_blocks_senders_and_closing_fails_them() {
        let (outbox, mut unwritten) = channel();
        let mut queued = outbox.send_and_flush(1, "a", Value::Null, vec![0; 2 * MAX_OUTPUT_BYTES].into()).boxed();
        let mut blocked = outbox.send(2, "b", Value::Null, Bytes::new()).boxed();
        assert_eq!([(&mut queued).now_or_never(), (&mut blocked).now_or_never()], [None, None]);
        unwritten.close().await;
        assert_eq!([queued.await, blocked.await], [Err(Error::disconnected()), Err(Error::disconnected())]);
    }
}
