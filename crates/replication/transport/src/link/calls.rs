//! The request body of a stream: the queued calls, in batches.
//!
//! The connection's own task takes the calls from the queue when it can send, so no task passes them on. Calls that are
//! queued meanwhile share the next message.

use std::sync::Arc;
use std::task::{Context, Poll, ready};

use conclave_proto::internal::v1::MuxMessage;
use conclave_raft::Lane;
use futures::stream::{self, BoxStream, Stream, StreamExt};
use parking_lot::Mutex;
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Interval, MissedTickBehavior, interval};
use tokio_util::sync::{CancellationToken, DropGuard};

use super::pending::Pending;
use super::{LinkContext, Outgoing};
use crate::frames::{clock_message, pack};

/// The calls that wait for a stream. The queue outlives each connection.
pub type Queue = Arc<Mutex<mpsc::Receiver<Outgoing>>>;

struct Calls {
    queue: Queue,
    pending: Arc<Pending>,
    lane: Lane,
    context: Arc<LinkContext>,
    ended: DropGuard,
    tick: Interval,
    next_id: u64,
}

/// Returns the messages of one connection. On the stream for votes and heartbeats, they include this node's clock and
/// a probe in each interval.
///
/// Dropping the messages cancels `ended`. Once `ended` is cancelled and the queue is unlocked, they take no further call.
pub fn messages(
    queue: Queue,
    pending: Arc<Pending>,
    lane: Lane,
    context: Arc<LinkContext>,
    ended: CancellationToken,
) -> BoxStream<'static, MuxMessage> {
    let mut tick = interval(context.options.clock_interval);
    tick.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut calls = Calls { queue, pending, lane, context, ended: ended.clone().drop_guard(), tick, next_id: 1 };
    stream::poll_fn(move |cx| calls.poll_next(cx)).take_until(ended.cancelled_owned()).boxed()
}

/// Returns the hello, and then the messages that `calls` brings once the peer has answered it.
pub fn after_hello(
    hello: MuxMessage,
    calls: oneshot::Receiver<BoxStream<'static, MuxMessage>>,
) -> impl Stream<Item = MuxMessage> + Send + 'static {
    stream::iter([hello]).chain(stream::once(calls).flat_map(|calls| calls.unwrap_or_else(|_| stream::empty().boxed())))
}

impl Calls {
    fn poll_next(&mut self, cx: &mut Context<'_>) -> Poll<Option<MuxMessage>> {
        let Calls { queue, pending, lane, context, ended, tick, next_id } = self;
        let mut queue = queue.lock();
        if ended.token().is_cancelled() {
            return Poll::Ready(None);
        }
        while tick.poll_tick(cx).is_ready() {
            pending.remove_abandoned_calls();
            if *lane == Lane::Control {
                let frames = vec![pending.register_probe(next_id)];
                return Poll::Ready(Some(MuxMessage { frames, ..clock_message(context.clocks.own()) }));
            }
        }
        let first = ready!(queue.poll_recv(cx));
        let limit = context.options.message_bytes;
        Poll::Ready(first.map(|first| pack(first, &mut queue, limit, |call| pending.admit(call, next_id))))
    }
}
