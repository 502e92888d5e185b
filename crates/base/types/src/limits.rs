//! Limits that apply to clients, each with its unit and rationale. A client learns the limits that it needs from the
//! `GetLimits` call, or from the `Welcome` frame at the start of a session.

/// Number of hash slots in a cluster. It can never change, because stored keys contain the slot.
pub const SLOTS: u16 = 16_384;
/// Maximum number of shards in a cluster (a power of two).
pub const MAX_SHARDS: u16 = 4_096;
/// Maximum size of one session frame: the largest document update plus room for the frame's other fields.
///
/// This limit cannot grow freely. A log entry may hold such a frame plus up to [`MAX_BATCH_BYTES`] of other commands,
/// and a host accepts at most 4 MiB of log entries from another host at once.
pub const MAX_FRAME_BYTES: usize = MAX_UPDATE_BYTES + (64 << 10);
/// Maximum size of one unary request.
pub const MAX_UNARY_BYTES: usize = 4 << 20;
/// Maximum size of a queue item's body.
pub const MAX_ITEM_BYTES: usize = 256 << 10;
/// Maximum number of items or deliveries in one send, acknowledgement or receive. The room stores the result of each
/// call to answer retries, and this limit keeps the stored result small.
pub const MAX_BATCH_ITEMS: usize = 128;
/// Maximum number of unacknowledged writes in a session. A write counts until the client confirms that it has received
/// the reply.
pub const MAX_UNACKNOWLEDGED_FRAMES: usize = 1_024;
/// Maximum total size of a session's unacknowledged frames. A single frame may exceed this limit if it is the only
/// frame in flight.
pub const MAX_UNACKNOWLEDGED_BYTES: usize = 1 << 20;
/// Time for which an idle session can still be resumed, counted from its last write.
pub const SESSION_EXPIRY_MS: u64 = 10 * 60 * 1_000;
/// Time for which a unary request's result is stored for retries with the same `request_id`.
pub const REQUEST_ID_EXPIRY_MS: u64 = 10 * 60 * 1_000;
/// Maximum length of a `request_id`.
pub const MAX_REQUEST_ID_BYTES: usize = 64;
/// Time for which a queue remembers that a delivery was acknowledged. During this time, the queue can tell a retried
/// ack from an ack that arrived too late.
pub const ACK_RETENTION_MS: u64 = 10 * 60 * 1_000;
/// Lease duration of a delivery if the receiver does not specify one.
pub const DEFAULT_LEASE_MS: u64 = 30_000;
/// Default number of deliveries that a streaming consumer may hold.
pub const DEFAULT_WINDOW: u32 = 64;
/// Shortest and longest lease a receiver may ask for.
pub const LEASE_RANGE_MS: std::ops::RangeInclusive<u64> = 1_000..=12 * 60 * 60 * 1_000;
/// Longest wait of one receive.
pub const MAX_RECEIVE_WAIT_MS: u64 = 60_000;
/// Default and allowed range for the maximum number of unacknowledged deliveries in one queue. The limit is needed
/// because a queue scans all its unacknowledged deliveries to find the expired leases.
pub const DEFAULT_MAX_IN_FLIGHT: u32 = 1_000;
pub const MAX_IN_FLIGHT_RANGE: std::ops::RangeInclusive<u32> = 1..=10_000;
/// Default and maximum for the number of deliveries after which an item is dead-lettered.
pub const DEFAULT_MAX_ATTEMPTS: u32 = 10;
pub const MAX_MAX_ATTEMPTS: u32 = 1_000;
/// Default of the queue setting `max_backoff`, which caps the delay after a failed delivery. `MAX_BACKOFF_MS` is the
/// highest allowed value.
pub const DEFAULT_MAX_BACKOFF_MS: u64 = 60_000;
pub const MAX_BACKOFF_MS: u64 = 12 * 60 * 60 * 1_000;
/// Default time for which a queue remembers message ids for deduplication. `MAX_DEDUPLICATION_WINDOW_MS` is the highest
/// allowed value.
pub const DEFAULT_DEDUPLICATION_WINDOW_MS: u64 = 5 * 60 * 1_000;
pub const MAX_DEDUPLICATION_WINDOW_MS: u64 = 7 * 24 * 60 * 60 * 1_000;
/// Default and maximum for a queue's limit on its number of items.
pub const DEFAULT_MAX_ITEMS: u64 = 10_000_000;
pub const MAX_MAX_ITEMS: u64 = 100_000_000;
/// Largest byte limit that a queue can be configured with.
pub const MAX_QUEUE_BYTES: u64 = 1 << 40;
/// Highest priority of an item; 0 is the lowest, and the default.
pub const MAX_PRIORITY: u32 = 9;
/// Longest delay, time to live, and retention of an item.
pub const MAX_ITEM_TIME_MS: u64 = 366 * 24 * 60 * 60 * 1_000;
/// Maximum length of an item's group name, and of a message id.
pub const MAX_GROUP_BYTES: usize = 128;
pub const MAX_MESSAGE_ID_BYTES: usize = 128;
/// Maximum length of the reason that a consumer gives for a failed delivery.
pub const MAX_REASON_BYTES: usize = 256;
/// Maximum number of items that one purge call deletes.
pub const MAX_PURGE_ITEMS: u32 = 1_000;
/// Default and maximum page size of list calls.
pub const DEFAULT_PAGE_SIZE: u32 = 100;
pub const MAX_PAGE_SIZE: u32 = 1_000;
/// Maximum total size of the resources on one page of a list response. By default, gRPC clients accept messages of up
/// to 4 MiB. This limit leaves 64 KiB of that for the response's other fields.
pub const MAX_PAGE_BYTES: usize = MAX_UNARY_BYTES - (64 << 10);
/// Maximum number of entries in a room's metadata or annotations, and maximum size of each key and value.
pub const MAX_LABELS: usize = 64;
pub const MAX_LABEL_KEY_BYTES: usize = 128;
pub const MAX_LABEL_VALUE_BYTES: usize = 4 << 10;
/// Maximum number and total encoded size of the commands in one log entry.
pub const MAX_BATCH_COMMANDS: usize = 1_024;
pub const MAX_BATCH_BYTES: usize = 256 << 10;
/// Maximum size of one document update. The limit is large because a pasted image is a single Yjs value, which cannot
/// be split across updates.
///
/// This limit must stay below 4 MiB, the size up to which gRPC clients accept messages and hosts of all versions accept
/// Raft entries. Earlier versions of Conclave had a lower limit for a client's update: 512 KiB.
pub const MAX_UPDATE_BYTES: usize = 3 << 20;
/// Size into which updates are split where possible, to avoid large log entries and slow transfers.
pub const UPDATE_PART_BYTES: usize = 512 << 10;
/// Maximum stored size of a document's updates. The whole document is sent to each client that opens it.
pub const MAX_DOCUMENT_BYTES: u64 = 32 << 20;
/// Time for which a room remembers a deleted or renamed document, in order to recognise updates from clients that still
/// have the old document. The time must be long, because a laptop may wake from a long sleep and push its old copy.
pub const FORMER_DOCUMENT_MS: u64 = 90 * 24 * 60 * 60 * 1_000;
/// Maximum size of a document's JSON in one response. The limit is 64 KiB below the 4 MiB that gRPC clients accept by
/// default, to leave space for the response's other fields.
pub const MAX_JSON_BYTES: usize = MAX_UNARY_BYTES - (64 << 10);
/// Maximum number of documents in a room. Each document needs a metadata record in storage.
pub const MAX_DOCUMENTS_PER_ROOM: u32 = 10_000;
/// Maximum number of queues in a room. Each queue needs a metadata record in storage, and queues are listed in pages.
/// Dead-letter queues that are created automatically under their default names do not count.
pub const MAX_QUEUES_PER_ROOM: u32 = 10_000;
/// Maximum number of user-saved versions of a document. Automatic versions are counted separately and deleted
/// automatically.
pub const MAX_SAVED_VERSIONS: usize = 200;
pub const MAX_AUTOMATIC_VERSIONS: usize = 200;
/// Maximum total size of a document's versions, counting each version as a full copy of the document.
pub const MAX_VERSIONS_BYTES: u64 = 1 << 30;
/// Maximum length of a document version's label.
pub const MAX_VERSION_LABEL_BYTES: usize = 256;
/// Limits on one update: the number of Yjs clients in it, and (next constant) the nesting depth of its values.
pub const MAX_UPDATE_CLIENTS: usize = 10_000;
pub const MAX_UPDATE_NESTING: usize = 64;
/// Maximum size of one awareness payload: enough for a name, colour, selection and a 128 by 128 pixel avatar as a data
/// URL. Every cursor move sends the payload to all clients of the document, so larger images should be linked by URL.
pub const MAX_AWARENESS_BYTES: usize = 64 << 10;
/// Time for which a host keeps a client's Yjs awareness state (cursor and selection), to send it to clients that open
/// the document later.
pub const AWARENESS_EXPIRY_MS: u64 = 30_000;
/// Maximum size of a message's body.
pub const MAX_MESSAGE_BYTES: usize = 256 << 10;
/// Maximum length of a message's type.
pub const MAX_MESSAGE_TYPE_BYTES: usize = 128;
/// Maximum number of named recipients of one ephemeral message.
pub const MAX_RECEIVERS: usize = 100;
/// This constant and the next three limit how much a room's message log retains: the default and the allowed range, for
/// the number of messages and for their total bytes.
pub const DEFAULT_MAX_MESSAGES: u64 = 1_000_000;
pub const MAX_MESSAGES_RANGE: std::ops::RangeInclusive<u64> = 1..=10_000_000;
pub const DEFAULT_MAX_LOG_BYTES: u64 = 256 << 20;
pub const MAX_LOG_BYTES_RANGE: std::ops::RangeInclusive<u64> = 1 << 20..=16 << 30;
/// Allowed range for the maximum age of messages in a room's log.
pub const LOG_AGE_RANGE_MS: std::ops::RangeInclusive<u64> = 60_000..=3_650 * 24 * 60 * 60 * 1_000;
/// Number of recent document creations, renames and deletions that a room keeps. A client that watches the room's
/// documents uses them to catch up after a reconnect.
pub const MAX_DOCUMENT_CHANGES: u64 = 10_000;
/// Maximum number of participants attached to a room at once.
pub const MAX_PARTICIPANTS: usize = 1_000;
/// Size limits for a participant: `MAX_ROLE_BYTES` for its role, and `MAX_ATTRIBUTES_BYTES` for all its attributes
/// together.
pub const MAX_ROLE_BYTES: usize = 63;
pub const MAX_ATTRIBUTES_BYTES: usize = 4 << 10;
/// Default duration of a participant's presence lease. The next constant is the allowed range.
pub const DEFAULT_PRESENCE_LEASE_MS: u64 = 30_000;
pub const PRESENCE_LEASE_RANGE_MS: std::ops::RangeInclusive<u64> = 5_000..=5 * 60 * 1_000;
/// Maximum number of subscriptions in one session.
pub const MAX_SUBSCRIPTIONS: usize = 1_000;
/// Maximum number of writes, and of conditions, in one commit.
pub const MAX_COMMIT_WRITES: usize = 128;
pub const MAX_COMMIT_CONDITIONS: usize = 128;
/// Maximum encoded size of a commit request. All events of a commit must fit into one message to a subscriber.
pub const MAX_COMMIT_BYTES: usize = 512 << 10;
/// Maximum number of records that a commit touches. Each condition, each sent item, each acknowledged or nacked
/// delivery and each other write counts as one record. The limit is needed because all other commands of the shard wait
/// while a commit is applied.
pub const MAX_COMMIT_RECORDS: usize = 1_024;
/// Maximum number of deliveries that one commit nacks. Nacks have their own limit because they can be expensive: a nack
/// that dead-letters an item copies the item's body.
pub const MAX_COMMIT_NACKS: usize = MAX_BATCH_ITEMS;
/// Number of recent commits for which a room stores the first and the last revision. A subscriber that catches up from
/// storage gets all events of such a commit in one batch.
pub const MAX_STORED_COMMITS: u64 = DEFAULT_MAX_MESSAGES;
/// Maximum size of one value in a room's key-value state.
pub const MAX_ENTRY_BYTES: usize = 256 << 10;
/// Allowed range for the time to live of an entry in a room's key-value state.
pub const ENTRY_TTL_RANGE_MS: std::ops::RangeInclusive<u64> = 1..=366 * 24 * 60 * 60 * 1_000;
/// Default and allowed range for the maximum number of entries in a room's key-value state.
pub const DEFAULT_MAX_ENTRIES: u64 = 100_000;
pub const MAX_ENTRIES_RANGE: std::ops::RangeInclusive<u64> = 1..=10_000_000;
/// Number of recent key-value changes that a room keeps: the default, and the allowed range. The range is limited
/// because checking a write's `UnchangedPrefix` condition may read all of these changes.
pub const DEFAULT_MAX_CHANGES: u64 = 10_000;
pub const MAX_CHANGES_RANGE: std::ops::RangeInclusive<u64> = 1..=100_000;
/// Default size limits for a room's key-value state: one for all current entries, and one for the history of recent
/// changes. `STATE_BYTES_RANGE` is the allowed range for both limits.
pub const DEFAULT_MAX_STATE_BYTES: u64 = 1 << 30;
pub const DEFAULT_MAX_CHANGE_BYTES: u64 = 256 << 20;
pub const STATE_BYTES_RANGE: std::ops::RangeInclusive<u64> = 1 << 20..=16 << 30;
/// Maximum size of a secret's value.
pub const MAX_SECRET_BYTES: usize = 64 << 10;
/// Maximum number of secrets in a room. They are listed in one response.
pub const MAX_SECRETS: usize = 1_000;
/// Maximum total number of room keys and open invites in a room. The limit also bounds the cost of creating a key,
/// which may read one small record for every existing key and invite.
pub const MAX_ROOM_KEYS: usize = 1_000;
/// Allowed range for the lifetime of a room key that expires.
pub const ROOM_KEY_TTL_RANGE_MS: std::ops::RangeInclusive<u64> = 1..=3_653 * 24 * 60 * 60 * 1_000;
/// Default and allowed range for the time in which an invite can be redeemed.
pub const DEFAULT_INVITE_TTL_MS: u64 = 7 * 24 * 60 * 60 * 1_000;
pub const INVITE_TTL_RANGE_MS: std::ops::RangeInclusive<u64> = 1..=366 * 24 * 60 * 60 * 1_000;
/// Maximum number of room keys that a gateway looks up in one call to a host.
pub const MAX_ROOM_KEY_LOOKUPS: usize = 512;
/// Maximum number of projects in a cluster.
pub const MAX_PROJECTS: usize = 10_000;
/// Number of projects in the trash above which the oldest are erased. Every node keeps their credentials in memory.
pub const MAX_DELETED_PROJECTS: usize = 1_000;
/// Maximum number of API keys per project, not counting keys that were revoked or have expired.
pub const MAX_API_KEYS: usize = 100;
/// Maximum encoded size of one project's revocations, which every node keeps in memory. It is enough for a million names
/// of 25 bytes. Revoking an API key always works.
pub const MAX_REVOCATION_BYTES: usize = 32 << 20;
/// Maximum number of rooms that a credential for several rooms can leave out, because its participant is revoked in
/// them. Their names must fit the header with its claims.
pub const MAX_EXCLUDED_ROOMS: usize = 64;
/// Maximum number of a project's identity providers.
pub const MAX_IDENTITY_PROVIDERS: usize = 8;

