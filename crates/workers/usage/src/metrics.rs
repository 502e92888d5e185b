//! Counts what the quotas and the audit do. Projects are no labels; `ListUsage` has the figures of each.

use conclave_proto::status::ApiError;
use conclave_telemetry::instruments::Counter;
use conclave_telemetry::metric::LabelValue::Name;
use conclave_telemetry::metrics::{
    AUDIT_DROPPED, AUDIT_EVENTS, QUOTA_DELAYED, QUOTA_LIMITS, QUOTA_REFUSED, USAGE_REQUESTS, USAGE_UNSTORED,
};
use conclave_telemetry::{Figures, Source};

use crate::Ledger;

#[derive(Default)]
pub struct Instruments {
    refused: [Counter; QUOTA_LIMITS.len()],
    pub delayed: Counter,
    pub requests: Counter,
    pub events: Counter,
    pub dropped: Counter,
}

impl Instruments {
    pub fn count_refusal(&self, error: &ApiError) {
        let field = error.metadata.get("field").map_or("", String::as_str);
        if let Some(index) = QUOTA_LIMITS.iter().position(|limit| field.starts_with(limit)) {
            self.refused[index].add(1);
        }
    }
}

impl Source for Ledger {
    fn read(&self, figures: &mut Figures) {
        let instruments = &self.shared.instruments;
        for (limit, counter) in QUOTA_LIMITS.into_iter().zip(&instruments.refused) {
            figures.set_with_label(&QUOTA_REFUSED, Name(limit), counter.count());
        }
        figures.set(&QUOTA_DELAYED, instruments.delayed.count());
        figures.set(&USAGE_REQUESTS, instruments.requests.count());
        figures.set(&USAGE_UNSTORED, self.all().iter().filter(|project| project.state.lock().is_behind).count() as u64);
        figures.set(&AUDIT_EVENTS, instruments.events.count());
        figures.set(&AUDIT_DROPPED, instruments.dropped.count());
    }
}
