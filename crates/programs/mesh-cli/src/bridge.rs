//! The bridge: an MCP server on standard input and output that relays an editor's requests to a gateway.
//!
//! One bridge process represents one window: a running editor that acts as an agent. The bridge adds the key of the
//! account or guest, and the window's name, to each request. It hides short outages of the gateway from the editor.
//! While the editor runs, the bridge keeps telling the gateway that the window is alive. When the editor exits, the
//! bridge gives up the window's lease on the agent.

mod call;
mod events;
mod failure;
mod gateway;
mod request;
mod stdio;

use std::cell::{Cell, RefCell};
use std::collections::HashMap;
use std::pin::pin;
use std::time::Duration;

use anyhow::Result;
use futures::future::{LocalBoxFuture, join_all, ready};
use futures::stream::FuturesUnordered;
use futures::{FutureExt, StreamExt};
use serde_json::{Value, json};
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;

use self::call::Call;
use self::failure::Failure;
use self::gateway::Gateway;
use self::request::{INVALID_REQUEST, Incoming, PARSE_ERROR, Request, error_response};
use self::stdio::{Line, MAX_LINE_BYTES, Output};
use crate::slot::Slot;
use crate::workspace::sharing;

/// Number of requests that may be open at the gateway at once. Editors run only a handful of tools in parallel.
const MAX_OPEN_CALLS: usize = 64;
/// Number of unanswered input lines at which the bridge stops reading. The limit is above [`MAX_OPEN_CALLS`], so that
/// the bridge still sees cancellations and the end of its input when all its calls are busy.
const MAX_OPEN_LINES: usize = 4 * MAX_OPEN_CALLS;
/// Interval between pings to the gateway. The pings keep this editor registered as the one that acts as the agent, and
/// renew the agent's claims on tasks.
const PING_EVERY: Duration = Duration::from_secs(20);
/// Time limit for each of the three steps of the shutdown:
/// - finishing the open calls;
/// - releasing the agent, so that another editor can act as it;
/// - writing the last answers.
const SHUTDOWN_STEP: Duration = Duration::from_secs(2);

#[derive(Debug, clap::Args)]
pub(crate) struct ServeArgs {
    /// The agent that the editor acts as.
    #[arg(value_name = "MESH/AGENT")]
    slot: Slot,
    /// Longest time that a call may take, in seconds. Choose a time below the editor's own timeout for tool calls.
    #[arg(long, value_name = "SECONDS", default_value_t = 50, value_parser = clap::value_parser!(u64).range(1..=3600))]
    hold: u64,
    /// Size of the lists and texts that the editor passes to its model uncut; longer ones are given in parts
    #[arg(long, value_name = "BYTES", value_parser = clap::value_parser!(u32).range(2_000..=49_152))]
    answer_bytes: Option<u32>,
}

/// Serves the editor until its input ends, its output closes, or a signal stops the process.
pub(crate) async fn run(args: ServeArgs, address: Option<&str>) -> Result<()> {
    let mut stop = pin!(stop_signal()?);
    let slot = sharing::running_agent(args.slot)?;
    let gateway = Gateway::new(slot, Duration::from_secs(args.hold), args.answer_bytes, address)?;
    let mut input = stdio::read_lines()?;
    let (output, written) = stdio::start_stdout_writer()?;
    let bridge = Bridge {
        gateway,
        output,
        open_calls: RefCell::default(),
        open_waits: Cell::new(0),
        closing: CancellationToken::new(),
    };
    {
        let mut pings = Box::pin(bridge.ping_forever());
        let mut open_lines = FuturesUnordered::new();
        loop {
            tokio::select! {
                line = input.recv(), if open_lines.len() < MAX_OPEN_LINES => match line {
                    Some(line) => open_lines.push(bridge.accept_line(line)),
                    None => break,
                },
                Some(()) = open_lines.next() => {}
                () = &mut pings => {}
                () = bridge.output.closed() => break,
                () = &mut stop => break,
            }
        }
        // Let the open calls finish before `release_agent_lease` gives up this editor's lease on the agent. A call that
        // reached the gateway after the release would take the lease again.
        drop(pings);
        bridge.closing.cancel();
        let _ = timeout(SHUTDOWN_STEP, open_lines.count()).await;
    }
    // If the gateway does not answer in time, the window's lease expires by itself.
    let _ = timeout(SHUTDOWN_STEP, bridge.gateway.release_agent_lease()).await;
    drop(bridge);
    let _ = timeout(SHUTDOWN_STEP, written).await;
    Ok(())
}

struct Bridge {
    gateway: Gateway,
    output: Output,
    /// The cancellation token of each open request, keyed by the request's id as JSON text.
    open_calls: RefCell<HashMap<String, CancellationToken>>,
    open_waits: Cell<usize>,
    /// Cancels all open calls of the `wait` tool when the bridge shuts down.
    closing: CancellationToken,
}

