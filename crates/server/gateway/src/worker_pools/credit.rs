//! Divides a worker's window among hosts. Only a host that has work gets a grant, and it returns the rest at once.
//!
//! Each grant costs a log entry for its leases, and one for their acknowledgements. While jobs end in quick succession,
//! free places are therefore gathered for one host at a time. Otherwise they are divided at once.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use conclave_proto::internal::v1::DrawReport;
use tokio::time::Instant;

/// Bounds the items that a host has in memory for one worker.
const MAX_GRANT: u32 = 64;
/// Time between the ends of jobs up to which free places are gathered.
const QUICK_SUCCESSION: Duration = Duration::from_millis(50);
/// Time for which a free place waits for others, besides twice the time of the last grant. The places that it waits for
/// need about that long for their leases and acknowledgements.
const GATHER_TIME: Duration = Duration::from_millis(2);
const MAX_GATHER_TIME: Duration = Duration::from_millis(20);

pub struct Credit {
    window: u32,
    hosts: BTreeMap<Arc<str>, Share>,
    grants: u64,
    /// The last two times at which the worker came to hold fewer items, the later one first.
    ends: [Option<Instant>; 2],
    gathers_until: Option<Instant>,
    /// Time that a host took for the last grant.
    grant_time: Duration,
}

#[derive(Default)]
struct Share {
    is_heard: bool,
    has_work: bool,
    held: u32,
    granted: u32,
    holds_suspect: bool,
    /// True if the last grant could bring a suspect, of which a worker has at most one.
    allows_suspect: bool,
    /// The host with the oldest grant is next.
    last_grant: u64,
    granted_at: Option<Instant>,
}

impl Credit {
    pub fn new(window: u32) -> Credit {
        Credit {
            window,
            hosts: BTreeMap::new(),
            grants: 0,
            ends: [None; 2],
            gathers_until: None,
            grant_time: Duration::ZERO,
        }
    }

