//! Chooses the backups to keep. Days, weeks and months are those of UTC, and only those with a backup count.

use std::collections::BTreeSet;
use std::time::Duration;

use chrono::{Datelike, NaiveDate, Weekday};

use crate::manifest::{id_at, is_partial_id};

/// Keeps the newest backup, and each that any field keeps.
#[derive(Default)]
pub struct Retention {
    pub last: usize,
    pub within: Duration,
    pub daily: usize,
    pub weekly: usize,
    pub monthly: usize,
}

/// Maps a day to the first day of its period.
type Period = fn(NaiveDate) -> Option<NaiveDate>;

impl Retention {
    /// `ids` must be sorted. A partial backup ages like any other, but never takes the place of a whole one.
    pub(super) fn kept(&self, ids: &[String], now_ms: u64) -> BTreeSet<String> {
        let whole: Vec<_> = ids.iter().filter(|id| !is_partial_id(id)).cloned().collect();
        &self.kept_among(&whole, now_ms) | &self.kept_among(ids, now_ms)
    }

    fn kept_among(&self, ids: &[String], now_ms: u64) -> BTreeSet<String> {
        let oldest = id_at(now_ms.saturating_sub(self.within.as_millis().try_into().unwrap_or(u64::MAX)));
        // A backup from a clock that was ahead stays, but must not take the place of the real newest ones.
        let (past, future) = ids.split_at(ids.partition_point(|id| *id <= id_at(now_ms)));
        let first_kept = past.partition_point(|id| *id < oldest).min(past.len().saturating_sub(self.last.max(1)));
        let mut kept: BTreeSet<_> = past[first_kept..].iter().chain(future).cloned().collect();
        let periods: [(usize, Period); 3] = [
            (self.daily, Some),
            (self.weekly, |day| day.week(Weekday::Mon).checked_first_day()),
            (self.monthly, |day| day.with_day(1)),
        ];
        for (count, period) in periods {
            let mut seen = BTreeSet::new();
            let is_newest_of_period =
                |id: &&String| seen.insert(NaiveDate::parse_from_str(&id[..8], "%Y%m%d").ok().and_then(period));
            kept.extend(past.iter().rev().filter(is_newest_of_period).take(count).cloned());
        }
        kept
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOUR_MS: u64 = 3_600_000;
    /// Tuesday, 2027-01-05, 13:00.
    const NOW_MS: u64 = 1_799_154_000_000;

    /// Applies the rule to two backups a day for a year, and returns days and hours.
    fn kept(retention: &Retention, now_ms: u64) -> Vec<String> {
        let ids: Vec<_> = (0..730).rev().map(|back| id_at(NOW_MS - (1 + back * 12) * HOUR_MS)).collect();
        retention.kept(&ids, now_ms).iter().map(|id| id[..11].to_owned()).collect()
    }

    #[test]
    fn newest_backup_of_each_period_stays_also_after_a_year_without_backups() {
        let retention = Retention { daily: 2, weekly: 3, monthly: 3, ..Default::default() };
        let expected = ["20261130-12", "20261227-12", "20261231-12", "20270103-12", "20270104-12", "20270105-12"];
        assert_eq!(kept(&retention, NOW_MS), expected);
        assert_eq!(kept(&retention, NOW_MS + 9_000 * HOUR_MS), expected);
    }

    #[test]
    fn partial_backups_displace_no_whole_one_and_go_in_their_turn() {
        let ids = ["20270101-01", "20270102-01", "20270102-02-partial", "20270103-01-partial", "20270104-01-partial"];
        let ids = ids.map(String::from);
        for retention in [Retention { last: 2, ..Default::default() }, Retention { daily: 2, ..Default::default() }] {
            assert!(retention.kept(&ids, NOW_MS).iter().eq([0, 1, 3, 4].map(|at| &ids[at])));
        }
        let later = [&ids[..], &["20270105-01".to_owned()]].concat();
        assert!(Retention::default().kept(&later, NOW_MS).iter().eq([&later[5]]));
    }

    #[test]
    fn backup_from_the_future_displaces_none() {
        assert_eq!(kept(&Retention::default(), NOW_MS - 2 * HOUR_MS), ["20270105-00", "20270105-12"]);
    }
}
