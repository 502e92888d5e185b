//! Limits of one connection.

use std::time::Duration;

/// Maximum size of a client's message. The largest document update takes half of it as base64.
pub const MAX_MESSAGE_BYTES: usize = 8 << 20;
/// Maximum number of values in a message's JSON. Parsed JSON can take a hundred times the memory of its text.
pub const MAX_JSON_VALUES: usize = 200_000;
/// Maximum length of a message's type, and of a call's id.
pub const MAX_NAME_BYTES: usize = 512;
/// Size of the data packets that the server sends. Clients send 1 KiB, but accept more.
pub const PACKET_BYTES: usize = 32 << 10;
/// Maximum number of requests in progress. Each open document and each waiting receive is one.
pub const MAX_REQUESTS: usize = 4_096;
/// Maximum memory of the requests in progress.
pub const MAX_REQUESTS_BYTES: usize = 64 << 20;
/// Memory of unread stream items at which the server stops reading the socket.
pub const MAX_INPUT_BYTES: usize = 8 << 20;
/// Size of unwritten messages at which their senders wait.
pub const MAX_OUTPUT_BYTES: usize = 1 << 20;
/// Time for which a request beyond the limits waits for another request to end, before it is refused.
pub const ADMISSION_TIMEOUT: Duration = Duration::from_secs(10);
/// Time for which requests go on after their connection has ended, to store what the client sent last.
pub const FINISH_TIMEOUT: Duration = Duration::from_secs(5);
