use conclave_proto::time::duration_of_ms;
use conclave_records::fields::time_of;

use super::*;

fn settings(timing: Timing) -> ScheduleSettings {
    ScheduleSettings { timing: Some(timing), time_zone: "Europe/Berlin".into(), ..Default::default() }
}

/// Returns the next three runs after a time in 2027, as day and time in UTC.
fn runs(cron: &str, after: &str) -> Vec<String> {
    let timetable = Timetable::new(&settings(Timing::Cron(cron.into()))).unwrap();
    let now = ms_of(format!("2027-{after}:00.500Z").parse().ok()).unwrap();
    timetable.runs_from(timetable.first(now).ok()).take(3).map(|run| time_of(run).to_string()[8..16].into()).collect()
}

#[test]
fn time_that_daylight_saving_skips_runs_once_when_the_gap_ends() {
    assert_eq!(runs("30 2 * * *", "03-27T00:00"), ["27T01:30", "28T01:00", "29T00:30"]);
    assert_eq!(runs("0 2,3 * * *", "03-28T00:00"), ["28T01:00", "29T00:00", "29T01:00"]);
    assert_eq!(runs("30 * * * *", "03-28T00:00"), ["28T00:30", "28T01:30", "28T02:30"]);
}

#[test]
fn time_that_daylight_saving_repeats_runs_once_and_an_hourly_schedule_keeps_its_pace() {
    assert_eq!(runs("30 2 * * *", "10-30T00:00"), ["30T00:30", "31T00:30", "01T01:30"]);
    assert_eq!(runs("30 2,14 * * *", "10-31T00:00"), ["31T00:30", "31T13:30", "01T01:30"]);
    assert_eq!(runs("30 * * * *", "10-31T00:00"), ["31T00:30", "31T01:30", "31T02:30"]);
}

#[test]
fn nonsense_and_a_timing_that_never_fires_are_refused_with_their_field() {
    let field = |settings: ScheduleSettings| {
        let first = Timetable::new(&settings).and_then(|timetable| timetable.first(1_800_000_000_000));
        first.unwrap_err().metadata["field"].clone()
    };
    for cron in ["", "whenever", "61 * * * *", "*/0 * * * *", "0 0 30 2 *", "0 0 0 1 1 * 2020", "@reboot", "é * * * *"]
    {
        assert_eq!(field(settings(Timing::Cron(cron.into()))), "settings.cron", "{cron}");
    }
    for ms in [0, 999, u64::MAX] {
        assert_eq!(field(settings(Timing::Interval(duration_of_ms(ms)))), "settings.interval");
        assert_eq!(field(settings(Timing::Time(time_of(ms)))), "settings.time");
    }
    assert_eq!(field(ScheduleSettings { time_zone: "Mars".into(), ..Default::default() }), "settings.time_zone");
}

#[test]
fn step_that_exceeds_its_field_is_refused() {
    for cron in ["*/90 * * * *", "0 1,*/36 * * *", "*/61 * * * * *", "0 0 */45 * *"] {
        assert!(parse_cron(cron).is_err_and(|error| error.message.contains("use an interval")), "{cron}");
    }
    for cron in ["*/60 * * * *", "0 */24 * * *", "0 */45 * * * *", "@daily"] {
        assert!(parse_cron(cron).is_ok(), "{cron}");
    }
}

#[test]
fn missed_runs_are_sent_merged_or_skipped_and_the_interval_keeps_its_phase() {
    // The schedule runs every 100 s, and its run at 5 s is due.
    let step = |missed_runs: MissedRuns, now_s: u64, sent_through| {
        let every = settings(Timing::Interval(duration_of_ms(100_000)));
        let timetable = Timetable::new(&ScheduleSettings { missed_runs: missed_runs.into(), ..every }).unwrap();
        let Step { runs, next } = timetable.step(5_000, now_s * 1_000, sent_through);
        (runs.iter().map(|run| run / 1_000).collect::<Vec<_>>(), next.unwrap() / 1_000)
    };
    assert_eq!(step(MissedRuns::All, 290, 0), (vec![5, 105, 205], 305));
    assert_eq!(step(MissedRuns::All, 9_000, 0).1, 605);
    assert_eq!(step(MissedRuns::One, 290, 0), (vec![5], 305));
    assert_eq!(step(MissedRuns::Skip, 290, 0), (vec![], 305));
    assert_eq!(step(MissedRuns::Skip, 265, 0), (vec![], 205));
    assert_eq!(step(MissedRuns::Skip, 290, 5_000), (vec![5], 105));
    assert_eq!(step(MissedRuns::Skip, 65, 0), (vec![5], 105));
    assert_eq!(step(MissedRuns::Skip, 4, 0), (vec![5], 105));
}

#[test]
fn zones_have_the_rules_of_2026_and_a_run_by_older_rules_happens_once() {
    let zone = ScheduleSettings { time_zone: "America/Vancouver".into(), ..settings(Timing::Cron("0 9 * * *".into())) };
    let timetable = Timetable::new(&zone).unwrap();
    let at = |hour: u32| ms_of(format!("2027-01-15T{hour}:00:00Z").parse().ok()).unwrap();
    assert_eq!(timetable.first(at(10)), Ok(at(16)));
    assert_eq!([15, 16, 17].map(|hour| timetable.postponed(at(hour))), [Some(at(16)), None, None]);
    assert!(
        ["UTC", "Etc/UTC", "US/Pacific", "Asia/Calcutta", "CET"].map(crate::zones::find).iter().all(Option::is_some)
    );
}
