//! Formats a failed command's error message, error reason and suggested fix, and chooses its exit status.

use std::collections::BTreeMap;
use std::fmt::Write;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use conclave_client::ClientError;
use conclave_proto::v1::ErrorReason;

use super::body;

/// Returns the text that a failed command prints.
pub fn explain(error: &anyhow::Error) -> String {
    let mut text = format!("error: {error:#}");
    if let Some(reason) = reason_of(error) {
        let name = reason.as_str_name();
        // Writing to a string does not fail.
        let _ = write!(text, "\nreason: {}", name.strip_prefix("ERROR_REASON_").unwrap_or(name));
        if let Some(metadata) = metadata_of_failed_commit_condition(error) {
            text.push_str(&explain_failed_commit_condition(metadata));
        } else if let Some(remedy) = remedy(reason) {
            let _ = write!(text, "\nremedy: {remedy}");
        }
    } else if is_broken_connection(error) {
        text.push_str(
            "\nremedy: check --address; a proxy before the gateway must pass gRPC, as nginx does with `grpc_pass`",
        );
    }
    text
}

/// Returns the exit status of a failed command.
///
/// - 3: the condition of a conditional write was not met.
/// - 4: the requested state entry, secret or file does not exist.
/// - 1: any other failure.
///
/// Statuses 3 and 4 are normal outcomes for a script, which must be able to tell them from real errors. clap uses
/// status 2 for invalid arguments.
pub fn exit_status(error: &anyhow::Error) -> u8 {
    match reason_of(error) {
        Some(ErrorReason::ConditionFailed) => 3,
        Some(
            ErrorReason::EntryNotFound
            | ErrorReason::SecretNotFound
            | ErrorReason::FileNotFound
            | ErrorReason::StreamNotFound
            | ErrorReason::JobNotFound,
        ) => 4,
        _ => 1,
    }
}

/// True for the errors that a proxy causes if it speaks only HTTP/1.
fn is_broken_connection(error: &anyhow::Error) -> bool {
    error.downcast_ref::<ClientError>().is_some_and(ClientError::is_transient)
}

fn reason_of(error: &anyhow::Error) -> Option<ErrorReason> {
    error.downcast_ref::<ClientError>().and_then(|error| error.reason)
}

/// Returns the error's metadata if a condition of a commit did not hold. A conditional write outside a commit fails
/// with the same reason, but only a commit's error has the metadata key `index`.
fn metadata_of_failed_commit_condition(error: &anyhow::Error) -> Option<&BTreeMap<String, String>> {
    let ClientError { reason, metadata, .. } = error.downcast_ref()?;
    (*reason == Some(ErrorReason::ConditionFailed) && metadata.contains_key("index")).then_some(metadata)
}

/// Returns the lines that show what the server found instead of the required state, and a suggested fix.
fn explain_failed_commit_condition(metadata: &BTreeMap<String, String>) -> String {
    let mut text = String::new();
    for key in ["revision", "etag", "delivery"] {
        text.extend(metadata.get(key).map(|found| format!("\n{key}: {found}")));
    }
    if let Some(value) = metadata.get("value").and_then(|value| STANDARD.decode(value).ok()) {
        let label = if std::str::from_utf8(&value).is_ok() { "value" } else { "value in base64" };
        let _ = write!(text, "\n{label}: {}", body::line(&value));
    }
    let remedy = match metadata.contains_key("delivery") {
        true => "continue with `conclave room queue receive`",
        false => "build a new commit from the present data",
    };
    format!("{text}\nremedy: this commit wrote nothing; {remedy}")
}

