//! Answers `SignFileUrl`, and admits the calls that carry a URL's signature.
//!
//! A signature is valid only for the methods listed here. It can therefore open no session, sign no further URL, and
//! authenticate at no edge.

use std::ops::RangeInclusive;

use conclave_access::Identity;
use conclave_auth::file_url::{FileGrant, MAX_TTL_MS};
use conclave_auth::tether::Tether;
use conclave_auth::{Claims, GrantedPath, PathPattern, PathRights, Rights};
use conclave_proto::resource::FileResource;
use conclave_proto::status::ApiError;
use conclave_proto::time::{ms_of_duration, timestamp};
use conclave_proto::v1::{SignFileUrlRequest, SignFileUrlResponse};
use conclave_types::{RoomName, Timestamp};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};

use super::links::Access;
use super::{Authority, Caller};

const DEFAULT_TTL_MS: u64 = 60 * 60 * 1_000;
const TTL_RANGE_MS: RangeInclusive<u64> = 1..=MAX_TTL_MS;
const SERVICE: &str = "/conclave.v1.FileService/";
const READS: &[&str] = &["GetFile", "ReadFile"];
const WRITES: &[&str] = &["PutFile", "CreateUpload", "GetUpload", "UploadPart", "FinishUpload", "DeleteUpload"];
const ESCAPED_IN_PATH: &AsciiSet = &NON_ALPHANUMERIC.remove(b'/').remove(b'.').remove(b'-').remove(b'_');

impl Authority {
    pub async fn sign_file_url(
        &self,
        caller: &Identity,
        request: &SignFileUrlRequest,
    ) -> Result<SignFileUrlResponse, ApiError> {
        let room = check_may_sign(&caller.claims, request)?;
        let ttl_ms = request.ttl.as_ref().map_or(Some(DEFAULT_TTL_MS), ms_of_duration);
        let ttl_ms = ttl_ms.filter(|ttl_ms| TTL_RANGE_MS.contains(ttl_ms));
        let ttl_ms = ttl_ms.ok_or_else(|| ApiError::field_invalid("ttl", "must be 1 ms to 7 days"))?;
        let mut link = self.new_link(caller, room, ttl_ms).await?;
        let expires = Timestamp(link.expires_ms);
        if request.once {
            link.tethers.push(Tether::Unspent { link: format!("{:x}-{:x}", self.core.jitter.number(), expires.0) });
        }
        let grant = FileGrant { link, name: request.name.clone(), write: request.write, max_bytes: request.max_bytes };
        let signature = grant.sign(&self.root_key(&*self.table()?));
        let download = if request.download { "&download=true" } else { "" };
        let path = format!("/v1/{}?signature={signature}{download}", utf8_percent_encode(&grant.name, ESCAPED_IN_PATH));
        Ok(SignFileUrlResponse { path, expire_time: Some(timestamp(expires)), signature })
    }

    /// Verifies a signature for a call of the method with this gRPC path.
    pub(super) async fn authenticate_file_url(&self, signature: &str, method: &str) -> Result<Caller, ApiError> {
        self.core.clock_offset.check()?;
        let table = self.current_table().await?;
        let grant = FileGrant::verify(signature, &self.root_key(&table)).ok_or_else(ApiError::token_invalid)?;
        let allowed = if grant.write { WRITES } else { READS };
        if !method.strip_prefix(SERVICE).is_some_and(|method| allowed.contains(&method)) {
            return Err(ApiError::scope_missing("a token, or a URL that is signed for this operation"));
        }
        let FileResource { room, path } = grant.name.parse::<FileResource>().map_err(|_| ApiError::token_invalid())?;
        let granted = GrantedPath { pattern: PathPattern::Exact(path.to_string()), read_only: !grant.write };
        let rights = Rights { files: PathRights::Paths(vec![granted]), ..Rights::default() };
        self.holder_of(grant.link, Access { room, rights, max_file_bytes: grant.max_bytes }, &table).await
    }
}

fn check_may_sign(claims: &Claims, request: &SignFileUrlRequest) -> Result<RoomName, ApiError> {
    let FileResource { room, path } = request.name.parse::<FileResource>()?;
    let may_access = if request.write { Claims::may_write_file } else { Claims::may_read_file };
    if !claims.covers_room(&room) || !may_access(claims, path.as_str()) {
        return Err(ApiError::scope_missing("files"));
    }
    // Hosts would take such a path for a prefix, so the URL would cover other files.
    if path.as_str().ends_with('*') {
        return Err(ApiError::field_invalid("name", "must not end in * to be signed; move the file"));
    }
    if !request.write && (request.once || request.max_bytes.is_some()) {
        return Err(ApiError::field_invalid("write", "must be set beside once or max_bytes, which limit uploads"));
    }
    Ok(room)
}
