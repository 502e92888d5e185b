//! Creates the spans of a call and propagates its trace context between processes.
//!
//! ```text
//! client ──headers──► edge_call ──headers──► host_call ─► queue ─► commit ─► apply … deliver ──headers──► receiver
//!  └──────────────────────────headers of the item──────────────────────────────────────┘
//! ```
//!
//! The context is sent as W3C Trace Context (`traceparent` and `tracestate`) in the headers of calls and of queue
//! items. Only gateways begin traces. A host creates spans only for calls that belong to a sampled trace. For any other
//! call, tracing costs the host just one header lookup. If trace export is off, no spans are created, and a caller's
//! headers are forwarded unchanged.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Weak};

use bytes::Bytes;
use http::{HeaderMap, HeaderName, HeaderValue};
use opentelemetry::Context;
use opentelemetry::propagation::{Extractor, Injector, TextMapPropagator};
use opentelemetry::trace::TraceContextExt;
use opentelemetry_sdk::propagation::TraceContextPropagator;
use parking_lot::Mutex;
use tracing::Span;
use tracing::field::Empty;
use tracing_opentelemetry::OpenTelemetrySpanExt;

use crate::metrics::CODES;

/// The `tracing` target of exported spans.
pub(crate) const TARGET: &str = "conclave_trace";
/// The `tracing` target of spans that start a new trace. The export filter disables all but a sampled fraction of these
/// spans.
pub(crate) const BEGINNING: &str = "conclave_trace_beginning";

/// Creates the span of a gRPC call, with the attributes of OpenTelemetry's RPC conventions (stable since version 1.45
/// of the conventions). `rpc.system`, `rpc.service` and `rpc.grpc.status_code` come from older conventions. They are
/// kept so that operators' existing trace queries still work.
///
/// This is a macro because a span's target must be a compile-time constant.
macro_rules! call {
    ($target:expr, $path:expr) => {{
        let name = $path.trim_start_matches('/');
        let service = name.split_once('/').map_or(name, |(service, _)| service);
        tracing::info_span!(
            target: $target,
            parent: None,
            "call",
            otel.name = name,
            otel.kind = "server",
            otel.status_code = Empty,
            rpc.system.name = "grpc",
            rpc.method = name,
            rpc.status_code = Empty,
            "error.type" = Empty,
            rpc.system = "grpc",
            rpc.service = service,
            rpc.grpc.status_code = Empty,
            conclave.room = Empty,
        )
    }};
}

/// A carrier of trace context: the headers of a call or of a queue item.
pub trait Headers {
    fn value(&self, name: &str) -> Option<&str>;
    /// Returns all values of the header `name`, joined by commas. Empty if the header is missing.
    fn list(&self, name: &str) -> String;
    fn set(&mut self, name: &str, value: String);
}

impl Headers for HeaderMap {
    fn value(&self, name: &str) -> Option<&str> {
        self.get(name)?.to_str().ok()
    }

    fn list(&self, name: &str) -> String {
        let values: Vec<&str> = self.get_all(name).iter().filter_map(|value| value.to_str().ok()).collect();
        values.join(",")
    }

    fn set(&mut self, name: &str, value: String) {
        if let (Ok(name), Ok(value)) = (HeaderName::try_from(name), HeaderValue::try_from(value)) {
            self.insert(name, value);
        }
    }
}

impl Headers for BTreeMap<String, String> {
    fn value(&self, name: &str) -> Option<&str> {
        self.get(name).map(String::as_str)
    }

    fn list(&self, name: &str) -> String {
        self.get(name).cloned().unwrap_or_default()
    }

    fn set(&mut self, name: &str, value: String) {
        self.insert(name.to_owned(), value);
    }
}

/// Creates the span of a call that enters the cluster at a gateway. A call without trace context may begin a new trace.
pub fn gateway_call_span(path: &str, headers: &impl Headers) -> Span {
    match caller(headers) {
        None => call!(BEGINNING, path),
        Some(caller) if is_sampled_context(&caller) => with_parent_context(caller, call!(TARGET, path)),
        Some(_) => Span::none(),
    }
}

/// Creates the span for a gRPC call or a session frame that arrives at a host. The span is disabled unless `headers`
/// hold the context of a sampled trace.
pub fn host_call_span(path: &str, headers: &impl Headers) -> Span {
    let caller = caller(headers).filter(is_sampled_context);
    caller.map_or_else(Span::none, |caller| with_parent_context(caller, call!(TARGET, path)))
}

/// Creates the span of an operation of an edge, named `EDGE/OPERATION`. Without trace context it may begin a new trace.
pub fn edge_span(edge: &str, operation: &str, headers: &impl Headers) -> Span {
    macro_rules! span {
        ($target:expr) => {
            tracing::info_span!(
                target: $target,
                parent: None,
                "operation",
                otel.name = format!("{edge}/{operation}"),
                otel.kind = "server",
                otel.status_code = Empty,
                conclave.outcome = Empty,
                conclave.room = Empty,
            )
        };
    }
    match caller(headers) {
        None => span!(BEGINNING),
        Some(caller) if is_sampled_context(&caller) => with_parent_context(caller, span!(TARGET)),
        Some(_) => Span::none(),
    }
}

