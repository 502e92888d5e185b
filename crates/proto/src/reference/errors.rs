//! The page of errors: every reason with its code, its meaning, and what to do about it.
//!
//! The comment of a reason reads "meaning. CODE; metadata: keys. Advice."; the last two are missing where there is
//! nothing to say. Whether to repeat is decided here, for each reason.

use super::{head, row};
use crate::v1::ErrorReason;

const INTRODUCTION: &str = "\
# Errors

Made of [error_reason.proto](../proto/conclave/v1/error_reason.proto) by a test; change the comments there.

Every status that Conclave makes carries a `google.rpc.ErrorInfo` with the domain `conclave`, one of these reasons, and \
the metadata that is listed here.
Decide by the reason: codes are shared by several, and the wording of messages may change.
In a session, a frame that fails is answered by a `status` frame with the same content, and the stream goes on.
The command line prints reason and remedy below the error.

A status without such an `ErrorInfo` comes from something in between: a lost connection, a proxy, another server.
Of a write that ends so it is not known whether it happened.

*Repeat* says whether the same request may be sent again as it is, and when.
What was refused had no effect; only `OUTCOME_UNKNOWN`, `SESSION_EXPIRED` and `INTERNAL` leave that open.

A retry policy of gRPC goes by the code alone.
It also obeys `grpc-retry-pushback-ms`, which a refused call carries: the time in `RetryInfo`, or -1 where a repetition \
could write twice.
No answer comes from a connection that is lost, so repeat writes by a policy only if they have a `request_id`.

";

/// What the comment of a reason says.
struct Told {
    meaning: String,
    code: String,
    metadata: String,
    advice: String,
}

pub fn page(reasons: &[(ErrorReason, String)]) -> String {
    let mut page =
        INTRODUCTION.to_owned() + &head(["reason", "code", "what it means", "repeat", "what to do", "metadata"]);
    for (reason, comment) in reasons.iter().filter(|(reason, _)| *reason != ErrorReason::Unspecified) {
        let told = Told::read(comment).unwrap_or_else(|| panic!("the comment of {reason:?} names no code: {comment}"));
        let name = reason.as_str_name().trim_start_matches("ERROR_REASON_");
        let advice = if told.advice.is_empty() { remedy(*reason) } else { told.advice.as_str() };
        assert!(!advice.is_empty(), "nobody says what to do about {reason:?}");
        let keys = told.metadata.split(", ").filter(|key| !key.is_empty()).map(|key| format!("`{key}`"));
        let metadata = keys.collect::<Vec<_>>().join(", ");
        page += &row([&format!("`{name}`"), &told.code, &told.meaning, repeat(*reason), advice, &metadata]);
    }
    page
}

impl Told {
    /// None if no sentence begins with a code.
    fn read(comment: &str) -> Option<Told> {
        let text = comment.split_whitespace().collect::<Vec<_>>().join(" ");
        let sentences: Vec<&str> = text.trim_end_matches('.').split(". ").collect();
        let at = sentences.iter().position(|sentence| begins_with_code(sentence))?;
        let (code, metadata) = sentences[at].split_once("; metadata: ").unwrap_or((sentences[at], ""));
        let whole = |sentences: &[&str]| match sentences {
            [] => String::new(),
            some => some.join(". ") + ".",
        };
        Some(Told {
            meaning: whole(&sentences[..at]),
            code: code.to_owned(),
            metadata: metadata.to_owned(),
            advice: whole(&sentences[at + 1..]),
        })
    }
}

/// Codes are the only words of a comment in capitals.
fn begins_with_code(sentence: &str) -> bool {
    let word = sentence.split([' ', ';']).next().unwrap_or_default();
    word.len() > 3 && word.bytes().all(|byte| byte.is_ascii_uppercase() || byte == b'_')
}

