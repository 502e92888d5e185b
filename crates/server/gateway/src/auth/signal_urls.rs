//! Answers `SignSignalUrl`, and verifies the signature of such a URL for [`crate::signal_page`].
//!
//! The signature is no bearer credential. The gateway itself builds the only request that it allows.

use std::ops::RangeInclusive;

use base64::Engine;
use base64::prelude::BASE64_STANDARD_NO_PAD;
use conclave_auth::signal_url::SignalGrant;
use conclave_auth::tether::Tether;
use conclave_auth::{QueueRights, Queues, Rights};
use conclave_proto::items::{MAX_CONTENT_TYPE_BYTES, check, is_json};
use conclave_proto::methods::Call as _;
use conclave_proto::resource::parse_job;
use conclave_proto::status::ApiError;
use conclave_proto::time::{ms_of_duration, timestamp};
use conclave_proto::v1::{
    ErrorReason, GetJobRequest, GetJobResponse, JobValue, SignSignalUrlRequest, SignSignalUrlResponse, SignalJobRequest,
};
use conclave_types::Timestamp;
use conclave_types::job::MAX_STEP_NAME_BYTES;
use prost::Message;
use tonic::Status;

use super::links::Access;
use super::{Authority, Caller};
use crate::frames::Run;
use crate::unary::{Call, malformed};
use crate::{room_lives, signal_page};

const DEFAULT_TTL_MS: u64 = 7 * 24 * 60 * 60 * 1_000;
const MAX_TTL_MS: u64 = 366 * 24 * 60 * 60 * 1_000;
const TTL_RANGE_MS: RangeInclusive<u64> = 1..=MAX_TTL_MS;
/// The URL contains the value, and proxies refuse long URLs.
const MAX_VALUE_BYTES: usize = 1 << 10;

impl Authority {
    pub async fn sign_signal_url(&self, call: &Call<'_>, request: Run) -> Result<SignSignalUrlResponse, Status> {
        let request = SignSignalUrlRequest::decode(request.single());
        let request = request.map_err(|_| malformed("the message is not valid protobuf"))?;
        let (room, job) = parse_job(&request.name).map_err(ApiError::from)?;
        let caller = call.caller.identity();
        let rights = &caller.claims.rights;
        let as_sender = !rights.may_signal_queue(&job.queue);
        if !caller.claims.covers_room(&room) || (as_sender && !rights.may_submit_to_queue(&job.queue)) {
            return Err(ApiError::scope_missing("queues.signal").into());
        }
        let ttl_ms = check_fields(&request)?;
        let link = self.new_link(&caller, room, ttl_ms).await?;
        // The link belongs to the room that had the name just now, so the caller is checked afterwards.
        room_lives::check(call.core, call.caller).await?;
        // A link without the room's uid would outlast the note of that room's deletion.
        if !matches!(link.tethers.last(), Some(Tether::Room { .. })) {
            return Err(ApiError::new(ErrorReason::RoomNotFound, "the job's room does not exist").into());
        }
        if as_sender {
            check_is_sender(call, &request.name).await?;
        }
        let expire_time = Some(timestamp(Timestamp(link.expires_ms)));
        let value = request.value.map(|value| BASE64_STANDARD_NO_PAD.encode(value.encode_to_vec()));
        let grant = SignalGrant { link, name: request.name, signal: request.signal, value, as_sender };
        let signature = grant.sign(&call.caller.root_key()?);
        Ok(SignSignalUrlResponse { path: format!("{}?signature={signature}", signal_page::PATH), expire_time })
    }

    /// Returns the request that a signature allows, and the caller that makes it.
    pub async fn authenticate_signal_url(&self, signature: &str) -> Result<(Caller, SignalJobRequest), ApiError> {
        self.wait_for_token_verification_keys().await;
        self.core.clock_offset.check()?;
        let table = self.current_table().await?;
        let grant = SignalGrant::verify(signature, &self.root_key(&table)).ok_or_else(ApiError::token_invalid)?;
        let (access, request) = access(&grant).zip(request(&grant)).ok_or_else(ApiError::token_invalid)?;
        Ok((self.holder_of(grant.link, access, &table).await?, request))
    }
}

/// Refuses what `SignalJob` would refuse only when the button is pressed. Returns the time to live in milliseconds.
fn check_fields(request: &SignSignalUrlRequest) -> Result<u64, ApiError> {
    if !(1..=MAX_STEP_NAME_BYTES).contains(&request.signal.len()) {
        return Err(ApiError::field_invalid("signal", "must be 1 to 128 bytes"));
    }
    if let Some(value) = &request.value {
        check(value.data.len(), MAX_VALUE_BYTES, || "value.data".into())?;
        check(value.content_type.len(), MAX_CONTENT_TYPE_BYTES, || "value.content_type".into())?;
        let parses = |text| serde_json::from_str::<serde::de::IgnoredAny>(text).is_ok();
        if is_json(&value.content_type) && !str::from_utf8(&value.data).is_ok_and(parses) {
            return Err(ApiError::field_invalid("value.data", "is not the JSON that its content_type says"));
        }
    }
    let ttl_ms = request.ttl.as_ref().map_or(Some(DEFAULT_TTL_MS), ms_of_duration);
    let ttl_ms = ttl_ms.filter(|ttl_ms| TTL_RANGE_MS.contains(ttl_ms));
    ttl_ms.ok_or_else(|| ApiError::field_invalid("ttl", "must be 1 ms to 366 days"))
}

/// The job's host checks this again when the link is used. Here it spares the caller a link that cannot work.
async fn check_is_sender(call: &Call<'_>, name: &str) -> Result<(), Status> {
    let method = &GetJobRequest::METHOD;
    let get = Call { path: method.path, onward: call.onward.clone(), ..*call };
    let request = Run::of_message(&GetJobRequest { name: name.to_owned() }.encode_to_vec());
    let answer = get.forward_to_room(request, method).await?;
    let job = GetJobResponse::decode(answer.message()).map_err(|_| ApiError::internal("a job"))?.job;
    // A caller with `queues.read` also finds the jobs of others.
    if job.is_none_or(|job| job.sender != call.caller.claims.participant.as_str()) {
        return Err(ApiError::scope_missing("queues.signal").into());
    }
    Ok(())
}

fn access(grant: &SignalGrant) -> Option<Access> {
    let (room, job) = parse_job(&grant.name).ok()?;
    let queue = Queues::Only([job.queue].into());
    let queues = if grant.as_sender {
        QueueRights { submit: queue, ..QueueRights::default() }
    } else {
        QueueRights { signal: queue, ..QueueRights::default() }
    };
    Some(Access { room, rights: Rights { queues, ..Rights::default() }, max_file_bytes: None })
}

fn request(grant: &SignalGrant) -> Option<SignalJobRequest> {
    let value = match &grant.value {
        Some(value) => Some(JobValue::decode(&*BASE64_STANDARD_NO_PAD.decode(value).ok()?).ok()?),
        None => None,
    };
    let (name, signal) = (grant.name.clone(), grant.signal.clone());
    Some(SignalJobRequest { name, signal, value, if_first: true, request_id: String::new() })
}
