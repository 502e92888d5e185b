//! The sections of `docs/limits.md` about the edges.

use super::source::Section;
use super::source::Unit::*;

pub(super) const SECTIONS: &[Section] = &[GATEWAY, HTTP_AND_WEBSOCKET, MODELS, AGENTS, MESHAGENT, PARC];

const GATEWAY: Section = Section {
    title: "Gateways",
    notes: &[
        "The first four are limits for one participant, to which others may add 60%.",
        "The memory of a gateway is [`gateway.memory_mib`](options.md). If that is set, or its container has a limit, it \
         takes one HTTP/1 request or WebSocket for each 24 KiB of it, an HTTP/2 connection counts as two, and a \
         MeshAgent socket as three.",
        "An HTTP/2 connection counts for its first caller until it closes. While they are all taken, one without a \
         call is closed after 5 s.",
        "Beyond its [share](tenants.md#shares) of these, a caller gets `OVERLOADED`.",
        "Arriving mail has the share of one project in that memory, and gets the reply 452 beyond it.",
    ],
    crates: &[
        (
            "server/gateway",
            &[
                ("options.rs", "max_calls", Count, "calls at a gateway"),
                ("options.rs", "max_waiting_calls", Count, "waiting calls at a gateway, such as `ReceiveItems`"),
                ("options.rs", "max_streams", Count, "streams at a gateway"),
                ("options.rs", "max_sessions", Count, "sessions at a gateway"),
                (
                    "collect.rs",
                    "MAX_STREAM_REQUEST_BYTES",
                    Bytes,
                    "`Hello`, and a stream's request except `OpenDocument`",
                ),
                ("server.rs", "HTTP1_BUFFER_BYTES", Bytes, "the head of an HTTP/1 request"),
            ],
        ),
        ("base/budget", &[("memory.rs", "STALLED_AFTER", Time, "pause of a client while memory is short")]),
    ],
};

const HTTP_AND_WEBSOCKET: Section = Section {
    title: "HTTP and WebSocket",
    notes: &[],
    crates: &[
        (
            "edges/http",
            &[
                ("serve.rs", "MAX_BODY_BYTES", Bytes, "a JSON request"),
                ("json/read.rs", "MAX_VALUES", Count, "values of a JSON request"),
                ("json/read.rs", "MAX_DEPTH", Count, "nested levels of a JSON request"),
            ],
        ),
        (
            "edges/edge",
            &[
                ("web/body.rs", "BODY_TIMEOUT", Time, "time for a request's body to arrive"),
                ("files.rs", "MAX_TRANSFERS", Count, "file transfers at a gateway"),
                ("files.rs", "TRANSFER_BYTES", Bytes, "memory that counts for a file transfer"),
                ("files.rs", "IDLE_TIMEOUT", Time, "pause of a file transfer"),
            ],
        ),
        ("server/gateway", &[("websocket/hocuspocus.rs", "MAX_DOCUMENTS", Count, "documents of a Hocuspocus socket")]),
    ],
};

const MODELS: Section = Section {
    title: "Models",
    notes: &[],
    crates: &[(
        "edges/models",
        &[
            ("limits.rs", "MAX_MESSAGE_BYTES", Bytes, "a request, a message or an event"),
            ("limits.rs", "MAX_ANSWER_BYTES", Bytes, "a JSON answer"),
            ("limits.rs", "SILENCE_TIMEOUT", Time, "silence of a provider over HTTP"),
            ("limits.rs", "MAX_LIFETIME", Time, "a request or a WebSocket"),
            ("socket/calls.rs", "MAX_CALLS", Count, "open responses of a WebSocket"),
            ("estimate.rs", "MAX_OUTPUT_TOKENS", Count, "output tokens that a call reserves"),
            ("ledger.rs", "KEPT_FOR", Time, "how long a record of usage is kept"),
        ],
    )],
};

