//! Makes requests wait for their turn. Each gateway orders only its own requests, so the host orders those of all.

use std::any::Any;

use conclave_admission::{Flow, Ticket};
use conclave_auth::Claims;
use conclave_proto::methods::{Kind, Method};
use conclave_proto::received::{ReceivedBody, ReceivedFrame};
use conclave_proto::resource::parse_room_from_resource_name;
use conclave_proto::v1::client_frame::Body;
use conclave_proto::v1::{GetEntryRequest, GetToolkitRequest, ReceiveItemsRequest};

use crate::serving::Serving;

/// Waits for the turn of a unary call. The workers' calls to whole shards belong to no tenant, and get no ticket.
pub async fn admit(
    serving: &Serving,
    claims: &Claims,
    method: &Method,
    resource: &str,
    bytes: usize,
) -> Option<Ticket> {
    if method.kind == Kind::Shard {
        return None;
    }
    let flow = Flow { host: None, project: claims.project.clone(), room: parse_room_from_resource_name(resource).ok() };
    Some(serving.admission.admit(&flow, bytes).await)
}

/// True if the answer may wait for another client, whose request then needs the space in the window.
pub fn may_wait(request: &dyn Any) -> bool {
    request.is::<ReceiveItemsRequest>()
        || request.is::<GetToolkitRequest>()
        || request.downcast_ref::<GetEntryRequest>().is_some_and(|request| request.for_update)
}

/// Returns the sequence number of a frame whose reply waits for no other client.
pub fn prompt_sequence(frame: &ReceivedFrame) -> Option<u64> {
    let may_wait = match &frame.body {
        Some(ReceivedBody::Asked(body)) => matches!(
            **body,
            Body::ReceiveItems(_) | Body::GetToolkit(_) | Body::GetEntry(GetEntryRequest { for_update: true, .. })
        ),
        _ => false,
    };
    (frame.sequence > 0 && !may_wait).then_some(frame.sequence)
}
