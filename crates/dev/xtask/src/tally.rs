//! Counts passed, failed and skipped tests from the output of test executables.
//!
//! Rust's test harness cannot skip a test at run time. A test that cannot run therefore prints a `skipped:` line and
//! passes. This module counts such a test as skipped and not as passed.

use std::fmt;
use std::ops::AddAssign;

#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
pub struct Tally {
    pub passed: u64,
    pub failed: u64,
    pub skipped: u64,
}

impl Tally {
    pub const ONE_PASSED: Tally = Tally { passed: 1, failed: 0, skipped: 0 };
    pub const ONE_SKIPPED: Tally = Tally { passed: 0, failed: 0, skipped: 1 };
    /// The counts for one failed test. Also used for a step, such as a build, that fails before any test runs.
    pub const ONE_FAILED: Tally = Tally { passed: 0, failed: 1, skipped: 0 };

    /// Parses `test result: ok. 3 passed; 0 failed; 0 ignored; …`. Returns `None` for any other line.
    pub fn from_result_line(line: &str) -> Option<Tally> {
        let counts = line.trim().strip_prefix("test result: ")?.split_once(". ")?.1;
        let count =
            |what: &str| counts.split(';').find_map(|part| part.trim().strip_suffix(what)?.trim().parse::<u64>().ok());
        Some(Tally { passed: count("passed")?, failed: count("failed")?, skipped: count("ignored").unwrap_or(0) })
    }

    /// Parses `3 passed, 0 failed`, optionally followed by `, 1 skipped`. Returns `None` for any other line.
    pub fn from_summary_line(line: &str) -> Option<Tally> {
        let mut counts = line.trim().split(", ");
        let mut count = |what: &str| counts.next().map(|part| part.strip_suffix(what)?.trim().parse::<u64>().ok());
        let (passed, failed) = (count("passed")??, count("failed")??);
        Some(Tally { passed, failed, skipped: count("skipped").unwrap_or(Some(0))? })
    }

    /// True if the line has the form `skipped: <test>: <reason>`.
    pub fn reports_skipped_test(line: &str) -> bool {
        line.strip_prefix("skipped: ").is_some_and(|rest| rest.contains(": "))
    }

    /// Returns the test that a line of the form `full form only: <test>` names.
    pub fn full_form_test(line: &str) -> Option<&str> {
        // In a JUnit report, a tag precedes the first line of a test's output.
        line.trim_start().trim_start_matches("<system-err>").strip_prefix("full form only: ")
    }

    /// Counts the tests in a JUnit report of cargo-nextest, which contains the output of each test with `<` escaped.
    pub fn from_junit(report: &str) -> Tally {
        let mut tally = Tally::default();
        for test in report.split("<testcase ").skip(1).filter(|test| !test.contains("classname=\"@setup-script:")) {
            tally += if test.contains("<failure") || test.contains("<error") {
                Tally::ONE_FAILED
            } else if test.lines().any(Tally::reports_skipped_test) {
                Tally::ONE_SKIPPED
            } else {
                Tally::ONE_PASSED
            };
        }
        tally
    }
}

impl AddAssign for Tally {
    fn add_assign(&mut self, other: Tally) {
        self.passed += other.passed;
        self.failed += other.failed;
        self.skipped += other.skipped;
    }
}

/// Formats the summary line that CI parses. Nothing else may be printed on that line.
impl fmt::Display for Tally {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} passed, {} failed", self.passed, self.failed)?;
        match self.skipped {
            0 => Ok(()),
            skipped => write!(f, ", {skipped} skipped"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn test_result_lines_are_parsed_into_counts() {
        let line = "test result: FAILED. 12 passed; 3 failed; 0 ignored; 0 measured; 1 filtered out; finished in 0.02s";
        assert_eq!(Tally::from_result_line(line), Some(Tally { passed: 12, failed: 3, skipped: 0 }));
        let line = "test result: ok. 1 passed; 0 failed; 0 ignored; 0 measured; 0 filtered out";
        assert_eq!(Tally::from_result_line(line), Some(Tally::ONE_PASSED));
    }

    #[test]
    fn lines_that_are_not_test_results_are_ignored() {
        for line in
            ["", "test names::tests::result ... ok", "running 3 tests", "test result: what", "3 passed, 0 failed"]
        {
            assert_eq!(Tally::from_result_line(line), None, "{line}");
        }
    }

    #[test]
    fn summary_line_round_trips_through_format_and_parse() {
        let mut tally = Tally { passed: 40, failed: 1, skipped: 0 };
        tally += Tally { passed: 2, failed: 0, skipped: 0 };
        assert_eq!(tally.to_string(), "42 passed, 1 failed");
        for tally in [tally, Tally { skipped: 3, ..tally }] {
            assert_eq!(Tally::from_summary_line(&tally.to_string()), Some(tally));
        }
        for line in ["", "ok  3 passed", "3 passed", "3 passed, none failed", "3 passed, 1 failed, 2 lost"] {
            assert_eq!(Tally::from_summary_line(line), None, "{line}");
        }
    }

    #[test]
    fn skipped_tests_do_not_count_as_passed() {
        assert!(Tally::reports_skipped_test("skipped: power_cuts: no right to make namespaces"));
        assert!(!Tally::reports_skipped_test("test skipped: it ... ok") && !Tally::reports_skipped_test("skipped:"));
        let report = r#"<testsuites><testsuite name="suites">
<testcase name="page" classname="@setup-script:page"></testcase>
<testcase name="a"><system-out>&lt;failure&gt;</system-out></testcase>
<testcase name="b"><system-out>
skipped: b: no node
skipped: b: no python
</system-out></testcase>
<testcase name="c"><failure type="test failure">panicked</failure></testcase>
<testcase name="d"><error type="execution failure"/></testcase>
</testsuite></testsuites>"#;
        assert_eq!(Tally::from_junit(report).to_string(), "1 passed, 2 failed, 1 skipped");
    }
}