const AGENTS: Section = Section {
    title: "Agents",
    notes: &[
        "The name of a meshwork or an agent has up to 63 lower case letters, digits and hyphens.",
        "Beyond the limits on unconfirmed messages, a message is refused with `inbox_full`.",
    ],
    crates: &[
        (
            "edges/mesh",
            &[
                ("limits.rs", "MAX_AGENTS", Count, "agents of a meshwork"),
                ("limits.rs", "MAX_PEOPLE", Count, "people of a meshwork"),
                ("limits.rs", "MAX_LINKS", Count, "links of a meshwork"),
                ("limits.rs", "MAX_OPEN_TASKS", Count, "unfinished tasks"),
                ("limits.rs", "MAX_PREREQUISITES", Count, "tasks for which one task waits"),
                ("limits.rs", "DEFAULT_REPLY_LIMIT", Count, "replies before messages are held, by default"),
                ("limits.rs", "KEPT_TASKS", Count, "newest tasks, among which finished ones are kept"),
                ("limits.rs", "MAX_TEXT_BYTES", Bytes, "a message"),
                ("limits.rs", "MAX_DETAIL_BYTES", Bytes, "a task's detail"),
                ("limits.rs", "MAX_REPORT_BYTES", Bytes, "a report"),
                ("limits.rs", "MAX_ROLE_BYTES", Bytes, "a role"),
                ("limits.rs", "MAX_PROMPT_BYTES", Bytes, "a launch prompt"),
                ("limits.rs", "MAX_NOTES", Count, "notes of an agent"),
                ("limits.rs", "MAX_NOTE_BYTES", Bytes, "a note"),
                ("limits.rs", "MAX_PAD_ENTRIES", Count, "entries of the scratchpad"),
                ("limits.rs", "MAX_PAD_BYTES", Bytes, "an entry of the scratchpad"),
                ("limits.rs", "MAX_KEY_BYTES", Bytes, "the key of a note or an entry"),
                ("limits.rs", "MAX_INBOX_MESSAGES", Count, "unconfirmed messages by name for one member"),
                (
                    "limits.rs",
                    "MAX_UNCONFIRMED_BROADCASTS",
                    Count,
                    "unconfirmed messages to `*` for an agent that reads",
                ),
                ("limits.rs", "MAX_MESSAGES", Count, "unconfirmed messages of a meshwork"),
                (
                    "limits.rs",
                    "MAX_UNCONFIRMED_BROADCASTS",
                    Count,
                    "newest messages, among which news for absent agents is kept",
                ),
                ("board/retention.rs", "ABSENT_AFTER", Time, "time without reading until an agent counts as absent"),
                ("limits.rs", "KEPT_MESSAGES", Count, "newest messages that are kept as history"),
                ("api/invites.rs", "MAX_DAYS", Count, "days of an invite, and of `--key-days`"),
                (
                    "limits.rs",
                    "MAX_EVENT_STREAMS",
                    Count,
                    "event streams at a gateway for members, and for spectators, each",
                ),
            ],
        ),
        ("base/types", &[("limits.rs", "MAX_ROOM_KEYS", Count, "guests, open invites and spectator links")]),
        (
            "edges/edge",
            &[
                ("edge.rs", "max_waits", Count, "waits and event streams at a gateway"),
                ("mirror/registry.rs", "MAX_MIRRORS", Count, "meshworks in use at a gateway"),
            ],
        ),
    ],
};

