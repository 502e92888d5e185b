//! The sections of `docs/limits.md` about the native services.

use super::source::Section;
use super::source::Unit::*;

pub(super) const SECTIONS: &[Section] = &[
    HOST_SHARES,
    POOLS_AND_FULL_QUEUES,
    SIGNAL_LINKS,
    HISTORY_AND_ARCHIVES,
    TRASH,
    SQL,
    TABLES,
    MEMORY,
    SCHEDULES,
    OUTGOING_WEBHOOKS,
    INCOMING_WEBHOOKS,
    MAIL,
    SERVICES,
    RUNS,
    CONTAINERS,
    ROUTES,
    AUDIT_LOG,
];

const HOST_SHARES: Section = Section {
    title: "Shares of a host",
    notes: &[
        "Projects and participants have [shares](tenants.md#shares) of these places, and of `host.memory_mib`.",
        "Beyond a share, a call or a stream gets `OVERLOADED`.",
        "A subscription gets `SUBSCRIPTION_LIMIT`, a participant `PARTICIPANT_LIMIT`, a toolkit `CALL_LIMIT`, and a \
         pool `RECORD_LIMIT`.",
    ],
    crates: &[(
        "server/host",
        &[
            ("shard/leadership.rs", "MAX_STREAMS", Count, "streams of a lone participant on a shard"),
            ("files/pace.rs", "MAX_WAITING_PARTS", Count, "waiting parts of a lone participant's files"),
            ("memory.rs", "CALL_BYTES", Bytes, "memory of a call, besides its request"),
            ("memory.rs", "CONNECTION_BYTES", Bytes, "memory of a session, a stream or a waiting call"),
            ("memory.rs", "ENTRY_BYTES", Bytes, "memory of a subscription or a participant, besides its data"),
            ("pools.rs", "POOL_BYTES", Bytes, "memory of a pool"),
            ("memory/output.rs", "STALLED_AFTER", Time, "pause of a stream's reader while memory is tight"),
        ],
    )],
};

const POOLS_AND_FULL_QUEUES: Section = Section {
    title: "Pools and full queues",
    notes: &["The fields of [`ConsumePool`](api/pool.md#consumepoolrequest) have ranges of their own."],
    crates: &[
        (
            "server/host",
            &[
                ("pools.rs", "MAX_POOLS_OF_OPENER", Count, "pools of a participant whose token covers only some rooms"),
                ("pools.rs", "MAX_POOLS_OF_OPENER", Count, "pools of any other participant, for each room pattern"),
            ],
        ),
        ("replication/cluster", &[("access/change.rs", "MAX_POOL_SETTINGS", Count, "a project's pools with settings")]),
        (
            "server/access",
            &[("manage/pools.rs", "MAX_LIMIT", Count, "a pool's `concurrency`, `per_group` and `per_second`")],
        ),
        ("server/gateway", &[("worker_pools.rs", "MAX_REQUEST_BYTES", Bytes, "a worker's request")]),
        ("server/room", &[("queue/send.rs", "MAX_DROPS", Count, "items that one send drops from a full queue")]),
    ],
};

const SIGNAL_LINKS: Section = Section {
    title: "Links that signal a job",
    notes: &[],
    crates: &[(
        "server/gateway",
        &[
            (
                "auth/signal_urls.rs",
                "DEFAULT_TTL_MS",
                Time,
                "default life of a link, unless the credential ends sooner",
            ),
            ("auth/signal_urls.rs", "MAX_TTL_MS", Time, "longest life of a link"),
            ("auth/signal_urls.rs", "MAX_VALUE_BYTES", Bytes, "the value of a link's signal"),
        ],
    )],
};

