//! The registry of all metrics that Conclave's processes expose.
//!
//! Each metric is defined only here. The code that records metrics, the metrics page, the dashboards and the reference
//! (`docs/telemetry.md`) all use or are checked against these definitions. Rooms, participants and queues are never
//! labels, because clients can create any number of them and each label value adds a time series.

use crate::metric::Kind::{Counter, Gauge, Histogram, PersistentCounter};
use crate::metric::Unit::{Bytes, Count, Seconds};
use crate::metric::{Label, Metric, Values};

/// A titled group of related metrics, exposed by one kind of process.
pub struct Section {
    pub title: &'static str,
    pub metrics: &'static [&'static Metric],
}

/// Defines a titled group of metrics (a `Section`). Each row of the macro's input defines one metric: its Rust name,
/// its OpenTelemetry name, and the other fields of [`Metric`].
macro_rules! section {
    ($section:ident $title:literal: $($id:ident $name:literal $kind:expr, $unit:expr, $labels:expr, $meaning:literal;)*) => {
        $(pub static $id: Metric = Metric {
            name: $name,
            known_as: None,
            kind: $kind,
            unit: $unit,
            labels: $labels,
            meaning: $meaning,
        };)*
        pub static $section: Section = Section { title: $title, metrics: &[$(&$id),*] };
    };
}

/// All sections, in the order in which `docs/telemetry.md` lists them.
pub static SECTIONS: [&Section; 13] = [
    &CLUSTER,
    &REPLICAS_OF_A_HOST,
    &WRITES,
    &STORE,
    &QUEUES,
    &TOOLS,
    &GATEWAY,
    &ADMISSION,
    &EDGES,
    &WORKERS,
    &CLOCKS,
    &TLS,
    &PROCESS,
];

/// The `shard` label. A cluster has at most 4,096 shards, fixed when it is created.
const BY_SHARD: &[Label] = &[Label { name: "shard", values: Values::Below(4_096) }];
const BY_FAMILY: &[Label] = &[Label { name: "family", values: Values::OneOf(&["log", "state", "node"]) }];
const BY_DIRECTION: &[Label] = &[Label { name: "direction", values: Values::OneOf(&["in", "out"]) }];
const BY_MEMBERSHIP: &[Label] = &[Label { name: "membership", values: Values::OneOf(&["up", "draining", "lost"]) }];
const PORT: Label = Label { name: "port", values: Values::OneOf(&["client", "node"]) };
const BY_TLS_FILE: &[Label] = &[PORT, Label { name: "file", values: Values::OneOf(&["certificate", "ca"]) }];
const BY_CALL: &[Label] =
    &[Label { name: "method", values: Values::Methods }, Label { name: "code", values: Values::OneOf(&CODES) }];
const EDGE: Label = Label { name: "edge", values: Values::Constants(6) };
const BY_OPERATION: &[Label] = &[
    EDGE,
    Label { name: "operation", values: Values::Constants(160) },
    Label { name: "outcome", values: Values::OneOf(&EDGE_OUTCOMES) },
];

/// The ways in which an operation of an edge can end.
pub const EDGE_OUTCOMES: [&str; 4] = ["ok", "refused", "failed", "cancelled"];

/// The limits of a quota that a gateway applies.
pub const QUOTA_LIMITS: [&str; 5] = ["requests_per_second", "connections", "rooms", "stored_bytes", "model_tokens"];
const BY_LIMIT: &[Label] = &[Label { name: "limit", values: Values::OneOf(&QUOTA_LIMITS) }];

/// Names of the gRPC status codes, indexed by number.
pub const CODES: [&str; 17] = [
    "OK",
    "CANCELLED",
    "UNKNOWN",
    "INVALID_ARGUMENT",
    "DEADLINE_EXCEEDED",
    "NOT_FOUND",
    "ALREADY_EXISTS",
    "PERMISSION_DENIED",
    "RESOURCE_EXHAUSTED",
    "FAILED_PRECONDITION",
    "ABORTED",
    "OUT_OF_RANGE",
    "UNIMPLEMENTED",
    "INTERNAL",
    "UNAVAILABLE",
    "DATA_LOSS",
    "UNAUTHENTICATED",
];