impl Bridge {
    /// Accepts the JSON-RPC requests in one line of input. The returned future writes their responses.
    fn accept_line(&self, line: Line) -> LocalBoxFuture<'_, ()> {
        let refusal = |code, message: String| ready(Some(error_response(&Value::Null, code, &message))).boxed_local();
        let answer = match line {
            Line::TooLong => refusal(INVALID_REQUEST, format!("a line may have at most {MAX_LINE_BYTES} bytes")),
            Line::Complete(bytes) => match serde_json::from_slice(&bytes) {
                Ok(Value::Array(batch)) if (1..=MAX_OPEN_CALLS).contains(&batch.len()) => self.accept_batch(batch),
                Ok(Value::Array(_)) => refusal(INVALID_REQUEST, format!("a batch has 1 to {MAX_OPEN_CALLS} messages")),
                Ok(message) => self.accept_message(message),
                Err(error) => refusal(PARSE_ERROR, format!("the line is not JSON: {error}")),
            },
        };
        Box::pin(async move {
            if let Some(answer) = answer.await {
                self.output.send(&answer).await;
            }
        })
    }

    /// Accepts a JSON-RPC batch, which MCP version 2025-03-26 allows. Each request of the batch is sent to the gateway
    /// separately.
    fn accept_batch(&self, batch: Vec<Value>) -> LocalBoxFuture<'_, Option<Value>> {
        let answers = join_all(batch.into_iter().map(|message| self.accept_message(message)));
        Box::pin(async move {
            let answers: Vec<Value> = answers.await.into_iter().flatten().collect();
            (!answers.is_empty()).then_some(Value::Array(answers))
        })
    }

    fn accept_message(&self, message: Value) -> LocalBoxFuture<'_, Option<Value>> {
        let answer = match Incoming::parse(message) {
            // Editors restart a server that misses a ping, so the answer must not depend on the gateway.
            Incoming::Request(request) if request.method() == "ping" => Some(request.build_result_response(json!({}))),
            Incoming::Request(request) => return self.accept_request(request),
            Incoming::Cancellation { id } => {
                if let Some(cancelled) = self.open_calls.borrow().get(&id.to_string()) {
                    cancelled.cancel();
                }
                None
            }
            Incoming::Ignored => None,
            Incoming::Invalid { id } => {
                Some(error_response(&id, INVALID_REQUEST, "a request needs a `method` and a string or number as `id`"))
            }
        };
        ready(answer).boxed_local()
    }

    fn accept_request(&self, request: Request) -> LocalBoxFuture<'_, Option<Value>> {
        let key = request.id().to_string();
        let mut open_calls = self.open_calls.borrow_mut();
        if open_calls.contains_key(&key) {
            let message = "an open request has the same `id`; use a new id for each request";
            return ready(Some(error_response(request.id(), INVALID_REQUEST, message))).boxed_local();
        }
        if open_calls.len() >= MAX_OPEN_CALLS {
            let message = format!("{MAX_OPEN_CALLS} calls are open already. Try again when one of them has ended.");
            return ready(Some(Failure::new("unavailable", message).fallback_response(&request))).boxed_local();
        }
        let cancelled =
            if request.is_call_of_wait_tool() { self.closing.child_token() } else { CancellationToken::new() };
        open_calls.insert(key.clone(), cancelled.clone());
        self.gateway.remember_editor_name(&request);
        Box::pin(async move {
            let call = Call::new(&self.gateway, &self.output, &request);
            let waits = usize::from(request.is_call_of_wait_tool());
            self.open_waits.update(|open| open + waits);
            let answer = cancelled.run_until_cancelled(call.answer()).await;
            self.open_waits.update(|open| open - waits);
            if answer.is_none() {
                self.gateway.cancel(&request).await;
            }
            self.open_calls.borrow_mut().remove(&key);
            answer
        })
    }

    async fn ping_forever(&self) {
        loop {
            sleep(PING_EVERY).await;
            // Ping only while no `wait` call is open. A ping keeps this editor registered as the one that acts as the
            // agent. During a `wait` call the gateway renews that registration itself, at less cost.
            if self.open_waits.get() == 0 && self.gateway.ping().await {
                call::notify_if_tool_list_changed(&self.gateway, &self.output).await;
            }
        }
    }
}

/// Installs the signal handlers, and returns a future that completes on SIGTERM, SIGINT or SIGHUP.
#[cfg(unix)]
fn stop_signal() -> Result<impl Future<Output = ()>> {
    use tokio::signal::unix::{SignalKind, signal};

    let mut terminate = signal(SignalKind::terminate())?;
    let mut interrupt = signal(SignalKind::interrupt())?;
    let mut hangup = signal(SignalKind::hangup())?;
    Ok(async move {
        tokio::select! {
            _ = terminate.recv() => {}
            _ = interrupt.recv() => {}
            _ = hangup.recv() => {}
        }
    })
}

/// Installs the signal handlers, and returns a future that completes on Ctrl-C or when the console closes.
#[cfg(windows)]
fn stop_signal() -> Result<impl Future<Output = ()>> {
    let mut interrupt = tokio::signal::windows::ctrl_c()?;
    let mut close = tokio::signal::windows::ctrl_close()?;
    Ok(async move {
        tokio::select! {
            _ = interrupt.recv() => {}
            _ = close.recv() => {}
        }
    })
}