const MESHAGENT: Section = Section {
    title: "MeshAgent",
    notes: &["The name of a room or a queue has up to 128 bytes.", "No name may have `/` or a control character."],
    crates: &[
        (
            "edges/meshagent",
            &[
                ("join.rs", "MAX_NAME_BYTES", Bytes, "a participant's name"),
                ("limits.rs", "MAX_MESSAGE_BYTES", Bytes, "a request or a stream's item, with attachments as base64"),
                ("limits.rs", "MAX_JSON_VALUES", Count, "JSON values of a request or an item"),
                ("limits.rs", "MAX_REQUESTS", Count, "requests in progress on a connection"),
                ("limits.rs", "MAX_REQUESTS_BYTES", Bytes, "all requests in progress on a connection"),
                ("queues/receive.rs", "MAX_WAITING", Count, "waiting receives on a connection"),
                ("storage/listing.rs", "MAX_ENTRIES", Count, "entries in the answer of `storage.list`"),
                ("storage/changes.rs", "MAX_LEAVES", Count, "files in a folder that is deleted, moved or copied"),
                ("storage/streams.rs", "MAX_TRANSFERS", Count, "uploads, and downloads, at once on a connection, each"),
                ("storage/streams.rs", "TURN_TIMEOUT", Time, "wait of a further upload or download"),
                ("secrets/store.rs", "MAX_VALUE_BYTES", Bytes, "a value of the toolkit `secrets`"),
                ("secrets/store.rs", "MAX_ID_BYTES", Bytes, "an id of the toolkit `secrets`"),
                ("rest/request.rs", "MAX_BODY_BYTES", Bytes, "a body of the REST API"),
                ("rest/service_accounts.rs", "MAX_ACCOUNTS", Count, "service accounts of a project"),
            ],
        ),
        (
            "base/types",
            &[
                ("limits.rs", "MAX_LABELS", Count, "attributes of a participant, with the server's `meshagent`"),
                ("limits.rs", "MAX_ATTRIBUTES_BYTES", Bytes, "all attributes of a participant"),
            ],
        ),
        (
            "server/gateway",
            &[(
                "auth/file_urls.rs",
                "DEFAULT_TTL_MS",
                Time,
                "life of a `download_url`, unless the credential ends sooner",
            )],
        ),
        (
            "base/websocket",
            &[("line.rs", "READ_IDLE_TIMEOUT", Time, "silence of a client, also from a blocked event loop")],
        ),
    ],
};

const PARC: Section = Section {
    title: "parc",
    notes: &[
        "A room has up to 997 agents, because it has 1,000 keys and replacing a token needs a spare one.",
        "A *step* is one node of an expression, or about 16 bytes that are read or copied.",
        "A loop pays for all its rounds, even if it ends early.",
    ],
    crates: &[
        (
            "edges/parc",
            &[
                ("limits.rs", "MAX_BODY_BYTES", Bytes, "a request's body"),
                ("limits.rs", "MAX_JSON_DEPTH", Count, "nested levels of a body"),
                ("limits.rs", "MAX_RECORD_BYTES", Bytes, "an entry, action, view or message"),
                ("limits.rs", "MAX_WRITES", Count, "records that one request changes"),
                ("limits.rs", "MAX_NAME_BYTES", Bytes, "a scope or an id"),
                ("limits.rs", "MAX_KEY_BYTES", Bytes, "a key"),
                ("api/rooms.rs", "MAX_META_BYTES", Bytes, "`meta`"),
                ("limits.rs", "MAX_ROOM_BYTES", Bytes, "state of a room; deleting works in a full room"),
                ("logs.rs", "AUDIT_ROWS", Count, "invocations in the audit log"),
                ("logs.rs", "MAX_AUDITED_BYTES", Bytes, "audited parameters of an invocation"),
                ("logs.rs", "SCOPE_ROWS", Count, "rows of `state._messages` and `state._audit`"),
                (
                    "actions/custom.rs",
                    "MAX_REPORT_BYTES",
                    Bytes,
                    "a message about an invocation, before it is shortened",
                ),
                ("limits.rs", "MAX_WAIT", Time, "a wait"),
                ("limits.rs", "MAX_EXPRESSION_BYTES", Bytes, "an expression"),
                ("limits.rs", "MAX_EXPRESSION_TOKENS", Count, "tokens of an expression"),
                ("limits.rs", "MAX_EXPRESSION_DEPTH", Count, "nested levels of an expression"),
                ("limits.rs", "MAX_CHAIN", Count, "levels of views that read each other"),
                ("limits.rs", "MAX_EXPRESSION_STEPS", Count, "steps of an expression"),
                ("limits.rs", "MAX_JOB_STEPS", Count, "steps of a request"),
            ],
        ),
        (
            "base/types",
            &[
                ("limits.rs", "MAX_COMMIT_BYTES", Bytes, "all changes of one request"),
                ("limits.rs", "DEFAULT_MAX_ENTRIES", Count, "records of a room"),
            ],
        ),
        (
            "programs/cli",
            &[("verbs/parc/source.rs", "MAX_ROOM_BYTES", Bytes, "the other server's answers to an import")],
        ),
    ],
};