/// Bucket bounds for durations, in nanoseconds. They range from the time of a sync on a fast disk to the time of a call
/// that waits for a Raft election.
const TIMES: &[u64] = &[
    250_000,
    500_000,
    1_000_000,
    2_500_000,
    5_000_000,
    10_000_000,
    25_000_000,
    50_000_000,
    100_000_000,
    250_000_000,
    500_000_000,
    1_000_000_000,
    2_500_000_000,
    10_000_000_000,
];
/// Bucket bounds for the number of commands in a Raft log entry. The last bound is the most commands that an entry can
/// hold.
const COMMANDS: &[u64] = &[1, 2, 4, 8, 16, 32, 64, 128, 256, 512, 1_024];

section! { CLUSTER "The cluster, as a host knows it":
    HOSTS "conclave.hosts" Gauge, Count("host"), BY_MEMBERSHIP,
        "Hosts that are `up`, `draining` or `lost`, without removed hosts. A host that does not answer stays `up` \
         until `cluster.replace_after` has passed.";
    HOSTS_LACKING_SPACE "conclave.hosts.lacking_space" Gauge, Count("host"), &[],
        "Hosts whose disk has no space for a replica that it should get. Only the leader of the metadata group counts \
         them; the other hosts report 0.";
    MOVES_RUNNING "conclave.moves.running" Gauge, Count("move"), &[],
        "Moves of replicas between hosts that have begun and not ended. Each host reports the number of the whole \
         cluster.";
    MOVES_ENDED "conclave.moves.ended" PersistentCounter, Count("move"), &[],
        "Moves that have ended since the cluster was created. Each host reports the number of the whole cluster.";
    GROUPS "conclave.groups" Gauge, Count("group"), &[],
        "Raft groups that carry the shards. Each host reports the number of the whole cluster.";
    GROUPS_LED "conclave.groups.led" Gauge, Count("group"), &[],
        "Groups that this host leads, without the metadata group.";
    REASSIGNMENTS_RUNNING "conclave.reassignments.running" Gauge, Count("reassignment"), &[],
        "Reassignments of shards between groups that have begun and not ended. Each host reports the number of the \
         whole cluster.";
    BACKUP_TIME "conclave.backup.last_success" Gauge, Seconds, &[],
        "Time of the snapshot of the last good backup, since 1970; 0 if all attempts failed. Absent before the first \
         attempt, and on hosts without a replica of this record.";
}

section! { REPLICAS_OF_A_HOST "Replicas of a host":
    REPLICAS "conclave.replicas" Gauge, Count("replica"), &[],
        "Replicas of shards on this host, including those that are moving to or from it.";
    LEADERSHIPS "conclave.leaderships" Gauge, Count("shard"), &[],
        "Shards that this host leads.";
    REPLICA_LEADING "conclave.replica.leading" Gauge, Count("replica"), BY_SHARD,
        "1 where this host leads the shard, else 0. Summed over the hosts it is 1 for every shard that is served.";
    REPLICA_STOPPED "conclave.replica.stopped" Gauge, Count("replica"), BY_SHARD,
        "1 where the replica broke or could not be opened, else 0.";
    REPLICA_VOTERS "conclave.replica.voters" Gauge, Count("replica"), BY_SHARD,
        "Members with a vote, as the replica knows them: 3, and more while they are changed.";
    REPLICA_TERM "conclave.replica.term" Gauge, Count("term"), BY_SHARD,
        "Raft's term. It grows with every election.";
    REPLICA_APPLIED "conclave.replica.entries.applied" PersistentCounter, Count("entry"), BY_SHARD,
        "Log entries that the replica's state holds, over the life of the shard.";
    REPLICA_BEHIND "conclave.replica.entries.waiting" Gauge, Count("entry"), BY_SHARD,
        "Log entries that the replica has and has not applied.";
    REPLICA_LOG "conclave.replica.entries.kept" Gauge, Count("entry"), BY_SHARD,
        "Log entries that the replica keeps, for those who are behind.";
    REBUILDS "conclave.rebuilds" Counter, Count("rebuild"), &[],
        "Changes of voters that this host has completed as a shard's leader, for a rebuilt or a moved replica.";
}

