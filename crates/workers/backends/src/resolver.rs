//! Reads the DNS settings of this machine or pod.

pub fn search_domains() -> Vec<String> {
    let settings = std::fs::read_to_string("/etc/resolv.conf").unwrap_or_default();
    let line = settings.lines().rev().find_map(|line| line.strip_prefix("search")).unwrap_or_default();
    line.split_whitespace().filter(|domain| *domain != ".").map(String::from).collect()
}

/// Returns the name servers that an engine passes on: those of the machine, or else those behind systemd's stub.
pub fn name_servers() -> Vec<std::net::Ipv4Addr> {
    let files = ["/etc/resolv.conf", "/run/systemd/resolve/resolv.conf"];
    let settings = files.map(|file| std::fs::read_to_string(file).unwrap_or_default()).join("\n");
    settings
        .lines()
        .filter_map(|line| line.strip_prefix("nameserver")?.split_whitespace().next()?.parse().ok())
        .collect()
}
