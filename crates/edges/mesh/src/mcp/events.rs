//! Sends the response to an MCP call: as plain JSON if the call finishes quickly, and otherwise as server-sent events.

use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bytes::Bytes;
use conclave_edge::slots::round_up_to_timer_slot;
use futures::future::BoxFuture;
use futures::stream::FuturesUnordered;
use futures::{Stream, StreamExt};
use http::{Response, StatusCode};
use serde_json::{Value, json};
use tokio::time::{Instant, Interval, MissedTickBehavior};

use crate::web::{self, Body};

/// Time, counted from a request's arrival, within which a call must finish to be answered with plain JSON. If the call
/// takes longer, the server answers with an event stream. This keeps the promise to clients that a response starts
/// within a second.
const JSON_PATIENCE: Duration = Duration::from_millis(750);
/// Time between two keep-alive messages, which keep proxies and editors from ending a call that has no answer yet.
const KEEP_ALIVE_PERIOD: Duration = Duration::from_secs(15);
/// A comment in an event stream, which clients ignore.
const COMMENT: &str = ": waiting\n\n";

/// An MCP call that is in progress. Dropping this value drops the call's future, which cancels the call if it is
/// waiting.
pub(super) struct RunningCall {
    /// Future that yields the JSON-RPC response.
    pub response: BoxFuture<'static, Value>,
    pub progress: Option<Progress>,
}

/// A client's request for progress notifications.
pub(super) struct Progress {
    pub token: Value,
    /// True if the first progress notification is sent at once. False if it is sent only after one regular interval
    /// between notifications.
    pub reports_at_once: bool,
}

impl RunningCall {
    /// Responds to a client that accepts server-sent events. `arrival` is the time at which the client's request
    /// arrived.
    pub(super) async fn respond(mut self, arrival: Instant) -> Response<Body> {
        if self.progress.is_none()
            && let Ok(response) = tokio::time::timeout_at(arrival + JSON_PATIENCE, &mut self.response).await
        {
            return web::json(StatusCode::OK, &response);
        }
        let mut ticks =
            tokio::time::interval_at(round_up_to_timer_slot(arrival + KEEP_ALIVE_PERIOD), KEEP_ALIVE_PERIOD);
        // `round_up_to_timer_slot` aligns this timer with other timers, so that they fire together.
        // `MissedTickBehavior::Skip` keeps that alignment after a late tick, whereas `Delay` would shift all later
        // ticks.
        ticks.set_missed_tick_behavior(MissedTickBehavior::Skip);
        let response = Some(FuturesUnordered::from_iter([self.response]));
        web::event_stream(Events { response, progress: self.progress, arrival, ticks, lowest_progress: None })
    }
}

/// Stream of server-sent events for one call: periodic keep-alive or progress events, and finally the call's response.
struct Events {
    /// The future that yields the call's response; `None` once the response is sent. The future is wrapped in
    /// `FuturesUnordered`, so that it is polled only when its own waker fires, and not on every timer tick.
    response: Option<FuturesUnordered<BoxFuture<'static, Value>>>,
    progress: Option<Progress>,
    arrival: Instant,
    ticks: Interval,
    /// The lowest value that the next progress notification may report, because MCP requires the values to rise. `None`
    /// before the first event is sent.
    lowest_progress: Option<u64>,
}

impl Stream for Events {
    type Item = Bytes;

    fn poll_next(self: Pin<&mut Self>, ctx: &mut Context<'_>) -> Poll<Option<Bytes>> {
        let events = self.get_mut();
        let Some(response) = &mut events.response else { return Poll::Ready(None) };
        if let Poll::Ready(response) = response.poll_next_unpin(ctx) {
            events.response = None;
            return Poll::Ready(response.map(|response| event(&response).into()));
        }
        let is_first = events.lowest_progress.is_none();
        if !is_first {
            ready!(events.ticks.poll_tick(ctx));
        }
        let seconds = events.arrival.elapsed().as_secs().max(events.lowest_progress.unwrap_or(0));
        events.lowest_progress = Some(seconds + 1);
        let Some(progress) = events.progress.as_ref().filter(|progress| progress.reports_at_once || !is_first) else {
            return Poll::Ready(Some(Bytes::from_static(COMMENT.as_bytes())));
        };
        let params = json!({"progressToken": progress.token, "progress": seconds});
        let notification = json!({"jsonrpc": "2.0", "method": "notifications/progress", "params": params});
        Poll::Ready(Some(format!("{COMMENT}{}", event(&notification)).into()))
    }
}

/// Formats one JSON-RPC message as an event. Compact JSON has no line breaks, so one `data` line is enough.
fn event(message: &Value) -> String {
    format!("event: message\ndata: {message}\n\n")
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use futures::FutureExt;
    use http_body_util::BodyExt;

    use super::*;

    /// Responds to a call that takes `duration_ms`. Returns the response's content type, and each body chunk with the
    /// number of seconds after which it arrived.
    async fn chunks(duration_ms: u64, progress: Option<Progress>) -> (String, Vec<(u64, String)>) {
        let arrival = Instant::now();
        let response = tokio::time::sleep(Duration::from_millis(duration_ms)).map(|()| json!("done")).boxed();
        let (head, mut body) = RunningCall { response, progress }.respond(arrival).await.into_parts();
        let mut chunks = Vec::new();
        while let Some(frame) = body.frame().await {
            let text = String::from_utf8(frame.unwrap().into_data().unwrap().to_vec()).unwrap();
            chunks.push((arrival.elapsed().as_secs(), text));
        }
        (head.headers["content-type"].to_str().unwrap().to_owned(), chunks)
    }

    #[tokio::test(start_paused = true)]
    async fn quick_call_is_answered_with_json() {
        assert_eq!(chunks(500, None).await, ("application/json".to_owned(), vec![(0, r#""done""#.to_owned())]));
    }

    #[tokio::test(start_paused = true)]
    async fn slow_call_gets_a_keep_alive_comment_within_a_second_and_then_every_15_seconds() {
        let (content_type, chunks) = chunks(20_000, None).await;
        assert_eq!(content_type, "text/event-stream");
        let last = "event: message\ndata: \"done\"\n\n";
        assert_eq!(chunks, [(0, COMMENT.to_owned()), (15, COMMENT.to_owned()), (20, last.to_owned())]);
    }

    #[tokio::test(start_paused = true)]
    async fn progress_reports_the_seconds_waited() {
        for (reports_at_once, expected) in [(true, &[0, 15, 30][..]), (false, &[15, 30][..])] {
            let (_, chunks) = chunks(31_000, Some(Progress { token: json!("t"), reports_at_once })).await;
            let data = chunks.iter().filter_map(|(_, text)| text.split_once("data: "));
            let messages: Vec<Value> = data.map(|(_, json)| serde_json::from_str(json).unwrap()).collect();
            let (last, notifications) = messages.split_last().unwrap();
            assert_eq!(last, "done");
            assert_eq!(notifications.len(), expected.len());
            for (notification, seconds) in notifications.iter().zip(expected) {
                assert_eq!(notification["params"], json!({"progressToken": "t", "progress": seconds}));
            }
        }
    }

    #[tokio::test(start_paused = true)]
    async fn dropping_the_http_response_drops_the_future_of_the_running_call() {
        let witness = Arc::new(json!(null));
        let held = witness.clone();
        let response = std::future::pending::<()>().map(move |()| Value::clone(&held)).boxed();
        let response = RunningCall { response, progress: None }.respond(Instant::now()).await;
        assert_eq!(Arc::strong_count(&witness), 2);
        drop(response);
        assert_eq!(Arc::strong_count(&witness), 1);
    }
}
