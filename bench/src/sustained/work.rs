//! Defines the sustained workloads: item sizes, batch sizes and durations.

use std::fmt;
use std::time::Duration;

use anyhow::{Context, Result, bail};

/// Number of rooms, each with one sending client.
pub const ROOMS: usize = 8;

/// Number of items in one send call, and the size of each item.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Batch {
    pub items: usize,
    pub item_bytes: usize,
}

const KIB: usize = 1 << 10;

/// Batch sizes of the workloads that have consumers.
pub const BATCHES: [Batch; 6] = [
    Batch { items: 1, item_bytes: 128 },
    Batch { items: 64, item_bytes: 128 },
    Batch { items: 1, item_bytes: KIB },
    TYPICAL,
    Batch { items: 1, item_bytes: 64 * KIB },
    Batch { items: 8, item_bytes: 64 * KIB },
];
/// Batch size of two workloads: the one that builds up a queue backlog, and the one that runs for one hour when
/// `--long` is given.
const TYPICAL: Batch = Batch { items: 64, item_bytes: KIB };

/// A sustained workload.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Work {
    /// Consumers receive and acknowledge the items while they are being sent.
    Consumed(Batch),
    /// Items are sent without consumers until the backlog reaches [`BACKLOG_BYTES`].
    Backlog,
}

/// Total payload queued on each host at the end of [`Work::Backlog`].
pub const BACKLOG_BYTES: u64 = 5 << 30;

const LENGTH: Duration = Duration::from_secs(3 * 60);
const LONG: Duration = Duration::from_secs(10 * 60);
const HOUR: Duration = Duration::from_secs(60 * 60);
/// Time limit for building up the backlog.
const BACKLOG_WITHIN: Duration = Duration::from_secs(15 * 60);

/// Arguments of the command line.
#[derive(Debug, PartialEq, Eq)]
pub struct Options {
    /// The single workload to run; `None` runs all.
    pub only: Option<Work>,
    pub is_long: bool,
}

impl Batch {
    pub fn bytes(self) -> u64 {
        (self.items * self.item_bytes) as u64
    }
}

impl fmt::Display for Batch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.item_bytes {
            bytes if bytes % KIB == 0 => write!(f, "{}KiBx{}", bytes / KIB, self.items),
            bytes => write!(f, "{bytes}Bx{}", self.items),
        }
    }
}

impl Work {
    pub fn all() -> impl Iterator<Item = Work> {
        BATCHES.into_iter().map(Work::Consumed).chain([Work::Backlog])
    }

    pub fn batch(self) -> Batch {
        match self {
            Work::Consumed(batch) => batch,
            Work::Backlog => TYPICAL,
        }
    }

    /// Returns the duration of the workload. `set` is the duration from `CONCLAVE_BENCH_SECONDS`, which overrides the
    /// default.
    pub fn length(self, is_long: bool, set: Option<Duration>) -> Duration {
        let usual = match self {
            Work::Backlog => BACKLOG_WITHIN,
            Work::Consumed(TYPICAL) if is_long => HOUR,
            Work::Consumed(_) if is_long => LONG,
            Work::Consumed(_) => LENGTH,
        };
        set.unwrap_or(usual)
    }
}

impl fmt::Display for Work {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Work::Consumed(batch) => batch.fmt(f),
            Work::Backlog => f.write_str("backlog"),
        }
    }
}

impl Options {
    pub fn parse(arguments: &[String]) -> Result<Options> {
        let mut options = Options { only: None, is_long: false };
        for argument in arguments {
            match argument.as_str() {
                "--long" => options.is_long = true,
                name if options.only.is_none() => {
                    let found = Work::all().find(|work| work.to_string() == name);
                    let names = || Work::all().map(|work| work.to_string()).collect::<Vec<_>>().join(", ");
                    options.only = Some(found.with_context(|| format!("there is no `{name}`; there are {}", names()))?);
                }
                more => bail!("one work can be named, not also `{more}`"),
            }
        }
        Ok(options)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(line: &str) -> Result<Options> {
        Options::parse(&line.split_whitespace().map(str::to_owned).collect::<Vec<_>>())
    }

    #[test]
    fn parse_accepts_the_display_name_of_each_workload() {
        for work in Work::all() {
            assert_eq!(parse(&work.to_string()).unwrap(), Options { only: Some(work), is_long: false });
        }
        let large = Work::Consumed(Batch { items: 8, item_bytes: 65_536 });
        assert_eq!(parse("--long 64KiBx8").unwrap(), Options { only: Some(large), is_long: true });
    }

    #[test]
    fn parse_rejects_an_unknown_workload_and_more_than_one_workload() {
        assert!(parse("64KiB").unwrap_err().to_string().contains("128Bx1, 128Bx64"));
        assert!(parse("backlog 128Bx1").is_err());
    }

    #[test]
    fn long_flag_lengthens_workloads_unless_a_duration_is_set_explicitly() {
        let lengths = |is_long, set| Work::all().map(|work| work.length(is_long, set).as_secs()).collect::<Vec<_>>();
        assert_eq!(lengths(false, None), [180, 180, 180, 180, 180, 180, 900]);
        assert_eq!(lengths(true, None), [600, 600, 600, 3_600, 600, 600, 900]);
        assert_eq!(lengths(true, Some(Duration::from_secs(6))), [6; 7]);
    }
}