const HISTORY_AND_ARCHIVES: Section = Section {
    title: "History and archives",
    notes: &["An imported room must also stay within the limits of a room's data."],
    crates: &[
        (
            "server/host",
            &[
                ("history/list.rs", "MAX_EXAMINED_EVENTS", Count, "events that one page examines"),
                ("history/list.rs", "MAX_EXAMINED_BYTES", Bytes, "bytes that one page examines"),
                ("history/list.rs", "MAX_SEARCH_BYTES", Bytes, "a search text"),
                ("history/count.rs", "MAX_COUNTED_EVENTS", Count, "events of a topic that are counted"),
                ("history/count.rs", "MAX_COUNTED_BYTES", Bytes, "bytes of a topic that are counted"),
            ],
        ),
        (
            "workers/archives",
            &[
                ("records.rs", "limit", Count, "imports of a project"),
                ("records.rs", "MAX_WARNINGS", Count, "warnings that an import keeps"),
                ("frame.rs", "MAX_CHUNK_BYTES", Bytes, "content of an archive's frame"),
                ("frame.rs", "MAX_RECORDS", Count, "records of a frame"),
                ("jobs.rs", "IDLE_MS", Time, "pause of an import"),
                ("jobs.rs", "MAX_FORK_ATTEMPTS", Count, "attempts of a fork"),
            ],
        ),
    ],
};

const TRASH: Section = Section {
    title: "The trash",
    notes: &["A project can have [another bound](trash.md#projects)."],
    crates: &[
        (
            "base/types",
            &[
                ("trash.rs", "DEFAULT_MAX_TRASH_BYTES", Bytes, "a project's trash"),
                ("trash.rs", "MIN_TRASH_ENTRY_BYTES", Bytes, "least size with which an entry counts"),
            ],
        ),
        ("workers/trash", &[("restore.rs", "MAX_FAILURES", Count, "failures that a restore names")]),
    ],
};

const SQL: Section = Section {
    title: "SQL",
    notes: &[
        "The [options](options.md) `tables.time_limit` and `tables.memory_mib` limit a call's time and a room's memory.",
        "Beyond the limits on spools, the least recently used spool ends.",
    ],
    crates: &[
        (
            "programs/tables",
            &[
                ("store/database.rs", "MAX_DATABASE_BYTES", Bytes, "a database"),
                ("store.rs", "MAX_DATABASES", Count, "databases, tables and memories of a room"),
                ("store/transaction.rs", "MAX_ROOM_BYTES", Bytes, "all of these together"),
            ],
        ),
        (
            "base/types",
            &[
                (
                    "file.rs",
                    "DEFAULT_MAX_EMBEDDED_BYTES",
                    Bytes,
                    "their snapshots and large writes, without an object store",
                ),
                ("limits.rs", "MAX_UNARY_BYTES", Bytes, "all statements of a call"),
            ],
        ),
        (
            "programs/tables",
            &[
                ("sql/execute.rs", "MAX_STATEMENTS", Count, "statements of a call"),
                ("sql.rs", "MAX_SCRIPT_BYTES", Bytes, "an imported script"),
                ("store/database.rs", "MAX_VALUE_BYTES", Bytes, "a stored row"),
                ("store/spools.rs", "MAX_CHUNK_BYTES", Bytes, "a row of a result"),
                ("store/spools.rs", "MAX_SPOOL_BYTES", Bytes, "a spool"),
                ("store/spools.rs", "MAX_SPOOLS", Count, "spools of a room"),
                ("store/spools.rs", "MAX_TOTAL_BYTES", Bytes, "all spools of a room"),
                ("store/spools.rs", "KEPT_FOR_MS", Time, "how long an unused spool is kept"),
            ],
        ),
        (
            "workers/table-server",
            &[
                ("server/queue.rs", "MAX_WAITING", Count, "waiting calls of a room"),
                ("server/queue.rs", "MAX_WAITING_BYTES", Bytes, "all waiting calls of a room"),
                ("server/queue.rs", "MAX_SERVER_BYTES", Bytes, "all waiting calls at a table server"),
                ("storage.rs", "RECEIPT_TTL", Time, "an import or index build that makes progress"),
            ],
        ),
    ],
};

