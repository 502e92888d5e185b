//! Chooses the home of an upload, and writes its parts to the object store.

use conclave_proto::methods::Call as Request;
use conclave_proto::status::{ApiError, reason_of};
use conclave_proto::v1::{
    CreateUploadRequest, ErrorReason, GetUploadRequest, GetUploadResponse, UploadPartRequest, UploadPartResponse,
};
use conclave_types::file::{DEFAULT_OBJECT_PART_BYTES, SMALL_FILE_BYTES};
use prost::Message;
use tonic::{Code, Status};

use super::decode;
use super::objects::{FileObjects, STORE, not_configured};
use crate::frames::Run;
use crate::unary::{Answer, Call};

const SET_BY_GATEWAY: &str = "must be left out, because the gateway sets it";

pub async fn create(objects: Option<&FileObjects>, call: &Call<'_>, mut request: Run) -> Result<Answer, Status> {
    let create: CreateUploadRequest = decode(request.bytes())?;
    if !create.store.is_empty() {
        return Err(ApiError::field_invalid("store", SET_BY_GATEWAY).into());
    }
    if objects.is_some() && create.size_bytes.is_none_or(|size| size > SMALL_FILE_BYTES) {
        if create.part_bytes > DEFAULT_OBJECT_PART_BYTES {
            return Err(ApiError::field_invalid("part_bytes", "must be at most 2 MiB, to fit into a request").into());
        }
        // Appending the field keeps the fields that only newer clients and hosts know.
        let store = CreateUploadRequest { store: STORE.to_owned(), ..Default::default() }.encode_to_vec();
        request = Run::of_message(&[request.single(), &store[..]].concat());
    }
    call.forward_to_room(request, &CreateUploadRequest::METHOD).await
}

pub async fn part(objects: Option<&FileObjects>, call: &Call<'_>, request: Run) -> Result<Answer, Status> {
    let part: UploadPartRequest = decode(request.bytes())?;
    if part.stored.is_some() {
        return Err(ApiError::field_invalid("stored", SET_BY_GATEWAY).into());
    }
    let prefix = if objects.is_some() { object_prefix(call, &part).await? } else { None };
    let Some((objects, prefix)) = objects.cloned().zip(prefix) else {
        return call.forward_to_room(request, &UploadPartRequest::METHOD).await;
    };
    let permit = objects.admit(call.caller)?;
    let caller = call.caller.clone();
    let onward = call.onward.clone();
    // The task outlives a cancelled call. Otherwise a client could leave objects that no quota counts.
    let task = call.core.leaving.spawn(async move {
        let _permit = permit;
        let path = UploadPartRequest::METHOD.path;
        let call = Call { core: &objects.core, caller: &caller, path, onward, deadline: None, is_bundled: false };
        store_part(&objects, &call, &prefix, part).await
    });
    task.await.map_err(|_| ApiError::outcome_unknown())?
}

/// Returns the prefix of the upload's objects, or `None` if it is embedded. Fails unless the caller may write the part.
async fn object_prefix(call: &Call<'_>, part: &UploadPartRequest) -> Result<Option<String>, Status> {
    let answer = ask(call, &GetUploadRequest { name: part.name.clone(), upload: part.upload.clone() }).await?;
    let upload = decode::<GetUploadResponse>(answer.bytes())?.upload.unwrap_or_default();
    let Some(location) = upload.object else { return Ok(None) };
    match part.data.len() {
        _ if location.store != STORE => Err(not_configured().into()),
        0 => Err(ApiError::field_invalid("data", "must not be empty").into()),
        size if size > upload.part_bytes as usize => {
            Err(ApiError::too_large("data", upload.part_bytes as usize, size).into())
        }
        _ => Ok(Some(location.prefix)),
    }
}

/// Writes the object and has the room record it. Deletes the object only if the room has certainly not recorded it.
async fn store_part(
    objects: &FileObjects,
    call: &Call<'_>,
    prefix: &str,
    part: UploadPartRequest,
) -> Result<Answer, Status> {
    let UploadPartRequest { name, upload, offset, data, .. } = part;
    let stored = objects.put_part(prefix, offset, data).await?;
    // Without a request id, no attempt follows one that may have had an effect. The answer is thus about this object.
    let mut request = UploadPartRequest { name, upload, offset, stored: Some(stored.clone()), ..Default::default() };
    let answer = ask(call, &request).await;
    let is_unused = match &answer {
        Ok(answer) => decode::<UploadPartResponse>(answer.bytes())?.duplicate,
        Err(status) => is_refusal(status),
    };
    if is_unused {
        objects.discard_part(prefix, &stored).await;
    } else if answer.as_ref().is_err_and(|status| reason_of(status) == Some(ErrorReason::OutcomeUnknown)) {
        request.request_id = stored.object;
        return ask(call, &request).await;
    }
    answer
}

/// True if a write that failed with `status` has had no effect.
pub fn is_refusal(status: &Status) -> bool {
    let may_have_happened = [Code::Unavailable, Code::Internal, Code::DeadlineExceeded, Code::Unknown, Code::Cancelled];
    reason_of(status).is_some() && !may_have_happened.contains(&status.code())
}

/// Sends a request of the gateway's own making, with the caller's permissions.
async fn ask<R: Request>(call: &Call<'_>, request: &R) -> Result<Answer, Status> {
    let call = Call { path: R::METHOD.path, onward: call.onward.clone(), ..*call };
    Box::pin(call.forward_to_room(Run::of_message(&request.encode_to_vec()), &R::METHOD)).await
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn object_is_kept_if_the_room_may_have_recorded_it() {
        for status in [ApiError::outcome_unknown().into(), ApiError::internal("a").into(), Status::not_found("")] {
            assert!(!is_refusal(&status), "{status}");
        }
        for reason in [ErrorReason::FilesFull, ErrorReason::UploadNotFound, ErrorReason::UploadMismatch] {
            assert!(is_refusal(&ApiError::new(reason, "").into()), "{reason:?}");
        }
    }
}
