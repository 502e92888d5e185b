//! Describes requests to [`conclave_admission`], without decoding them.

use conclave_proto::envelope::{Body, ClientEnvelope};
use conclave_proto::methods::Method;

/// Returns the sequence number of a frame whose reply waits for no other client.
pub fn prompt_sequence(frame: &ClientEnvelope<'_>) -> Option<u64> {
    let waits = |body: Body<'_>| {
        Method::find_by_frame_field_number(body.field).is_some_and(|method| method.may_wait(body.message))
    };
    (frame.sequence > 0 && (frame.is_durable() || !frame.body.is_some_and(waits))).then_some(frame.sequence)
}

/// True for the reply to a successful write. A reply has the field number of its request.
pub fn reports_write(reply: Option<Body<'_>>) -> bool {
    ClientEnvelope { body: reply, ..Default::default() }.is_durable()
}
