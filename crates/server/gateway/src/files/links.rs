//! Applies the limits of a signed link for uploads.

use conclave_auth::tether::Tether;
use conclave_proto::methods::Method;
use conclave_proto::status::ApiError;
use conclave_proto::v1::{CreateUploadRequest, FinishUploadRequest, PutFileRequest, UploadPartRequest};
use tonic::Status;

use super::upload::is_refusal;
use super::{FileMethod, decode};
use crate::auth::Authority;
use crate::frames::Run;
use crate::unary::{Answer, Call};

pub fn check_size(method: FileMethod, call: &Call<'_>, request: &Run) -> Result<(), Status> {
    let Some(limit) = call.caller.identity().bounds.max_file_bytes else { return Ok(()) };
    let request = request.bytes();
    let size = match method {
        FileMethod::PutFile => decode::<PutFileRequest>(request)?.data.len() as u64,
        FileMethod::CreateUpload => decode::<CreateUploadRequest>(request)?.size_bytes(),
        FileMethod::UploadPart => {
            let part: UploadPartRequest = decode(request)?;
            part.offset.saturating_add(part.data.len() as u64)
        }
        FileMethod::FinishUpload => decode::<FinishUploadRequest>(request)?.size_bytes,
        FileMethod::ReadFile | FileMethod::SignFileUrl => 0,
    };
    if size > limit { Err(ApiError::too_large("size_bytes", limit as usize, size as usize).into()) } else { Ok(()) }
}

/// Forwards the write that stores a file. A link for one use is spent first, so that two uploads cannot both succeed.
pub async fn store(authority: &Authority, call: &Call<'_>, request: Run, method: &Method) -> Result<Answer, Status> {
    let identity = call.caller.identity();
    let Some(tether @ Tether::Unspent { link }) = identity.bounds.tethers.last() else {
        return call.forward_to_room(request, method).await;
    };
    let (port, project) = (authority.tethers().port()?, identity.claims.project.as_str());
    if !port.spend(project, link).await? {
        return Err(tether.refusal().into());
    }
    let answer = call.forward_to_room(request, method).await;
    if answer.as_ref().is_err_and(is_refusal) {
        port.refund(project, link).await;
    }
    answer
}
