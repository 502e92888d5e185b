//! Options of the edges, which serve other protocols on the gateway's port.

use super::{Kind, Section, Spec};

pub static GATEWAY_OUTGOING_ALLOW: Spec = Spec {
    section: Section::Gateway,
    name: "outgoing_allow",
    flag: "outgoing-allow",
    value_name: "RANGES",
    kind: Kind::List,
    meaning: "Addresses, beside public ones, that a gateway may call on behalf of a tenant: `loopback`, `private`, \
              IP addresses or CIDR ranges.",
    default: None,
    example: "10.20.0.0/16",
    since: "0.3.0",
};

pub static GATEWAY_MIRROR_MIB: Spec = Spec {
    section: Section::Gateway,
    name: "mirror_mib",
    flag: "mirror-mib",
    value_name: "MIB",
    kind: Kind::Integer,
    meaning: "Memory in which each edge keeps copies of room state, in MiB: 1 to 1048576.",
    default: Some("256"),
    example: "256",
    since: "0.3.0",
};

pub static GATEWAY_MESHAGENT_TOOL_TIMEOUT: Spec = Spec {
    section: Section::Gateway,
    name: "meshagent_tool_timeout",
    flag: "meshagent-tool-timeout",
    value_name: "DURATION",
    kind: Kind::Text,
    meaning: "Time after which a MeshAgent program's call of a silent tool fails: a number with a unit, 1s to 24h.",
    default: Some("10m"),
    example: "10m",
    since: "0.3.0",
};

pub static GATEWAY_PARC_PROJECT: Spec = Spec {
    section: Section::Gateway,
    name: "parc_project",
    flag: "parc-project",
    value_name: "PROJECT",
    kind: Kind::Text,
    meaning: "Project that holds the rooms of the parc API.",
    default: Some("default"),
    example: "default",
    since: "0.3.0",
};

pub static GATEWAY_PARC_ANYONE_CREATES: Spec = Spec {
    section: Section::Gateway,
    name: "parc_anyone_creates",
    flag: "parc-anyone-creates",
    value_name: "BOOL",
    kind: Kind::Boolean,
    meaning: "Lets clients of the parc API create and join rooms without a credential.",
    default: Some("false"),
    example: "false",
    since: "0.3.0",
};

pub static GATEWAY_PARC_ANYONE_READS: Spec = Spec {
    section: Section::Gateway,
    name: "parc_anyone_reads",
    flag: "parc-anyone-reads",
    value_name: "BOOL",
    kind: Kind::Boolean,
    meaning: "Lets clients of the parc API read and join rooms without a token.",
    default: Some("false"),
    example: "false",
    since: "0.3.0",
};

pub static GATEWAY_PARC_ROOMS_PER_MINUTE: Spec = Spec {
    section: Section::Gateway,
    name: "parc_rooms_per_minute",
    flag: "parc-rooms-per-minute",
    value_name: "COUNT",
    kind: Kind::Integer,
    meaning: "Number of rooms that the parc API of one gateway creates per minute: 1 to 1000000.",
    default: Some("60"),
    example: "60",
    since: "0.3.0",
};

pub static GATEWAY_BACKUP_REPOSITORY: Spec = Spec {
    section: Section::Gateway,
    name: "backup_repository",
    flag: "backup-repository",
    value_name: "PLACE",
    kind: Kind::Text,
    meaning: "Place of the backups that operators manage in the console: a folder, or s3://BUCKET[/PREFIX].",
    default: None,
    example: "s3://conclave/backups",
    since: "0.3.0",
};

pub static GATEWAY_BACKUP_KEY_FILE: Spec = Spec {
    section: Section::Gateway,
    name: "backup_key_file",
    flag: "backup-key-file",
    value_name: "FILE",
    kind: Kind::Text,
    meaning: "File with the secret that encrypts the backups in gateway.backup_repository.",
    default: None,
    example: "/etc/conclave/backup-key",
    since: "0.3.0",
};

pub static GATEWAY_ROUTE_DOMAINS: Spec = Spec {
    section: Section::Gateway,
    name: "route_domains",
    flag: "route-domains",
    value_name: "NAMES",
    kind: Kind::List,
    meaning: "Host names or wildcards that routes may have, each as NAME or NAME=PROJECT; !NAME stays the gateway's.",
    default: None,
    example: "*.apps.example.net",
    since: "0.3.0",
};

pub static GATEWAY_ROUTE_LOGIN_URL: Spec = Spec {
    section: Section::Gateway,
    name: "route_login_url",
    flag: "route-login-url",
    value_name: "URL",
    kind: Kind::Text,
    meaning: "The gateway's own URL for browsers. With it, visitors of private routes can use identity providers.",
    default: None,
    example: "https://rooms.example.com",
    since: "0.4.0",
};
