//! Options for the content of files.

use super::{Kind, Section, Spec};

pub static CLUSTER_SHARD_FILES_GIB: Spec = Spec {
    section: Section::Cluster,
    name: "shard_files_gib",
    flag: "shard-files-gib",
    value_name: "GIB",
    kind: Kind::Integer,
    meaning: "Maximum size of the file content that is embedded in one shard, in GiB: 1 to 1048576. The leader's \
              value applies.",
    default: Some("8"),
    example: "8",
    since: "0.3.0",
};

pub static CLUSTER_OBJECT_STORE: Spec = Spec {
    section: Section::Cluster,
    name: "object_store",
    flag: "object-store",
    value_name: "s3://BUCKET[/PREFIX]",
    kind: Kind::Text,
    meaning: "S3-compatible store for the content of large files, as s3://BUCKET[/PREFIX]. Gateways and workers read \
              its endpoint, region and credentials from the AWS_* variables.",
    default: None,
    example: "s3://conclave/files",
    since: "0.3.0",
};
