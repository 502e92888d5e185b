//! Ends a call at its gateway, and in the metrics.

use conclave_client::{CallSender, ClientError};
use conclave_edge::{Edge, Operation, Outcome};
use conclave_proto::internal::v1::{TableCall, TableReply};
use conclave_proto::methods::Method;
use conclave_proto::status::to_session_frame_status;
use conclave_proto::v1::CallItem;
use http::HeaderMap;
use prost::Message;
use tracing::{debug, info};

use super::Failure;

/// The way back from a running call. If it is dropped, the gateway repeats the call.
pub(super) struct Caller {
    output: CallSender,
    operation: Operation,
    room: String,
}

impl Caller {
    pub fn new(edge: &Edge, call: &TableCall, output: CallSender) -> Caller {
        let name = Method::by_path(&call.method).map_or("unknown", |method| method.name);
        Caller { output, operation: edge.operation(name, &HeaderMap::new()), room: call.room.clone() }
    }

    pub fn reply(self, reply: &TableReply) {
        self.operation.finish(if reply.error.is_empty() { Outcome::Ok } else { Outcome::Refused });
        send(self.output, reply);
    }

    pub fn fail(self, failure: &Failure) {
        match failure {
            Failure::Refused(error) => {
                info!(%error, room = self.room.as_str(), "a call has ended the room's engine");
                self.operation.finish(Outcome::Refused);
                refuse(self.output, error);
            }
            Failure::Repeat(error) => {
                debug!(%error, room = self.room.as_str(), "a call goes back to its gateway");
                self.operation.finish(Outcome::Failed);
                self.output.fail(0, &error.message);
            }
        }
    }
}

/// Answers a call that has had no effect.
pub(super) fn refuse(output: CallSender, error: &ClientError) {
    let error = to_session_frame_status(&error.to_status()).encode_to_vec().into();
    send(output, &TableReply { error, ..Default::default() });
}

fn send(output: CallSender, reply: &TableReply) {
    // This fails only if the gateway no longer waits.
    let _ = output.finish_with(CallItem { data: reply.encode_to_vec().into(), ..Default::default() });
}
