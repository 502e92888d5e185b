//! Options of the `[tables]` section.

use super::{Kind, Section, Spec};

pub static TABLES_PROGRAM: Spec = Spec {
    section: Section::Tables,
    name: "program",
    flag: "tables-program",
    value_name: "FILE",
    kind: Kind::Text,
    meaning: "Path of conclave-tables. Without it, the program lies beside conclave.",
    default: None,
    example: "/usr/local/bin/conclave-tables",
    since: "0.3.0",
};

pub static TABLES_CACHE: Spec = Spec {
    section: Section::Tables,
    name: "cache",
    flag: "tables-cache",
    value_name: "FOLDER",
    kind: Kind::Text,
    meaning: "Folder for local copies of databases, which may be lost. Without it, the temporary folder.",
    default: None,
    example: "/var/cache/conclave",
    since: "0.3.0",
};

pub static TABLES_TIME_LIMIT: Spec = Spec {
    section: Section::Tables,
    name: "time_limit",
    flag: "tables-time-limit",
    value_name: "DURATION",
    kind: Kind::Text,
    meaning: "Time for which one call may compute: a number with a unit, 100ms to 5m.",
    default: Some("30s"),
    example: "30s",
    since: "0.3.0",
};

pub static TABLES_MEMORY_MIB: Spec = Spec {
    section: Section::Tables,
    name: "memory_mib",
    flag: "tables-memory-mib",
    value_name: "MIB",
    kind: Kind::Integer,
    meaning: "Memory of one room's engine in MiB: 128 to 65536.",
    default: Some("1024"),
    example: "1024",
    since: "0.3.0",
};

pub static TABLES_MAX_ROOMS: Spec = Spec {
    section: Section::Tables,
    name: "max_rooms",
    flag: "tables-max-rooms",
    value_name: "COUNT",
    kind: Kind::Integer,
    meaning: "Number of rooms that have an engine at once: 1 to 4096. Further rooms replace idle ones.",
    default: Some("64"),
    example: "64",
    since: "0.3.0",
};
