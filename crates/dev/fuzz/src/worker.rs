//! Runs the inputs of one target in a separate process, because any input may crash the process.
//!
//! The worker writes each input to a file before running it, so that the supervisor knows which input caused a crash.
//! The worker runs with a memory limit that is high enough for every legitimate input. Its stack is a quarter of the
//! size of a server thread's stack. An input that causes a huge allocation or deep recursion exceeds these limits and
//! crashes the process.

use std::fmt;
use std::fs::File;
use std::io::Write;
use std::num::ParseIntError;
use std::os::unix::fs::FileExt;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::PathBuf;
use std::process::ExitCode;
use std::str::FromStr;
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use rustix::process::{Resource, Rlimit, setrlimit};

use crate::corpus;
use crate::input::Input;
use crate::mutate::mutate;
use crate::random::Random;
use crate::target::{self, Outcome, Target};

/// Memory limit of a worker process. yrs is known to allocate 264 MB for a certain six-byte state vector. The limit is
/// low enough that a worker exceeds it with such an allocation.
const MAX_ADDRESS_SPACE_BYTES: u64 = 256 << 20;
const STACK_BYTES: usize = 512 << 10;
/// Interval between progress reports.
const REPORT_EVERY: Duration = Duration::from_millis(500);
/// Number of inputs that a worker keeps for further mutation after they passed all checks. The target's starting inputs
/// are kept in addition.
const POOL: usize = 512;

/// The target, seed and length of a worker's run.
#[derive(Debug, Clone)]
pub struct Job {
    pub target: String,
    pub seed: u64,
    pub length: Length,
    /// File to which each input is written before it runs.
    pub current: PathBuf,
}

/// Length of a run, as a number of inputs or a duration.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Length {
    /// A fixed number of inputs, which makes the run the same on any machine.
    Inputs(u64),
    Time(Duration),
}

impl Length {
    /// Returns the run's remaining length, after `inputs` inputs have run and have taken the time `took`. The length is
    /// either a number of inputs or a duration, like `self`.
    pub fn after(self, inputs: u64, took: Duration) -> Self {
        match self {
            Self::Inputs(all) => Self::Inputs(all.saturating_sub(inputs)),
            Self::Time(all) => Self::Time(all.saturating_sub(took)),
        }
    }

    pub fn is_over(self) -> bool {
        matches!(self, Self::Inputs(0) | Self::Time(Duration::ZERO))
    }
}

impl fmt::Display for Length {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Inputs(inputs) => write!(f, "{inputs}"),
            Self::Time(time) => write!(f, "{}ms", time.as_millis()),
        }
    }
}

impl FromStr for Length {
    type Err = ParseIntError;

    fn from_str(text: &str) -> Result<Self, ParseIntError> {
        match text.strip_suffix("ms") {
            Some(time) => Ok(Self::Time(Duration::from_millis(time.parse()?))),
            None => Ok(Self::Inputs(text.parse()?)),
        }
    }
}

/// A worker's progress, which it reports as one line of output.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Progress {
    pub inputs: u64,
    pub passed: u64,
    pub unread: u64,
    pub slowest: Duration,
}

/// Last output line of a worker: `DONE` if it ran all inputs, `BROKEN` if an input violated an invariant.
pub const DONE: &str = "done";
pub const BROKEN: &str = "broken ";

impl Progress {
    fn line(&self) -> String {
        let Self { inputs, passed, unread, slowest } = self;
        format!("progress {inputs} {passed} {unread} {}", slowest.as_micros())
    }

    pub fn from_line(line: &str) -> Option<Self> {
        let numbers = line.strip_prefix("progress ")?.split(' ').map(str::parse).collect::<Result<Vec<u64>, _>>();
        let [inputs, passed, unread, slowest] = numbers.ok()?[..] else { return None };
        Some(Self { inputs, passed, unread, slowest: Duration::from_micros(slowest) })
    }
}

/// Sets the resource limits and runs the job.
pub fn work(job: Job) -> Result<ExitCode> {
    let limit = Some(MAX_ADDRESS_SPACE_BYTES);
    setrlimit(Resource::As, Rlimit { current: limit, maximum: limit }).context("cannot bound the memory")?;
    setrlimit(Resource::Core, Rlimit { current: Some(0), maximum: Some(0) }).context("cannot do without dumps")?;
    on_a_small_stack(move || Worker::new(&job)?.run(&job))
}

/// Runs one input in the current process, without the memory limit.
pub fn replay(name: &str, input: &Input) -> Result<Outcome> {
    let (name, input) = (name.to_owned(), input.clone());
    on_a_small_stack(move || Ok(target(&name)?.run(&input)))
}

