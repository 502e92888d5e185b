//! Finds and counts the checks and tests that the gate leaves to the full form.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use std::process::{Command, Stdio};

use anyhow::Result;

use crate::cargo::{BENCHMARKS, COMPARISON, SUITES, SUITES_TARGET};
use crate::long_run::printed;
use crate::quick_build::Packages;
use crate::scale::small_or_full;
use crate::steps::Steps;
use crate::{checks, sizes};

/// The profile of `.config/nextest.toml` whose default filter selects the gate's tests.
pub const PROFILE: &str = "gate";
/// Arguments of `cargo nextest list` for the tests that this filter does not select.
const LEFT_OUT: [&str; 4] = ["--profile=gate", "--ignore-default-filter", "-Enot default()", "-Toneline"];
/// A suite with more tests left out is named only once, with their number.
const MOST_NAMES: usize = 3;

/// Returns the packages to test. The gate does not compile the benchmarks.
pub fn packages() -> Packages {
    small_or_full(Packages::AllBut(&[BENCHMARKS, COMPARISON]), Packages::All)
}

/// `list` is `cargo nextest list` for all tests of [`packages`].
pub fn report_left_out(root: &Path, mut list: Command, steps: &mut Steps) -> Result<()> {
    for (name, count) in by_suite(&printed(list.args(LEFT_OUT).stderr(Stdio::inherit()))?) {
        steps.leave_tests_to_full_form(&name, count);
    }
    checks::OF_OTHER_BUILDS.into_iter().for_each(|check| steps.leave_to_full_form(check));
    for folder in ["bench", "bench/compare"] {
        let mut count = 0;
        for file in sizes::files_under(&root.join(folder).join("src"), &["rs"])? {
            count += count_tests(&fs::read_to_string(file)?);
        }
        steps.leave_tests_to_full_form(&format!("{folder}, with clippy"), count);
    }
    Ok(())
}

/// Turns lines of the form `EXECUTABLE TEST` into names with their numbers of tests.
fn by_suite(list: &str) -> Vec<(String, usize)> {
    let mut suites = BTreeMap::<&str, Vec<&str>>::new();
    for line in list.lines() {
        let test = line.strip_prefix(&format!("{SUITES}::{SUITES_TARGET} ")).unwrap_or(line);
        suites.entry(test.split("::").next().unwrap_or(test)).or_default().push(test);
    }
    let named = |(suite, tests): (&str, Vec<&str>)| match tests.len() {
        ..=MOST_NAMES => tests.iter().map(|test| ((*test).to_owned(), 1)).collect(),
        count => vec![(format!("{suite}::"), count)],
    };
    suites.into_iter().flat_map(named).collect()
}

fn count_tests(source: &str) -> usize {
    source.split("#[").filter(|rest| rest.starts_with("test]") || rest.starts_with("tokio::test")).count()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_functions_with_a_test_attribute_are_counted() {
        let source = "#[cfg(test)] fn no() {} #[test] fn one() {} #[tokio::test(start_paused)] async fn two() {}";
        assert_eq!(count_tests(source), 2);
    }

    #[test]
    fn large_suite_is_named_once_and_other_tests_one_by_one() {
        let tests = ["chart::a::b", "chart::c", "chart::d", "chart::e", "python::soak"];
        let list = tests.map(|test| format!("conclave-tests::suites {test}\n")).concat() + "conclave-x::docker y";
        let expected = [("chart::", 4), ("conclave-x::docker y", 1), ("python::soak", 1)];
        assert_eq!(by_suite(&list), expected.map(|(name, count)| (name.to_owned(), count)));
    }
}
