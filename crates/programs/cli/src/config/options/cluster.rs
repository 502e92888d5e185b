//! Defines the general options of the `[cluster]` section, which all nodes of a cluster share.

use super::{Kind, Section, Spec};

pub static CLUSTER_TOKEN: Spec = Spec {
    section: Section::Cluster,
    name: "token",
    flag: "cluster-token",
    value_name: "SECRET",
    kind: Kind::Text,
    meaning: "Shared secret by which the nodes authenticate each other; 16 to 1024 bytes, the same on every node.",
    default: None,
    example: "change-me-everywhere",
    since: "0.1.0",
};

pub static CLUSTER_TOKEN_FILE: Spec = Spec {
    section: Section::Cluster,
    name: "token_file",
    flag: "cluster-token-file",
    value_name: "FILE",
    kind: Kind::Text,
    meaning: "A file that holds the token, instead of `token`; surrounding whitespace is ignored.",
    default: None,
    example: "/etc/conclave/token",
    since: "0.1.0",
};

pub static CLUSTER_NEXT_TOKEN_FILE: Spec = Spec {
    section: Section::Cluster,
    name: "next_token_file",
    flag: "next-token-file",
    value_name: "FILE",
    kind: Kind::Text,
    meaning: "A file that holds the token to which the cluster is changing. Set it only during that change.",
    default: None,
    example: "/etc/conclave/next-token",
    since: "0.3.0",
};

pub static CLUSTER_INITIAL_HOSTS: Spec = Spec {
    section: Section::Cluster,
    name: "initial_hosts",
    flag: "initial-hosts",
    value_name: "HOST:PORT,…",
    kind: Kind::List,
    meaning: "Advertised addresses of the hosts that create a new cluster; 1 to 64, the same list in the same order \
              on each. A host that is not in the list joins their cluster. A founding host with data may omit the \
              list, but refuses a different one.",
    default: None,
    example: "10.0.0.1:7100,10.0.0.2:7100,10.0.0.3:7100",
    since: "0.1.0",
};

pub static CLUSTER_SHARDS: Spec = Spec {
    section: Section::Cluster,
    name: "shards",
    flag: "shards",
    value_name: "SHARDS",
    kind: Kind::Integer,
    meaning: "Number of shards of a new cluster, which cannot be changed later: a power of two from 1 to 4096, about \
              ten per host at the largest size you expect.",
    default: Some("128"),
    example: "128",
    since: "0.1.0",
};

pub static CLUSTER_GROUPS_PER_HOST: Spec = Spec {
    section: Section::Cluster,
    name: "groups_per_host",
    flag: "groups-per-host",
    value_name: "COUNT",
    kind: Kind::IntegerOrText,
    meaning: "Number of Raft groups that the cluster aims at for each host: 1 to 4096, or auto for one per four cores. \
              With per-shard, a new or upgraded cluster keeps a group for each shard until `conclave regroup start`.",
    default: Some("auto"),
    example: "auto",
    since: "0.4.0",
};

pub static CLUSTER_PROJECT: Spec = Spec {
    section: Section::Cluster,
    name: "project",
    flag: "project",
    value_name: "PROJECT",
    kind: Kind::Text,
    meaning: "First project of a new cluster: 1 to 63 of a-z, 0-9 and hyphen.",
    default: Some("default"),
    example: "default",
    since: "0.1.0",
};

pub static CLUSTER_HEARTBEAT_MS: Spec = Spec {
    section: Section::Cluster,
    name: "heartbeat_ms",
    flag: "heartbeat-ms",
    value_name: "MS",
    kind: Kind::Integer,
    meaning: "Interval of a leader's heartbeats; milliseconds, 10 to 60000. Timeouts grow by themselves \
              on a slow network.",
    default: Some("300"),
    example: "300",
    since: "0.1.0",
};

pub static CLUSTER_ELECTION_MIN_MS: Spec = Spec {
    section: Section::Cluster,
    name: "election_min_ms",
    flag: "election-min-ms",
    value_name: "MS",
    kind: Kind::Integer,
    meaning: "Minimum election timeout; milliseconds, at least twice heartbeat_ms.",
    default: Some("600"),
    example: "600",
    since: "0.1.0",
};

pub static CLUSTER_ELECTION_MAX_MS: Spec = Spec {
    section: Section::Cluster,
    name: "election_max_ms",
    flag: "election-max-ms",
    value_name: "MS",
    kind: Kind::Integer,
    meaning: "Maximum election timeout, and the length of a leader's lease; milliseconds, above election_min_ms.",
    default: Some("900"),
    example: "900",
    since: "0.1.0",
};

pub static CLUSTER_VERSION_INTERVAL_S: Spec = Spec {
    section: Section::Cluster,
    name: "version_interval_s",
    flag: "version-interval-s",
    value_name: "SECONDS",
    kind: Kind::Integer,
    meaning: "Interval of automatic versions while a document is edited; seconds, 1 to 86400, or 0 for none.",
    default: Some("600"),
    example: "600",
    since: "0.1.0",
};
