//! The layering rules: which crates may depend on each other, and which may use each library.

/// The folders below `crates`, each with the other groups that its crates may depend on.
pub const GROUPS: [(&str, &[&str]); 7] = [
    ("base", &[]),
    ("replication", &["base"]),
    ("server", &["base", "replication"]),
    ("edges", &["base"]),
    ("workers", &["base", "edges"]),
    ("programs", &["base", "replication", "server", "edges", "workers"]),
    ("dev", &["base", "replication", "server", "edges", "workers", "programs"]),
];

/// Crates without async runtime, gRPC, database, clock or randomness.
pub const PURE: [&str; 3] = ["conclave-types", "conclave-room", "conclave-placement"];

/// Libraries that the crates in `PURE` must not depend on, even indirectly.
pub const FORBIDDEN_IN_PURE: [&str; 9] =
    ["tokio", "futures-executor", "tonic", "prost", "hyper", "openraft", "librocksdb-sys", "getrandom", "chrono"];

/// The crate that builds the RocksDB C++ library. The crates in `PURE` and `SIMULATED` must not link it.
pub const STORE: &str = "librocksdb-sys";

/// Crates that run in the simulation. They must not link RocksDB, because the simulation cannot control the threads of
/// a C++ library.
pub const SIMULATED: [&str; 29] = [
    "conclave-types",
    "conclave-calls",
    "conclave-outgoing",
    "conclave-objects",
    "conclave-websocket",
    "conclave-network",
    "conclave-faults",
    "conclave-telemetry",
    "conclave-room",
    "conclave-document",
    "conclave-placement",
    "conclave-proto",
    "conclave-room-wire",
    "conclave-storage",
    "conclave-raft",
    "conclave-transport",
    "conclave-cluster",
    "conclave-auth",
    "conclave-oidc",
    "conclave-access",
    "conclave-tls",
    "conclave-y-protocols",
    "conclave-page",
    "conclave-host",
    "conclave-gateway",
    "conclave-client",
    "conclave-testkit",
    "conclave-workload",
    "conclave-simulation",
];

/// Name of the crate with the room state machine. The crate that encodes log entries depends on this crate, so a
/// dependency on that one also links the state machine.
pub const STATE_MACHINE: &str = "conclave-room";

/// Crates that must link neither the state machine nor the encoding of log entries. A change to the state machine or
/// the log encoding then does not rebuild these crates.
pub const WITHOUT_STATE_MACHINE: [&str; 2] = ["conclave-client", "conclave-gateway"];