#[expect(clippy::disallowed_methods, reason = "a program of its own, whose threads nobody else gives")]
fn on_a_small_stack<T: Send + 'static>(work: impl FnOnce() -> Result<T> + Send + 'static) -> Result<T> {
    let thread = std::thread::Builder::new().name("inputs".to_owned()).stack_size(STACK_BYTES).spawn(work)?;
    thread.join().unwrap_or_else(|_| anyhow::bail!("it panicked"))
}

fn target(name: &str) -> Result<Box<dyn Target>> {
    target::of(name).with_context(|| format!("there is no target `{name}`; there are {}", target::NAMES.join(", ")))
}

struct Worker {
    target: Box<dyn Target>,
    random: Random,
    seeds: Vec<Input>,
    pool: Vec<Input>,
    current: File,
    written: Vec<u8>,
    progress: Progress,
}

impl Worker {
    fn new(job: &Job) -> Result<Self> {
        let target = target(&job.target)?;
        let mut seeds = corpus::regressions(&job.target);
        seeds.extend(target.seeds());
        let current = File::options().write(true).create(true).truncate(true).open(&job.current);
        let current = current.with_context(|| job.current.display().to_string())?;
        let random = Random::new(job.seed);
        let (pool, written, progress) = (Vec::new(), Vec::new(), Progress::default());
        Ok(Self { target, random, seeds, pool, current, written, progress })
    }

    fn run(mut self, job: &Job) -> Result<ExitCode> {
        install_recording_panic_hook();
        let began = Instant::now();
        let mut told = began;
        for number in 0.. {
            let before = Instant::now();
            if number >= self.seeds.len() && job.length.after(number as u64, before - began).is_over() {
                break;
            }
            if before - told >= REPORT_EVERY {
                told = before;
                say(&self.progress.line())?;
            }
            let input = self.next(number);
            input.encode(&mut self.written);
            self.current.write_all_at(&self.written, 0).context("cannot write the input")?;
            let Ok(outcome) = catch_unwind(AssertUnwindSafe(|| self.target.run(&input))) else {
                say(&self.progress.line())?;
                say(&format!("{BROKEN}{}", last_panic_message()))?;
                return Ok(ExitCode::FAILURE);
            };
            self.count(outcome, before.elapsed());
            if outcome == Outcome::Passed && number >= self.seeds.len() {
                self.remember(input);
            }
        }
        say(&self.progress.line())?;
        say(DONE)?;
        Ok(ExitCode::SUCCESS)
    }

    /// Returns the next input: first each of the target's starting inputs unchanged, then generated or mutated inputs.
    fn next(&mut self, number: usize) -> Input {
        match self.seeds.get(number) {
            Some(seed) => seed.clone(),
            None if self.seeds.is_empty() || self.random.true_once_in_n_times(4) => self.target.make(&mut self.random),
            None => mutate(&self.any(), &self.any(), &mut self.random),
        }
    }

    fn any(&mut self) -> Input {
        let pool = if self.pool.is_empty() || self.random.true_once_in_n_times(2) { &self.seeds } else { &self.pool };
        self.random.one_of(pool).clone()
    }

    fn remember(&mut self, input: Input) {
        if self.pool.len() < POOL {
            self.pool.push(input);
        } else {
            let at = self.random.below(POOL);
            self.pool[at] = input;
        }
    }

    fn count(&mut self, outcome: Outcome, took: Duration) {
        self.progress.inputs += 1;
        self.progress.passed += u64::from(outcome == Outcome::Passed);
        self.progress.unread += u64::from(outcome == Outcome::Unread);
        self.progress.slowest = self.progress.slowest.max(took);
    }
}

fn say(line: &str) -> Result<()> {
    let mut output = std::io::stdout().lock();
    writeln!(output, "{line}").and_then(|()| output.flush()).context("nobody listens")
}

/// Message of the last panic. It is stored instead of printed, because some panics in yrs are expected and caught. Only
/// the message of an uncaught panic is reported.
static LAST_PANIC: Mutex<String> = Mutex::new(String::new());

fn install_recording_panic_hook() {
    std::panic::set_hook(Box::new(|panic| {
        *LAST_PANIC.lock().unwrap_or_else(PoisonError::into_inner) = panic.to_string().replace('\n', " ");
    }));
}

fn last_panic_message() -> String {
    LAST_PANIC.lock().unwrap_or_else(PoisonError::into_inner).clone()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn run_length_round_trips_as_text_and_shrinks_as_inputs_or_time_are_used_up() {
        for length in [Length::Inputs(7), Length::Time(Duration::from_millis(1_500))] {
            assert_eq!(length.to_string().parse(), Ok(length));
        }
        assert!("7s".parse::<Length>().is_err());
        assert!(Length::Inputs(7).after(7, Duration::ZERO).is_over());
        assert!(!Length::Time(Duration::from_secs(2)).after(7, Duration::from_secs(1)).is_over());
    }
}