/// Returns a suggested fix, or `None` if the error message is sufficient.
fn remedy(reason: ErrorReason) -> Option<&'static str> {
    let remedy = match reason {
        ErrorReason::TokenMissing | ErrorReason::TokenInvalid => {
            "set CONCLAVE_TOKEN to a token of this cluster, as `conclave token create` makes them"
        }
        ErrorReason::TokenExpired => "make a new token with `conclave token create`",
        ErrorReason::ScopeMissing => "use a token that grants this, as `conclave token create --scope` makes them",
        ErrorReason::ClockSkew => "use another gateway, and synchronise the clocks of gateways and hosts",
        ErrorReason::ProviderUnavailable => "try again, and check the issuer in `conclave providers list`",
        ErrorReason::ProjectNotFound => "check --project, or create the project with `conclave projects create`",
        ErrorReason::ProjectFull => {
            "see `conclave keys list` and `conclave revocations`; `conclave token restore` removes a revocation"
        }
        ErrorReason::KeyNotFound => "look for the key in `conclave keys list` or `conclave room keys list`",
        ErrorReason::ToolUnavailable => {
            "see `conclave room tools list`; only a private toolkit needs --provider, which takes a whole name from \
             `conclave room participants list`, including any #suffix"
        }
        ErrorReason::ToolNotFound => "look for the tool in `conclave room tools list`",
        ErrorReason::CallTimeout => "check whether the tool did its work, and raise --timeout",
        ErrorReason::InviteUsed => "ask for a new invite",
        ErrorReason::RoomKeyLimit => "revoke keys with `conclave room keys revoke`",
        ErrorReason::StreamNotFound => "look for the path in `conclave room streams list`",
        ErrorReason::StreamClosed => "use another path, or first run `conclave room streams delete`",
        ErrorReason::JobNotFound => "send the item with a long enough --keep-result",
        ErrorReason::SecretNotFound => "look for the name in `conclave room secrets list`",
        ErrorReason::SecretLimit => "delete secrets with `conclave room secrets delete`",
        ErrorReason::RoomNotFound => "create the room with `conclave rooms create`",
        ErrorReason::RoomExists | ErrorReason::DocumentExists => "choose another name, or use what is there",
        ErrorReason::TrashEntryNotFound => "see `conclave trash list`, or `conclave projects list --deleted`",
        ErrorReason::DeletionLocked => "remove the lock with `conclave rooms unlock` or `conclave projects unlock`",
        ErrorReason::EtagMismatch => "read the room again and decide again",
        ErrorReason::QueueNotFound => {
            "create the queue with `conclave room queue create`, send an item to it, or leave --no-create out"
        }
        ErrorReason::QueueExists => "change it with `conclave room queue update`, or choose another name",
        ErrorReason::QueueClosed => "open the queue with `conclave room queue open`",
        ErrorReason::QueueNotEmpty => "discard what waits there with `conclave room queue purge`",
        ErrorReason::QueueFull => {
            "receive or purge items, or widen --max-items and --max-bytes with `conclave room queue update`"
        }
        ErrorReason::DeliveryUnknown => "give the delivery ids as `conclave room queue receive` printed them",
        ErrorReason::DocumentNotFound => "look for the path in `conclave room documents list`",
        ErrorReason::VersionNotFound => "see what there is with `conclave room documents versions`",
        ErrorReason::VersionLimit => "delete versions with `conclave room documents delete-version`",
        ErrorReason::PatchTestFailed => "read the document again and patch what it holds now",
        ErrorReason::BlockNotFound | ErrorReason::BlockChanged => {
            "read the blocks again with `conclave room documents markdown --ids`"
        }
        ErrorReason::NeedSync => "open the document and push what its state vector lacks",
        ErrorReason::EntryNotFound => "look for the key in `conclave room state list`",
        ErrorReason::ConditionFailed => "read the data again, such as with `conclave room state get`, and decide again",
        ErrorReason::RevisionTooOld => {
            "use a newer revision, or keep more changes from now on with `conclave room state limits --max-changes`"
        }
        ErrorReason::StateFull => {
            "delete entries, or raise --max-entries and --max-bytes with `conclave room state limits`"
        }
        ErrorReason::NotAnInteger | ErrorReason::IntegerOverflow => {
            "look at the value with `conclave room state get`, or replace it with `conclave room state put`"
        }
        ErrorReason::FileNotFound => "look for the path in `conclave room files list`",
        ErrorReason::FileVersionGone => "the file was replaced or deleted meanwhile; download it again",
        ErrorReason::FileContentLost => {
            "`conclave backup restore-file` brings back a file, and `restore-room` a database"
        }
        ErrorReason::PathConflict => "choose another path; `conclave room files move --overwrite` replaces a file",
        ErrorReason::FilesFull => "see `conclave room files limits` and `conclave room files uploads`",
        ErrorReason::UploadNotFound | ErrorReason::UploadMismatch => "upload the file again, while it does not change",
        ErrorReason::CursorAhead => "begin again without --after-revision",
        ErrorReason::QuotaExceeded | ErrorReason::RateLimited => "see `conclave quota list` and `conclave usage`",
        ErrorReason::ParticipantNotFound => "see who is attached with `conclave room participants list`",
        ErrorReason::ParticipantNameHeld => {
            "wait for the other's lease to end, take the name over with --replace, or use another name"
        }
        ErrorReason::OutcomeUnknown => "look whether it happened before doing it again",
        ErrorReason::NoLeader | ErrorReason::NotLeader | ErrorReason::Draining | ErrorReason::Overloaded => {
            "try again in a moment"
        }
        ErrorReason::Internal => "look for errors in the logs of hosts and gateways",
        _ => return None,
    };
    Some(remedy)
}

