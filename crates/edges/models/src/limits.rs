//! Limits of the model proxy.

use std::time::Duration;

/// Maximum size of a request's body, of a WebSocket message, and of one event. Each may hold images.
pub const MAX_MESSAGE_BYTES: usize = 32 << 20;
/// Maximum size of all request bodies at one gateway that wait for a provider's response.
pub const MAX_BODIES_BYTES: usize = 512 << 20;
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