    pub fn set_hosts<'a>(&mut self, hosts: impl Iterator<Item = &'a Arc<str>>) {
        self.hosts = hosts.map(|host| (host.clone(), self.hosts.remove(host).unwrap_or_default())).collect();
    }

    pub fn has_heard_all(&self) -> bool {
        !self.hosts.is_empty() && self.hosts.values().all(|share| share.is_heard)
    }

    pub fn report(&mut self, host: &str, DrawReport { held, has_work, ends_grant, holds_suspect }: DrawReport) {
        if let Some(share) = self.hosts.get_mut(host) {
            if held < share.held {
                self.ends = [Some(Instant::now()), self.ends[0]];
            }
            if let Some(granted_at) = share.granted_at.take_if(|_| ends_grant) {
                self.grant_time = granted_at.elapsed();
            }
            let granted = if ends_grant { 0 } else { share.granted };
            *share = Share { is_heard: true, has_work, held, granted, holds_suspect, ..*share };
        }
    }

    /// Frees a host's share. The next leaders of its shards report their leases.
    pub fn lose(&mut self, host: &str) {
        self.report(host, DrawReport { ends_grant: true, ..Default::default() });
    }

    pub fn allows_suspect(&self, host: &str) -> bool {
        self.hosts.get(host).is_some_and(|share| share.allows_suspect)
    }

    /// Returns the time at which to call [`Self::grant`] again, also without news.
    pub fn gathers_until(&self) -> Option<Instant> {
        self.gathers_until
    }

    pub fn grant(&mut self) -> Vec<(Arc<str>, u32)> {
        let mut free = self.window.saturating_sub(self.hosts.values().map(|share| share.held + share.granted).sum());
        let mut allows_suspect =
            !self.hosts.values().any(|share| share.holds_suspect || (share.allows_suspect && share.granted > 0));
        let now = Instant::now();
        let is_quick = self.ends[1].is_some_and(|end| now - end < QUICK_SUCCESSION);
        // A host that hangs keeps its grant, so half of the window stays for the others.
        let portion = self.window.div_ceil(2).min(MAX_GRANT);
        let gathers_until =
            self.gathers_until.take().unwrap_or(now + MAX_GATHER_TIME.min(GATHER_TIME + 2 * self.grant_time));
        let mut asking: Vec<_> =
            self.hosts.iter_mut().filter(|(_, share)| share.has_work && share.granted == 0).collect();
        asking.sort_by_key(|(_, share)| share.last_grant);
        if is_quick && (1..portion).contains(&free) && !asking.is_empty() && now < gathers_until {
            self.gathers_until = Some(gathers_until);
            return Vec::new();
        }
        asking.truncate(if is_quick { (free / portion).max(1).min(free) } else { free } as usize);
        let most = if is_quick { portion } else { MAX_GRANT };
        let mut grants = Vec::new();
        for (hosts_left, (host, share)) in (1..=asking.len() as u32).rev().zip(asking) {
            self.grants += 1;
            (share.granted, share.last_grant) = (free.div_ceil(hosts_left).min(most), self.grants);
            share.granted_at = Some(now);
            share.allows_suspect = std::mem::take(&mut allows_suspect);
            free -= share.granted;
            grants.push((host.clone(), share.granted));
        }
        grants
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn credit(window: u32) -> Credit {
        let mut credit = Credit::new(window);
        credit.set_hosts(["a".into(), "b".into(), "idle".into()].iter());
        for host in ["a", "b"] {
            credit.report(host, DrawReport { held: 0, has_work: true, ends_grant: false, holds_suspect: false });
        }
        credit
    }

    #[test]
    fn one_host_at_a_time_may_bring_a_suspect() {
        let mut credit = credit(10);
        for (allowed, holds_suspect) in [([true, false], true), ([false, false], false), ([true, false], false)] {
            credit.grant();
            assert_eq!(["a", "b"].map(|host| credit.allows_suspect(host)), allowed);
            credit.report("a", DrawReport { held: 1, has_work: true, ends_grant: true, holds_suspect });
        }
    }

    /// Returns a full window of 10, in which two jobs have just ended.
    fn with_quick_jobs() -> Credit {
        let mut credit = credit(10);
        credit.grant();
        for (host, held) in [("a", 5), ("b", 5), ("a", 4), ("b", 4)] {
            holds(&mut credit, host, held);
        }
        credit
    }

    fn holds(credit: &mut Credit, host: &str, held: u32) {
        credit.report(host, DrawReport { held, has_work: true, ends_grant: true, holds_suspect: false });
    }

    #[tokio::test(start_paused = true)]
    async fn places_of_quick_jobs_go_to_one_host_once_half_are_free_or_the_time_is_up() {
        let mut credit = with_quick_jobs();
        assert_eq!(credit.grant(), []);
        holds(&mut credit, "a", 1);
        assert_eq!((credit.grant(), credit.gathers_until()), (vec![("a".into(), 5)], None));
        holds(&mut credit, "a", 6);
        holds(&mut credit, "b", 2);
        assert_eq!(credit.grant(), []);
        tokio::time::sleep_until(credit.gathers_until().unwrap()).await;
        assert_eq!(credit.grant(), [("b".into(), 2)]);
    }

    #[tokio::test(start_paused = true)]
    async fn places_are_gathered_longer_where_grants_take_longer_but_within_a_bound() {
        for (grant_ms, gather_ms) in [(0, 2), (3, 8), (30, 20)] {
            let mut credit = with_quick_jobs();
            holds(&mut credit, "a", 1);
            assert_eq!(credit.grant(), [("a".into(), 5)]);
            tokio::time::advance(Duration::from_millis(grant_ms)).await;
            holds(&mut credit, "a", 5);
            assert_eq!(credit.grant(), []);
            assert_eq!(credit.gathers_until(), Some(Instant::now() + Duration::from_millis(gather_ms)));
        }
    }

    #[tokio::test(start_paused = true)]
    async fn host_that_never_answers_its_grant_leaves_half_of_the_window() {
        let mut credit = with_quick_jobs();
        for host in ["a", "b"] {
            holds(&mut credit, host, 0);
        }
        assert_eq!(credit.grant(), [("a".into(), 5), ("b".into(), 5)]);
        holds(&mut credit, "b", 0);
        assert_eq!(credit.grant(), [("b".into(), 5)]);
    }

    #[tokio::test(start_paused = true)]
    async fn places_of_long_jobs_are_divided_at_once() {
        let mut credit = with_quick_jobs();
        tokio::time::advance(QUICK_SUCCESSION).await;
        holds(&mut credit, "a", 2);
        assert_eq!(credit.grant(), [("a".into(), 2), ("b".into(), 2)]);
    }

    #[test]
    fn hosts_take_turns_with_a_window_of_one() {
        let mut credit = credit(1);
        for host in ["a", "b", "a", "b"] {
            assert_eq!(credit.grant(), [(host.into(), 1)]);
            credit.report(host, DrawReport { held: 1, has_work: true, ends_grant: true, holds_suspect: false });
            assert_eq!(credit.grant(), []);
            credit.report(host, DrawReport { held: 0, has_work: true, ends_grant: false, holds_suspect: false });
        }
    }

    #[test]
    fn credit_of_a_host_that_is_empty_or_lost_goes_to_one_with_work() {
        let mut credit = credit(10);
        assert_eq!(credit.grant(), [("a".into(), 5), ("b".into(), 5)]);
        credit.report("a", DrawReport { held: 1, has_work: false, ends_grant: true, holds_suspect: false });
        credit.report("b", DrawReport { held: 5, has_work: true, ends_grant: true, holds_suspect: false });
        assert_eq!(credit.grant(), [("b".into(), 4)]);
        credit.lose("b");
        credit.report("a", DrawReport { held: 1, has_work: true, ends_grant: false, holds_suspect: false });
        assert_eq!(credit.grant(), [("a".into(), 9)]);
    }
}
