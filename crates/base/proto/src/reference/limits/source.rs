//! Reads limits from the source files of the crates that depend on this one, and so cannot be imported.

use super::units::{bytes, count, time};
use crate::reference::{checkout, head, row};

/// The file whose constants other files import.
const SHARED_CONSTANTS: &str = "crates/base/types/src/limits.rs";

/// One section of `docs/limits.md`.
pub(super) struct Section {
    pub title: &'static str,
    /// Sentences below the table.
    pub notes: &'static [&'static str],
    /// The rows, under the folder of their crate in `crates/`.
    pub crates: &'static [(&'static str, &'static [Row])],
}

/// A file in the crate's `src/`, a name in that file, its unit, and the row's text.
///
/// A name in capitals is a constant. Any other is a field that the file sets to a constant value exactly once.
type Row = (&'static str, &'static str, Unit, &'static str);

#[derive(Clone, Copy)]
pub(super) enum Unit {
    Count,
    Bytes,
    Mebibytes,
    /// A `Duration`, or a number of milliseconds.
    Time,
    Seconds,
}

impl Section {
    pub fn render(&self) -> String {
        let mut text = format!("\n## {}\n\n{}", self.title, head(["limit", "value"]));
        for (folder, rows) in self.crates {
            for (file, name, unit, what) in *rows {
                let path = format!("crates/{folder}/src/{file}");
                let value = value_of(name, &read(&path)).unwrap_or_else(|| {
                    panic!("{path} must define {name} once, as simple arithmetic; if it moved, correct `{what}`")
                });
                text += &row([what, &unit.format(value)]);
            }
        }
        if !self.notes.is_empty() {
            text += &format!("\n{}\n", self.notes.join("\n"));
        }
        text
    }
}

impl Unit {
    fn format(self, value: u64) -> String {
        match self {
            Unit::Count => count(value),
            Unit::Bytes => bytes(value),
            Unit::Mebibytes => bytes(value << 20),
            Unit::Time => time(value),
            Unit::Seconds => time(value * 1_000),
        }
    }
}

/// Returns a source file without its tests.
fn read(path: &str) -> String {
    let source = std::fs::read_to_string(checkout().join(path));
    let source = source.unwrap_or_else(|error| panic!("docs/limits.md takes a limit from {path}: {error}"));
    source.split("\nmod tests {").next().unwrap_or_default().to_owned()
}

/// Returns the value of a constant or a field, unless `source` has none or several.
fn value_of(name: &str, source: &str) -> Option<u64> {
    let is_constant = name.starts_with(char::is_uppercase);
    let start = if is_constant { format!("const {name}: ") } else { format!(" {name}: ") };
    let mut values = source.split(&start).skip(1).filter_map(|rest| {
        let expression = match is_constant {
            true => rest.split_once('=')?.1.split(';').next(),
            false => rest.split([',', '}']).next(),
        };
        evaluate(expression?, source)
    });
    values.next().filter(|_| values.next().is_none())
}

/// Evaluates arithmetic on numbers and constants. A duration gives milliseconds, and a range its end.
fn evaluate(expression: &str, source: &str) -> Option<u64> {
    let expression = expression.trim();
    // The operators that bind least come first.
    for operators in [&["..="][..], &[" << "], &[" + ", " - "], &[" * ", " / "], &[" as "]] {
        let Some((left, operator, right)) = split_at_last(expression, operators) else { continue };
        let (left, right) = (evaluate(left, source)?, || evaluate(right, source));
        return match operator.trim() {
            "..=" => right(),
            "<<" => left.checked_mul(1 << right()?),
            "+" => left.checked_add(right()?),
            "-" => left.checked_sub(right()?),
            "*" => left.checked_mul(right()?),
            "/" => left.checked_div(right()?),
            _ => Some(left),
        };
    }
    if let Some((function, argument)) = expression.strip_suffix(')').and_then(|call| call.split_once('(')) {
        let factor = match function {
            "" | "Some" | "Duration::from_millis" => 1,
            "Duration::from_secs" => 1_000,
            "Duration::from_mins" => 60_000,
            "Duration::from_hours" => 3_600_000,
            _ => return None,
        };
        return evaluate(argument, source)?.checked_mul(factor);
    }
    if expression.starts_with(char::is_uppercase) {
        return value_of(expression, source).or_else(|| {
            let is_imported = !source.contains(&format!("const {expression}: "));
            value_of(expression, &read(SHARED_CONSTANTS)).filter(|_| is_imported)
        });
    }
    expression.replace('_', "").parse().ok()
}

/// Splits an expression around the last of `operators` that stands outside parentheses.
fn split_at_last<'a>(expression: &'a str, operators: &[&'a str]) -> Option<(&'a str, &'a str, &'a str)> {
    expression.char_indices().rev().find_map(|(at, _)| {
        let (left, rest) = expression.split_at(at);
        let operator = operators.iter().find(|operator| rest.starts_with(**operator))?;
        let is_outside = left.matches('(').count() == left.matches(')').count();
        is_outside.then(|| (left, *operator, &rest[operator.len()..]))
    })
}

#[test]
fn expressions_are_evaluated_with_the_precedence_of_rust() {
    let source = "const DIGITS: usize = 12;";
    for (expression, value) in [
        ("25 << 20", 25 << 20),
        ("1 << 2 + 1", 8),
        ("10 - 4 - 3", 3),
        ("8 / 2 * 3 + (4 << 10)", 4_108),
        ("127 - DIGITS as u64", 115),
        ("Duration::from_hours(7 * 24)", 604_800_000),
        ("Some(1_000)", 1_000),
        ("1..=MAX_SECRETS", conclave_types::limits::MAX_SECRETS as u64),
    ] {
        assert_eq!(evaluate(expression, source), Some(value), "{expression}");
    }
}

#[test]
fn missing_ambiguous_and_computed_limits_have_no_value() {
    let source = "const A: u32 = f(1); const B: u32 = 1; const B: u32 = 2; fn g(limit: Duration) { C { limit: 5 } }";
    assert_eq!(["A", "B", "MISSING", "limit"].map(|name| value_of(name, source)), [None, None, None, Some(5)]);
}
