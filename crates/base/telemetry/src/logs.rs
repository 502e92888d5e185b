//! Formats log lines as text or JSON, with their trace and span ids.

use std::fmt;

use opentelemetry::Context;
use opentelemetry::trace::TraceContextExt;
use serde::Serialize;
use serde_json::{Map, Value};
use tracing::field::{Field, Visit};
use tracing::{Event, Subscriber};
use tracing_subscriber::fmt::format::{Format, Full, Writer};
use tracing_subscriber::fmt::time::{FormatTime, SystemTime};
use tracing_subscriber::fmt::{FmtContext, FormatEvent, FormatFields};
use tracing_subscriber::registry::LookupSpan;

use crate::settings::LogFormat;

/// Formats log events as text or as JSON.
pub enum Lines {
    Text(Format<Full>),
    Json,
}

impl From<LogFormat> for Lines {
    fn from(format: LogFormat) -> Self {
        match format {
            LogFormat::Text => Lines::Text(Format::default()),
            LogFormat::Json => Lines::Json,
        }
    }
}

impl<S, N> FormatEvent<S, N> for Lines
where
    S: Subscriber + for<'a> LookupSpan<'a>,
    N: for<'a> FormatFields<'a> + 'static,
{
    fn format_event(&self, ctx: &FmtContext<'_, S, N>, mut writer: Writer<'_>, event: &Event<'_>) -> fmt::Result {
        match (self, Ids::current()) {
            (Lines::Text(format), None) => format.format_event(ctx, writer, event),
            (Lines::Text(format), Some(Ids { trace_id, span_id })) => {
                let mut line = String::new();
                format.format_event(ctx, Writer::new(&mut line), event)?;
                writeln!(writer, "{} trace_id={trace_id} span_id={span_id}", line.trim_end_matches('\n'))
            }
            (Lines::Json, ids) => writeln!(writer, "{}", json(event, ids)?),
        }
    }
}

/// Trace id and span id to add to a log line. They come from the current span, and exist only if its trace is sampled.
#[derive(Debug, Serialize)]
struct Ids {
    trace_id: String,
    span_id: String,
}

impl Ids {
    fn current() -> Option<Ids> {
        Context::map_current(|context| {
            let span = context.span();
            let span = span.span_context();
            let ids = || Ids { trace_id: span.trace_id().to_string(), span_id: span.span_id().to_string() };
            span.is_sampled().then(ids)
        })
    }
}

#[derive(Serialize)]
struct Line<'a> {
    timestamp: &'a str,
    level: &'a str,
    target: &'a str,
    fields: Map<String, Value>,
    #[serde(flatten)]
    ids: Option<Ids>,
}

fn json(event: &Event<'_>, ids: Option<Ids>) -> Result<String, fmt::Error> {
    let mut timestamp = String::new();
    SystemTime.format_time(&mut Writer::new(&mut timestamp))?;
    let mut fields = Fields::default();
    event.record(&mut fields);
    let (level, target) = (event.metadata().level().as_str(), event.metadata().target());
    let line = Line { timestamp: &timestamp, level, target, fields: fields.0, ids };
    serde_json::to_string(&line).map_err(|_| fmt::Error)
}

#[derive(Default)]
struct Fields(Map<String, Value>);

impl Fields {
    fn put(&mut self, field: &Field, value: impl Into<Value>) {
        self.0.insert(field.name().to_owned(), value.into());
    }
}

impl Visit for Fields {
    fn record_debug(&mut self, field: &Field, value: &dyn fmt::Debug) {
        self.put(field, format!("{value:?}"));
    }

    fn record_str(&mut self, field: &Field, value: &str) {
        self.put(field, value);
    }

    fn record_u64(&mut self, field: &Field, value: u64) {
        self.put(field, value);
    }

    fn record_i64(&mut self, field: &Field, value: i64) {
        self.put(field, value);
    }

    fn record_f64(&mut self, field: &Field, value: f64) {
        self.put(field, value);
    }

    fn record_bool(&mut self, field: &Field, value: bool) {
        self.put(field, value);
    }
}

#[cfg(test)]
mod tests {
    use std::io;
    use std::sync::Arc;

    use opentelemetry::trace::{SpanContext, SpanId, TraceFlags, TraceId, TraceState};
    use parking_lot::Mutex;

    use super::*;

    #[derive(Clone, Default)]
    struct Sink(Arc<Mutex<Vec<u8>>>);

    impl io::Write for Sink {
        fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
            self.0.lock().extend_from_slice(bytes);
            Ok(bytes.len())
        }

        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }

    /// Logs one event outside a trace and one inside a trace. Returns the two log lines, formatted as `format`.
    fn logged(format: LogFormat) -> Vec<String> {
        let sink = Sink::default();
        let writer = sink.clone();
        let subscriber = tracing_subscriber::fmt()
            .with_ansi(false)
            .event_format(Lines::from(format))
            .with_writer(move || writer.clone())
            .finish();
        tracing::subscriber::with_default(subscriber, || {
            tracing::info!(target: "here", shard = 7, name = "a\n\"b\"", "plain");
            let (trace, span) = (TraceId::from(1), SpanId::from(2));
            let traced = SpanContext::new(trace, span, TraceFlags::SAMPLED, true, TraceState::default());
            let _entered = Context::new().with_remote_span_context(traced).attach();
            tracing::warn!(target: "here", "traced");
        });
        let text = String::from_utf8(sink.0.lock().clone()).unwrap();
        text.lines().map(str::to_owned).collect()
    }

    const TRACE: &str = "00000000000000000000000000000001";
    const SPAN: &str = "0000000000000002";

    #[test]
    fn text_log_line_ends_with_its_trace_and_span_ids() {
        let lines = logged(LogFormat::Text);
        assert!(lines[0].ends_with(r#"  INFO here: plain shard=7 name="a\n\"b\"""#), "{}", lines[0]);
        assert!(lines[1].ends_with(&format!("  WARN here: traced trace_id={TRACE} span_id={SPAN}")), "{}", lines[1]);
    }

    #[test]
    fn json_log_line_includes_its_trace_and_span_ids() {
        let lines: Vec<Map<String, Value>> =
            logged(LogFormat::Json).iter().map(|line| serde_json::from_str(line).unwrap()).collect();
        let fields = serde_json::json!({ "message": "plain", "shard": 7, "name": "a\n\"b\"" });
        assert_eq!(
            (&lines[0]["fields"], &lines[0]["level"], &lines[0]["target"]),
            (&fields, &"INFO".into(), &"here".into())
        );
        assert!(lines[0]["timestamp"].as_str().unwrap().ends_with('Z') && !lines[0].contains_key("trace_id"));
        assert_eq!((&lines[1]["trace_id"], &lines[1]["span_id"]), (&TRACE.into(), &SPAN.into()));
    }
}
