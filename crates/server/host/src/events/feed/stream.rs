//! Serves one subscription's events as a gRPC server stream, for clients that subscribe without a session.

use std::sync::Arc;

use conclave_admission::Held;
use conclave_auth::Claims;
use conclave_proto::envelope::MARK_VECTOR;
use conclave_proto::v1;
use futures::{Stream, stream};
use tokio::sync::Notify;
use tonic::Status;

use super::{Element, ElementBody, Feed};
use crate::faults::Fault;
use crate::memory::{CONNECTION_BYTES, CONNECTION_RETRY, MemoryShare};
use crate::shard::Shard;
use crate::shard::leadership::{LeaderState, MAX_STREAMS};

/// Says whether a stream has [marks](conclave_proto::envelope::MARKS_HEADER).
#[derive(Clone, Copy, PartialEq)]
pub enum Marks {
    Sent,
    Omitted,
}

/// Takes a stream's place on the shard, and its memory. The caller keeps both while the stream is open.
pub fn take_places(shard: &Shard, leading: &LeaderState, claims: &Claims) -> Result<[Held; 2], Fault> {
    let share = leading.server_streams.share(claims.project.as_str(), claims.participant.as_str());
    let place = share.take(1).map_err(|holder| {
        let message = format!("the {holder} has used up its share of a shard's streams: close some, or use sessions");
        Fault { message, ..Fault::overloaded(CONNECTION_RETRY) }.with("limit", MAX_STREAMS)
    })?;
    Ok([place, shard.memory().connections.of(claims).take(CONNECTION_BYTES)?])
}

/// Turns the feed (the reader of one subscription's events) into a stream that reads events only as fast as the client
/// consumes them. The stream ends when leadership is lost or the feed fails.
pub fn pull(
    feed: Feed,
    wake: Arc<Notify>,
    leading: Arc<LeaderState>,
    output: MemoryShare,
    marks: Marks,
) -> impl Stream<Item = Result<Element, Status>> + Send + 'static {
    stream::unfold(Some((feed, output, None)), move |state| {
        let (wake, leading) = (wake.clone(), leading.clone());
        async move {
            let (mut feed, output, due_mark) = state?;
            if let Some(mark) = due_mark {
                return Some((Ok(mark), Some((feed, output, None))));
            }
            loop {
                leading.ended.run_until_cancelled(output.wait_for_room(0)).await;
                if leading.ended.is_cancelled() {
                    return Some((Err(Fault::not_leader(None, leading.term.term).into()), None));
                }
                match feed.next() {
                    Ok(Some(element)) => {
                        let mark = if marks == Marks::Sent { mark_after(&element, &feed) } else { None };
                        return Some((Ok(element), Some((feed, output, mark))));
                    }
                    Ok(None) if feed.is_finished() => return None,
                    Ok(None) => tokio::select! {
                        () = leading.ended.cancelled() => {}
                        () = wake.notified() => {}
                    },
                    Err(fault) => return Some((Err(fault.into()), None)),
                }
            }
        }
    })
}

fn mark_after(element: &Element, feed: &Feed) -> Option<Element> {
    let live = v1::Live { revision: feed.position_at_end()?, state_vector: MARK_VECTOR.into() };
    Some(Element { revision: element.revision, body: ElementBody::Live(live) })
}

/// Implements `From<Element>` for each streaming response type. The body of each type has the same three variants:
/// `EventBatch`, `Gap` and `Live`.
macro_rules! elements {
    ($($method:ident($request:ident) -> $element:ident in $module:ident;)*) => {$(
        impl From<Element> for v1::$element {
            fn from(Element { revision, body }: Element) -> Self {
                let body = match body {
                    ElementBody::Events(batch) => v1::$module::Body::EventBatch(batch),
                    ElementBody::Gap(gap) => v1::$module::Body::Gap(gap),
                    ElementBody::Live(live) => v1::$module::Body::Live(live),
                };
                v1::$element { revision, body: Some(body) }
            }
        }
    )*};
}

conclave_proto::for_each_stream!(elements);
