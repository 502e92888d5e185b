//! Generates `docs/errors.md`: every error reason with its code, meaning and remedy.
//!
//! Each reason's comment in `error_reason.proto` has the form "Meaning. CODE; metadata: keys. Advice.". The metadata
//! and the advice are optional. The text on whether a request may be retried comes from this file, not from the proto
//! comments.

use super::{head, row};
use crate::v1::ErrorReason;

const INTRODUCTION: &str = "\
# Errors

Generated from [error_reason.proto](../proto/conclave/v1/error_reason.proto) by a test; edit the comments there.

Every error status from Conclave carries a `google.rpc.ErrorInfo` with the domain `conclave`, one of these reasons, and \
the metadata listed here.
Branch on the reason: several reasons share each code, and the wording of messages may change.
In a session, a frame that fails is answered by a `status` frame with the same content, and the stream continues.
The command line prints the reason and a remedy below the error.

A status without such an `ErrorInfo` does not come from Conclave, but from a lost connection, a proxy or another server.
A write that fails in this way may or may not have been applied.

The *retry* column says whether and when the same request may be sent again unchanged.
A failed request had no effect, except that `OUTCOME_UNKNOWN`, `SESSION_EXPIRED` and `INTERNAL` leave the outcome unknown.
A tool may also have run after `TOOL_FAILED`, `CALL_TIMEOUT` and `CALL_CANCELLED`.

A gRPC retry policy considers only the code, not the reason.
It also obeys `grpc-retry-pushback-ms`, which a rejected call carries: the delay from `RetryInfo`, or -1 if a retry \
could apply a write twice.
A lost connection carries no such hint, so let a policy retry writes only if they have a `request_id`.

";

/// The parts of an error reason's comment.
struct ErrorReasonCommentParts {
    meaning: String,
    code: String,
    metadata: String,
    advice: String,
}

pub fn page(reasons: &[(ErrorReason, String)]) -> String {
    let mut page = INTRODUCTION.to_owned() + &head(["reason", "code", "meaning", "retry", "remedy", "metadata"]);
    for (reason, comment) in reasons.iter().filter(|(reason, _)| *reason != ErrorReason::Unspecified) {
        let parts = ErrorReasonCommentParts::read(comment)
            .unwrap_or_else(|| panic!("the comment of {reason:?} names no code: {comment}"));
        let name = reason.as_str_name().trim_start_matches("ERROR_REASON_");
        let advice = if parts.advice.is_empty() { remedy(*reason) } else { parts.advice.as_str() };
        assert!(!advice.is_empty(), "nobody says what to do about {reason:?}");
        let keys = parts.metadata.split(", ").filter(|key| !key.is_empty()).map(|key| format!("`{key}`"));
        let metadata = keys.collect::<Vec<_>>().join(", ");
        page += &row([&format!("`{name}`"), &parts.code, &parts.meaning, repeat(*reason), advice, &metadata]);
    }
    page
}

impl ErrorReasonCommentParts {
    /// Parses the proto comment of an `ErrorReason` value. Returns `None` if no sentence begins with a gRPC status
    /// code.
    fn read(comment: &str) -> Option<ErrorReasonCommentParts> {
        let text = comment.split_whitespace().collect::<Vec<_>>().join(" ");
        let sentences: Vec<&str> = text.trim_end_matches('.').split(". ").collect();
        let at = sentences.iter().position(|sentence| begins_with_grpc_status_code(sentence))?;
        let (code, metadata) = sentences[at].split_once("; metadata: ").unwrap_or((sentences[at], ""));
        let whole = |sentences: &[&str]| match sentences {
            [] => String::new(),
            some => some.join(". ") + ".",
        };
        Some(ErrorReasonCommentParts {
            meaning: whole(&sentences[..at]),
            code: code.to_owned(),
            metadata: metadata.to_owned(),
            advice: whole(&sentences[at + 1..]),
        })
    }
}

/// True if the sentence begins with a gRPC status code. Any first word of more than three capital letters counts as
/// one, because the comments in `error_reason.proto` begin no other sentence that way.
fn begins_with_grpc_status_code(sentence: &str) -> bool {
    let word = sentence.split([' ', ';']).next().unwrap_or_default();
    word.len() > 3 && word.bytes().all(|byte| byte.is_ascii_uppercase() || byte == b'_')
}