section! { WRITES "Writes of a host":
    ENTRY_DURATION "conclave.entry.duration" Histogram(TIMES), Seconds, &[],
        "From handing a log entry to Raft until it is committed and applied, on the leader.";
    ENTRY_COMMANDS "conclave.entry.commands" Histogram(COMMANDS), Count("command"), &[],
        "Commands that share a log entry.";
    SYNC_DURATION "conclave.log.sync.duration" Histogram(TIMES), Seconds, &[],
        "How long a sync of the write-ahead log takes. It covers the entries of all shards that wait for it.";
    WRITE_AGE "conclave.log.write.age" Gauge, Seconds, &[],
        "Time for which the running write or sync of the write-ahead log has lasted; 0 if none runs.";
    WRITES_SLOWED "conclave.writes.slowed" Histogram(TIMES), Seconds, &[],
        "How long clients' writes were held back because the store was behind. Those that were not are not counted.";
    WRITES_REFUSED "conclave.writes.refused" Counter, Count("write"), &[],
        "Clients' writes that were refused with OVERLOADED because the store was behind.";
    FILE_PART_WAIT "conclave.file.part.wait" Histogram(TIMES), Seconds, &[],
        "How long embedded parts of files waited behind other parts, other writes or a follower that catches up.";
}

section! { STORE "Store of a host":
    STORE_NUMBER "conclave.store.number" Gauge, Count("store"), &[],
        "Number of the store in use: 1 for the host's first store, and the creation time in Unix seconds for a later \
         one.";
    FILES_EMBEDDED "conclave.file.embedded" Gauge, Bytes, BY_SHARD,
        "Content of files and uploads that a shard holds, until it is removed; 0 where the shard is not led.";
    FILES_WRITTEN "conclave.file.written" Counter, Bytes, &[],
        "Embedded content of files that clients sent to this host.";
    FILES_READ "conclave.file.read" Counter, Bytes, &[],
        "Embedded content of files that clients read from this host.";
    STORES_CONDEMNED "conclave.stores.condemned" PersistentCounter, Count("store"), &[],
        "1 if this host has ever replaced a damaged or lost store, else 0. Each further replacement changes only the \
         store's number.";
    LOG_SYNCS "conclave.log.syncs" Counter, Count("sync"), &[],
        "Syncs of the write-ahead log since the start.";
    WAL_WRITTEN "conclave.wal" Counter, Bytes, &[],
        "Bytes written to the write-ahead log since the start.";
    STORE_OPERATIONS "conclave.store.operations" Counter, Count("operation"), BY_FAMILY,
        "Puts and deletes since the start.";
    STORE_WRITTEN "conclave.store.written" Counter, Bytes, BY_FAMILY,
        "Bytes of their keys and values.";
    STORE_TABLES "conclave.store.tables" Gauge, Bytes, BY_FAMILY,
        "Bytes of live tables on disk.";
    STORE_CACHE "conclave.store.cache" Gauge, Bytes, &[],
        "Memory of cached reads and unflushed writes. It can grow to 192 MiB, even if the data does not.";
    DISK_FREE "conclave.disk.free" Gauge, Bytes, &[],
        "Free space on the disk of the data folder.";
    DISK_RESERVE "conclave.disk.reserve" Gauge, Bytes, &[],
        "Free space below which the host's shards refuse new data. It changes with the size of the store.";
    STORE_PRESSURE "conclave.store.pressure" Gauge, Count("percent"), &[],
        "How far the store is behind with flushes and compactions. Above 0 clients' writes are slowed, from 100 on most are \
         refused.";
}

