//! Converts a follower's answer to an append request between openraft's type and its protobuf message.
//!
//! openraft's answer repeats log ids of the request. The message omits them, so both conversions need the request's
//! [`AppendRange`].

use conclave_proto::internal::v1 as proto;
use openraft::raft::{AppendEntriesRequest, AppendError, AppendResult, ConflictHint};
use proto::raft_append_response::Outcome;

use crate::types::{LogId, Raft};
use crate::wire::{WireError, log_id_from_wire, log_id_to_wire, vote_from_wire, vote_to_wire};

/// The part of the log that an append request covers: the entries after `previous`, up to and including `last`. Both
/// are equal if the request has no entries.
#[derive(Debug, Clone, Copy)]
pub(crate) struct AppendRange {
    previous: Option<LogId>,
    pub(crate) last: Option<LogId>,
}

impl AppendRange {
    pub(crate) fn of(request: &AppendEntriesRequest<Raft>) -> AppendRange {
        let previous = request.prev_log_id;
        AppendRange { previous, last: request.entries.last().map(|entry| entry.log_id).or(previous) }
    }
}

pub(crate) fn to_wire(range: AppendRange, answer: AppendResult<Raft>) -> proto::RaftAppendResponse {
    let outcome = match answer {
        Ok(last) if last == range.last => Outcome::Appended(proto::RaftAppended {}),
        Ok(last) => Outcome::AppendedPart(proto::RaftAppendedPart { last: last.as_ref().map(log_id_to_wire) }),
        Err(AppendError::Conflict { log_id: _, hint }) => {
            let hint =
                hint.map(|hint| proto::RaftConflictHint { log_ids: hint.log_ids.iter().map(log_id_to_wire).collect() });
            Outcome::Conflict(proto::RaftConflict { hint })
        }
        Err(AppendError::HigherVote(vote)) => Outcome::HigherVote(vote_to_wire(&vote)),
    };
    proto::RaftAppendResponse { outcome: Some(outcome), ..Default::default() }
}

/// Decodes an answer. Rejects one that does not fit the request, because openraft relies on that check.
pub(crate) fn from_wire(
    range: AppendRange,
    answer: proto::RaftAppendResponse,
) -> Result<AppendResult<Raft>, WireError> {
    Ok(match answer.outcome.ok_or(WireError::Missing("outcome"))? {
        Outcome::Appended(_) => Ok(range.last),
        Outcome::AppendedPart(part) => {
            let last = part.last.map(log_id_from_wire).transpose()?;
            if !(range.previous..=range.last).contains(&last) {
                return Err(WireError::Invalid("appended_part.last"));
            }
            Ok(last)
        }
        Outcome::Conflict(conflict) => Err(AppendError::Conflict {
            // A request that begins at the start of the log fits every log, so it cannot conflict.
            log_id: range.previous.ok_or(WireError::Invalid("conflict"))?,
            hint: conflict.hint.map(hint_from_wire).transpose()?,
        }),
        Outcome::HigherVote(vote) => Err(AppendError::HigherVote(vote_from_wire(Some(vote))?)),
    })
}

fn hint_from_wire(hint: proto::RaftConflictHint) -> Result<ConflictHint<Raft>, WireError> {
    let log_ids: Vec<LogId> = hint.log_ids.into_iter().map(log_id_from_wire).collect::<Result<_, _>>()?;
    if !log_ids.is_sorted_by(|earlier, later| earlier.index < later.index) {
        return Err(WireError::Invalid("conflict.hint"));
    }
    Ok(ConflictHint::new(log_ids))
}

#[cfg(test)]
mod tests {
    use prost::Message;

    use super::*;
    use crate::types::{LeaderId, Vote};

    fn at(index: u64) -> LogId {
        LogId::new(LeaderId { term: 1, node_id: 1 }, index)
    }

    /// The range of a request that carries the entries 5 to 9.
    fn range() -> AppendRange {
        AppendRange { previous: Some(at(4)), last: Some(at(9)) }
    }

    fn conflict(hint: Option<&[u64]>) -> AppendResult<Raft> {
        let hint = hint.map(|indexes| ConflictHint::new(indexes.iter().copied().map(at).collect()));
        Err(AppendError::Conflict { log_id: at(4), hint })
    }

    #[test]
    fn every_answer_is_unchanged_after_encoding_and_decoding() {
        let higher = Err(AppendError::HigherVote(Vote::new(7, 2)));
        let conflicts = [conflict(None), conflict(Some(&[])), conflict(Some(&[1, 3]))];
        for answer in [Ok(Some(at(9))), Ok(Some(at(6))), Ok(Some(at(4))), higher].into_iter().chain(conflicts) {
            assert_eq!(from_wire(range(), to_wire(range(), answer.clone())), Ok(answer));
        }
    }

    #[test]
    fn answers_without_a_hint_have_the_bytes_of_version_0_1_0() {
        assert_eq!(to_wire(range(), Ok(Some(at(9)))).encode_to_vec(), [0x0a, 0]);
        assert_eq!(to_wire(range(), conflict(None)).encode_to_vec(), [0x1a, 0]);
    }

    #[test]
    fn answer_that_does_not_fit_the_request_is_rejected() {
        let from_start = AppendRange { previous: None, last: Some(at(9)) };
        for (range, answer, field) in [
            (range(), Ok(Some(at(10))), "appended_part.last"),
            (range(), Ok(Some(at(3))), "appended_part.last"),
            (range(), conflict(Some(&[3, 1])), "conflict.hint"),
            (range(), conflict(Some(&[u64::MAX])), "log_id.index"),
            (from_start, conflict(None), "conflict"),
        ] {
            assert_eq!(from_wire(range, to_wire(range, answer)), Err(WireError::Invalid(field)));
        }
    }
}
