//! Finds how much memory this process may use, and derives the default budgets of its roles from that.

use std::fs;
use std::path::Path;

/// Memory that is assumed if the system reports none. The Helm chart gives a node this much.
const ASSUMED_BYTES: u64 = 1 << 30;
/// A budget is the role's memory divided by this number. The rest is for the program, for the allocator's slack, for
/// copies that exist only briefly, and on a host for the store.
const BUDGET_DIVISOR: u64 = 4;
/// Smallest default budget. One participant's share of it holds several of the largest requests.
const MIN_BUDGET_BYTES: u64 = 64 << 20;
/// The machine's memory counts only up to this size, because a process without a limit shares it with others.
const MAX_UNLIMITED_BYTES: u64 = 4 << 30;
/// Largest default budget of a gateway without a limit. Any client can fill it, so a small machine must survive that.
const MAX_UNLIMITED_GATEWAY_BYTES: usize = 384 << 20;
/// A connection takes a little more than this, beside the budget. So all of them take about a third of a container.
const BUDGET_BYTES_PER_CONNECTION: usize = 24 << 10;
/// Version 1 of control groups reports a number above this for no limit.
const NO_LIMIT_BYTES: u64 = 1 << 60;

/// Returns the default of `gateway.memory_mib`, in a process that runs `roles` hosts and gateways.
pub fn default_gateway_bytes(roles: usize) -> usize {
    default_budget_bytes(roles).min(container_limit_bytes().map_or(MAX_UNLIMITED_GATEWAY_BYTES, |_| usize::MAX))
}

/// Returns how many connections a gateway takes. Without any limit of memory, other counts apply.
pub fn gateway_connections(configured_bytes: Option<usize>) -> usize {
    let bytes = configured_bytes.or_else(|| container_limit_bytes().map(|_| default_budget_bytes(1)));
    bytes.map_or(usize::MAX, |bytes| bytes / BUDGET_BYTES_PER_CONNECTION)
}

/// Returns the default budget of one host or gateway, in a process that runs `roles` of them.
pub fn default_budget_bytes(roles: usize) -> usize {
    let machine = fs::read_to_string("/proc/meminfo").ok().and_then(|text| meminfo_bytes(&text, "MemTotal:"));
    budget_bytes(container_limit_bytes(), machine, roles)
}

/// Returns the lowest memory limit of this process's control group and of the groups above it.
pub fn container_limit_bytes() -> Option<u64> {
    lowest_limit(Path::new("/sys/fs/cgroup"), &fs::read_to_string("/proc/self/cgroup").unwrap_or_default())
}

/// Returns one size from the text of `/proc/meminfo`.
pub fn meminfo_bytes(text: &str, key: &str) -> Option<u64> {
    let line = text.lines().find_map(|line| line.strip_prefix(key))?;
    line.trim().strip_suffix("kB")?.trim().parse::<u64>().ok().map(|kib| kib << 10)
}

fn budget_bytes(container: Option<u64>, machine: Option<u64>, roles: usize) -> usize {
    let machine = machine.unwrap_or(ASSUMED_BYTES);
    let memory = container.filter(|limit| *limit <= machine).unwrap_or(machine.min(MAX_UNLIMITED_BYTES));
    (memory / BUDGET_DIVISOR / roles.max(1) as u64).max(MIN_BUDGET_BYTES) as usize
}

/// `groups` is the text of `/proc/self/cgroup`. In a container, `root` itself is often the process's group.
fn lowest_limit(root: &Path, groups: &str) -> Option<u64> {
    let versions = [("", "", "memory.max"), ("memory", "memory", "memory.limit_in_bytes")];
    let limits = versions.into_iter().flat_map(|(controller, folder, file)| {
        let group = groups.lines().find_map(|line| {
            let (controllers, path) = line.split_once(':')?.1.split_once(':')?;
            controllers.split(',').any(|name| name == controller).then(|| path.trim_start_matches('/'))
        });
        Path::new(group.unwrap_or_default()).ancestors().map(move |group| root.join(folder).join(group).join(file))
    });
    limits
        .filter_map(|path| fs::read_to_string(path).ok()?.trim().parse().ok())
        .min()
        .filter(|limit| *limit < NO_LIMIT_BYTES)
}

#[cfg(test)]
mod tests {
    use super::*;

    const MIB: u64 = 1 << 20;

    #[test]
    fn budget_is_a_quarter_of_the_limit_divided_among_the_roles() {
        let rows = [
            (Some(1_024), Some(65_536), 1, 256),
            (Some(16_384), Some(65_536), 1, 4_096),
            (Some(2_048), Some(65_536), 4, 128),
            (Some(128), Some(65_536), 1, 64),
            (Some(1 << 40), Some(2_048), 1, 512),
            (None, Some(65_536), 1, 1_024),
            (None, None, 1, 256),
        ];
        for (container, machine, roles, expected) in rows {
            let bytes = |mib: Option<u64>| mib.map(|mib| mib * MIB);
            assert_eq!(budget_bytes(bytes(container), bytes(machine), roles) as u64, expected * MIB, "{container:?}");
        }
    }

    #[test]
    fn lowest_limit_of_the_own_group_and_its_parents_counts() {
        let root = tempfile::tempdir().unwrap();
        let write = |path: &str, text: &str| {
            let path = root.path().join(path);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, text).unwrap();
        };
        write("a/b/memory.max", "max\n");
        assert_eq!(lowest_limit(root.path(), "0::/a/b\n"), None);
        write("memory/memory.limit_in_bytes", "9223372036854771712\n");
        assert_eq!(lowest_limit(root.path(), "4:memory:/\n"), None);
        write("a/memory.max", "700\n");
        write("other/memory.max", "1\n");
        assert_eq!(lowest_limit(root.path(), "0::/a/b\n"), Some(700));
        write("memory/c/memory.limit_in_bytes", "600\n");
        assert_eq!(lowest_limit(root.path(), "5:cpu:/other\n4:memory:/c\n"), Some(600));
        write("memory.max", "500\n");
        assert_eq!(lowest_limit(root.path(), "0::/not/mounted\n"), Some(500));
    }
}