#[cfg(test)]
mod tests {
    use anyhow::Context;
    use conclave_proto::status::{ApiError, to_session_frame_status};

    use super::*;

    fn refused(reason: ErrorReason) -> anyhow::Error {
        ClientError::from(to_session_frame_status(&ApiError::new(reason, "no such room").into())).into()
    }

    #[test]
    fn api_error_prints_message_reason_and_remedy() {
        let text = explain(&refused(ErrorReason::RoomNotFound));
        let expected = "error: NotFound: no such room\nreason: ROOM_NOT_FOUND\n\
                        remedy: create the room with `conclave rooms create`";
        assert_eq!(text, expected);
    }

    #[test]
    fn api_error_wrapped_in_context_still_prints_its_reason() {
        let error = Err::<(), _>(refused(ErrorReason::TooLarge)).context("message 2").unwrap_err();
        assert_eq!(explain(&error), "error: message 2: InvalidArgument: no such room\nreason: TOO_LARGE");
    }

    #[test]
    fn failed_condition_exits_with_3_absent_entry_with_4_and_other_errors_with_1() {
        assert_eq!(exit_status(&refused(ErrorReason::ConditionFailed)), 3);
        assert_eq!(exit_status(&refused(ErrorReason::EntryNotFound).context("reading")), 4);
        assert_eq!(exit_status(&refused(ErrorReason::RoomNotFound)), 1);
        assert_eq!(exit_status(&anyhow::anyhow!("no token")), 1);
    }

    #[test]
    fn failed_condition_of_a_commit_prints_the_present_revision_and_value() {
        let explained = |metadata: &[(&'static str, &str)]| {
            let error = ApiError::new(ErrorReason::ConditionFailed, "differs");
            let error = metadata.iter().fold(error, |error, (key, value)| error.with(key, value));
            explain(&ClientError::from(to_session_frame_status(&error.into())).into())
        };
        let expected = "error: Aborted: differs\nreason: CONDITION_FAILED\nrevision: 7\nvalue: lobby\n\
                        remedy: this commit wrote nothing; build a new commit from the present data";
        assert_eq!(explained(&[("index", "0"), ("revision", "7"), ("value", "bG9iYnk=")]), expected);
        assert!(explained(&[("index", "0"), ("value", "/wA=")]).contains("\nvalue in base64: /wA=\n"));
        assert!(explained(&[("index", "0"), ("delivery", "STALE")]).contains("\ndelivery: STALE\n"));
        let single_write = explained(&[("revision", "7")]);
        assert!(single_write.contains("CONDITION_FAILED\nremedy: read the data again"), "{single_write}");
    }

    #[test]
    fn error_that_is_not_from_the_api_prints_no_reason_line() {
        assert_eq!(explain(&anyhow::anyhow!("no token")), "error: no token");
    }
}
