//! Moments on the gateway's clock, and parc's two ways to write them.

use std::time::Duration;

use chrono::{DateTime, NaiveDate, NaiveDateTime, NaiveTime, SecondsFormat, Utc};
use conclave_edge::Edge;
use serde::{Deserialize, Serialize};

/// Milliseconds since 1970.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Time(pub i64);

impl Time {
    pub fn now(edge: &Edge) -> Time {
        Time(edge.now_ms() as i64)
    }

    /// Reads ISO 8601, also with a space for the `T`. A time without a zone is UTC.
    pub fn parse(text: &str) -> Option<Time> {
        let text = text.replacen(' ', "T", 1);
        let time = (text.parse::<DateTime<Utc>>().map(|time| time.naive_utc()))
            .or_else(|_| text.parse::<NaiveDateTime>())
            .or_else(|_| NaiveDateTime::parse_from_str(text.trim_end_matches('Z'), "%Y-%m-%dT%H:%M"))
            .or_else(|_| text.parse::<NaiveDate>().map(|date| date.and_time(NaiveTime::MIN)));
        Some(Time(time.ok()?.and_utc().timestamp_millis()))
    }

    pub fn plus(self, duration: Duration) -> Time {
        Time(self.0.saturating_add(duration.as_millis() as i64))
    }

    /// Returns zero if `earlier` is later.
    pub fn since(self, earlier: Time) -> Duration {
        Duration::from_millis(self.0.saturating_sub(earlier.0).max(0) as u64)
    }

    /// Writes `2026-01-31T12:00:00.000Z`.
    pub fn iso(self) -> String {
        self.utc().to_rfc3339_opts(SecondsFormat::Millis, true)
    }

    /// Writes `2026-01-31 12:00:00`.
    pub fn plain(self) -> String {
        self.utc().to_rfc3339_opts(SecondsFormat::Secs, true).trim_end_matches('Z').replace('T', " ")
    }

    fn utc(self) -> DateTime<Utc> {
        DateTime::from_timestamp_millis(self.0).unwrap_or_default()
    }
}
