//! The options that control how replicas and leaders move between hosts.

use super::{Kind, Section, Spec};

pub static CLUSTER_REPLACE_AFTER: Spec = Spec {
    section: Section::Cluster,
    name: "replace_after",
    flag: "replace-after",
    value_name: "DURATION",
    kind: Kind::Text,
    meaning: "Time without an answer from a host after which its replicas are rebuilt on other hosts; a whole number \
              with a unit, 1s to 8760h, or off.",
    default: Some("30m"),
    example: "30m",
    since: "0.2.0",
};

pub static CLUSTER_BALANCE_LEADERS_AFTER: Spec = Spec {
    section: Section::Cluster,
    name: "balance_leaders_after",
    flag: "balance-leaders-after",
    value_name: "DURATION",
    kind: Kind::Text,
    meaning: "Time for which a host must have been ready before it gets its share of the shard leaders; a whole number \
              with a unit, 1s to 8760h, or off to leave leaders where they were elected.",
    default: Some("30s"),
    example: "30s",
    since: "0.2.0",
};

pub static CLUSTER_COPY_MIB_PER_SECOND: Spec = Spec {
    section: Section::Cluster,
    name: "copy_mib_per_second",
    flag: "copy-mib-per-second",
    value_name: "MIB",
    kind: Kind::Integer,
    meaning: "Rate at which one host sends snapshots to new and lagging replicas; MiB per second, 1 to 4096.",
    default: Some("32"),
    example: "32",
    since: "0.2.0",
};
