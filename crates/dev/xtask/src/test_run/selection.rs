//! Splits the arguments of `cargo xtask test` into the packages to build and the arguments for cargo-nextest.

use anyhow::{Context, Result};

use crate::quick_build::Packages;

#[derive(Debug, PartialEq, Eq)]
pub struct Selection {
    pub packages: Packages,
    pub nextest_arguments: Vec<String>,
}

impl Selection {
    /// Accepts a package as `schedules`, `conclave-schedules` or `crates/workers/schedules`.
    pub fn parse(arguments: &[String]) -> Result<Selection> {
        let mut packages = Vec::new();
        let mut nextest_arguments = Vec::new();
        let mut arguments = arguments.iter().map(String::as_str);
        while let Some(argument) = arguments.next() {
            let package = match argument {
                "-p" | "--package" => Some(arguments.next().context("-p needs a crate, as in `-p schedules`")?),
                _ => ["--package=", "-p=", "-p"].iter().find_map(|flag| argument.strip_prefix(flag)),
            };
            match package {
                Some(package) => packages.push(package_name(package)),
                None => nextest_arguments.push(argument.to_owned()),
            }
        }
        let packages = if packages.is_empty() { Packages::All } else { Packages::Only(packages) };
        Ok(Selection { packages, nextest_arguments })
    }
}

fn package_name(given: &str) -> String {
    let folder = given.trim_end_matches('/').rsplit('/').next().unwrap_or(given);
    format!("conclave-{}", folder.trim_start_matches("conclave-"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(line: &str) -> Result<Selection> {
        Selection::parse(&line.split(' ').map(str::to_owned).collect::<Vec<_>>())
    }

    #[test]
    fn every_spelling_of_a_package_is_taken_out_of_the_arguments() {
        for flag in ["-p mail", "-pmail", "--package conclave-mail", "--package=mail", "-p crates/workers/mail/"] {
            let selection = parse(&format!("--no-capture {flag} smtp::")).unwrap();
            assert_eq!(selection.packages, Packages::one("conclave-mail"), "{flag}");
            assert_eq!(selection.nextest_arguments, ["--no-capture", "smtp::"], "{flag}");
        }
    }

    #[test]
    fn no_package_selects_all_and_a_flag_without_a_package_is_refused() {
        assert_eq!(parse("queues::").unwrap().packages, Packages::All);
        assert!(parse("queues:: -p").unwrap_err().to_string().contains("needs a crate"));
    }
}
