//! Makes calls and counts their results. A call rejected for overload is retried after the delay that the server gives.

use std::time::Duration;

use conclave_client::ClientError;
use conclave_proto::v1::ErrorReason;
use hdrhistogram::Histogram;
use parking_lot::Mutex;
use tokio::time::{Instant, sleep, timeout};

use crate::load::LONGEST_US;

/// Timeout for one attempt.
const CALL_WITHIN: Duration = Duration::from_secs(60);
/// Delay after a failed call, so that a client does not fail thousands of times per second.
const AFTER_FAILURE: Duration = Duration::from_millis(100);
/// Retry delay after an `OVERLOADED` error that specifies no delay. If the error does specify a delay, the client waits
/// for that delay, but at least for `SHORTEST_DELAY`.
const USUAL_DELAY: Duration = Duration::from_millis(100);
const SHORTEST_DELAY: Duration = Duration::from_millis(1);

/// The ways in which a call can fail.
#[derive(Debug)]
pub enum Failure {
    /// Rejected without effect; the call may be retried after the delay.
    Overloaded(Duration),
    /// The call may or may not have taken effect.
    OutcomeUnknown(String),
    /// Rejected for a reason other than overload.
    Refused(String),
}

impl From<ClientError> for Failure {
    fn from(error: ClientError) -> Failure {
        match error.reason {
            Some(ErrorReason::Overloaded) => Failure::Overloaded(error.retry_after.unwrap_or(USUAL_DELAY)),
            // Every error from the cluster has a `reason`. An error without a `reason` means that the connection was
            // lost, so the call may or may not have taken effect.
            Some(ErrorReason::OutcomeUnknown) | None => Failure::OutcomeUnknown(error.to_string()),
            Some(reason) => Failure::Refused(format!("{reason:?}: {error}")),
        }
    }
}

/// Result counts and latencies of a set of calls.
#[derive(Debug, Clone)]
pub struct Calls {
    /// Latency from the scheduled time to the final reply, including retry delays.
    pub latency_us: Histogram<u64>,
    /// Latency from a call's first attempt to its final reply. Unlike `latency_us`, it excludes the time that the call
    /// waited for the client's earlier calls.
    pub answered_us: Histogram<u64>,
    pub acknowledged: u64,
    /// Number of `OVERLOADED` rejections; one call may get several.
    pub overloaded: u64,
    pub unknown: u64,
    pub refused: u64,
    /// Number of scheduled calls that the client abandoned, because time ran out before the cluster accepted them.
    pub unsent: u64,
    /// Text of the first failure.
    pub first_failure: Option<String>,
}

impl Default for Calls {
    fn default() -> Calls {
        let empty = Histogram::new_with_bounds(1, LONGEST_US, 3).expect("the bounds are in order");
        Calls {
            latency_us: empty.clone(),
            answered_us: empty,
            acknowledged: 0,
            overloaded: 0,
            unknown: 0,
            refused: 0,
            unsent: 0,
            first_failure: None,
        }
    }
}

impl Calls {
    pub fn acknowledge(&mut self, took: Duration) {
        self.acknowledged += 1;
        self.record(took);
    }

    /// Counts a call that the client abandoned. Records the time waited so far as the call's latency, although the true
    /// latency would be longer.
    pub fn record_abandoned_call(&mut self, waited: Duration) {
        self.unsent += 1;
        self.record(waited);
    }

    pub fn fail(&mut self, took: Duration, failure: Failure) {
        let text = match failure {
            Failure::Overloaded(delay) => {
                self.overloaded += 1;
                format!("overloaded for {delay:?}")
            }
            Failure::OutcomeUnknown(text) => {
                self.unknown += 1;
                text
            }
            Failure::Refused(text) => {
                self.refused += 1;
                text
            }
        };
        self.first_failure.get_or_insert(text);
        self.record(took);
    }

    fn record(&mut self, took: Duration) {
        self.latency_us.saturating_record(took.as_micros() as u64);
    }

    pub fn add(&mut self, other: &Calls) {
        self.latency_us.add(&other.latency_us).expect("the bounds are the same");
        self.answered_us.add(&other.answered_us).expect("the bounds are the same");
        self.acknowledged += other.acknowledged;
        self.overloaded += other.overloaded;
        self.unknown += other.unknown;
        self.refused += other.refused;
        self.unsent += other.unsent;
        if self.first_failure.is_none() {
            self.first_failure.clone_from(&other.first_failure);
        }
    }