/// Each crate with the workspace crates that it may depend on, lowest layer first. Every crate must be listed here or
/// in `UNSHIPPED`.
pub const EDGES: [(&str, &[&str]); 44] = [
    ("conclave-types", &[]),
    ("conclave-network", &[]),
    ("conclave-faults", &[]),
    ("conclave-page", &[]),
    ("conclave-outgoing", &[]),
    ("conclave-objects", &["conclave-outgoing"]),
    ("conclave-websocket", &["conclave-network"]),
    ("conclave-room", &["conclave-types"]),
    ("conclave-document", &["conclave-types"]),
    ("conclave-placement", &["conclave-types"]),
    ("conclave-storage", &["conclave-types"]),
    ("conclave-storage-rocksdb", &["conclave-storage", "conclave-types", "conclave-faults"]),
    ("conclave-proto", &["conclave-types"]),
    ("conclave-calls", &["conclave-proto", "conclave-types"]),
    ("conclave-room-wire", &["conclave-types", "conclave-room", "conclave-proto"]),
    ("conclave-auth", &["conclave-types", "conclave-proto"]),
    ("conclave-y-protocols", &["conclave-types", "conclave-document", "conclave-proto"]),
    ("conclave-raft", &["conclave-types", "conclave-faults", "conclave-storage", "conclave-proto"]),
    ("conclave-transport", &["conclave-types", "conclave-network", "conclave-proto", "conclave-raft"]),
    ("conclave-tls", &["conclave-types", "conclave-network"]),
    ("conclave-telemetry", &["conclave-tls"]),
    ("conclave-oidc", &["conclave-types", "conclave-proto", "conclave-auth", "conclave-outgoing"]),
    ("conclave-client", &["conclave-types", "conclave-network", "conclave-tls", "conclave-proto", "conclave-calls"]),
    (
        "conclave-edge",
        &[
            "conclave-auth",
            "conclave-client",
            "conclave-network",
            "conclave-outgoing",
            "conclave-proto",
            "conclave-telemetry",
            "conclave-types",
            "conclave-websocket",
        ],
    ),
    ("conclave-mesh", &["conclave-client", "conclave-edge", "conclave-proto"]),
    ("conclave-http", &["conclave-client", "conclave-edge", "conclave-proto", "conclave-types"]),
    (
        "conclave-meshagent",
        &["conclave-auth", "conclave-client", "conclave-document", "conclave-edge", "conclave-proto", "conclave-types"],
    ),
    ("conclave-parc", &["conclave-client", "conclave-edge", "conclave-proto", "conclave-types"]),
    ("conclave-models", &["conclave-client", "conclave-edge", "conclave-proto"]),
    (
        "conclave-worker",
        &["conclave-client", "conclave-edge", "conclave-proto", "conclave-telemetry", "conclave-types"],
    ),
    ("conclave-records", &["conclave-client", "conclave-edge", "conclave-proto", "conclave-types", "conclave-worker"]),
    (
        "conclave-schedules",
        &[
            "conclave-client",
            "conclave-edge",
            "conclave-proto",
            "conclave-records",
            "conclave-types",
            "conclave-worker",
        ],
    ),
    (
        "conclave-webhooks",
        &[
            "conclave-client",
            "conclave-edge",
            "conclave-proto",
            "conclave-records",
            "conclave-types",
            "conclave-worker",
        ],
    ),
    ("conclave-runs", &["conclave-client", "conclave-edge", "conclave-proto", "conclave-types", "conclave-worker"]),
    (
        "conclave-mail",
        &[
            "conclave-auth",
            "conclave-client",
            "conclave-edge",
            "conclave-network",
            "conclave-proto",
            "conclave-tls",
            "conclave-types",
            "conclave-worker",
        ],
    ),
    (
        "conclave-table-server",
        &["conclave-auth", "conclave-client", "conclave-edge", "conclave-proto", "conclave-types", "conclave-worker"],
    ),
    ("conclave-tables", &["conclave-auth", "conclave-proto", "conclave-types"]),
    ("conclave-mesh-cli", &["conclave-outgoing"]),
    (
        "conclave-cluster",
        &[
            "conclave-types",
            "conclave-faults",
            "conclave-network",
            "conclave-placement",
            "conclave-proto",
            "conclave-storage",
            "conclave-raft",
            "conclave-transport",
        ],
    ),
    ("conclave-access", &["conclave-types", "conclave-proto", "conclave-auth", "conclave-oidc", "conclave-cluster"]),
    (
        "conclave-host",
        &[
            "conclave-types",
            "conclave-faults",
            "conclave-room",
            "conclave-room-wire",
            "conclave-document",
            "conclave-network",
            "conclave-placement",
            "conclave-proto",
            "conclave-storage",
            "conclave-raft",
            "conclave-transport",
            "conclave-auth",
            "conclave-cluster",
            "conclave-telemetry",
            "conclave-calls",
        ],
    ),
    (
        "conclave-gateway",
        &[
            "conclave-types",
            "conclave-network",
            "conclave-placement",
            "conclave-proto",
            "conclave-auth",
            "conclave-access",
            "conclave-cluster",
            "conclave-y-protocols",
            "conclave-page",
            "conclave-objects",
            "conclave-telemetry",
            "conclave-websocket",
            "conclave-calls",
        ],
    ),
    (
        "conclave-cli",
        &[
            "conclave-document",
            "conclave-access",
            "conclave-tls",
            "conclave-types",
            "conclave-faults",
            "conclave-room",
            "conclave-network",
            "conclave-placement",
            "conclave-proto",
            "conclave-storage",
            "conclave-storage-rocksdb",
            "conclave-raft",
            "conclave-transport",
            "conclave-auth",
            "conclave-client",
            "conclave-cluster",
            "conclave-host",
            "conclave-gateway",
            "conclave-mesh",
            "conclave-mesh-cli",
            "conclave-telemetry",
            "conclave-edge",
            "conclave-http",
            "conclave-meshagent",
            "conclave-parc",
            "conclave-models",
            "conclave-objects",
            "conclave-table-server",
            "conclave-worker",
            "conclave-runs",
            "conclave-schedules",
            "conclave-webhooks",
            "conclave-mail",
        ],
    ),
    ("conclave-xtask", &[]),
];

