//! Parses and formats durations such as `500ms`, `30s`, `5m`, `2h` and `7d`.

use std::ops::RangeInclusive;
use std::time::Duration;

/// Units and their length in milliseconds, largest first.
const UNITS: [(&str, u64); 4] = [("h", 3_600_000), ("m", 60_000), ("s", 1_000), ("ms", 1)];
/// Days are parsed but never written, because scripts read the output.
const DAY: (&str, u64) = ("d", 86_400_000);

/// Parses a duration written as a whole number and a unit, such as `30s`.
pub fn parse(text: &str) -> Result<Duration, String> {
    let rule = || "must be a whole number with a unit, such as 500ms, 30s, 5m, 2h or 7d".to_owned();
    let unit_at = text.find(|c: char| !c.is_ascii_digit()).ok_or_else(rule)?;
    let (number, unit) = text.split_at(unit_at);
    let (_, unit_ms) = UNITS.into_iter().chain([DAY]).find(|(name, _)| *name == unit).ok_or_else(rule)?;
    let ms = number.parse::<u64>().ok().and_then(|number| number.checked_mul(unit_ms));
    ms.map(Duration::from_millis).ok_or_else(rule)
}

/// Returns a parser for durations within the given range of milliseconds.
pub fn within(range_ms: RangeInclusive<u64>) -> impl Fn(&str) -> Result<Duration, String> + Clone {
    move |text| {
        let duration = parse(text)?;
        let fits = u64::try_from(duration.as_millis()).is_ok_and(|ms| range_ms.contains(&ms));
        match fits {
            true => Ok(duration),
            false => Err(format!("must be {} to {}", written(*range_ms.start()), written(*range_ms.end()))),
        }
    }
}

/// Formats milliseconds in the syntax of [`parse`], using the largest unit that needs no fraction.
pub fn written(ms: u64) -> String {
    let fits = |(_, unit_ms): &(&str, u64)| ms.is_multiple_of(*unit_ms);
    match UNITS.into_iter().find(fits) {
        _ if ms == 0 => "0s".to_owned(),
        Some((unit, unit_ms)) => format!("{}{unit}", ms / unit_ms),
        None => format!("{ms}ms"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations_round_trip_in_every_unit() {
        for (text, ms) in [("0s", 0), ("500ms", 500), ("30s", 30_000), ("5m", 300_000), ("2h", 7_200_000)] {
            assert_eq!(parse(text), Ok(Duration::from_millis(ms)), "{text}");
            assert_eq!(written(ms), text);
        }
    }

    #[test]
    fn days_are_parsed_and_written_as_hours() {
        assert_eq!(parse("7d"), Ok(Duration::from_millis(604_800_000)));
        assert_eq!(written(604_800_000), "168h");
    }

    #[test]
    fn a_number_without_a_unit_is_refused() {
        for text in ["", "30", "s", "1.5s", "-1s", "1 s", "1w", "99999999999999999999s", "18446744073709551615h"] {
            assert!(parse(text).is_err(), "{text}");
        }
    }

    #[test]
    fn duration_range_is_inclusive_and_is_named_in_the_error() {
        let lease = within(1_000..=43_200_000);
        assert_eq!(lease("1s"), Ok(Duration::from_secs(1)));
        assert_eq!(lease("12h"), Ok(Duration::from_secs(43_200)));
        for text in ["999ms", "43201s"] {
            assert_eq!(lease(text), Err("must be 1s to 12h".to_owned()), "{text}");
        }
        assert_eq!(lease("1"), parse("1"));
    }
}
