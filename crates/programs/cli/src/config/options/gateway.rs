//! Defines the general options of the `[gateway]` section, which configure a single gateway.

use super::{Kind, Section, Spec};

pub static GATEWAY_LISTEN: Spec = Spec {
    section: Section::Gateway,
    name: "listen",
    flag: "listen",
    value_name: "HOST:PORT",
    kind: Kind::Text,
    meaning: "Where clients connect: host:port. Port 0 lets the system choose.",
    default: Some("127.0.0.1:7080"),
    example: "127.0.0.1:7080",
    since: "0.1.0",
};

pub static GATEWAY_HOSTS: Spec = Spec {
    section: Section::Gateway,
    name: "hosts",
    flag: "hosts",
    value_name: "HOST:PORT,…",
    kind: Kind::List,
    meaning: "Internal addresses of hosts to ask for the shard map; 1 to 64, any of them will do.",
    default: None,
    example: "10.0.0.1:7100,10.0.0.2:7100,10.0.0.3:7100",
    since: "0.1.0",
};

pub static GATEWAY_INSECURE: Spec = Spec {
    section: Section::Gateway,
    name: "insecure",
    flag: "insecure",
    value_name: "BOOL",
    kind: Kind::Boolean,
    meaning: "Allows listening beyond loopback without TLS. Use it only on a trusted network.",
    default: Some("false"),
    example: "false",
    since: "0.1.0",
};

pub static GATEWAY_REFLECTION: Spec = Spec {
    section: Section::Gateway,
    name: "reflection",
    flag: "reflection",
    value_name: "BOOL",
    kind: Kind::Boolean,
    meaning: "Enables gRPC reflection for clients.",
    default: Some("false"),
    example: "false",
    since: "0.1.0",
};

pub static GATEWAY_PAGE: Spec = Spec {
    section: Section::Gateway,
    name: "page",
    flag: "page",
    value_name: "BOOL",
    kind: Kind::Boolean,
    meaning: "Serves the console at / and /console.",
    default: Some("false"),
    example: "false",
    since: "0.1.0",
};

pub static GATEWAY_METRICS: Spec = Spec {
    section: Section::Gateway,
    name: "metrics",
    flag: "metrics",
    value_name: "BOOL",
    kind: Kind::Boolean,
    meaning: "Serves Prometheus metrics at /metrics, on the clients' port.",
    default: Some("false"),
    example: "false",
    since: "0.1.0",
};

pub static GATEWAY_TOKEN_AUDIENCE: Spec = Spec {
    section: Section::Gateway,
    name: "token_audience",
    flag: "token-audience",
    value_name: "NAME",
    kind: Kind::Text,
    meaning: "Name of this cluster in the `aud` of participants' tokens, the same on each gateway; 1 to 255 characters. A \
              token that names only other audiences is refused, one without `aud` is accepted. Without this option `aud` is \
              not read.",
    default: None,
    example: "studio",
    since: "0.2.0",
};

pub static GATEWAY_MESH_CLAIM_TTL: Spec = Spec {
    section: Section::Gateway,
    name: "mesh_claim_ttl",
    flag: "mesh-claim-ttl",
    value_name: "DURATION",
    kind: Kind::Text,
    meaning: "Time after an MCP agent's last sign of life at which its claims on tasks end; a whole number with a unit, \
              2s to 24h.",
    default: Some("30m"),
    example: "30m",
    since: "0.2.0",
};

pub static GATEWAY_LOG: Spec = Spec {
    section: Section::Gateway,
    name: "log",
    flag: "log",
    value_name: "LOG",
    kind: Kind::Text,
    meaning: "Log level: error, warn, info or debug, or a filter such as `info,conclave_gateway=debug`.",
    default: Some("info"),
    example: "info",
    since: "0.1.0",
};

pub static GATEWAY_LOG_FORMAT: Spec = Spec {
    section: Section::Gateway,
    name: "log_format",
    flag: "log-format",
    value_name: "FORMAT",
    kind: Kind::Text,
    meaning: "Format of log lines: text or json.",
    default: Some("text"),
    example: "text",
    since: "0.1.0",
};

pub static GATEWAY_MEMORY_MIB: Spec = Spec {
    section: Section::Gateway,
    name: "memory_mib",
    flag: "memory-mib",
    value_name: "MIB",
    kind: Kind::Integer,
    meaning: "Memory for requests, waiting output and caches, in MiB: 64 to 1048576. Without it, a quarter of the \
              container's limit, or else of the machine's memory, but then at most 384.",
    default: None,
    example: "256",
    since: "0.5.0",
};

pub static GATEWAY_IDLE_TIMEOUT: Spec = Spec {
    section: Section::Gateway,
    name: "idle_timeout",
    flag: "idle-timeout",
    value_name: "DURATION",
    kind: Kind::Text,
    meaning: "Time after which an unused HTTP/1 connection is closed; above the load balancer's: 30s to 24h.",
    default: Some("620s"),
    example: "620s",
    since: "0.4.0",
};