section! { QUEUES "Queues of a host":
    ITEMS_SENT "conclave.queue.items.sent" Counter, Count("item"), BY_SHARD,
        "Items sent to queues of the shard while it was led here; duplicates left out.";
    ITEMS_DELIVERED "conclave.queue.items.delivered" Counter, Count("item"), BY_SHARD,
        "Deliveries of items: streamed, received or taken.";
    ITEMS_ACKED "conclave.queue.items.acked" Counter, Count("item"), BY_SHARD,
        "Deliveries acknowledged, and items taken at most once.";
    ITEMS_NACKED "conclave.queue.items.given_back" Counter, Count("item"), BY_SHARD,
        "Deliveries given back without a reject.";
    ITEMS_REJECTED "conclave.queue.items.rejected" Counter, Count("item"), BY_SHARD,
        "Deliveries rejected.";
    LEASES_ENDED "conclave.queue.leases.ended" Counter, Count("lease"), BY_SHARD,
        "Leases whose time was over: the item is delivered again, or is dead.";
    ITEMS_EXPIRED "conclave.queue.items.expired" Counter, Count("item"), BY_SHARD,
        "Items that outlived their time.";
    ITEMS_DEAD "conclave.queue.items.dead" Counter, Count("item"), BY_SHARD,
        "Items that became dead letters.";
    RECEIVERS_WAITING "conclave.queue.receivers.waiting" Gauge, Count("receiver"), BY_SHARD,
        "Receives and consumers in line for an item; 0 where the shard is not led.";
    RECEIVERS_FULL "conclave.queue.receivers.full" Gauge, Count("receiver"), BY_SHARD,
        "Receives and consumers that wait because they hold as much as they may; 0 where the shard is not led.";
    DELIVERY_STREAMS "conclave.queue.delivery.streams" Gauge, Count("stream"), BY_SHARD,
        "Open streams of deliveries; 0 where the shard is not led.";
    BACKLOG_READY "conclave.queue.backlog.ready" Gauge, Count("item"), BY_SHARD,
        "Items that wait for a receiver; 0 where the shard is not led.";
    BACKLOG_LEASED "conclave.queue.backlog.leased" Gauge, Count("item"), BY_SHARD,
        "Items that a receiver holds; 0 where the shard is not led.";
    BACKLOG_DELAYED "conclave.queue.backlog.delayed" Gauge, Count("item"), BY_SHARD,
        "Items that wait for their time, or behind another of their group; 0 where the shard is not led.";
    BACKLOG_DEAD "conclave.queue.backlog.dead" Gauge, Count("item"), BY_SHARD,
        "Dead letters in queues with the default name, which count in none of the other three; 0 where the shard is not led.";
}

section! { TOOLS "Calls of tools on a host":
    TOOL_CALLS_OPENED "conclave.tool.calls.opened" Counter, Count("call"), &[],
        "Calls passed on to a provider. A call that is resent after a failover counts again.";
    TOOL_CALLS_FAILED "conclave.tool.calls.failed" Counter, Count("call"), &[],
        "Calls that their provider refused or ended with an error.";
    TOOL_CALL_DATA "conclave.tool.data" Counter, Bytes, &[],
        "Data of the items of calls, in both directions.";
    TOOL_CALL_FRAMES_DROPPED "conclave.tool.frames.dropped" Counter, Count("frame"), &[],
        "Frames of calls that must be sent again, because the receiver's connection was too slow.";
}

section! { GATEWAY "Gateway":
    CALL_DURATION "conclave.call.duration" Histogram(TIMES), Seconds, BY_CALL,
        "From the head of a unary call to its answer. A receive that waits for items waits in here too.";
    ATTEMPTS_FAILED "conclave.attempts.failed" Counter, Count("attempt"), &[],
        "Attempts at hosts that failed, of calls, sessions and streams. Most are made again elsewhere, and no client \
         notices.";
    SESSIONS "conclave.sessions" Gauge, Count("session"), &[],
        "Sessions that are attached here.";
    SESSION_FRAMES "conclave.session.frames" Counter, Count("frame"), BY_DIRECTION,
        "Frames of sessions, `in` from clients and `out` to them.";
    STREAMS "conclave.streams" Gauge, Count("stream"), &[],
        "Server streams that are open: of watches, logs and queues.";
    STREAMS_SHARING "conclave.streams.sharing" Gauge, Count("stream"), &[],
        "Server streams that get their events from a shared stream, and so have none of their own to a host.";
    SOCKETS "conclave.sockets" Gauge, Count("socket"), &[],
        "WebSockets of editors that are open.";
    RETAINED "conclave.retained" Gauge, Bytes, &[],
        "Memory that counts against `gateway.memory_mib`: requests, waiting output and caches.";
    RETAINED_LIMIT "conclave.retained.limit" Gauge, Bytes, &[],
        "The value of `gateway.memory_mib`. From 5/8 of it on, the callers that hold the most are refused.";
    RETAINED_CUTS "conclave.retained.cuts" Counter, Count("request"), &[],
        "Streams, sockets and calls that were cut to free memory, mostly because their clients had stalled.";
    QUOTA_REFUSED "conclave.quota.refused" Counter, Count("request"), BY_LIMIT,
        "Requests that a quota refused. The audit names the project and the caller.";
    QUOTA_DELAYED "conclave.quota.delayed" Counter, Count("pause"), &[],
        "Pauses of sessions that have reached a request rate.";
    USAGE_REQUESTS "conclave.usage.requests" Counter, Count("request"), &[],
        "Requests that were stored as the usage of a project.";
    USAGE_UNSTORED "conclave.usage.unstored" Gauge, Count("project"), &[],
        "Projects whose usage or audit events the gateway has failed to store, and still keeps in memory.";
    AUDIT_EVENTS "conclave.audit.events" Counter, Count("event"), &[],
        "Audit events that were stored.";
    AUDIT_DROPPED "conclave.audit.dropped" Counter, Count("event"), &[],
        "Audit events that were lost because too many waited to be stored.";
}

