//! Reads the DNS settings of this machine or pod.

pub fn search_domains() -> Vec<String> {
    let settings = std::fs::read_to_string("/etc/resolv.conf").unwrap_or_default();
    let line = settings.lines().rev().find_map(|line| line.strip_prefix("search")).unwrap_or_default();
    line.split_whitespace().filter(|domain| *domain != ".").map(String::from).collect()
}
