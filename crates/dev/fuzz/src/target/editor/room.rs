//! A fake room that follows the session protocol and checks the frames that the editor's session sends.

use std::collections::VecDeque;
use std::time::Duration;

use conclave_proto::status::{ApiError, to_session_frame_status};
use conclave_proto::v1::client_frame::Body as Request;
use conclave_proto::v1::server_frame::Body as Response;
use conclave_proto::v1::*;
use conclave_types::limits::{MAX_FRAME_BYTES, MAX_UNACKNOWLEDGED_BYTES, MAX_UNACKNOWLEDGED_FRAMES};
use prost::Message;

#[derive(Debug, Default)]
pub struct Room {
    /// True once the code under test has subscribed to the document.
    pub is_open: bool,
    last_sequence: u64,
    acknowledged: u64,
    /// Sequence number of the last answered durable request.
    answered: u64,
    /// Sequence numbers of the write requests that have no reply yet, oldest first.
    pushes: VecDeque<u64>,
    others: VecDeque<(u64, Request)>,
    /// Sequence number and size of each write request that a real host would still remember for retries. The entry is
    /// removed when the session acknowledges the request's reply.
    kept: VecDeque<(u64, usize)>,
}

impl Room {
    pub fn take(&mut self, frame: ClientFrame) {
        let bytes = frame.encoded_len();
        assert!(bytes <= MAX_FRAME_BYTES, "a frame of {bytes} bytes");
        assert!(frame.acknowledged <= self.answered, "what was not answered is acknowledged");
        self.acknowledged = self.acknowledged.max(frame.acknowledged);
        self.kept.retain(|(sequence, _)| *sequence > self.acknowledged);
        if frame.sequence != 0 {
            assert!(frame.sequence > self.last_sequence, "{} follows {}", frame.sequence, self.last_sequence);
            self.last_sequence = frame.sequence;
        }
        match frame.body {
            Some(Request::PushUpdate(_)) => {
                self.pushes.push_back(frame.sequence);
                self.kept.push_back((frame.sequence, bytes));
                let all: usize = self.kept.iter().map(|(_, bytes)| bytes).sum();
                let is_alone = self.kept.len() == 1;
                assert!(is_alone || all <= MAX_UNACKNOWLEDGED_BYTES, "{all} bytes under way");
                assert!(self.kept.len() <= MAX_UNACKNOWLEDGED_FRAMES, "{} frames under way", self.kept.len());
            }
            Some(body) if frame.sequence != 0 => {
                self.is_open |= frame.subscription == 1;
                self.others.push_back((frame.sequence, body));
            }
            _ => {}
        }
    }

    pub fn has_unanswered_push(&self) -> bool {
        !self.pushes.is_empty()
    }

    pub fn has_unanswered_non_durable_request(&self) -> bool {
        !self.others.is_empty()
    }

    /// Returns the reply to the oldest unanswered write request. `how` selects success or one of several errors; 0
    /// means success.
    pub fn answer_push(&mut self, how: usize) -> Option<ServerFrame> {
        let reply_to = self.pushes.pop_front()?;
        self.answered = reply_to;
        let done = Response::PushUpdate(PushUpdateResponse { revision: 2 });
        Some(ServerFrame { reply_to, body: Some(refusal(how).unwrap_or(done)), ..Default::default() })
    }

    /// Returns the reply to a request that stores nothing, such as Subscribe. `how` selects which unanswered request
    /// gets the reply, and whether the request fails. If `how` is 0, the oldest request gets a successful reply.
    pub fn answer_non_durable_request(&mut self, how: usize) -> Option<ServerFrame> {
        let which = how % self.others.len().max(1);
        let (reply_to, asked) = self.others.remove(which)?;
        let done = match asked {
            Request::SendAwareness(_) => Response::SendAwareness(SendAwarenessResponse::default()),
            Request::SendEphemeral(_) => Response::SendEphemeral(SendEphemeralResponse::default()),
            _ => Response::Subscribed(Subscribed::default()),
        };
        Some(ServerFrame { reply_to, body: Some(refusal(how).unwrap_or(done)), ..Default::default() })
    }
}

/// Returns the error response selected by `how`, or `None` for success.
fn refusal(how: usize) -> Option<Response> {
    let error = match how % 9 {
        1 | 2 => ApiError::need_sync(),
        3 => ApiError::document_too_large(10, 11),
        4 => ApiError::update_invalid("update", "is none"),
        5 => ApiError::scope_missing("write"),
        6 => ApiError::overloaded(Duration::from_millis(5)),
        7 => ApiError::document_not_found("d"),
        8 => {
            return Some(Response::Status(conclave_proto::google::rpc::Status {
                code: 77,
                message: "ä".repeat(100),
                details: Vec::new(),
            }));
        }
        _ => return None,
    };
    Some(Response::Status(to_session_frame_status(&error.into())))
}
