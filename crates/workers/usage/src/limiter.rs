//! Applies one project's limits on request rates and connections at one gateway. Does no I/O.

use std::collections::{BTreeMap, HashMap};
use std::time::Duration;

use tokio::time::Instant;

use crate::peers::{Load, Peers};
use crate::quotas::{Field, Limit, Quotas, Subject};

/// Time after which an unused bucket is forgotten.
const IDLE: Duration = Duration::from_secs(10);
/// Shortest wait for a token, so that a fast session is woken for many frames at once.
const MIN_WAIT: Duration = Duration::from_millis(5);
/// Longest wait of a job, so that a raised quota takes effect.
const MAX_BOOKING: Duration = Duration::from_hours(1);

#[derive(Default)]
pub struct Limiter {
    buckets: HashMap<u64, Bucket>,
    /// The time until which jobs have booked the rate of each subject, and that rate.
    bookings: HashMap<u64, (Instant, u64)>,
    /// Counted even without a quota, so that a new quota sees the open connections.
    connections: HashMap<Subject, u64>,
}

/// A token bucket that holds the requests of one second.
struct Bucket {
    tokens: f64,
    filled: Instant,
    /// Requests since the last report; at least the limit if one was turned away.
    demand: u64,
}

impl Limiter {
    /// Takes `count` tokens for every limit. Takes none if one bucket is empty, and returns the time to wait.
    pub fn take<'a>(
        &mut self,
        limits: &[Limit<'a>],
        count: u64,
        peers: &Peers,
        now: Instant,
    ) -> Result<(), (Limit<'a>, Duration)> {
        for limit in limits {
            let rate = share(limit.value, peers.of(limit.subject));
            let full = rate.max(1.0);
            let bucket =
                self.buckets.entry(limit.subject.key).or_insert(Bucket { tokens: full, filled: now, demand: 0 });
            bucket.tokens = full.min(bucket.tokens + rate * now.duration_since(bucket.filled).as_secs_f64());
            bucket.filled = now;
            if bucket.tokens < 1.0 {
                bucket.demand = limit.value;
                let wait = Duration::try_from_secs_f64((1.0 - bucket.tokens) / rate).unwrap_or(IDLE);
                return Err((*limit, wait.clamp(MIN_WAIT, IDLE)));
            }
        }
        for limit in limits {
            self.buckets.entry(limit.subject.key).and_modify(|bucket| {
                bucket.tokens -= count as f64;
                bucket.demand = bucket.demand.saturating_add(count);
            });
        }
        Ok(())
    }

    /// Books the next free place in every limit, and returns the time until the last of them.
    pub fn book(&mut self, limits: &[Limit<'_>], peers: &Peers, now: Instant) -> Duration {
        let waits = limits.iter().map(|limit| {
            let step = Duration::try_from_secs_f64(1.0 / share(limit.value, peers.of(limit.subject))).unwrap_or(IDLE);
            let earlier = self.bookings.get(&limit.subject.key).filter(|(_, rate)| *rate == limit.value);
            let wait = earlier.map_or(Duration::ZERO, |(until, _)| until.duration_since(now)).min(MAX_BOOKING);
            self.bookings.insert(limit.subject.key, (now + wait + step, limit.value));
            // As in a bucket, the requests of one second pass at once.
            if wait < Duration::from_secs(1) { Duration::ZERO } else { wait }
        });
        waits.max().unwrap_or_default()
    }

    pub fn connect<'a>(&mut self, quotas: &Quotas, subjects: &'a [Subject], peers: &Peers) -> Result<(), Limit<'a>> {
        for limit in quotas.limits(subjects, Field::Connections) {
            let elsewhere: u64 = peers.of(limit.subject).iter().map(|load| load.connections).sum();
            if self.connections.get(limit.subject).unwrap_or(&0) + elsewhere >= limit.value {
                return Err(limit);
            }
        }
        for subject in subjects {
            *self.connections.entry(subject.clone()).or_default() += 1;
        }
        Ok(())
    }

    pub fn disconnect(&mut self, subjects: &[Subject]) {
        for subject in subjects {
            match self.connections.get_mut(subject) {
                Some(count @ 2..) => *count -= 1,
                _ => drop(self.connections.remove(subject)),
            }
        }
    }

    /// Adds the load of each limited subject to `report`. `period` is the time since the last report.
    pub fn report(&mut self, quotas: &Quotas, period: Duration, report: &mut BTreeMap<u64, Load>) {
        self.buckets.retain(|_, bucket| bucket.filled.elapsed() < IDLE);
        for (key, bucket) in self.buckets.iter_mut().filter(|(_, bucket)| bucket.demand > 0) {
            let rate = std::mem::take(&mut bucket.demand) as f64 / period.as_secs_f64();
            report.entry(*key).or_default().rate = rate.ceil() as u64;
        }
        self.bookings.retain(|_, (until, _)| *until > Instant::now());
        for (key, (_, rate)) in &self.bookings {
            report.entry(*key).or_default().rate = *rate;
        }
        for (subject, count) in &self.connections {
            if quotas.get(&subject.name, Field::Connections).is_some() {
                report.entry(subject.key).or_default().connections = *count;
            }
        }
    }
}

/// Returns this gateway's max-min fair share of a rate. `others` is sorted by rate.
fn share(limit: u64, others: &[Load]) -> f64 {
    let mut left = limit as f64;
    for (index, other) in others.iter().enumerate() {
        left -= (other.rate as f64).min(left / (others.len() - index + 1) as f64);
    }
    left
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::quotas::subjects;

    #[test]
    fn gateway_gets_what_the_others_leave_and_at_least_an_equal_part() {
        let rows: [(&[u64], u64); 5] = [(&[], 90), (&[0, 10], 80), (&[90], 45), (&[10, 90], 40), (&[90, 90], 30)];
        for (rates, expected) in rows {
            let others: Vec<_> = rates.iter().map(|&rate| Load { rate, connections: 0 }).collect();
            assert_eq!(share(90, &others) as u64, expected, "{rates:?}");
        }
    }

    #[test]
    fn refused_participant_takes_nothing_from_its_project() {
        let (mut limiter, start) = (Limiter::default(), Instant::now());
        let mut admitted = |name: &str, after_ms: u64| {
            let subjects = subjects("shop", "", name);
            let limits =
                [(0, 4), (1, 6)].map(|(index, value)| Limit { subject: &subjects[index], field: Field::Rate, value });
            let now = start + Duration::from_millis(after_ms);
            (0..100).filter(|_| limiter.take(&limits, 1, &Peers::default(), now).is_ok()).count()
        };
        assert_eq!(
            [admitted("ada", 0), admitted("bob", 0), admitted("ada", 500), admitted("ada", 9_000)],
            [4, 2, 2, 4]
        );
    }
}
