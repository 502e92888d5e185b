//! Reads the standard Prometheus process metrics from `/proc`. Linux only; on other systems they are omitted.

use std::fs;

use rustix::param::{clock_ticks_per_second, page_size};
use rustix::process::{Resource, getrlimit};

use crate::figures::{Figure, Figures};
use crate::metrics;

/// Adds this process's resource metrics, such as CPU time, memory and open files, to `figures`.
pub fn read(figures: &mut Figures) {
    // Skip any value that cannot be read, so that the other metrics are still reported.
    if let Some(stat) = fs::read_to_string("/proc/self/stat").ok().as_deref().and_then(Stat::parse) {
        let ticks = clock_ticks_per_second() as f64;
        figures.put(&metrics::PROCESS_CPU, &[], Figure::Real(stat.cpu_ticks as f64 / ticks));
        figures.set(&metrics::PROCESS_MEMORY, stat.resident_pages * page_size() as u64);
        figures.set(&metrics::PROCESS_THREADS, stat.threads);
        if let Some(boot) = fs::read_to_string("/proc/stat").ok().as_deref().and_then(parse_boot_time) {
            let start = boot as f64 + stat.start_ticks as f64 / ticks;
            figures.put(&metrics::PROCESS_START, &[], Figure::Real(start));
        }
    }
    if let Ok(open) = fs::read_dir("/proc/self/fd") {
        // Subtract the file descriptor that `read_dir` itself has open.
        figures.set(&metrics::PROCESS_FILES, open.count().saturating_sub(1) as u64);
    }
    if let Some(most) = getrlimit(Resource::Nofile).current {
        figures.set(&metrics::PROCESS_MAX_FILES, most);
    }
}

/// The fields of `/proc/self/stat` that are exposed as metrics.
#[derive(Debug, PartialEq, Eq)]
struct Stat {
    cpu_ticks: u64,
    threads: u64,
    /// Start time of the process, in clock ticks since boot.
    start_ticks: u64,
    resident_pages: u64,
}

impl Stat {
    fn parse(text: &str) -> Option<Stat> {
        // Split at the last `)`. The second field is the program's name in parentheses, and that name may itself
        // contain spaces and parentheses.
        let (_, rest) = text.rsplit_once(')')?;
        let fields: Vec<&str> = rest.split_whitespace().collect();
        // `number` is the field's number in the proc(5) man page, which counts from 1. `rest` begins with field 3.
        let field = |number: usize| fields.get(number - 3)?.parse::<u64>().ok();
        Some(Stat {
            cpu_ticks: field(14)? + field(15)?,
            threads: field(20)?,
            start_ticks: field(22)?,
            resident_pages: field(24)?,
        })
    }
}

/// Parses the system's boot time, in Unix seconds.
fn parse_boot_time(text: &str) -> Option<u64> {
    text.lines().find_map(|line| line.strip_prefix("btime "))?.trim().parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::metric::Metric;

    #[test]
    fn proc_stat_is_parsed_when_the_process_name_has_parentheses_and_spaces() {
        let text =
            "7 (a) b (c) S 1 7 7 0 -1 4194304 100 0 0 0 30 12 0 0 20 0 9 0 5000 1000000 250 18446744073709551615";
        let expected = Stat { cpu_ticks: 42, threads: 9, start_ticks: 5_000, resident_pages: 250 };
        assert_eq!(Stat::parse(text), Some(expected));
        assert_eq!(Stat::parse("7 (a) S 1"), None);
    }

    #[test]
    fn all_registered_process_metrics_are_reported() {
        let figures = Figures::of(&read);
        let value = |metric: &Metric| {
            let family = figures.families().find(|family| family.metric.name == metric.name);
            match family.unwrap_or_else(|| panic!("no {}", metric.name)).figures[&Vec::new()] {
                Figure::Whole(value) => value as f64,
                Figure::Real(value) => value,
                Figure::HistogramData(_) => panic!("{} is a histogram", metric.name),
            }
        };
        assert!(metrics::PROCESS.metrics.iter().all(|metric| value(metric) >= 0.0));
        assert!(value(&metrics::PROCESS_MEMORY) > 1e5);
        assert!(value(&metrics::PROCESS_FILES) >= 3.0 && value(&metrics::PROCESS_MAX_FILES) > 3.0);
        let now = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH).unwrap().as_secs_f64();
        let age = now - value(&metrics::PROCESS_START);
        assert!((-2.0..3_600.0).contains(&age), "{age}");
    }
}
