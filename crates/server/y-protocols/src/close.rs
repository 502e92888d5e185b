//! Defines the WebSocket close codes that the gateway sends.
//!
//! Codes 4400 to 4499 correspond to the HTTP status with the same last three digits. y-websocket 3.1 and later do not
//! reconnect after these codes ([`Close::is_permanent_failure`]). Earlier releases ignore the code and reconnect at
//! once.

use tonic::Code;

/// A WebSocket close code and a human-readable reason.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Close {
    pub code: u16,
    pub reason: String,
}

impl Close {
    /// The editor's request is malformed.
    pub const MALFORMED: u16 = 4400;
    /// The token is missing, invalid or expired.
    pub const UNAUTHENTICATED: u16 = 4401;
    /// The token does not grant the required permission.
    pub const FORBIDDEN: u16 = 4403;
    /// The room or document does not exist or was deleted.
    pub const NOT_FOUND: u16 = 4404;
    /// The editor did not send a valid token in time.
    pub const SILENT: u16 = 4408;
    /// A message exceeds a size limit. The gateway avoids the standard code 1009, because after 1009 y-websocket would
    /// reconnect and resend the same message forever.
    pub const TOO_LARGE: u16 = 4413;
    /// Hocuspocus's "reset connection" code, which makes the provider reconnect.
    pub const RESET: u16 = 4205;
    /// An internal server error.
    pub const INTERNAL: u16 = 1011;
    /// This gateway is shutting down. The editor should reconnect to another gateway or to the restarted one.
    pub const RESTART: u16 = 1012;
    /// A temporary failure. The editor should retry later.
    pub const TRY_AGAIN: u16 = 1013;

    /// Maximum length of a close reason. A WebSocket control frame holds 125 bytes, and the close code takes two of
    /// them.
    const MAX_REASON_BYTES: usize = 123;

    pub fn new(code: u16, reason: impl Into<String>) -> Close {
        let mut reason = reason.into();
        let end = reason.floor_char_boundary(Self::MAX_REASON_BYTES);
        reason.truncate(end);
        Close { code, reason }
    }

    /// True if reconnecting with the same URL and token cannot succeed.
    pub fn is_permanent_failure(&self) -> bool {
        (4400..4500).contains(&self.code)
    }

    /// Maps the gRPC error of a session or subscription to a close code.
    pub fn of(code: Code, message: &str) -> Close {
        let number = match code {
            Code::InvalidArgument | Code::OutOfRange => Self::MALFORMED,
            Code::Unauthenticated => Self::UNAUTHENTICATED,
            Code::PermissionDenied => Self::FORBIDDEN,
            Code::NotFound => Self::NOT_FOUND,
            Code::Internal | Code::DataLoss | Code::Unimplemented => Self::INTERNAL,
            _ => Self::TRY_AGAIN,
        };
        Close::new(number, message)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_permanent_errors_get_close_codes_that_signal_a_permanent_failure() {
        for code in [Code::InvalidArgument, Code::Unauthenticated, Code::PermissionDenied, Code::NotFound] {
            assert!(Close::of(code, "").is_permanent_failure(), "{code:?}");
        }
        for code in [Code::Unavailable, Code::Aborted, Code::ResourceExhausted, Code::Internal, Code::Unknown] {
            assert!(!Close::of(code, "").is_permanent_failure(), "{code:?}");
        }
    }

    #[test]
    fn long_close_reason_is_truncated_at_a_character_boundary() {
        let close = Close::new(Close::TRY_AGAIN, "ä".repeat(100));
        assert_eq!(close.reason, "ä".repeat(61));
    }
}
