//! Options for the disks of hosts.

use super::{Kind, Section, Spec};

pub static CLUSTER_DISK_RESERVE_MIB: Spec = Spec {
    section: Section::Cluster,
    name: "disk_reserve_mib",
    flag: "disk-reserve-mib",
    value_name: "MIB",
    kind: Kind::Integer,
    meaning: "Disk space that a host keeps free by refusing new data; MiB, 0 for none. If unset, up to 1024 by disk size.",
    default: None,
    example: "1024",
    since: "0.3.0",
};
