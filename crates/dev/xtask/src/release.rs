//! `cargo xtask release`: makes the files of a release, and then tests those files.
//!
//! [`steps`] lists the steps, [`mod@progress`] decides which of them must run, and [`work`] runs one.

mod progress;
mod steps;
mod work;

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode};

use anyhow::{Context, Result, bail};

use self::progress::{Outcome, Progress};
use self::steps::{IMAGE, STEPS, Step};
use crate::cargo::cache_folder;
use crate::checkout;
use crate::long_run::printed;
use crate::tally::Tally;

#[derive(Debug, Default)]
struct Options {
    steps: Vec<&'static Step>,
    list: bool,
    again: bool,
    /// An existing image, which takes the place of the build.
    image: Option<String>,
}

impl Options {
    fn parse(arguments: &[String]) -> Result<Options> {
        let mut options = Options::default();
        let mut arguments = arguments.iter();
        while let Some(argument) = arguments.next() {
            match argument.as_str() {
                "--list" | "--help" | "-h" => options.list = true,
                "--again" => options.again = true,
                "--image" => options.image = Some(arguments.next().context("--image needs a name")?.clone()),
                flag if flag.starts_with('-') => {
                    bail!("release has no option `{flag}`: its options are --list, --again and --image NAME")
                }
                name => options.steps.push(Step::named(STEPS, name)?),
            }
        }
        if options.steps.is_empty() {
            options.steps = STEPS.iter().filter(|step| !step.is_optional).collect();
        }
        Ok(options)
    }
}

pub fn run(arguments: &[String]) -> Result<ExitCode> {
    Ok(if passes(&Options::parse(arguments)?)? { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

fn passes(options: &Options) -> Result<bool> {
    let progress = progress(options.image.as_deref())?;
    if options.list {
        for step in STEPS {
            let state = if progress.has_passed(step)? { "passed" } else { "" };
            println!("{:<18} {state:<7} {}", step.name, step.summary);
        }
        return Ok(true);
    }
    fs::create_dir_all(&progress.folder)?;
    let lock = File::create(progress.folder.join("lock"))?;
    lock.try_lock().with_context(|| format!("another release is running in {}", progress.folder.display()))?;

    let outcomes = progress.run(&options.steps, options.again, |step| {
        println!("\n== {}: {}", step.name, step.summary);
        work::run(step, &progress.root, &progress.folder, options.image.as_deref())
    })?;
    println!();
    let mut tally = Tally::default();
    for (step, outcome) in outcomes {
        println!("{:<18} {outcome}", step.name);
        tally += match outcome {
            Outcome::Passed(_) | Outcome::PassedBefore => Tally::ONE_PASSED,
            Outcome::Failed(_) => Tally::ONE_FAILED,
            Outcome::Blocked(_) => Tally::ONE_SKIPPED,
        };
    }
    println!("Each step's files are in a folder of its name in {}\n{tally}", progress.folder.display());
    Ok(tally.failed == 0)
}

/// Returns the folder of the release's two programs, if they were compiled from the sources of this checkout.
pub fn current_programs() -> Result<Option<PathBuf>> {
    let progress = progress(None)?;
    Ok(progress.has_passed(Step::named(STEPS, IMAGE)?)?.then(|| programs_in(&progress.folder)))
}

/// Returns the folder of the programs of the last release, whatever their sources.
pub fn last_programs() -> Result<Option<PathBuf>> {
    Ok(Some(programs_in(&folder()?)).filter(|programs| programs.join("conclave").is_file()))
}

fn programs_in(folder: &Path) -> PathBuf {
    folder.join(IMAGE).join("programs")
}

fn folder() -> Result<PathBuf> {
    cache_folder("CONCLAVE_RELEASE", "release")
}

fn progress(image: Option<&str>) -> Result<Progress> {
    let identify = |name: &str| {
        let id = printed(Command::new("docker").args(["image", "inspect", "--format={{.Id}}", name]));
        id.map(|id| format!("{name} {id}")).with_context(|| format!("--image: no running Docker engine has {name}"))
    };
    Ok(Progress { steps: STEPS, root: checkout::root()?, folder: folder()?, image: image.map(identify).transpose()? })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(line: &str) -> Result<Options> {
        Options::parse(&line.split_whitespace().map(str::to_owned).collect::<Vec<_>>())
    }

    #[test]
    fn optional_step_runs_only_if_it_is_named() {
        let names = |line| parse(line).unwrap().steps.iter().map(|step| step.name).collect::<Vec<_>>();
        assert!(names("--again").contains(&"try-compose") && !names("--again").contains(&"try-install"));
        assert_eq!(names("try-install --image chart files"), ["try-install", "files"]);
    }

    #[test]
    fn error_for_bad_arguments_says_how_to_correct_them() {
        for (line, remedy) in [("imag", "the steps are image, "), ("--image", "needs a name"), ("--all", "--again")] {
            let error = parse(line).unwrap_err().to_string();
            assert!(error.contains(remedy), "{line}: {error}");
        }
    }
}
