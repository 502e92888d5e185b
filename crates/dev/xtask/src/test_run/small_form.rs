//! The checks and tests that the small form does not compile.

use std::fs;
use std::path::Path;

use anyhow::Result;

use crate::cargo::COMPARISON;
use crate::quick_build::Packages;
use crate::scale::small_or_full;
use crate::steps::Steps;
use crate::{checks, sizes};

/// Returns the packages to test. The comparison with other systems needs their large client libraries.
pub fn packages() -> Packages {
    small_or_full(Packages::AllBut(COMPARISON), Packages::All)
}

pub fn report_unbuilt(root: &Path, steps: &mut Steps) -> Result<()> {
    checks::OF_OTHER_BUILDS.into_iter().for_each(|check| steps.leave_to_full_form(check));
    steps.leave_to_full_form("bench/compare: clippy");
    for file in sizes::files_under(&root.join("bench/compare/src"), &["rs"])? {
        for test in test_names(&fs::read_to_string(file)?) {
            steps.leave_to_full_form(&format!("bench/compare: {test}"));
        }
    }
    Ok(())
}

fn test_names(source: &str) -> impl Iterator<Item = &str> {
    let tests = source.split("#[").filter(|rest| rest.starts_with("test]") || rest.starts_with("tokio::test"));
    tests.filter_map(|test| test.split_once("fn ")?.1.split('(').next())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_functions_with_a_test_attribute_are_named() {
        let source = "#[cfg(test)] fn no() {} #[test] fn one() {} #[tokio::test(start_paused)] async fn two() {}";
        assert_eq!(Vec::from_iter(test_names(source)), ["one", "two"]);
    }
}