/// Whether the same request may be sent again, and when.
fn repeat(reason: ErrorReason) -> &'static str {
    match reason {
        ErrorReason::NotLeader | ErrorReason::NoLeader | ErrorReason::StaleEpoch | ErrorReason::Draining => {
            "yes, after a moment"
        }
        ErrorReason::Overloaded => "yes, after the time in `RetryInfo`",
        ErrorReason::OutcomeUnknown | ErrorReason::Internal => "only with the same `request_id`",
        ErrorReason::NotApplied => "yes, as a new frame",
        ErrorReason::TokenMissing | ErrorReason::TokenInvalid | ErrorReason::TokenExpired => "yes, with a valid token",
        ErrorReason::WindowExceeded => "yes, once replies are acknowledged",
        ErrorReason::QueueClosed => "yes, once it is open",
        ErrorReason::QueueNotEmpty => "yes, once it is empty",
        ErrorReason::QueueLimit
        | ErrorReason::QueueFull
        | ErrorReason::SubscriptionLimit
        | ErrorReason::DocumentLimit
        | ErrorReason::VersionLimit
        | ErrorReason::ParticipantLimit => "yes, once there is room",
        ErrorReason::ParticipantNameHeld => "yes, once the name is free",
        ErrorReason::NotYetAvailable => "yes, after the upgrade",
        _ => "no",
    }
}

/// What to do where the comment does not say; empty where it does.
fn remedy(reason: ErrorReason) -> &'static str {
    match reason {
        ErrorReason::FieldInvalid | ErrorReason::NameInvalid | ErrorReason::UpdateInvalid => {
            "Mend the field as `rule` says."
        }
        ErrorReason::TooLarge => "Send less at once; see [limits](limits.md).",
        ErrorReason::TokenInvalid => "Use a token of this cluster, as `conclave token create` makes them.",
        ErrorReason::ScopeMissing => "Use a token that grants what `needs` names.",
        ErrorReason::RoomNotFound => "Create the room.",
        ErrorReason::RoomExists | ErrorReason::QueueExists | ErrorReason::DocumentExists => {
            "Use what is there, or another name."
        }
        ErrorReason::QueueNotFound => "Create the queue, or leave `create` as it is.",
        ErrorReason::DocumentNotFound => {
            "Create the document by a first update, or look for its path. Do not reuse a copy of a deleted one."
        }
        ErrorReason::DeliveryUnknown => "Name deliveries as the receive returned them.",
        ErrorReason::QueueLimit => "Delete queues that are not used, or use another room.",
        ErrorReason::DocumentLimit => "Delete documents, or use another room.",
        ErrorReason::HelloExpected => "Begin each stream with one `hello`.",
        ErrorReason::SequenceInvalid => "Count frames up, over all streams of the session.",
        ErrorReason::OtherRoom => "Open a session for each room.",
        ErrorReason::ResumeTokenInvalid => "Start a new session.",
        ErrorReason::SubscriptionLimit => "End subscriptions, or watch the whole room with one.",
        ErrorReason::StaleEpoch => "Nothing: the gateway waits for the newer map and asks again.",
        ErrorReason::Overloaded => "Wait, then send more slowly.",
        ErrorReason::Draining => "Connect again; another process answers.",
        ErrorReason::Unimplemented => "Do without it, or upgrade the cluster.",
        ErrorReason::Internal => "Look for errors in the logs of hosts and gateways.",
        ErrorReason::DocumentTooLarge => "Begin another document.",
        ErrorReason::VersionNotFound => "List the versions.",
        ErrorReason::ParticipantNotFound => "List who is attached; attach again if it was you.",
        ErrorReason::ParticipantNameHeld => {
            "Wait for the lease to end, take the name over with `replace`, or use another."
        }
        ErrorReason::ParticipantLimit => "Wait until somebody leaves, or use another room.",
        _ => "",
    }
}

#[test]
fn a_comment_is_read_in_its_four_parts() {
    let told = |comment: &str| {
        let told = Told::read(comment).expect("a code");
        [told.meaning, told.code, told.metadata, told.advice]
    };
    assert_eq!(
        told("It is beyond. Really.\n OUT_OF_RANGE; metadata: after, revision. Begin again. Without it."),
        ["It is beyond. Really.", "OUT_OF_RANGE", "after, revision", "Begin again. Without it."]
    );
    assert_eq!(told("A bug. INTERNAL."), ["A bug.", "INTERNAL", "", ""]);
    assert!(Told::read("It has no code.").is_none());
}

#[test]
fn what_a_comment_advises_is_not_said_again_here() {
    for (reason, comment) in crate::descriptor::documented_reasons() {
        let advised = Told::read(&comment).is_some_and(|told| !told.advice.is_empty());
        assert!(!advised || remedy(reason).is_empty(), "{reason:?} has two remedies");
    }
}
