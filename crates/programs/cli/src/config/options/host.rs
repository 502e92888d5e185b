//! Defines the general options of the `[host]` section, which configure a single host.

use super::{Kind, Section, Spec};

pub static HOST_LISTEN: Spec = Spec {
    section: Section::Host,
    name: "listen",
    flag: "listen",
    value_name: "HOST:PORT",
    kind: Kind::Text,
    meaning: "Where other nodes connect: host:port. Port 0 lets the system choose.",
    default: Some("127.0.0.1:7100"),
    example: "127.0.0.1:7100",
    since: "0.1.0",
};

pub static HOST_ADVERTISE: Spec = Spec {
    section: Section::Host,
    name: "advertise",
    flag: "advertise",
    value_name: "HOST:PORT",
    kind: Kind::Text,
    meaning: "Address at which other nodes reach this host, if it differs from `listen`: host:port.",
    default: None,
    example: "10.0.0.1:7100",
    since: "0.1.0",
};

pub static HOST_DATA: Spec = Spec {
    section: Section::Host,
    name: "data",
    flag: "data",
    value_name: "DIR",
    kind: Kind::Text,
    meaning: "The data folder. It belongs permanently to one node, and other nodes refuse it.",
    default: Some("conclave-data"),
    example: "conclave-data",
    since: "0.1.0",
};

pub static HOST_JOIN: Spec = Spec {
    section: Section::Host,
    name: "join",
    flag: "join",
    value_name: "HOST:PORT,…",
    kind: Kind::List,
    meaning: "Hosts of the cluster that this host joins, instead of cluster.initial_hosts or in addition to them; 1 to \
              64. A host that has joined remembers the other hosts, and may omit the list.",
    default: None,
    example: "10.0.0.1:7100",
    since: "0.1.0",
};

pub static HOST_ZONE: Spec = Spec {
    section: Section::Host,
    name: "zone",
    flag: "zone",
    value_name: "ZONE",
    kind: Kind::Text,
    meaning: "The failure zone of this host, so that replicas of a shard spread over zones; at most 63 characters, empty \
              for none.",
    default: Some(""),
    example: "",
    since: "0.1.0",
};

pub static HOST_COMPACT_AFTER_ENTRIES: Spec = Spec {
    section: Section::Host,
    name: "compact_after_entries",
    flag: "compact-after-entries",
    value_name: "ENTRIES",
    kind: Kind::Integer,
    meaning: "Number of new log entries after which a shard's log is purged, or sooner after 1 MiB; 100 to 10000000.",
    default: Some("50000"),
    example: "50000",
    since: "0.1.0",
};

pub static HOST_KEEP_LOG_ENTRIES: Spec = Spec {
    section: Section::Host,
    name: "keep_log_entries",
    flag: "keep-log-entries",
    value_name: "ENTRIES",
    kind: Kind::Integer,
    meaning: "Number of log entries, at most 64 MiB, that are kept for each shard of a lagging replica; 10 to \
              10000000. A replica that lags further gets a snapshot.",
    default: Some("10000"),
    example: "10000",
    since: "0.1.0",
};

pub static HOST_MEMORY_MIB: Spec = Spec {
    section: Section::Host,
    name: "memory_mib",
    flag: "memory-mib",
    value_name: "MIB",
    kind: Kind::Integer,
    meaning: "Memory for requests, waiting output and caches, including RocksDB's, in MiB: 64 to 1048576. Without it, \
              half of the container's limit, or of the machine's memory up to 4 GiB.",
    default: None,
    example: "1024",
    since: "0.5.0",
};

pub static HOST_INSECURE: Spec = Spec {
    section: Section::Host,
    name: "insecure",
    flag: "insecure",
    value_name: "BOOL",
    kind: Kind::Boolean,
    meaning: "Allows listening beyond loopback without TLS. Use it only on a trusted network.",
    default: Some("false"),
    example: "false",
    since: "0.1.0",
};

pub static HOST_LOG: Spec = Spec {
    section: Section::Host,
    name: "log",
    flag: "log",
    value_name: "LOG",
    kind: Kind::Text,
    meaning: "Log level: error, warn, info or debug, or a filter such as `info,conclave_raft=debug`.",
    default: Some("info"),
    example: "info",
    since: "0.1.0",
};

pub static HOST_LOG_FORMAT: Spec = Spec {
    section: Section::Host,
    name: "log_format",
    flag: "log-format",
    value_name: "FORMAT",
    kind: Kind::Text,
    meaning: "Format of log lines: text or json.",
    default: Some("text"),
    example: "text",
    since: "0.1.0",
};