/// Records one of [`EDGE_OUTCOMES`](crate::metrics::EDGE_OUTCOMES) on the span.
pub fn edge_span_ended(span: &Span, outcome: &str) {
    span.record("conclave.outcome", outcome);
    if outcome == "failed" {
        span.record("otel.status_code", "error");
    }
}

/// Records the call's room on the span.
pub fn record_room_on_span(span: &Span, room: &str) {
    span.record("conclave.room", room);
}

/// Records the call's gRPC status code on the span.
pub fn ended(span: &Span, code: i32) {
    /// Codes that count as server errors: unknown, deadline exceeded, unimplemented, internal, unavailable, data loss.
    const FAULTS: [i32; 6] = [2, 4, 12, 13, 14, 15];
    let name = usize::try_from(code).ok().and_then(|code| CODES.get(code).copied()).unwrap_or("UNKNOWN");
    span.record("rpc.status_code", name);
    span.record("rpc.grpc.status_code", code);
    if FAULTS.contains(&code) {
        span.record("otel.status_code", "error");
        span.record("error.type", name);
    }
}

/// Adds a `deliver` span for a queue item to the trace of the client that sent the item. `headers` are the item's
/// headers.
pub fn delivered(headers: &impl Headers) {
    if let Some(sender) = caller(headers).filter(is_sampled_context) {
        with_parent_context(
            sender,
            tracing::info_span!(target: TARGET, parent: None, "deliver", otel.kind = "internal"),
        );
    }
}

/// Writes a span's trace context into outgoing headers. Leaves the headers unchanged if the span is not part of a
/// trace.
pub fn inject(span: &Span, headers: &mut impl Headers) {
    if !span.is_disabled() {
        TraceContextPropagator::new().inject_context(&span.context(), &mut Outgoing(headers));
    }
}

/// Holds the trace spans of a set of writes while a host processes them. Each write passes three stages, with one span
/// each: `queue` (waiting to be put into a Raft log entry), `commit` (replication) and `apply`.
///
/// Clones of a `Passage` refer to the same writes. The span of the last stage ends when the last clone is dropped. If
/// none of the writes is traced, a `Passage` is empty and costs nothing.
#[derive(Debug, Clone, Default)]
pub struct Passage(Option<Arc<Writes>>);

type Writes = Mutex<Vec<Write>>;

#[derive(Debug)]
struct Write {
    call: Span,
    stage: Span,
}

impl Passage {
    /// Starts tracing a write. The current span must be the span of the call that requested the write.
    pub fn for_current_span() -> Passage {
        Passage::of(Span::current())
    }

    /// Starts tracing a write. Opens the write's `queue` span as a child of the span `call`. The `queue` span covers
    /// the time that the write waits to be put into a Raft log entry.
    pub fn of(call: Span) -> Passage {
        // Trace the write only if `call` is one of Conclave's exported spans. It could also be a span that another
        // library created for its logging.
        if call.is_disabled() || !call.metadata().is_some_and(|metadata| is_conclave_span_target(metadata.target())) {
            return Passage::default();
        }
        let stage = stage(&call, "queue");
        Passage(Some(Arc::new(Mutex::new(vec![Write { call, stage }]))))
    }
}

/// Moves the traced writes of several `Passage`s into one, for writes that share a Raft log entry. The original
/// `Passage`s are left empty.
impl FromIterator<Passage> for Passage {
    fn from_iter<T: IntoIterator<Item = Passage>>(passages: T) -> Self {
        let writes = passages.into_iter().filter_map(|passage| passage.0);
        let writes: Vec<_> = writes.flat_map(|writes| std::mem::take(&mut *writes.lock())).collect();
        Passage((!writes.is_empty()).then(|| Arc::new(Mutex::new(writes))))
    }
}

/// Tracks the proposed Raft log entries that contain traced writes. The code that applies a log entry looks up the
/// entry's tracing spans here.
#[derive(Debug, Default)]
pub struct Entries {
    /// The payload and the traced writes of each log entry. An entry is identified by the memory address of its
    /// payload. Holding a reference to the payload prevents another payload from being allocated at the same address.
    entries: Mutex<Vec<(Bytes, Weak<Writes>)>>,
    /// Length of `entries`, readable without the lock. While the length is 0, applying a log entry takes no lock.
    count: AtomicUsize,
}

impl Entries {
    /// Starts the `commit` span of each traced write in a log entry. Call this when the entry is proposed to Raft.
    pub fn committing(&self, payload: &Bytes, passage: &Passage) {
        let Some(writes) = &passage.0 else { return };
        enter(writes, "commit");
        let mut entries = self.entries.lock();
        // Remove the entries whose spans are gone because the proposer gave up on them. `applying` may never be called
        // for such an entry, so these entries would otherwise pile up.
        entries.retain(|(_, writes)| writes.strong_count() > 0);
        entries.push((payload.clone(), Arc::downgrade(writes)));
        self.count.store(entries.len(), Ordering::Relaxed);
    }

