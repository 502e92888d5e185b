//! Fault injection, compiled in only with the `inject` feature.

use std::path::PathBuf;
use std::process::abort;
use std::sync::LazyLock;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use rustix::process::{Signal, getpid, kill_process};

use crate::{Bug, PLANTED_BUG, Point};

const CRASH_POINT: &str = "CONCLAVE_CRASH_POINT";
const SLOW_POINT: &str = "CONCLAVE_SLOW_POINT";

/// Time to sleep after sending SIGSTOP to this process. The signal takes effect slightly later, and the thread must not
/// continue past the crash point in the meantime.
const STOPS_WITHIN: Duration = Duration::from_millis(200);

/// The point in the code at which `CONCLAVE_CRASH_POINT` asks the process to crash. Also counts how many more times the
/// process must reach that point before it crashes.
struct Wanted {
    point: Option<Point>,
    left: AtomicU64,
}

static WANTED: LazyLock<Wanted> = LazyLock::new(|| {
    let text = std::env::var(CRASH_POINT).unwrap_or_default();
    let (name, count) = text.split_once(':').unwrap_or((&text, "1"));
    let point = Point::ALL.into_iter().find(|point| point.name() == name);
    match (name, point, count.parse()) {
        ("", _, _) => Wanted { point: None, left: AtomicU64::new(0) },
        (_, Some(point), Ok(left)) => Wanted { point: Some(point), left: AtomicU64::new(left) },
        _ => refuse(CRASH_POINT, &text),
    }
});

/// An injected delay: a thread that reaches `point` sleeps for `time`, as long as the file `switch` exists.
struct Slow {
    point: Point,
    time: Duration,
    switch: PathBuf,
}

static SLOW: LazyLock<Option<Slow>> = LazyLock::new(|| {
    let text = std::env::var(SLOW_POINT).unwrap_or_default();
    if text.is_empty() {
        return None;
    }
    let slow = text.split_once(':').and_then(|(name, rest)| {
        let point = Point::ALL.into_iter().find(|point| point.name() == name)?;
        let (time_ms, switch) = rest.split_once(':')?;
        Some(Slow { point, time: Duration::from_millis(time_ms.parse().ok()?), switch: switch.into() })
    });
    Some(slow.unwrap_or_else(|| refuse(SLOW_POINT, &text)))
});

static PLANTED: LazyLock<Option<Bug>> = LazyLock::new(|| {
    let name = std::env::var(PLANTED_BUG).unwrap_or_default();
    let mut bugs = Bug::OF_REPLICATION.into_iter().chain(Bug::OF_REASSIGNMENT).chain(Bug::OF_REPAIR);
    let bug = bugs.find(|bug| bug.name() == name);
    if bug.is_none() && !name.is_empty() {
        refuse(PLANTED_BUG, &name);
    }
    bug
});

/// Reports that the code has reached the fault injection point `point`. If an environment variable selects that point,
/// pauses the process with SIGSTOP or delays the thread.
pub fn reached(point: Point) {
    if let Some(slow) = SLOW.as_ref().filter(|slow| slow.point == point && slow.switch.exists()) {
        wait(slow.time);
    }
    if WANTED.point != Some(point) {
        return;
    }
    let before = WANTED.left.try_update(Ordering::SeqCst, Ordering::SeqCst, |left| left.checked_sub(1));
    if before == Ok(1) {
        if kill_process(getpid(), Signal::STOP).is_err() {
            abort();
        }
        wait(STOPS_WITHIN);
    }
}

#[expect(clippy::disallowed_methods, reason = "a slow disk has its thread wait, too")]
fn wait(time: Duration) {
    std::thread::sleep(time);
}

/// True if an environment variable enables this deliberate bug.
pub fn planted(bug: Bug) -> bool {
    *PLANTED == Some(bug)
}

/// Describes the injected faults for the startup log. Returns `None` if there is no crash point or bug.
pub fn announce() -> Option<String> {
    let point = WANTED.point.map(Point::name).unwrap_or("none");
    let bug = (*PLANTED).map(Bug::name).unwrap_or("none");
    let injects = WANTED.point.is_some() || PLANTED.is_some();
    injects.then(|| format!("this build injects faults: crash point {point}, planted bug {bug}"))
}

#[expect(clippy::print_stderr, reason = "whoever mistyped the name is at a terminal, and there is no log yet")]
fn refuse(variable: &str, value: &str) -> ! {
    eprintln!("{variable}={value:?} names nothing that this build can inject");
    abort()
}
