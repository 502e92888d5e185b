//! Sends commits, as unary calls or as session frames, and records each reply in the history.

use bytes::Bytes;
use conclave_client::ClientError;
use conclave_proto::v1::{
    self, AckDeliveriesRequest, AddToEntryRequest, CommitCondition, CommitRequest, CommitResponse, DeliveryId,
    EntryCondition, EntryRevision, ErrorReason, NewItem, NewMessage, PostMessageRequest, PutEntryRequest,
    SendItemsRequest, commit_condition, commit_write, entry_condition,
};
use tokio::time::timeout;

use super::{QUEUE_NAME, ROOM_NAME};
use crate::history::{Commit, CommitReply, CommitWrite, Delivery, Outcome};
use crate::load::actor::{ANSWER_WITHIN, Actor, Attached};
use crate::load::reply::classify_client_error;

/// Percentage of unary commits that are sent again after a reply, as if that reply had been lost.
const REPEAT_PERCENT: usize = 15;

/// Sends a commit as a unary call with a request id. Sends it a second time if the outcome is unknown, and sometimes
/// also if the outcome is known. Returns the last reply.
pub async fn commit_by_unary_call(actor: &mut Actor, commit: Commit) -> CommitReply {
    let is_repeated = actor.dice.roll(100) < REPEAT_PERCENT;
    let (number, request) = record_commit(actor, commit);
    let request = CommitRequest { request_id: format!("commit-{number}"), ..request };
    let first = send_and_record_reply(actor, number, actor.client.commit(request.clone())).await;
    if !is_repeated && !matches!(first, CommitReply::Unknown { .. }) {
        return first;
    }
    send_and_record_reply(actor, number, actor.client.commit(request)).await
}

/// Sends a commit as a session frame.
pub async fn commit_in_session(actor: &Actor, attached: &Attached, commit: Commit) -> CommitReply {
    let (number, request) = record_commit(actor, Commit { session: Some(attached.number), ..commit });
    send_and_record_reply(actor, number, async { attached.session.call(request).await }).await
}

/// Adds a commit to the history. Returns the commit's number and its request.
fn record_commit(actor: &Actor, commit: Commit) -> (usize, CommitRequest) {
    let number = actor.recorder.with_commit_history(|history| {
        history.commits.push(Commit { actor: actor.number, ..commit.clone() });
        history.commits.len() - 1
    });
    let conditions = commit.conditions.iter().map(|(key, revision)| {
        let entry = EntryRevision { name: format!("state/{key}"), revision: *revision };
        CommitCondition { kind: Some(commit_condition::Kind::Entry(entry)) }
    });
    let writes =
        commit.writes.iter().map(|write| v1::CommitWrite { kind: Some(build_request_for_write(write, number)) });
    let (conditions, writes) = (conditions.collect(), writes.collect());
    (number, CommitRequest { parent: ROOM_NAME.to_owned(), conditions, writes, request_id: String::new() })
}

/// Runs `send` and records its reply in the history. Until the reply arrives, the history shows the outcome as unknown.
async fn send_and_record_reply(
    actor: &Actor,
    number: usize,
    send: impl Future<Output = Result<CommitResponse, ClientError>>,
) -> CommitReply {
    let no_reply = CommitReply::Unknown { why: "no answer in time".to_owned() };
    actor.recorder.with_commit_history(|history| history.commits[number].replies.push(no_reply.clone()));
    let reply = timeout(ANSWER_WITHIN, send).await.map_or(no_reply, classify);
    actor.recorder.with_commit_history(|history| {
        let replies = &mut history.commits[number].replies;
        replies.pop();
        replies.push(reply.clone());
    });
    reply
}

fn classify(result: Result<CommitResponse, ClientError>) -> CommitReply {
    match result {
        Ok(CommitResponse { first_revision, revision, results }) => {
            let write_revisions = results.iter().map(|result| result.revision).collect();
            CommitReply::Committed { first_revision, revision, write_revisions }
        }
        Err(error) if error.reason == Some(ErrorReason::ConditionFailed) => {
            let is_stale = error.metadata.get("delivery").is_some_and(|result| result == "STALE");
            if is_stale { CommitReply::LeaseLost } else { CommitReply::ConditionFailed }
        }
        Err(error) => match classify_client_error(&error) {
            Outcome::Refused { reason } => CommitReply::Refused { reason },
            _ => CommitReply::Unknown { why: error.to_string() },
        },
    }
}

/// Builds the request for one write of a commit. `number` identifies the commit, and becomes the body of a posted
/// message or a sent item.
fn build_request_for_write(write: &CommitWrite, number: usize) -> commit_write::Kind {
    use commit_write::Kind;
    let body = Bytes::from(number.to_string());
    let parent = QUEUE_NAME.to_owned();
    match write {
        CommitWrite::Put { key, value, if_revision } => {
            let kind = if_revision.map(entry_condition::Kind::Revision);
            let condition = kind.map(|kind| EntryCondition { kind: Some(kind) });
            let (name, value) = (format!("state/{key}"), value.to_string().into());
            Kind::PutEntry(PutEntryRequest { name, value, condition, ..Default::default() })
        }
        CommitWrite::AddOne { key } => {
            Kind::AddToEntry(AddToEntryRequest { name: format!("state/{key}"), delta: 1, ..Default::default() })
        }
        CommitWrite::PostMessage => {
            let message = Some(NewMessage { r#type: "commit".into(), body, ..Default::default() });
            Kind::PostMessage(PostMessageRequest { message, ..Default::default() })
        }
        CommitWrite::SendItem => {
            let items = vec![NewItem { body, ..Default::default() }];
            Kind::SendItems(SendItemsRequest { parent, items, ..Default::default() })
        }
        CommitWrite::Ack(Delivery { item, attempt }) => {
            let deliveries = vec![DeliveryId { item: *item, attempt: *attempt }];
            Kind::AckDeliveries(AckDeliveriesRequest { parent, deliveries, ..Default::default() })
        }
    }
}

#[cfg(test)]
mod tests {
    use conclave_proto::status::ApiError;
    use tonic::Status;

    use super::*;

    fn reply(error: ApiError) -> CommitReply {
        classify(Err(ClientError::from(Status::from(error))))
    }

    #[test]
    fn lost_lease_failed_condition_and_unknown_outcome_are_recorded_as_different_replies() {
        let failed = || ApiError::new(ErrorReason::ConditionFailed, "");
        assert_eq!(reply(failed().with("delivery", "STALE")), CommitReply::LeaseLost);
        assert_eq!(reply(failed().with("revision", 7_u64)), CommitReply::ConditionFailed);
        assert!(matches!(reply(ApiError::new(ErrorReason::NotYetAvailable, "")), CommitReply::Refused { .. }));
        assert!(matches!(reply(ApiError::outcome_unknown()), CommitReply::Unknown { .. }));
    }
}