/// Maximum length of the name of a toolkit or tool, and of a call item's content type.
pub const MAX_TOOL_NAME_BYTES: usize = 256;
/// Maximum number of tools in a toolkit.
pub const MAX_TOOLS: usize = 1_024;
/// Maximum encoded size of a toolkit's description.
pub const MAX_TOOLKIT_BYTES: usize = 512 << 10;
/// Maximum number of toolkits that one session offers.
pub const MAX_SESSION_TOOLKITS: usize = 256;
/// Maximum encoded size of all toolkits of a room, which its leader keeps in memory.
pub const MAX_ROOM_TOOLKIT_BYTES: usize = 32 << 20;
/// Maximum time for which a request waits for a toolkit to be registered.
pub const MAX_TOOLKIT_WAIT_MS: u64 = 60_000;
/// Maximum size of a call item's data. The reader holds a whole item in memory.
pub const MAX_CALL_ITEM_BYTES: usize = 16 << 20;
/// Maximum size of the data in one call frame. Larger items travel in parts, between which other calls get a turn.
pub const CALL_PART_BYTES: usize = 256 << 10;
/// Maximum size of the metadata of a call or of one item.
pub const MAX_CALL_METADATA_BYTES: usize = 64 << 10;
/// Maximum length of a tool's error message.
pub const MAX_CALL_ERROR_BYTES: usize = 4 << 10;
/// Maximum number of call frames in one frame of a session.
pub const MAX_CALL_BATCH_FRAMES: usize = 1_024;
/// Credit of each direction of a call: the writer waits while this much is unread.
pub const CALL_WINDOW_BYTES: u64 = 512 << 10;
/// Maximum size of the unread items of all calls of a session.
pub const MAX_UNREAD_CALL_BYTES: usize = 256 << 20;
/// Maximum number of calls that a session makes at once.
pub const MAX_MADE_CALLS: usize = 1_024;
/// Maximum number of calls that a session serves at once.
pub const MAX_SERVED_CALLS: usize = 4_096;
/// Number of lost callers that a provider remembers, in order to refuse their resent calls.
pub const MAX_LOST_CALLERS: usize = 65_536;
/// Time for which a session's calls and toolkits outlive its stream. Equals the time for which clients reconnect.
pub const CALL_RECONNECT_MS: u64 = 30_000;
/// Default timeout of a call with one result, and the allowed range of the timeouts in requests.
pub const DEFAULT_CALL_TIMEOUT_MS: u64 = 60_000;
pub const CALL_TIMEOUT_RANGE_MS: std::ops::RangeInclusive<u64> = 1..=24 * 60 * 60 * 1_000;

/// Maximum number of calls in a bundle.
pub const MAX_BUNDLED_CALLS: usize = 64;
/// Maximum size of a request in a bundle. A larger one would delay the others, and copying it would cost what is saved.
pub const MAX_BUNDLED_REQUEST_BYTES: usize = 4 << 10;