section! { TLS "Hosts and gateways with TLS":
    CERTIFICATE_EXPIRY "conclave.tls.certificate.expiry" Gauge, Seconds, BY_TLS_FILE,
        "Earliest expiry among the certificates in use from the `certificate` or `ca` file of the `client` or `node` \
         port, since 1970.";
    CERTIFICATE_LIFETIME "conclave.tls.certificate.lifetime" Gauge, Seconds, BY_TLS_FILE,
        "Length of the whole validity of the certificate that expires first.";
    HANDSHAKES_FAILED "conclave.tls.handshake.failed" Counter, Count("handshake"), &[PORT],
        "Incoming and outgoing connections that either side refused for a reason of TLS, including plain text on a \
         port that requires TLS.";
}

section! { EDGES "Edges of a gateway":
    EDGE_DURATION "conclave.edge.operation.duration" Histogram(TIMES), Seconds, BY_OPERATION,
        "Duration of the operations of an edge, including those that wait on purpose. The outcome is `ok`, `refused` \
         (the client's mistake), `failed` (the cluster's) or `cancelled`.";
    EDGE_WAITS "conclave.edge.waits" Gauge, Count("wait"), &[EDGE],
        "Waiting calls, event streams and WebSockets of an edge.";
    EDGE_MIRRORED "conclave.edge.mirrored" Gauge, Bytes, &[EDGE],
        "Size of the state entries that an edge keeps in memory; at most `gateway.mirror_mib`.";
    EDGE_CONFLICTS "conclave.edge.conflicts" Counter, Count("commit"), &[EDGE],
        "Commits that an edge planned again because another writer came first.";
}

section! { WORKERS "Outboxes and workers":
    OUTBOX_PENDING "conclave.outbox.pending" Gauge, Count("event"), BY_SHARD,
        "Events that no worker has handled yet. The shard's leader reports them.";
    OUTBOX_DROPPED "conclave.outbox.dropped" PersistentCounter, Count("event"), BY_SHARD,
        "Notifications that were lost because the outbox was full.";
    JOB_DELAY "conclave.job.delay" Histogram(TIMES), Seconds, &[],
        "From the time at which a job is due until a worker first starts it. The duration of jobs is that of the \
         operations of the edge `worker`.";
    JOBS_RUNNING "conclave.jobs.running" Gauge, Count("job"), &[],
        "Jobs that this worker is running.";
}

section! { ADMISSION "Fair admission, in hosts and gateways":
    ADMISSION_WAITING "conclave.admission.waiting" Gauge, Count("request"), &[],
        "Calls and batches of session frames that wait for their turn.";
    ADMISSION_WAIT "conclave.admission.wait" Histogram(TIMES), Seconds, &[],
        "Time until a request got its turn. Requests that did not wait are not counted.";
    ADMISSION_IN_FLIGHT "conclave.admission.in_flight" Gauge, Bytes, &[],
        "Cost of the admitted requests that have no answer yet: their bytes, plus a fixed amount for each.";
    ADMISSION_REFUSED "conclave.admission.refused" Counter, Count("call"), &[],
        "Calls that were refused with OVERLOADED because too many calls were waiting, or their turn did not come.";
}

section! { CLOCKS "Clocks and round trips":
    PEER_ROUND_TRIP "conclave.peer.round_trip" Gauge, Seconds, &[],
        "Usual time until the slowest peer of this host answers a heartbeat or a probe. Absent while no peer answers.";
    CLOCK_OFFSET "conclave.clock.offset" Gauge, Seconds, &[],
        "Time by which the clock of this host or gateway is ahead of a majority of the hosts; negative if it is \
         behind. Absent while too few hosts answer.";
    SHARD_CLOCK_OFFSET "conclave.shard.clock.offset" Gauge, Seconds, &[],
        "Time by which a shard is ahead of a majority of the hosts; negative if it is behind. A host reports the \
         furthest of the shards that it leads.";
}

