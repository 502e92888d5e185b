//! The answers to a sender, in SMTP's terms.

use std::borrow::Cow;

use conclave_client::ClientError;
use conclave_edge::{Outcome, refusal};
use conclave_proto::status::ApiError;
use conclave_proto::v1::ErrorReason;
use tonic::Code;

/// Maximum length of a text from elsewhere, so that the reply fits SMTP's 512 bytes.
const MAX_DETAIL_CHARS: usize = 300;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Reply {
    /// From 400 on, the sender may try again later; from 500 on, it must not.
    pub code: u16,
    /// One line of ASCII, which starts with the status code of RFC 3463.
    pub text: Cow<'static, str>,
}

pub const OK: Reply = Reply::new(250, "2.0.0 ok");
pub const NO_MAILBOX: Reply = Reply::new(550, "5.1.1 no mailbox has this address");
pub const TOO_LARGE: Reply = Reply::new(552, "5.3.4 a mail may have at most 25 MiB");
pub const BAD_CREDENTIAL: Reply = Reply::new(535, "5.7.8 the password must be a valid token or key");
pub const NOT_STORED: Reply = Reply::new(451, "4.3.0 the cluster cannot take the mail now; try again later");

impl Reply {
    pub const fn new(code: u16, text: &'static str) -> Reply {
        Reply { code, text: Cow::Borrowed(text) }
    }

    /// Appends a text that may hold any characters.
    #[must_use]
    pub fn with(self, detail: &str) -> Reply {
        let visible = |c: char| if c.is_ascii_graphic() { c } else { ' ' };
        let detail: String = detail.chars().take(MAX_DETAIL_CHARS).map(visible).collect();
        Reply { code: self.code, text: format!("{}: {detail}", self.text).into() }
    }

    pub fn is_permanent(&self) -> bool {
        self.code >= 500
    }

    pub fn outcome(&self) -> Outcome {
        match self.code {
            451 => Outcome::Failed,
            400.. => Outcome::Refused,
            _ => Outcome::Ok,
        }
    }

    /// Returns the error for a caller of the API.
    pub fn into_error(self) -> ClientError {
        let reason = if self.is_permanent() { ErrorReason::MailRefused } else { ErrorReason::MailDeferred };
        refusal(ApiError::new(reason, self.text).with("code", self.code))
    }
}

impl From<ClientError> for Reply {
    /// Passes on only the error's reason, because the sender may be a stranger.
    fn from(error: ClientError) -> Reply {
        tracing::debug!(%error, "a mail was not accepted");
        let reply = match error.code {
            _ if error.reason == Some(ErrorReason::RateLimited) => {
                Reply::new(450, "4.7.1 the quota requests_per_second is reached; try again later")
            }
            Code::ResourceExhausted | Code::FailedPrecondition => {
                Reply::new(452, "4.2.2 the mailbox is full or closed; try again later")
            }
            _ => NOT_STORED,
        };
        match error.reason {
            Some(reason) => reply.with(reason.as_str_name().trim_start_matches("ERROR_REASON_")),
            None => reply,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn detail_cannot_add_a_line() {
        assert_eq!(OK.with("a\r\n250 ü").text, "2.0.0 ok: a  250  ");
    }
}
