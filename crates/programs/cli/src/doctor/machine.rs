//! Checks the machine's CPU instructions, memory and open-file limit.

use std::fs;

use rustix::process::{Resource, getrlimit};

use super::finding::Finding;
use crate::memory::{container_limit_bytes, meminfo_bytes};

const MIB: u64 = 1 << 20;

/// Memory size below which `conclave doctor` reports a problem. RocksDB takes up to 300 MiB, and replicas, documents
/// and streams need the rest of this minimum.
const MIN_MEMORY_BYTES: u64 = 512 * MIB;
/// Memory size below which `conclave doctor` reports a warning. The default settings assume a 1 GiB machine. This
/// threshold is lower than 1 GiB, because the operating system takes part of the memory.
const GOOD_MEMORY_BYTES: u64 = 900 * MIB;

/// Open-file limit below which a problem is reported. A few hundred SST files on a host, or a few hundred clients on a
/// gateway, would exhaust a lower limit.
const MIN_OPEN_FILES: u64 = 1_024;
/// Recommended open-file limit. It is enough for tens of thousands of clients, and for a store of at least 200 GiB.
const GOOD_OPEN_FILES: u64 = 65_536;

/// Memory available to a process, as reported by the system or its container.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Memory {
    total_bytes: u64,
    available_bytes: u64,
}

/// Checks that the CPU supports the instructions that RocksDB is compiled to use.
pub fn processor() -> Finding {
    check_cpu_instruction_support(&missing_instructions())
}

/// Checks the memory size; returns `None` if the system does not report it.
pub fn memory() -> Option<Finding> {
    let system = fs::read_to_string("/proc/meminfo").ok()?;
    Some(check_memory(parse_memory_sizes(&system, container_limit_bytes())?))
}

pub fn check_own_open_file_limit() -> Finding {
    check_open_files(getrlimit(Resource::Nofile).current)
}

#[cfg(target_arch = "x86_64")]
fn missing_instructions() -> Vec<&'static str> {
    let known = [("SSE4.2", is_x86_feature_detected!("sse4.2")), ("PCLMULQDQ", is_x86_feature_detected!("pclmulqdq"))];
    known.into_iter().filter(|(_, is_here)| !is_here).map(|(name, _)| name).collect()
}

#[cfg(not(target_arch = "x86_64"))]
fn missing_instructions() -> Vec<&'static str> {
    Vec::new()
}

fn check_cpu_instruction_support(missing: &[&str]) -> Finding {
    if missing.is_empty() {
        return Finding::ok("processor", "has all instructions that the store needs");
    }
    let found = format!("lacks {}, which the store's checksums need", missing.join(" and "));
    Finding::problem("processor", found, "use another machine, or let the virtual machine see its processor")
}

/// Parses the text of `/proc/meminfo` (`system`), and applies the container's limit.
fn parse_memory_sizes(system: &str, container: Option<u64>) -> Option<Memory> {
    let limit = container.unwrap_or(u64::MAX);
    let (total, available) = (meminfo_bytes(system, "MemTotal:")?, meminfo_bytes(system, "MemAvailable:")?);
    Some(Memory { total_bytes: total.min(limit), available_bytes: available.min(limit) })
}

fn check_memory(memory: Memory) -> Finding {
    let [total, available] = [memory.total_bytes, memory.available_bytes].map(|bytes| bytes / MIB);
    let found = format!("{total} MiB, {available} MiB of them available");
    let larger = "give a host 1 GiB or more";
    match memory.total_bytes {
        ..MIN_MEMORY_BYTES => Finding::problem("memory", found, larger),
        MIN_MEMORY_BYTES..GOOD_MEMORY_BYTES => Finding::warning("memory", found, larger),
        _ if memory.available_bytes < MIN_MEMORY_BYTES => {
            Finding::warning("memory", found, "end what else runs here, or give the host a machine of its own")
        }
        _ => Finding::ok("memory", found),
    }
}

/// Checks the open-file limit; `None` means unlimited.
fn check_open_files(limit: Option<u64>) -> Finding {
    let Some(limit) = limit else { return Finding::ok("open files", "as many as the process likes") };
    let found = format!("{limit} at most; each client and each table of the store takes one");
    let remedy = format!("allow {GOOD_OPEN_FILES} (`ulimit -n`, or LimitNOFILE of the service)");
    match limit {
        ..MIN_OPEN_FILES => Finding::problem("open files", found, remedy),
        MIN_OPEN_FILES..GOOD_OPEN_FILES => Finding::warning("open files", found, remedy),
        _ => Finding::ok("open files", format!("{limit} at most")),
    }
}

#[cfg(test)]
mod tests {
    use super::super::finding::Verdict;
    use super::*;

    #[test]
    fn missing_cpu_instructions_are_reported_by_name() {
        assert_eq!(check_cpu_instruction_support(&[]).verdict, Verdict::Ok);
        let found = check_cpu_instruction_support(&["SSE4.2", "PCLMULQDQ"]);
        assert_eq!(found.verdict, Verdict::Problem);
        assert!(found.found.contains("SSE4.2 and PCLMULQDQ"), "{found:?}");
    }

    #[test]
    fn container_limit_caps_the_reported_memory() {
        let system = "MemTotal:        8123456 kB\nMemFree:          123456 kB\nMemAvailable:    4000000 kB\n";
        let whole = Memory { total_bytes: 8_123_456 << 10, available_bytes: 4_000_000 << 10 };
        assert_eq!(parse_memory_sizes(system, None), Some(whole));
        let small = Memory { total_bytes: 256 * MIB, available_bytes: 256 * MIB };
        assert_eq!(parse_memory_sizes(system, Some(256 * MIB)), Some(small));
        assert_eq!(parse_memory_sizes("MemTotal: a lot", None), None);
        assert_eq!(check_memory(small).verdict, Verdict::Problem);
        assert_eq!(check_memory(whole).verdict, Verdict::Ok);
    }

    #[test]
    fn low_total_or_available_memory_gives_a_warning() {
        let verdict_for = |total, available| {
            check_memory(Memory { total_bytes: total * MIB, available_bytes: available * MIB }).verdict
        };
        assert_eq!(verdict_for(768, 700), Verdict::Warning);
        assert_eq!(verdict_for(4_096, 100), Verdict::Warning);
        assert_eq!(verdict_for(1_024, 900), Verdict::Ok);
    }

    #[test]
    fn low_open_file_limit_is_reported_with_the_recommended_value() {
        let verdicts = [Some(256), Some(1_024), Some(65_536), None].map(|limit| check_open_files(limit).verdict);
        assert_eq!(verdicts, [Verdict::Problem, Verdict::Warning, Verdict::Ok, Verdict::Ok]);
        assert!(check_open_files(Some(1_024)).remedy.is_some_and(|remedy| remedy.contains("65536")));
    }
}
