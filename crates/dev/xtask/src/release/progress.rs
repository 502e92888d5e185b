//! Runs steps in the order of their dependencies, and remembers which have passed.
//!
//! Each step owns the folder of its name. When it passes, the file `NAME.passed` beside that folder records a hash of
//! its inputs, and a listing of its files. The inputs include the records of the steps before it. A step therefore runs
//! again if an input changes, if its files change, or if an earlier step makes new files.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};
use std::{fmt, fs};

use anyhow::{Context, Result};

use super::steps::{IMAGE, Step, Work};
use crate::long_run::printed;

/// Number of paths in one command line.
const PATHS_AT_ONCE: usize = 500;

#[derive(Debug)]
pub struct Progress {
    pub steps: &'static [Step],
    pub root: PathBuf,
    pub folder: PathBuf,
    /// Name and id of an existing image. They replace the inputs of the step [`IMAGE`].
    pub image: Option<String>,
}

#[derive(Debug)]
pub enum Outcome {
    Passed(Duration),
    PassedBefore,
    Failed(anyhow::Error),
    /// The step did not run, because the named step before it has not passed.
    Blocked(&'static str),
}

impl fmt::Display for Outcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Outcome::Passed(time) => write!(f, "passed in {} s", time.as_secs()),
            Outcome::PassedBefore => f.write_str("passed before"),
            Outcome::Failed(error) => write!(f, "FAILED: {error:#}"),
            Outcome::Blocked(name) => write!(f, "needs {name}"),
        }
    }
}

impl Progress {
    /// Runs those of the `wanted` steps and their dependencies that have not passed. With `again`, the wanted steps run
    /// in any case. A failure stops only the steps that depend on it.
    pub fn run(
        &self,
        wanted: &[&Step],
        again: bool,
        mut work: impl FnMut(&Step) -> Result<()>,
    ) -> Result<Vec<(&'static Step, Outcome)>> {
        let mut outcomes = Vec::new();
        let mut not_passed = Vec::new();
        for step in self.with_dependencies(wanted) {
            let is_forced = again && wanted.iter().any(|named| named.name == step.name);
            let outcome = match step.after.iter().find(|name| not_passed.contains(*name)) {
                Some(name) => Outcome::Blocked(name),
                None if !is_forced && self.is_recorded(step)? => Outcome::PassedBefore,
                None => self.run_step(step, &mut work).map_or_else(Outcome::Failed, Outcome::Passed),
            };
            if matches!(outcome, Outcome::Failed(_) | Outcome::Blocked(_)) {
                not_passed.push(step.name);
            }
            outcomes.push((step, outcome));
        }
        Ok(outcomes)
    }

    /// True if neither the step nor one of its dependencies has to run.
    pub fn has_passed(&self, step: &Step) -> Result<bool> {
        self.with_dependencies(&[step]).into_iter().try_fold(true, |passed, step| Ok(passed && self.is_recorded(step)?))
    }

    /// Relies on the table's order, in which a step follows its dependencies.
    fn with_dependencies(&self, wanted: &[&Step]) -> Vec<&'static Step> {
        let mut names: Vec<&str> = wanted.iter().map(|step| step.name).collect();
        for step in self.steps.iter().rev() {
            if names.contains(&step.name) {
                names.extend(step.after);
            }
        }
        self.steps.iter().filter(|step| names.contains(&step.name)).collect()
    }

    fn run_step(&self, step: &Step, work: impl FnOnce(&Step) -> Result<()>) -> Result<Duration> {
        let (folder, record) = (self.folder.join(step.name), self.record(step.name));
        let inputs = self.hash_inputs(step)?;
        fs::create_dir_all(&folder)?;
        fs::write(&record, "")?;
        fs::remove_dir_all(&folder).and_then(|()| fs::create_dir(&folder)).context("cannot empty the step's folder")?;
        let began = Instant::now();
        work(step)?;
        fs::write(record, inputs + &listing(&folder)?)?;
        Ok(began.elapsed())
    }

    fn is_recorded(&self, step: &Step) -> Result<bool> {
        match (fs::read_to_string(self.record(step.name)), listing(&self.folder.join(step.name))) {
            (Ok(record), Ok(files)) => Ok(record == self.hash_inputs(step)? + &files),
            _ => Ok(false),
        }
    }

    fn record(&self, name: &str) -> PathBuf {
        self.folder.join(format!("{name}.passed"))
    }

    fn hash_inputs(&self, step: &Step) -> Result<String> {
        let mut hasher = DefaultHasher::new();
        match step.work {
            Work::Script(script, _) => fs::read(self.root.join(script)).context(script)?.hash(&mut hasher),
            Work::Suites(tests) => tests.hash(&mut hasher),
        }
        match &self.image {
            Some(image) if step.name == IMAGE => image.hash(&mut hasher),
            _ => self.hash_files(step.inputs, &mut hasher)?,
        }
        for name in step.after {
            fs::read(self.record(name)).ok().hash(&mut hasher);
        }
        Ok(format!("{:016x}\n", hasher.finish()))
    }

    /// Hashes the names and contents of the matching files that git does not ignore, committed or not.
    fn hash_files(&self, patterns: &[&str], hasher: &mut DefaultHasher) -> Result<()> {
        if patterns.is_empty() {
            return Ok(());
        }
        let git = |arguments: &[&str], paths: &[&str]| {
            printed(Command::new("git").args(arguments).arg("--").args(paths).current_dir(&self.root))
        };
        let listed = git(&["ls-files", "-z", "--cached", "--others", "--exclude-standard"], patterns)?;
        let mut files: Vec<&str> = listed.split('\0').filter(|file| self.root.join(file).is_file()).collect();
        files.sort_unstable();
        for files in files.chunks(PATHS_AT_ONCE) {
            (files, git(&["hash-object"], files)?).hash(hasher);
        }
        Ok(())
    }
}

