//! Formats numbers, sizes and times for `docs/limits.md`.

use std::ops::RangeInclusive;

pub(super) fn to(most: String) -> String {
    format!("up to {most}")
}

pub(super) fn range(range: RangeInclusive<u64>, written: fn(u64) -> String) -> String {
    format!("{} to {}", written(*range.start()), written(*range.end()))
}

/// Formats a number with thousands separators.
pub(super) fn count(number: u64) -> String {
    match number {
        0..1_000 => number.to_string(),
        _ => format!("{},{:03}", count(number / 1_000), number % 1_000),
    }
}

pub(super) fn bytes(bytes: u64) -> String {
    format_in_largest_unit(
        bytes,
        &[(1 << 40, "TiB"), (1 << 30, "GiB"), (1 << 20, "MiB"), (1 << 10, "KiB"), (1, "bytes")],
    )
}

pub(super) fn time(ms: u64) -> String {
    let days = if ms == 86_400_000 { "day" } else { "days" };
    format_in_largest_unit(ms, &[(86_400_000, days), (3_600_000, "h"), (60_000, "min"), (1_000, "s"), (1, "ms")])
}

/// Formats a number in the largest unit that divides it exactly.
fn format_in_largest_unit(number: u64, units: &[(u64, &str)]) -> String {
    let (size, unit) = units.iter().find(|(size, _)| number.is_multiple_of(*size)).expect("the last unit is 1");
    format!("{} {unit}", count(number / size))
}

#[test]
fn numbers_are_formatted_with_separators_and_units() {
    assert_eq!([count(7), count(1_024), count(10_000_000)], ["7", "1,024", "10,000,000"]);
    assert_eq!([bytes(63), bytes(256 << 10), bytes(16 << 30)], ["63 bytes", "256 KiB", "16 GiB"]);
    assert_eq!([time(90_000), time(600_000), time(7 * 86_400_000)], ["90 s", "10 min", "7 days"]);
    assert_eq!(time(86_400_000), "1 day");
}