    /// Latency at a quantile, in milliseconds.
    pub fn ms(&self, quantile: f64) -> f64 {
        self.latency_us.value_at_quantile(quantile) as f64 / 1e3
    }

    pub fn max_latency_ms(&self) -> f64 {
        self.latency_us.max() as f64 / 1e3
    }

    /// Returns the given quantile of the time from first attempt to final reply, in milliseconds.
    pub fn response_time_ms(&self, quantile: f64) -> f64 {
        self.answered_us.value_at_quantile(quantile) as f64 / 1e3
    }

    /// Formats the counts of rejected, failed and unsent calls.
    pub fn troubles(&self) -> String {
        let counts = [
            (self.overloaded, "overloaded"),
            (self.unknown, "unknown"),
            (self.refused, "refused"),
            (self.unsent, "unsent"),
        ];
        let counts: Vec<_> =
            counts.iter().filter(|(count, _)| *count > 0).map(|(count, what)| format!("{count} {what}")).collect();
        if counts.is_empty() { "no errors".to_owned() } else { counts.join(", ") }
    }
}

/// Makes a call and records its result. Retries after each overload rejection, up to the deadline `until`.
pub async fn call<T, F>(calls: &Mutex<Calls>, due: Instant, until: Instant, attempt: impl Fn() -> F) -> Option<T>
where
    F: Future<Output = Result<T, Failure>>,
{
    let begun = Instant::now();
    let answered = || calls.lock().answered_us.saturating_record(begun.elapsed().as_micros() as u64);
    loop {
        let answer = timeout(CALL_WITHIN, attempt()).await;
        let answer = answer.unwrap_or_else(|_| Err(Failure::OutcomeUnknown(format!("no answer in {CALL_WITHIN:?}"))));
        match answer {
            Ok(answer) => {
                answered();
                calls.lock().acknowledge(due.elapsed());
                return Some(answer);
            }
            Err(Failure::Overloaded(delay)) => {
                calls.lock().overloaded += 1;
                let delay = delay.max(SHORTEST_DELAY);
                if Instant::now() + delay >= until {
                    answered();
                    calls.lock().record_abandoned_call(due.elapsed());
                    return None;
                }
                sleep(delay).await;
            }
            Err(failure) => {
                answered();
                calls.lock().fail(due.elapsed(), failure);
                sleep(AFTER_FAILURE).await;
                return None;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use super::*;

    /// Simulates one call whose successive attempts return the results in `attempts`. Returns the call's statistics.
    /// Tokio's clock is paused in these tests, so retry delays take no real time.
    async fn outcome(attempts: [Result<(), Failure>; 2], within: Duration) -> Calls {
        let calls = Mutex::new(Calls::default());
        let left = Cell::new(Some(attempts.into_iter()));
        let attempt = || {
            let mut attempts = left.take().expect("one attempt at a time");
            let answer = attempts.next().expect("no more attempts than told");
            left.set(Some(attempts));
            async move { answer }
        };
        let now = Instant::now();
        call(&calls, now, now + within, attempt).await;
        calls.into_inner()
    }

    #[tokio::test(start_paused = true)]
    async fn overloaded_call_is_retried_and_the_retry_delay_counts_as_latency() {
        let overloaded = Failure::Overloaded(Duration::from_millis(300));
        let calls = outcome([Err(overloaded), Ok(())], Duration::from_secs(10)).await;
        assert_eq!((calls.acknowledged, calls.overloaded, calls.unsent), (1, 1, 0));
        assert!(calls.max_latency_ms() >= 300.0, "{}", calls.max_latency_ms());
        assert!(calls.response_time_ms(1.0) >= 300.0, "{}", calls.response_time_ms(1.0));
    }

    #[tokio::test(start_paused = true)]
    async fn call_is_abandoned_if_its_retry_would_start_after_the_deadline() {
        let overloaded = Failure::Overloaded(Duration::from_secs(20));
        let calls = outcome([Err(overloaded), Ok(())], Duration::from_secs(10)).await;
        assert_eq!((calls.acknowledged, calls.overloaded, calls.unsent), (0, 1, 1));
    }

    #[tokio::test(start_paused = true)]
    async fn call_with_unknown_outcome_is_not_retried() {
        let unknown = Failure::OutcomeUnknown("the leader was lost".to_owned());
        let calls = outcome([Err(unknown), Ok(())], Duration::from_secs(10)).await;
        assert_eq!((calls.acknowledged, calls.unknown), (0, 1));
        assert_eq!(calls.troubles(), "1 unknown");
        assert_eq!(calls.first_failure.as_deref(), Some("the leader was lost"));
    }
}