/// Lists the name, size and modification time of each file below `folder`.
fn listing(folder: &Path) -> Result<String> {
    let mut lines = Vec::new();
    for entry in fs::read_dir(folder)? {
        let entry = entry?;
        let (name, file) = (entry.file_name(), entry.metadata()?);
        lines.push(match file.is_dir() {
            true => listing(&entry.path())?,
            false => format!("{} {} {}.{}\n", name.display(), file.len(), file.mtime(), file.mtime_nsec()),
        });
    }
    lines.sort();
    Ok(lines.concat())
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use anyhow::ensure;

    use super::*;

    const fn step(name: &'static str, after: &'static [&'static str], inputs: &'static [&'static str]) -> Step {
        Step { name, summary: "", after, inputs, work: Work::Script("script", &[]), is_optional: false }
    }

    const STEPS: &[Step] = &[
        step(IMAGE, &[], &["code"]),
        step("pack", &[IMAGE], &[]),
        step("chart", &[], &["chart"]),
        step("try", &["pack"], &["docs"]),
    ];

    struct Fixture {
        progress: Progress,
        failing: &'static str,
        /// Gives each output another size, because two runs may fall into one tick of the file system's clock.
        runs: Cell<usize>,
    }

    impl Fixture {
        fn new(test: &str) -> Fixture {
            let root = std::env::temp_dir().join(format!("conclave-release-{test}-{}", std::process::id()));
            let progress = Progress { steps: STEPS, folder: root.join("output"), root, image: None };
            printed(Command::new("git").args(["init", "--quiet"]).arg(&progress.root)).unwrap();
            let fixture = Fixture { progress, failing: "", runs: Cell::new(0) };
            ["script", "code", "chart", "docs"].into_iter().for_each(|file| fixture.write(file, "first"));
            fixture
        }

        fn write(&self, file: &str, text: &str) {
            fs::write(self.progress.root.join(file), text).unwrap();
        }

        /// Takes the names of steps and `--again`, and returns the names of the steps that ran.
        fn run(&self, line: &str) -> String {
            let wanted: Vec<_> = line.split(' ').filter_map(|name| Step::named(STEPS, name).ok()).collect();
            let mut ran = Vec::new();
            let work = |step: &Step| {
                ran.push(step.name);
                self.runs.set(self.runs.get() + 1);
                self.write(&format!("output/{}/file", step.name), &"x".repeat(self.runs.get()));
                ensure!(step.name != self.failing, "it fails");
                Ok(())
            };
            self.progress.run(&wanted, line.contains("--again"), work).unwrap();
            ran.join(" ")
        }
    }

    impl Drop for Fixture {
        fn drop(&mut self) {
            fs::remove_dir_all(&self.progress.root).unwrap();
        }
    }

    #[test]
    fn step_runs_after_its_dependencies_and_only_once() {
        let release = Fixture::new("once");
        assert_eq!(release.run("pack"), "image pack");
        assert_eq!(release.run("try chart"), "chart try");
        assert_eq!(release.run("try chart"), "");
    }

    #[test]
    fn changed_content_repeats_only_the_steps_that_depend_on_it() {
        let release = Fixture::new("inputs");
        release.run("try chart");
        release.write("code", "first");
        release.write("docs", "second");
        printed(Command::new("git").args(["add", "code"]).current_dir(&release.progress.root)).unwrap();
        assert_eq!(release.run("try chart"), "try");
        release.write("code", "second");
        assert!(!release.progress.has_passed(&STEPS[3]).unwrap() && release.progress.has_passed(&STEPS[2]).unwrap());
        assert_eq!(release.run("try chart"), "image pack try");
        release.write("script", "second");
        assert_eq!(release.run("chart"), "chart");
    }

    #[test]
    fn again_repeats_the_named_step_and_outdates_the_later_ones() {
        let release = Fixture::new("again");
        release.run("try");
        assert_eq!(release.run("pack --again"), "pack");
        assert_eq!(release.run("try"), "try");
    }

    #[test]
    fn deleted_output_is_made_again() {
        let release = Fixture::new("output");
        release.run("try");
        fs::remove_file(release.progress.folder.join("pack/file")).unwrap();
        assert_eq!(release.run("try"), "pack try");
    }

    #[test]
    fn failure_stops_only_dependent_steps_and_cancels_an_earlier_pass() {
        let mut release = Fixture::new("failure");
        release.run("pack");
        release.failing = "pack";
        assert_eq!(release.run("pack chart try --again"), "pack chart");
        release.failing = "";
        assert_eq!(release.run("try chart"), "pack try");
    }

    #[test]
    fn existing_image_replaces_the_sources_as_input() {
        let mut release = Fixture::new("image");
        release.progress.image = Some("first".to_owned());
        release.run("pack");
        release.write("code", "second");
        assert_eq!(release.run("pack"), "");
        release.progress.image = None;
        assert_eq!(release.run("pack"), "image pack");
    }
}
