//! Computes when a schedule runs. Reads no clock; all times are milliseconds since the Unix epoch.

#[cfg(test)]
mod tests;

use std::ops::RangeInclusive;

use conclave_proto::time::ms_of_duration;
use conclave_proto::v1::ScheduleSettings;
use conclave_proto::v1::schedule_settings::{MissedRuns, Timing};
use conclave_records::Result;
use conclave_records::fields::{check_size, invalid, ms_of};
use croner::Cron;
use croner::parser::{CronParser, FixedTimeRule};
use jiff::Timestamp;
use jiff::tz::TimeZone;

const MAX_CRON_BYTES: usize = 256;
/// The fields of a cron expression, and the number of values of each.
const CRON_FIELDS: [(&str, u64); 6] =
    [("second", 60), ("minute", 60), ("hour", 24), ("day", 31), ("month", 12), ("weekday", 7)];
const DURATION_RANGE_MS: RangeInclusive<u64> = 1_000..=366 * 24 * 60 * 60 * 1_000;
const DEFAULT_GRACE_MS: u64 = 60_000;
/// The start of the year 10000, which RFC 3339 cannot express.
const END_OF_TIME_MS: u64 = 253_402_300_800_000;
/// Maximum number of runs in one step. So many of the largest items fit one commit.
const MAX_STEP_RUNS: usize = 6;

pub struct Timetable {
    rule: Rule,
    once: bool,
    missed_runs: MissedRuns,
    grace_ms: u64,
}

enum Rule {
    Cron(Box<Cron>, TimeZone),
    Interval(u64),
    Time(u64),
}

/// The work that is due.
#[derive(Debug, PartialEq, Eq)]
pub struct Step {
    /// The times of the runs that send an item. Empty if the due run is skipped.
    pub runs: Vec<u64>,
    pub next: Option<u64>,
}

impl Timetable {
    pub fn new(settings: &ScheduleSettings) -> Result<Timetable> {
        let zone = crate::zones::find(&settings.time_zone)
            .ok_or_else(|| invalid("settings.time_zone", "must be an IANA name, such as Europe/Berlin"))?;
        let rule = match &settings.timing {
            Some(Timing::Cron(text)) => Rule::Cron(Box::new(parse_cron(text)?), zone),
            Some(Timing::Interval(interval)) => Rule::Interval(bounded("settings.interval", ms_of_duration(interval))?),
            Some(Timing::Time(time)) => {
                let time = ms_of(Some(*time)).filter(|time| *time < END_OF_TIME_MS);
                Rule::Time(time.ok_or_else(|| invalid("settings.time", "must be before the year 10000"))?)
            }
            None => return Err(invalid("settings", "must have cron, interval or time")),
        };
        let missed_runs = MissedRuns::try_from(settings.missed_runs)
            .map_err(|_| invalid("settings.missed_runs", "must be ONE, ALL or SKIP"))?;
        let grace_ms =
            bounded("settings.grace", settings.grace.as_ref().map_or(Some(DEFAULT_GRACE_MS), ms_of_duration))?;
        Ok(Timetable { rule, once: settings.once, missed_runs, grace_ms })
    }

    /// Returns the first run of a schedule that starts at `now`.
    pub fn first(&self, now: u64) -> Result<u64> {
        let field = if matches!(self.rule, Rule::Time(_)) { "settings.time" } else { "settings.cron" };
        self.after(now, now).ok_or_else(|| invalid(field, "never fires: it must name a time in the future"))
    }

    /// Returns the run at `first`, and all that follow it.
    pub fn runs_from(&self, first: Option<u64>) -> impl Iterator<Item = u64> {
        std::iter::successors(first, move |&run| if self.once { None } else { self.after(run, run) })
    }

    /// Returns the later time to which new rules of its zone have moved the run at `due`. It would otherwise run twice.
    pub fn postponed(&self, due: u64) -> Option<u64> {
        const SHIFT_MS: u64 = 60 * 60 * 1_000;
        let before = due.checked_sub(SHIFT_MS + 1_000).filter(|_| matches!(self.rule, Rule::Cron(..)))?;
        self.after(before, before).filter(|run| (due + 1..=due + SHIFT_MS).contains(run))
    }

    pub fn is_missed(&self, run: u64, now: u64) -> bool {
        self.missed_runs != MissedRuns::All && run + self.grace_ms < now
    }

    /// Plans the run at `due`, and further ones that are due by `now`. An interrupted attempt may have sent the runs
    /// up to `sent_through`, which therefore do not count as skipped.
    pub fn step(&self, due: u64, now: u64, sent_through: u64) -> Step {
        if !self.is_missed(due, now) {
            let runs: Vec<u64> =
                self.runs_from(Some(due)).take(MAX_STEP_RUNS).take_while(|run| *run <= now.max(due)).collect();
            return Step { next: runs.last().and_then(|&last| self.after(last, last)), runs };
        }
        let first_not_missed = self.after(due, now - self.grace_ms - 1);
        match self.missed_runs {
            MissedRuns::Skip if due <= sent_through => Step { runs: vec![due], next: self.after(due, due) },
            MissedRuns::Skip => Step { runs: Vec::new(), next: first_not_missed },
            _ => Step { runs: vec![due], next: first_not_missed },
        }
    }

    /// Returns the first run after `time`. Intervals count from `origin`, which is not after `time`.
    fn after(&self, origin: u64, time: u64) -> Option<u64> {
        match &self.rule {
            Rule::Cron(cron, zone) => {
                let start = Timestamp::from_second((time / 1_000) as i64).ok()?.to_zoned_datetime(zone.clone());
                u64::try_from(cron.find_next_occurrence(&start, false).ok()?.timestamp().as_millisecond()).ok()
            }
            Rule::Interval(interval) => Some(origin + ((time - origin) / interval + 1) * interval),
            Rule::Time(only) => (*only > time).then_some(*only),
        }
    }
}

fn parse_cron(text: &str) -> Result<Cron> {
    check_size("settings.cron", MAX_CRON_BYTES, text.len())?;
    let nonsense = |reason: &str| invalid("settings.cron", &format!("must look like `0 9 * * MON-FRI`: {reason}"));
    if !text.is_ascii() {
        return Err(nonsense("it has a character outside ASCII"));
    }
    check_steps(text)?;
    let parser = CronParser::builder().sloppy_ranges(true).fixed_time_rule(FixedTimeRule::NoWildcard).build();
    parser.parse(text).map_err(|error| nonsense(&error.to_string()))
}

/// Refuses a step that exceeds its field. Cron would run `*/90 * * * *` every hour.
fn check_steps(cron: &str) -> Result<()> {
    let lacks_seconds = cron.split_whitespace().count() < CRON_FIELDS.len();
    for (field, (name, most)) in cron.split_whitespace().zip(&CRON_FIELDS[usize::from(lacks_seconds)..]) {
        let mut steps = field.split(',').filter_map(|part| part.split_once('/')?.1.parse::<u64>().ok());
        if steps.any(|step| step > *most) {
            let rule = format!("must have a step of at most {most} for the {name}; use an interval (--every) instead");
            return Err(invalid("settings.cron", &rule));
        }
    }
    Ok(())
}

fn bounded(field: &str, ms: Option<u64>) -> Result<u64> {
    ms.filter(|ms| DURATION_RANGE_MS.contains(ms)).ok_or_else(|| invalid(field, "must be from 1 s to 366 days"))
}