/// The standard process metrics of Prometheus client libraries, under their usual names.
pub static PROCESS: Section = Section {
    title: "Every process",
    metrics: &[&PROCESS_CPU, &PROCESS_MEMORY, &PROCESS_FILES, &PROCESS_MAX_FILES, &PROCESS_THREADS, &PROCESS_START],
};

pub static PROCESS_CPU: Metric = Metric {
    name: "process.cpu.time",
    known_as: Some("process_cpu_seconds_total"),
    kind: Counter,
    unit: Seconds,
    labels: &[],
    meaning: "Processor time used, by the program and for it.",
};
pub static PROCESS_MEMORY: Metric = Metric {
    name: "process.memory.usage",
    known_as: Some("process_resident_memory_bytes"),
    kind: Gauge,
    unit: Bytes,
    labels: &[],
    meaning: "Memory that is resident.",
};
pub static PROCESS_FILES: Metric = Metric {
    name: "process.unix.file_descriptor.count",
    known_as: Some("process_open_fds"),
    kind: Gauge,
    unit: Count("file_descriptor"),
    labels: &[],
    meaning: "Open file descriptors; every connection is one.",
};
pub static PROCESS_MAX_FILES: Metric = Metric {
    name: "process.unix.file_descriptor.limit",
    known_as: Some("process_max_fds"),
    kind: Gauge,
    unit: Count("file_descriptor"),
    labels: &[],
    meaning: "How many file descriptors may be open.",
};
pub static PROCESS_THREADS: Metric = Metric {
    name: "process.thread.count",
    known_as: Some("process_threads"),
    kind: Gauge,
    unit: Count("thread"),
    labels: &[],
    meaning: "Threads.",
};
pub static PROCESS_START: Metric = Metric {
    name: "process.start.time",
    known_as: Some("process_start_time_seconds"),
    kind: Gauge,
    unit: Seconds,
    labels: &[],
    meaning: "When the process started, since 1970.",
};

/// Returns all metrics, in the order in which `docs/telemetry.md` lists them.
pub fn all() -> impl Iterator<Item = &'static Metric> {
    SECTIONS.iter().flat_map(|section| section.metrics).copied()
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn metric_names_are_unique_and_follow_the_conventions() {
        let mut names = BTreeSet::new();
        for metric in all() {
            let name = metric.prometheus_name();
            let plain = |text: &str, extra: char| {
                text.chars().all(|letter| letter.is_ascii_lowercase() || letter.is_ascii_digit() || letter == extra)
            };
            assert!(metric.name.split('.').all(|word| !word.is_empty() && plain(word, '_')), "{}", metric.name);
            assert!(plain(&name, '_'), "{name}");
            assert_eq!(name.ends_with("_total"), metric.kind.is_counter(), "{name}");
            assert_eq!(name.contains("_seconds"), metric.unit == Seconds, "{name}");
            assert_eq!(name.contains("_bytes"), metric.unit == Bytes, "{name}");
            assert!(metric.meaning.ends_with('.') && !metric.meaning.contains("  "), "{name}");
            assert!(names.insert(name.clone()) && names.insert(metric.name.to_owned()), "{name} is there twice");
            // Prometheus appends these suffixes to the names of histograms, so no metric's own name may end in one.
            assert!(["_bucket", "_sum", "_count"].iter().all(|end| !name.ends_with(end)), "{name}");
        }
    }

    #[test]
    fn metrics_have_at_most_4096_series_and_no_labels_chosen_by_clients() {
        let series = |metric: &Metric| -> usize {
            let values = |label: &Label| match label.values {
                Values::Below(bound) => bound as usize,
                Values::OneOf(names) => names.len(),
                // An upper bound on the number of API methods.
                Values::Methods => 100,
                Values::Constants(most) => most,
            };
            metric.labels.iter().map(values).product()
        };
        for metric in all() {
            assert!(series(metric) <= 4_096, "{}", metric.name);
            assert!(metric.labels.iter().all(|label| !matches!(label.name, "room" | "project" | "queue")));
        }
    }

    #[test]
    fn bounds_of_histograms_ascend() {
        for metric in all() {
            if let Histogram(bounds) = metric.kind {
                assert!(!bounds.is_empty() && bounds.is_sorted_by(|left, right| left < right), "{}", metric.name);
            }
        }
    }
}
