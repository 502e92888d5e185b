//! Reads the request of a call that has one message, within the caller's share of the gateway's memory.

use conclave_budget::Footprint;
use conclave_proto::methods::{Call, Method};
use conclave_proto::status::{ApiError, reason_of};
use conclave_proto::v1::{ErrorReason, OpenDocumentRequest};
use conclave_types::limits::MAX_UNARY_BYTES;
use http_body_util::BodyExt;
use tonic::Status;
use tonic::body::Body;

use crate::frames::{Deframer, Run};
use crate::server::discard;
use crate::unary::{malformed, status_from_frame_error};

/// Maximum size of a stream's request and of a session's `Hello`, which are kept until the end.
pub const MAX_STREAM_REQUEST_BYTES: usize = 64 << 10;

/// Returns the limit for the request of a stream.
pub fn stream_request_limit(method: &Method) -> usize {
    // A state vector grows with each editor that a document has ever had.
    if method.name == OpenDocumentRequest::METHOD.name { MAX_UNARY_BYTES } else { MAX_STREAM_REQUEST_BYTES }
}

/// Reads one message of at most `max_bytes`. It counts in `footprint` until it is dropped.
pub async fn collect(mut body: Body, max_bytes: usize, footprint: &Footprint) -> Result<Run, Status> {
    let request = read(&mut body, max_bytes, footprint).await;
    if request.is_err() {
        discard(body);
    }
    request
}

async fn read(body: &mut Body, max_bytes: usize, footprint: &Footprint) -> Result<Run, Status> {
    let (mut deframer, mut charge) = (Deframer::new(max_bytes), footprint.waiting());
    let mut request = Run::default();
    while let Some(frame) = body.frame().await {
        let Ok(bytes) = frame.map_err(broken)?.into_data() else { break };
        let run = deframer.push(bytes).map_err(|error| status_from_frame_error("request", error))?;
        if run.messages().count() + request.messages().count() > 1 {
            return Err(malformed("a unary call has one message"));
        }
        if !run.is_empty() {
            request = run;
        }
        // The first five bytes of a message announce its size, so its memory is taken before the rest is read.
        charge.try_set(request.bytes().len() + deframer.announced_bytes()).map_err(ApiError::memory_used)?;
        charge.note_progress();
    }
    deframer.finish().map_err(|error| status_from_frame_error("request", error))?;
    if request.is_empty() {
        return Err(malformed("a unary call has one message"));
    }
    Ok(request.counted(charge.into_kept()))
}

/// Passes on the refusal of a compressed body. Any other error means that the client has gone.
fn broken(status: Status) -> Status {
    match reason_of(&status) {
        Some(ErrorReason::Overloaded) => status,
        _ => Status::cancelled("the call was cancelled"),
    }
}
