//! Renews a server's lease, and ends those of silent servers early.
//!
//! A short lease would also expire whenever the hosts elect a leader. Silence therefore counts only between this
//! server's own successful renewals, which show that the other one could have renewed too.

use std::collections::HashMap;
use std::convert::Infallible;
use std::time::Duration;

use conclave_client::ClientError;
use tokio::sync::Notify;
use tokio::time::sleep;
use tracing::info;

use super::Tenure;
use crate::directory::{self, Lease};

/// Number of renewals within the time of a lease: for the only server, and for one of several.
const RENEWALS_ALONE: u32 = 4;
const RENEWALS_WATCHED: u32 = 40;
const MIN_WATCHED_INTERVAL: Duration = Duration::from_millis(375);
/// Number of renewals that a server must miss.
const MISSED_RENEWALS: u32 = 6;

/// The time for which each lease has kept its revision.
#[derive(Default)]
struct Silences(HashMap<Lease, Duration>);

pub(super) async fn keep(tenure: &Tenure, listed: &Notify) -> Result<Infallible, ClientError> {
    let Tenure { edge, id, options, .. } = tenure;
    let alone = options.lease / RENEWALS_ALONE;
    let watched = (options.lease / RENEWALS_WATCHED).max(MIN_WATCHED_INTERVAL).min(alone);
    let mut revision = directory::renew(edge, id, options.lease, watched, None).await?;
    info!(id = id.as_str(), "table server is serving");
    listed.notify_one();
    let mut silences = Silences::default();
    let mut interval = watched;
    loop {
        let waited = interval;
        sleep(waited).await;
        interval = if silences.0.len() == 1 { alone } else { watched };
        revision = directory::renew(edge, id, options.lease, interval, Some(revision)).await?;
        // Without the list, leases still expire by themselves.
        for silent in silences.observe(directory::leases(edge).await.unwrap_or_default(), waited) {
            if directory::end(edge, &silent).await.is_ok() {
                info!(id = silent.server.as_str(), "a silent table server has lost its lease");
            }
        }
    }
}

impl Silences {
    /// Returns the leases that are overdue.
    fn observe(&mut self, leases: Vec<Lease>, waited: Duration) -> Vec<Lease> {
        let before = std::mem::take(&mut self.0);
        for lease in leases {
            let silence = before.get(&lease).map_or(Duration::ZERO, |silence| *silence + waited);
            self.0.insert(lease, silence);
        }
        let overdue = self
            .0
            .iter()
            .filter(|(lease, silence)| lease.interval.is_some_and(|interval| **silence / MISSED_RENEWALS >= interval));
        overdue.map(|(lease, _)| lease.clone()).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_server_that_misses_its_own_stated_renewals_is_overdue() {
        let second = Duration::from_secs(1);
        let lease = |server: &str, revision, interval| Lease { server: server.into(), revision, interval };
        let mut silences = Silences::default();
        for round in 0..=MISSED_RENEWALS {
            let dead = lease("dead", 1, Some(second));
            let leases = vec![
                dead.clone(),
                lease("alive", round.into(), Some(second)),
                lease("slow", 1, Some(second * 2)),
                lease("old", 1, None),
            ];
            assert_eq!(silences.observe(leases, second), Vec::from_iter((round == MISSED_RENEWALS).then_some(dead)));
        }
    }
}