const TABLES: Section = Section {
    title: "Tables",
    notes: &["The limits of [SQL](#sql) apply too."],
    crates: &[
        (
            "programs/tables",
            &[
                ("store/database.rs", "MAX_DATABASE_BYTES", Bytes, "a table with its versions and indexes"),
                ("datasets/schema.rs", "MAX_COLUMNS", Count, "columns of a table"),
                ("datasets/indexes.rs", "MAX_INDEXES", Count, "indexes of a table"),
                ("datasets/schema.rs", "MAX_FIXED_SIZE", Count, "numbers in a vector"),
                ("datasets/session.rs", "MAX_SQL_BYTES", Bytes, "a statement"),
                ("datasets/query.rs", "MAX_TABLES", Count, "tables of a statement"),
                ("datasets/session.rs", "POOL_MIB", Mebibytes, "memory for a query's sorts, joins and groups"),
                ("datasets/versions.rs", "KEEP_MS", Time, "how long a replaced version is kept at least"),
                ("formats.rs", "MAX_TEXT_BYTES", Bytes, "an imported CSV or JSON file"),
                ("store/spools.rs", "MAX_SPOOL_BYTES", Bytes, "any other imported file"),
            ],
        ),
        ("workers/table-server", &[("methods/datasets.rs", "MAX_WAIT", Time, "wait of `WatchTable`")]),
    ],
};

const MEMORY: Section = Section {
    title: "Memory",
    notes: &["The limits of [SQL](#sql) apply too."],
    crates: &[
        (
            "programs/tables",
            &[
                ("store/database.rs", "MAX_DATABASE_BYTES", Bytes, "a memory"),
                ("memory/records.rs", "MAX_DATASETS", Count, "further datasets of a memory"),
                ("memory/graph.rs", "MAX_RECORD_BYTES", Bytes, "a record"),
                ("memory.rs", "MAX_KEY_BYTES", Bytes, "an id"),
                ("memory/text.rs", "MAX_PASSAGE_BYTES", Bytes, "a passage"),
                ("memory.rs", "MAX_RECORDS", Count, "records or passages of one write"),
                ("memory.rs", "MAX_QUERY_BYTES", Bytes, "a statement"),
                ("memory/cypher/pattern.rs", "MAX_HOPS", Count, "relationships of a path"),
                ("memory/cypher.rs", "MAX_RESULT_BYTES", Bytes, "result of a statement"),
            ],
        ),
        (
            "workers/table-server",
            &[
                ("methods/memory/sources.rs", "MAX_TEXT_BYTES", Bytes, "text of one write"),
                ("methods/memory/files.rs", "MAX_FILES", Count, "files of one write"),
                ("methods/memory/files.rs", "MAX_FILE_BYTES", Bytes, "each of these files"),
                ("methods/memory/files.rs", "MAX_IMAGES_BYTES", Bytes, "images of one write"),
                ("methods/memory/extraction.rs", "MAX_PROMPTS", Count, "prompts of one write"),
                ("methods/memory/extraction.rs", "PIECE_BYTES", Bytes, "text of a prompt"),
            ],
        ),
    ],
};

const SCHEDULES: Section = Section {
    title: "Schedules",
    notes: &[],
    crates: &[(
        "workers/schedules",
        &[
            ("records.rs", "limit", Count, "schedules of a project"),
            ("settings.rs", "MAX_BODY_BYTES", Bytes, "a schedule's item"),
            ("timetable.rs", "MAX_CRON_BYTES", Bytes, "a cron expression"),
            ("records.rs", "KEPT_RUNS", Count, "runs that a schedule keeps"),
            ("finished.rs", "KEPT_COUNT", Count, "finished schedules that a project keeps"),
            ("finished.rs", "KEPT_MS", Time, "how long a finished schedule is kept"),
            ("watermark.rs", "LIFETIME", Time, "how long the entry `$schedules/UID` outlives a run"),
        ],
    )],
};

