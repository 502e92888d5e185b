//! Checks the invariant *acknowledged history is not denied*. Once the server has acknowledged a write, no client may
//! get a not-found error for the written data.

use super::order::told;
use crate::history::{Call, History, Operation, Outcome};

/// Errors that a correct cluster never returns to the workload:
///
/// - The workload never deletes the rooms that this check covers.
/// - Consumers ack, nack or extend only deliveries that they received.
/// - Editors build document updates only on committed updates.
/// - The workload sends no frame that the cluster would reject before writing it to the Raft log.
const NEVER: [&str; 6] =
    ["ROOM_NOT_FOUND", "DELIVERY_UNKNOWN", "NEED_SYNC", "UPDATE_INVALID", "CURSOR_AHEAD", "NOT_APPLIED"];

pub fn check(history: &History, room: usize) -> Vec<String> {
    let denied = |operation: &&Operation| match &operation.outcome {
        Outcome::Refused { reason } => {
            NEVER.contains(&reason.as_str())
                || (reason == "QUEUE_NOT_FOUND" || reason == "DOCUMENT_NOT_FOUND")
                    && target_was_written_before(history, operation)
        }
        _ => false,
    };
    history.of_room(room).filter(denied).map(told).collect()
}

/// Returns true if a write to the same queue or document was acknowledged before the operation began.
fn target_was_written_before(history: &History, asked: &Operation) -> bool {
    let same_place = |operation: &Operation| match (&operation.call, &asked.call) {
        (Call::Send { queue, .. }, asked) => asked.queue() == Some(*queue),
        (Call::Push { document, .. }, Call::DescribeDocument { document: wanted }) => document == wanted,
        _ => false,
    };
    history.of_room(asked.room).any(|operation| {
        same_place(operation)
            && operation.revision().is_some()
            && operation.answered.is_some_and(|answered| answered < asked.invoked)
    })
}

#[cfg(test)]
mod tests {
    use super::super::builder::{HistoryBuilder, delivery, done, post, push, refused};
    use super::*;

    #[test]
    fn error_that_the_workload_should_never_get_is_a_violation() {
        let limited = HistoryBuilder::begin().then(post(1, 1), refused("OVERLOADED"));
        assert!(check(&limited.end(), 0).is_empty());
        let ack = Call::Ack { queue: 0, deliveries: vec![delivery(1, 1)] };
        for (call, reason) in [
            (post(1, 1), "ROOM_NOT_FOUND"),
            (post(1, 1), "NOT_APPLIED"),
            (ack, "DELIVERY_UNKNOWN"),
            (push(1, 1), "NEED_SYNC"),
        ] {
            assert_eq!(check(&HistoryBuilder::begin().then(call, refused(reason)).end(), 0).len(), 1, "{reason}");
        }
    }

    #[test]
    fn document_not_found_is_a_violation_after_an_acknowledged_push() {
        let read = || Call::DescribeDocument { document: 0 };
        let early = HistoryBuilder::begin().then(read(), refused("DOCUMENT_NOT_FOUND")).then(push(1, 1), done(1));
        assert!(check(&early.end(), 0).is_empty());
        let lost = HistoryBuilder::begin().then(push(1, 1), done(1)).then(read(), refused("DOCUMENT_NOT_FOUND"));
        assert_eq!(check(&lost.end(), 0).len(), 1);
    }
}