/// Test and benchmark crates. No shipped crate depends on them, so they may use any other crate.
pub const UNSHIPPED: [&str; 7] = [
    "conclave-testkit",
    "conclave-fuzz",
    "conclave-workload",
    "conclave-simulation",
    "conclave-tests",
    "conclave-bench",
    "conclave-bench-compare",
];

/// Third-party libraries, each paired with the workspace crates that may depend on it directly. Upgrading a library
/// therefore affects only the listed crates.
pub const OWNED: [(&str, &[&str]); 35] = [
    ("rocksdb", &["conclave-storage-rocksdb"]),
    ("openraft", &["conclave-raft"]),
    ("openraft-macros", &["conclave-raft"]),
    ("openraft-rt", &["conclave-raft"]),
    ("openraft-rt-tokio", &["conclave-raft"]),
    ("hashring", &["conclave-placement"]),
    // The tests of `conclave-access` and the suites need `jsonwebtoken` to sign tokens without using `conclave-auth`.
    // `conclave-meshagent` signs the tokens of LiveKit, and `conclave-webhooks` the events in MeshAgent's format.
    (
        "jsonwebtoken",
        &[
            "conclave-auth",
            "conclave-meshagent",
            "conclave-oidc",
            "conclave-webhooks",
            "conclave-access",
            "conclave-tests",
        ],
    ),
    ("rustls", &["conclave-objects", "conclave-tls", "conclave-mesh-cli", "conclave-outgoing"]),
    ("object_store", &["conclave-objects"]),
    ("hyper-rustls", &["conclave-objects", "conclave-mesh-cli", "conclave-outgoing"]),
    ("prost-build", &["conclave-proto"]),
    ("tonic-prost-build", &["conclave-proto"]),
    ("protox", &["conclave-proto"]),
    ("yrs", &["conclave-document"]),
    ("lettre", &["conclave-mail"]),
    ("mail-builder", &["conclave-mail"]),
    ("mail-parser", &["conclave-mail"]),
    ("smtp-proto", &["conclave-mail"]),
    ("cel", &["conclave-parc"]),
    ("arrow-array", &["conclave-tables"]),
    ("datafusion", &["conclave-tables"]),
    ("parquet", &["conclave-tables"]),
    ("rusqlite", &["conclave-tables"]),
    ("usearch", &["conclave-tables"]),
    ("opentelemetry", &["conclave-telemetry"]),
    ("opentelemetry-otlp", &["conclave-telemetry"]),
    // `conclave-tests` needs this library to run a fake collector that checks the exported telemetry.
    ("opentelemetry-proto", &["conclave-telemetry", "conclave-tests"]),
    ("opentelemetry_sdk", &["conclave-telemetry"]),
    ("tracing-opentelemetry", &["conclave-telemetry"]),
    ("clap", &["conclave-cli", "conclave-mesh-cli", "conclave-tests", "conclave-bench"]),
    ("tokio-tungstenite", &["conclave-gateway", "conclave-bench-compare", "conclave-websocket", "conclave-tests"]),
    ("turmoil", &["conclave-simulation"]),
    ("mad-turmoil", &["conclave-simulation"]),
    // Client libraries of the systems that the benchmarks compare with.
    ("async-nats", &["conclave-bench-compare"]),
    ("lapin", &["conclave-bench-compare"]),
];