const OUTGOING_WEBHOOKS: Section = Section {
    title: "Outgoing webhooks",
    notes: &[],
    crates: &[(
        "workers/webhooks",
        &[
            ("outgoing.rs", "limit", Count, "webhooks of a project"),
            ("outgoing/events.rs", "MAX_PATTERNS", Count, "event patterns of a webhook"),
            ("outgoing/post.rs", "MAX_URL_BYTES", Bytes, "a URL"),
            ("outgoing/deliver.rs", "MAX_FAILING_MS", Time, "time without a success until a webhook is paused"),
            ("outgoing/deliver.rs", "KEPT_ATTEMPTS", Count, "attempts that a delivery lists"),
            ("outgoing/deliver.rs", "SUCCESS_RETENTION", Time, "how long a successful delivery is kept"),
            ("outgoing/deliver.rs", "FAILURE_RETENTION", Time, "how long a failed delivery is kept"),
            ("outgoing/credentials.rs", "MAX_OVERLAP_MS", Time, "overlap of an old and a new secret"),
            ("outgoing.rs", "AFTERLIFE", Time, "how long a room's webhook outlives the room"),
            ("outgoing/room_call.rs", "TIMEOUT", Time, "wait for the answer to `room.call`"),
            ("outgoing/room_call.rs", "MAX_ARGUMENTS_BYTES", Bytes, "arguments of `room.call`"),
        ],
    )],
};

const INCOMING_WEBHOOKS: Section = Section {
    title: "Incoming webhooks",
    notes: &[],
    crates: &[(
        "workers/webhooks",
        &[
            ("incoming.rs", "limit", Count, "webhooks of a project"),
            ("incoming/receive.rs", "MAX_BODY_BYTES", Bytes, "a request's body"),
            ("incoming/receive.rs", "MAX_REQUESTS", Count, "requests in progress at a gateway"),
            ("incoming/headers.rs", "MAX_HEADERS", Count, "headers that an item keeps"),
            ("incoming/headers.rs", "MAX_VALUE_BYTES", Bytes, "kept part of a header's value"),
            ("incoming/verify.rs", "TOLERANCE_SECONDS", Seconds, "distance of a signed time from the gateway's clock"),
            ("incoming/enqueue.rs", "MARK_LIFETIME", Time, "how long repeats of an id are dropped"),
            ("incoming/arrivals.rs", "KEPT_FOR", Time, "how long an arrival is kept"),
            ("incoming/arrivals.rs", "max_bytes", Bytes, "kept arrivals of a project"),
        ],
    )],
};

const MAIL: Section = Section {
    title: "Mail",
    notes: &[
        "A number in parentheses is the SMTP answer beyond the limit.",
        "Headers with a bare CR or a NUL get 550, and a recipient that a `Delivered-To` header already names gets 554.",
    ],
    crates: &[
        ("base/types", &[("mail.rs", "MAX_MAIL_BYTES", Bytes, "a mail (552)")]),
        (
            "workers/mail",
            &[
                ("headers.rs", "MAX_HEADER_BYTES", Bytes, "its headers (552)"),
                ("address.rs", "MAX_ADDRESS_BYTES", Bytes, "an address, whose domain must be a name (553)"),
                ("envelope.rs", "MAX_RECIPIENTS", Count, "recipients of a mail (452)"),
                ("headers.rs", "MAX_HOPS", Count, "`Received` headers (554)"),
                ("sent.rs", "MAX_ANSWERS", Count, "replies in an hour from one mailbox to one recipient (554)"),
                ("smtp/wire.rs", "IDLE_TIMEOUT", Time, "one command (421)"),
                ("smtp/wire.rs", "COMMANDS_TIMEOUT", Time, "all commands until a mail is accepted (421)"),
                (
                    "smtp/wire.rs",
                    "MIN_BYTES_PER_SECOND",
                    Bytes,
                    "least data per second after a mail's first minute (421)",
                ),
                ("smtp.rs", "MAX_CONNECTIONS", Count, "connections to a gateway (421)"),
                ("smtp.rs", "MAX_CONNECTIONS_OF_SOURCE", Count, "connections from one address (421)"),
                ("relay.rs", "TIMEOUT", Time, "the relay's time for a mail (451)"),
                ("directory.rs", "limit", Count, "mailboxes of a project"),
                ("contents.rs", "MAX_TEXT_BYTES", Bytes, "text of a mail in its item"),
                ("contents.rs", "MAX_ATTACHMENTS", Count, "attachments that become files"),
                ("sent.rs", "RETENTION", Time, "how long the result of a sent mail is kept"),
            ],
        ),
    ],
};