/// Returns the text that says whether and when the same request may be retried.
fn repeat(reason: ErrorReason) -> &'static str {
    match reason {
        ErrorReason::NotLeader
        | ErrorReason::NoLeader
        | ErrorReason::StaleEpoch
        | ErrorReason::Draining
        | ErrorReason::ToolUnavailable
        | ErrorReason::EngineUnavailable
        | ErrorReason::ObjectStoreUnavailable
        | ErrorReason::ProviderUnavailable => "yes, after a moment",
        ErrorReason::Overloaded | ErrorReason::RateLimited => "yes, after the time in `RetryInfo`",
        ErrorReason::QuotaExceeded => "yes, once the use is below the quota",
        ErrorReason::OutcomeUnknown | ErrorReason::Internal => "only with the same `request_id`",
        ErrorReason::ClockSkew => "yes, at another gateway",
        ErrorReason::NotApplied => "yes, as a new frame",
        ErrorReason::TokenMissing
        | ErrorReason::TokenInvalid
        | ErrorReason::TokenExpired
        | ErrorReason::TokenRevoked => "yes, with a valid token",
        ErrorReason::WindowExceeded => "yes, once replies are acknowledged",
        ErrorReason::MailDeferred => "yes, after some minutes",
        ErrorReason::DiskFull => "yes, once the disk has space",
        ErrorReason::QueueClosed => "yes, once the queue is open",
        ErrorReason::QueueNotEmpty => "yes, once the queue is empty",
        ErrorReason::QueueLimit
        | ErrorReason::QueueFull
        | ErrorReason::SubscriptionLimit
        | ErrorReason::DocumentLimit
        | ErrorReason::VersionLimit
        | ErrorReason::StateFull
        | ErrorReason::FilesFull
        | ErrorReason::ProjectFull
        | ErrorReason::RoomKeyLimit
        | ErrorReason::SecretLimit
        | ErrorReason::CallLimit
        | ErrorReason::ParticipantLimit => "yes, once below the limit",
        ErrorReason::ParticipantNameHeld | ErrorReason::ToolkitNameHeld => "yes, once the name is free",
        ErrorReason::NotYetAvailable => "yes, after the upgrade",
        _ => "no",
    }
}

/// Returns the advice for an error reason whose comment in `error_reason.proto` has none. Returns an empty string if
/// the comment has advice.
fn remedy(reason: ErrorReason) -> &'static str {
    match reason {
        ErrorReason::FieldInvalid | ErrorReason::NameInvalid | ErrorReason::UpdateInvalid => {
            "Correct the field so that it satisfies `rule`."
        }
        ErrorReason::TooLarge => "Send less at once; see [limits](limits.md).",
        ErrorReason::TokenInvalid => "Create a token for this cluster with `conclave token create`.",
        ErrorReason::ScopeMissing => "Use a token with the scope named in `needs`.",
        ErrorReason::RoomNotFound => "Create the room.",
        ErrorReason::RoomExists | ErrorReason::QueueExists | ErrorReason::DocumentExists => {
            "Use the existing resource, or choose another name."
        }
        ErrorReason::QueueNotFound => "Create the queue, or leave `create` at its default.",
        ErrorReason::DocumentNotFound => {
            "Check the path, or create the document with an update. Do not reuse a copy of a deleted document."
        }
        ErrorReason::DeliveryUnknown => "Use the delivery ids that the receive returned.",
        ErrorReason::QueueLimit => "Delete queues that are not used, or use another room.",
        ErrorReason::DocumentLimit => "Delete documents, or use another room.",
        ErrorReason::HelloExpected => "Begin each stream with one `hello`.",
        ErrorReason::SequenceInvalid => "Keep increasing the sequence across all streams of the session.",
        ErrorReason::OtherRoom => "Open a session for each room.",
        ErrorReason::ResumeTokenInvalid => "Start a new session.",
        ErrorReason::SubscriptionLimit => "Unsubscribe, or watch the whole room with one subscription.",
        ErrorReason::StaleEpoch => "None needed: the gateway waits for the newer map and retries.",
        ErrorReason::Overloaded => "Wait, then send more slowly.",
        ErrorReason::Draining => "Reconnect to reach another process.",
        ErrorReason::Unimplemented => "Avoid the feature, or upgrade the cluster.",
        ErrorReason::Internal => "Look for errors in the logs of hosts and gateways.",
        ErrorReason::DocumentTooLarge => "Continue in a new document.",
        ErrorReason::VersionNotFound => "List the versions.",
        ErrorReason::ParticipantNotFound => "List the participants; if yours is missing, attach it again.",
        ErrorReason::ParticipantNameHeld => {
            "Wait for the other lease to expire, take over the name with `replace`, or use another name."
        }
        ErrorReason::ParticipantLimit => "Wait until a participant leaves, or use another room.",
        _ => "",
    }
}

#[test]
fn reason_comment_parses_into_meaning_code_metadata_and_advice() {
    let parts = |comment: &str| {
        let parts = ErrorReasonCommentParts::read(comment).expect("a code");
        [parts.meaning, parts.code, parts.metadata, parts.advice]
    };
    assert_eq!(
        parts("It is beyond. Really.\n OUT_OF_RANGE; metadata: after, revision. Begin again. Without it."),
        ["It is beyond. Really.", "OUT_OF_RANGE", "after, revision", "Begin again. Without it."]
    );
    assert_eq!(parts("A bug. INTERNAL."), ["A bug.", "INTERNAL", "", ""]);
    assert!(ErrorReasonCommentParts::read("It has no code.").is_none());
}

#[test]
fn advice_for_an_error_reason_is_in_its_proto_comment_or_in_code_but_not_both() {
    for (reason, comment) in crate::descriptor::error_reasons_with_comments() {
        let advised = ErrorReasonCommentParts::read(&comment).is_some_and(|parts| !parts.advice.is_empty());
        assert!(!advised || remedy(reason).is_empty(), "{reason:?} has two remedies");
    }
}