    /// Starts the `apply` span of each traced write in the committed log entry of which `payload` is a part.
    pub fn applying(&self, payload: &Bytes) {
        if self.count.load(Ordering::Relaxed) == 0 {
            return;
        }
        let mut entries = self.entries.lock();
        let is_it = |(known, _): &(Bytes, _)| known.as_ptr_range().contains(&payload.as_ptr());
        let Some(at) = entries.iter().position(is_it) else { return };
        let (_, writes) = entries.swap_remove(at);
        self.count.store(entries.len(), Ordering::Relaxed);
        drop(entries);
        if let Some(writes) = writes.upgrade() {
            enter(&writes, "apply");
        }
    }
}

/// Ends each write's span for its current stage, and starts a span for the next stage, `name` (`commit` or `apply`).
fn enter(writes: &Writes, name: &str) {
    for write in &mut *writes.lock() {
        write.stage = Span::none();
        write.stage = stage(&write.call, name);
    }
}

fn stage(call: &Span, name: &str) -> Span {
    tracing::info_span!(target: TARGET, parent: call, "stage", otel.name = name, otel.kind = "internal")
}

fn with_parent_context(caller: Context, span: Span) -> Span {
    // Setting the parent fails only if trace export is off, and then the parent does not matter.
    let _ = span.set_parent(caller);
    span
}

/// Extracts the caller's span context from the headers.
fn caller(headers: &impl Headers) -> Option<Context> {
    let incoming = Incoming { traceparent: headers.value("traceparent")?, tracestate: headers.list("tracestate") };
    let context = TraceContextPropagator::new().extract_with_context(&Context::new(), &incoming);
    context.span().span_context().is_valid().then_some(context)
}

pub(crate) fn is_conclave_span_target(target: &str) -> bool {
    [TARGET, BEGINNING].contains(&target)
}

/// Decides which calls start a new trace. Selects a fixed fraction of the calls, spread pseudo-randomly.
#[derive(Debug)]
pub(crate) struct NewTraceSampler {
    seen: AtomicU64,
    part: f64,
}

impl NewTraceSampler {
    pub(crate) fn new(part: f64) -> Self {
        NewTraceSampler { seen: AtomicU64::new(0), part }
    }

    pub(crate) fn should_sample_next_call(&self) -> bool {
        // Fibonacci hashing: multiplying the call counter by this constant spreads consecutive calls evenly over all
        // `u64` values. The sampled calls are therefore not bunched together.
        const GOLDEN_RATIO: u64 = 0x9E37_79B9_7F4A_7C15;
        let number = self.seen.fetch_add(1, Ordering::Relaxed).wrapping_mul(GOLDEN_RATIO);
        (number as f64) < self.part * u64::MAX as f64
    }
}

fn is_sampled_context(caller: &Context) -> bool {
    caller.span().span_context().is_sampled()
}

/// The trace context headers that a caller sent.
struct Incoming<'a> {
    traceparent: &'a str,
    tracestate: String,
}

impl Extractor for Incoming<'_> {
    fn get(&self, key: &str) -> Option<&str> {
        match key {
            "traceparent" => Some(self.traceparent),
            "tracestate" => Some(&self.tracestate),
            _ => None,
        }
    }

    fn keys(&self) -> Vec<&str> {
        // The W3C propagator reads two fixed header names and never calls `keys`, so an empty list is enough.
        Vec::new()
    }
}

struct Outgoing<'a, H>(&'a mut H);

impl<H: Headers> Injector for Outgoing<'_, H> {
    fn set(&mut self, key: &str, value: String) {
        // Omit an empty `tracestate` header.
        if !value.is_empty() {
            self.0.set(key, value);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn multiple_tracestate_headers_are_joined_into_one_list() {
        let parent = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01";
        let mut headers = HeaderMap::new();
        headers.insert("traceparent", HeaderValue::from_static(parent));
        for state in ["a=1", "b=2, c=3"] {
            headers.append("tracestate", HeaderValue::from_static(state));
        }
        let context = caller(&headers).unwrap();
        assert_eq!(context.span().span_context().trace_state().header(), "a=1,b=2,c=3");
    }

    #[test]
    fn sampler_selects_the_configured_fraction_of_calls() {
        const CALLS: usize = 10_000;
        for (part, expected) in [(0.0, 0), (0.01, 100), (0.3, 3_000), (1.0, CALLS)] {
            let chooser = NewTraceSampler::new(part);
            let taken = (0..CALLS).filter(|_| chooser.should_sample_next_call()).count();
            assert!(taken.abs_diff(expected) <= 2, "{taken} instead of {expected}");
        }
    }
}