const SERVICES: Section = Section {
    title: "Services",
    notes: &["A worker notices the end of about 1,000 containers at once; with more, it watches them in turns."],
    crates: &[(
        "workers/services",
        &[
            ("manage.rs", "MAX_SERVICES", Count, "services of one room, and services for all rooms, each"),
            ("records.rs", "limit", Count, "services of a project"),
            ("spec/read.rs", "MAX_STORED_BYTES", Bytes, "a spec with its template"),
            ("spec/check.rs", "MAX_VARIABLES", Count, "variables of a spec"),
            ("spec.rs", "MAX_PARTS", Count, "ports, tokens, project secrets and schedules of a spec, each"),
            ("spec/read.rs", "MAX_TEXT_BYTES", Bytes, "a template"),
            ("spec/read.rs", "MAX_VALUES_BYTES", Bytes, "values of a template"),
            ("spec/read.rs", "MAX_TEMPLATE_STEPS", Count, "steps of a template"),
        ],
    )],
};

const RUNS: Section = Section {
    title: "Runs",
    notes: &[
        "A run takes four records, and each of its events one.",
        "A project with too many records drops its oldest runs.",
    ],
    crates: &[
        (
            "workers/runs",
            &[
                ("plan.rs", "MAX_EVENTS", Count, "participants' events of a run"),
                ("records.rs", "RETENTION", Time, "how long events and ended runs are kept"),
            ],
        ),
        ("base/types", &[("limits.rs", "MAX_ENTRIES_RANGE", Count, "records of a project")]),
    ],
};

const CONTAINERS: Section = Section {
    title: "Containers",
    notes: &["A [quota](tenants.md) limits the running containers of a project or a room."],
    crates: &[(
        "workers/containers",
        &[
            ("run.rs", "MAX_PER_ROOM", Count, "containers of a room, with ended ones"),
            ("spec.rs", "MAX_MOUNTS", Count, "mounts of a container"),
            ("spec.rs", "MAX_PORTS", Count, "published ports of a container"),
            ("spec.rs", "MAX_STOP_SECONDS", Seconds, "time to stop"),
            ("spec.rs", "MAX_REQUEST_BYTES", Bytes, "variables, arguments and mounted texts together"),
            ("logs.rs", "KEPT_BYTES", Bytes, "kept end of an ended container's log"),
            ("logs.rs", "KEPT_FOR", Time, "how long that log is kept"),
            ("images/job.rs", "MAX_RUNNING", Count, "image jobs that a project runs at once"),
            ("images/job.rs", "TIME_LIMIT", Time, "an image job"),
        ],
    )],
};

const ROUTES: Section = Section {
    title: "Routes",
    notes: &[
        "Bodies for containers are streamed.",
        "Each request reads its route from one system room, so that room's shard bounds the request rate of all routes.",
    ],
    crates: &[
        (
            "workers/routes",
            &[
                ("directory.rs", "limit", Count, "routes of a project"),
                ("rules.rs", "MAX_RULES", Count, "rules of a route"),
                ("serve/proxy.rs", "MAX_EXTERNAL_BODY_BYTES", Bytes, "request body for an external service"),
                ("serve/port.rs", "MAX_SIGNED_BYTES", Bytes, "request body with a signature"),
                ("serve/port/published.rs", "START_TIMEOUT", Time, "wait for a service to start"),
                ("serve/visit.rs", "SILENCE", Time, "silence of a service, except on a WebSocket"),
                ("serve/login.rs", "LIFETIME", Time, "a visitor's login"),
            ],
        ),
        ("base/types", &[("limits.rs", "MAX_ITEM_BYTES", Bytes, "request body for a queue")]),
    ],
};

const AUDIT_LOG: Section = Section {
    title: "Audit log",
    notes: &[],
    crates: &[(
        "workers/usage",
        &[
            ("audit.rs", "KEPT_FOR", Time, "how long an event is kept"),
            ("audit.rs", "MAX_UNSTORED", Count, "events of a project that a gateway keeps while hosts are away"),
        ],
    )],
};
