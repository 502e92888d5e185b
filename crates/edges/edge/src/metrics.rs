//! Measures and traces the operations of an edge.

use std::collections::BTreeMap;

use conclave_telemetry::figures::Figure;
use conclave_telemetry::instruments::{Counter, Histogram};
use conclave_telemetry::metric::LabelValue::Name;
use conclave_telemetry::metrics::{EDGE_CONFLICTS, EDGE_DURATION, EDGE_MIRRORED, EDGE_OUTCOMES, EDGE_WAITS};
use conclave_telemetry::{Figures, Source, trace};
use http::{HeaderMap, Response, StatusCode};
use parking_lot::Mutex;
use tokio::time::Instant;
use tracing::{Instrument, Span};

use crate::Edge;

/// The way in which an operation ended, in the order of [`EDGE_OUTCOMES`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Outcome {
    Ok,
    /// The client's request was wrong or not allowed.
    Refused,
    /// The cluster could not serve the request.
    Failed,
    /// The client left before the answer.
    Cancelled,
}

impl From<StatusCode> for Outcome {
    fn from(status: StatusCode) -> Outcome {
        match status.as_u16() {
            500.. => Outcome::Failed,
            400.. => Outcome::Refused,
            _ => Outcome::Ok,
        }
    }
}

/// An operation in progress. If it is dropped unfinished, it counts as cancelled.
pub struct Operation {
    edge: Edge,
    name: &'static str,
    began: Instant,
    outcome: Outcome,
    span: Span,
}

#[derive(Default)]
pub(crate) struct Instruments {
    /// Durations by the names of operation and outcome.
    durations: Mutex<BTreeMap<(&'static str, &'static str), Histogram>>,
    pub conflicts: Counter,
}

impl Edge {
    /// Starts measuring an operation. `name` becomes a label, so a client must not be able to choose it freely.
    /// `headers` may hold the client's trace context.
    pub fn operation(&self, name: &'static str, headers: &HeaderMap) -> Operation {
        let span = trace::edge_span(self.0.name, name, headers);
        Operation { edge: self.clone(), name, began: Instant::now(), outcome: Outcome::Cancelled, span }
    }

    /// Runs `answer` as one [operation](Self::operation).
    pub async fn observe<B>(
        &self,
        name: &'static str,
        headers: &HeaderMap,
        answer: impl Future<Output = Response<B>>,
    ) -> Response<B> {
        self.operation(name, headers).answer(answer).await
    }
}

impl Operation {
    /// Returns the operation's span. Calls of [`Edge::call`] inside it join its trace.
    pub fn span(&self) -> Span {
        self.span.clone()
    }

    /// Runs `answer` in the operation's span, and finishes with the response's status.
    pub async fn answer<B>(self, answer: impl Future<Output = Response<B>>) -> Response<B> {
        let response = answer.instrument(self.span()).await;
        self.finish(response.status());
        response
    }

    pub fn finish(mut self, outcome: impl Into<Outcome>) {
        self.outcome = outcome.into();
    }
}

impl Drop for Operation {
    fn drop(&mut self) {
        let outcome = EDGE_OUTCOMES[self.outcome as usize];
        trace::edge_span_ended(&self.span, outcome);
        let mut durations = self.edge.0.instruments.durations.lock();
        let histogram = durations.entry((self.name, outcome)).or_insert_with(|| Histogram::new(&EDGE_DURATION));
        histogram.record_duration(self.began.elapsed());
    }
}

impl Source for Edge {
    fn read(&self, figures: &mut Figures) {
        let shared = &self.0;
        let edge = Name(shared.name);
        for (&(operation, outcome), histogram) in &*shared.instruments.durations.lock() {
            let labels = [edge, Name(operation), Name(outcome)];
            figures.put(&EDGE_DURATION, &labels, Figure::HistogramData(histogram.spread()));
        }
        figures.set_with_label(&EDGE_WAITS, edge, shared.waits.used() as u64);
        figures.set_with_label(&EDGE_MIRRORED, edge, shared.mirror_budget.used() as u64);
        figures.set_with_label(&EDGE_CONFLICTS, edge, shared.instruments.conflicts.count());
    }
}
