//! Options of the `[worker]` section.

use super::{Kind, Section, Spec};

pub static WORKER_HOSTS: Spec = Spec {
    section: Section::Worker,
    name: "hosts",
    flag: "hosts",
    value_name: "HOST:PORT,…",
    kind: Kind::List,
    meaning: "Internal addresses of hosts to ask for the shard map. Without it, gateway.hosts applies.",
    default: None,
    example: "10.0.0.1:7100,10.0.0.2:7100,10.0.0.3:7100",
    since: "0.3.0",
};

pub static WORKER_PROBE_LISTEN: Spec = Spec {
    section: Section::Worker,
    name: "probe_listen",
    flag: "probe-listen",
    value_name: "HOST:PORT",
    kind: Kind::Text,
    meaning: "Address of a plain-text port that serves gRPC health and /metrics: host:port.",
    default: None,
    example: "0.0.0.0:7082",
    since: "0.3.0",
};

pub static WORKER_LEASE: Spec = Spec {
    section: Section::Worker,
    name: "lease",
    flag: "lease",
    value_name: "DURATION",
    kind: Kind::Text,
    meaning: "Time after which other workers take over the work of a silent one: a number with a unit, 1s to 10m.",
    default: Some("15s"),
    example: "15s",
    since: "0.3.0",
};

pub static WORKER_RUN_QUIET: Spec = Spec {
    section: Section::Worker,
    name: "run_quiet",
    flag: "run-quiet",
    value_name: "DURATION",
    kind: Kind::Text,
    meaning: "Time without participants and activity after which a room run ends: 1s to 24h.",
    default: Some("3m"),
    example: "3m",
    since: "0.3.0",
};

pub static WORKER_OBJECT_GRACE: Spec = Spec {
    section: Section::Worker,
    name: "object_grace",
    flag: "object-grace",
    value_name: "DURATION",
    kind: Kind::Text,
    meaning: "Time for which the object store keeps content that no file needs any more, so that writes in flight \
              end first: 0s to 720h.",
    default: Some("5m"),
    example: "5m",
    since: "0.3.0",
};

pub static WORKER_WEBHOOK_TIMEOUT: Spec = Spec {
    section: Section::Worker,
    name: "webhook_timeout",
    flag: "webhook-timeout",
    value_name: "DURATION",
    kind: Kind::Text,
    meaning: "Time in which the receiver of a webhook must answer: 1s to 2m.",
    default: Some("15s"),
    example: "15s",
    since: "0.3.0",
};

pub static WORKER_WEBHOOK_RETRIES: Spec = Spec {
    section: Section::Worker,
    name: "webhook_retries",
    flag: "webhook-retries",
    value_name: "DURATION,…",
    kind: Kind::Text,
    meaning: "Pauses before the retries of a failed webhook, separated by commas: each 1ms to 24h.",
    default: Some("5s,30s,5m,30m,2h,5h,10h,10h"),
    example: "5s,30s,5m,30m,2h,5h,10h,10h",
    since: "0.3.0",
};

pub static WORKER_LOG: Spec = Spec {
    section: Section::Worker,
    name: "log",
    flag: "log",
    value_name: "LOG",
    kind: Kind::Text,
    meaning: "Log level: error, warn, info or debug, or a filter such as `info,conclave_worker=debug`.",
    default: Some("info"),
    example: "info",
    since: "0.3.0",
};

pub static WORKER_LOG_FORMAT: Spec = Spec {
    section: Section::Worker,
    name: "log_format",
    flag: "log-format",
    value_name: "FORMAT",
    kind: Kind::Text,
    meaning: "Format of log lines: text or json.",
    default: Some("text"),
    example: "text",
    since: "0.3.0",
};
