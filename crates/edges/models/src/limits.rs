//! Limits of the model proxy.

use std::time::Duration;

/// Maximum size of a request's body, of a WebSocket message, and of one event. Each may hold images.
pub const MAX_MESSAGE_BYTES: usize = 32 << 20;
/// Maximum size of a JSON answer, which is read whole to count its tokens.
pub const MAX_ANSWER_BYTES: usize = 64 << 20;
/// Maximum size of a provider's error.
pub const MAX_ERROR_BYTES: usize = 64 << 10;
/// Maximum length of a model's name.
pub const MAX_MODEL_BYTES: usize = 256;
/// Time for which a provider may be silent over HTTP. The providers' SDKs wait as long.
pub const SILENCE_TIMEOUT: Duration = Duration::from_secs(600);
/// Maximum duration of a request or a WebSocket.
pub const MAX_LIFETIME: Duration = Duration::from_secs(2 * 60 * 60);
/// Time for which a stream is read on after its client has left. The counts often follow the last words.
pub const READ_ON: Duration = Duration::from_secs(3);
/// Silence after which a stream gets a comment. Load balancers end a response after 60 s without a byte.
pub const KEEP_ALIVE: Duration = Duration::from_secs(20);
/// Time in which a client must take the last error event.
pub const ERROR_TIMEOUT: Duration = Duration::from_secs(2);
/// Time that a stopping gateway has after the drain, to store the last counts.
pub const LAST_WRITES: Duration = Duration::from_secs(5);
