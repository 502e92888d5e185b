//! Describes requests to [`conclave_admission`], without decoding them.

use conclave_proto::envelope::{Body, ClientEnvelope};
use conclave_proto::methods::{Call, Kind, Method};
use conclave_proto::v1::{GetEntryRequest, GetToolkitRequest};

use crate::unary::is_bool_field_true;

/// Number of the field `GetEntryRequest.for_update`.
const FOR_UPDATE: u32 = 3;

/// True if the answer may wait for another client, whose request then needs the space in the window.
pub fn may_wait(method: &Method, request: &[u8]) -> bool {
    method.kind == Kind::Receive
        || method.name == GetToolkitRequest::METHOD.name
        || (method.name == GetEntryRequest::METHOD.name && is_bool_field_true(request, FOR_UPDATE))
}

/// Returns the sequence number of a frame whose reply waits for no other client.
pub fn prompt_sequence(frame: &ClientEnvelope<'_>) -> Option<u64> {
    let waits = |body: Body<'_>| {
        Method::find_by_frame_field_number(body.field).is_some_and(|method| may_wait(method, body.message))
    };
    (frame.sequence > 0 && (frame.is_durable() || !frame.body.is_some_and(waits))).then_some(frame.sequence)
}

/// True for the reply to a successful write. A reply has the field number of its request.
pub fn reports_write(reply: Option<Body<'_>>) -> bool {
    ClientEnvelope { body: reply, ..Default::default() }.is_durable()
}

#[cfg(test)]
mod tests {
    use prost::Message;

    use super::*;

    #[test]
    fn read_of_an_entry_may_wait_only_with_for_update() {
        for for_update in [false, true] {
            let request = GetEntryRequest { for_update, ..Default::default() };
            assert_eq!(may_wait(&GetEntryRequest::METHOD, &request.encode_to_vec()), for_update);
        }
    }
}
