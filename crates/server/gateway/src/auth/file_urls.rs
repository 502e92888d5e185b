//! Answers `SignFileUrl`, and admits the calls that carry a URL's signature.
//!
//! A signature is valid only for the methods listed here. It can therefore open no session, sign no further URL, and
//! authenticate at no edge.

use std::ops::RangeInclusive;
use std::sync::Arc;

use conclave_access::{Credential, Identity};
use conclave_auth::file_url::{FileGrant, Signer};
use conclave_auth::{
    AccessibleRooms, Claims, GrantedPath, PathPattern, PathRights, Rank, Rights, RoomKeyId, RootKey, TokenId,
};
use conclave_cluster::ClusterTable;
use conclave_proto::resource::FileResource;
use conclave_proto::status::ApiError;
use conclave_proto::time::{ms_of_duration, timestamp};
use conclave_proto::v1::{IdentityProvider, SignFileUrlRequest, SignFileUrlResponse};
use conclave_types::Timestamp;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use prost::Message;

use super::{Authority, Caller};

const DEFAULT_TTL_MS: u64 = 60 * 60 * 1_000;
const TTL_RANGE_MS: RangeInclusive<u64> = 1..=7 * 24 * DEFAULT_TTL_MS;
const SERVICE: &str = "/conclave.v1.FileService/";
const READS: &[&str] = &["GetFile", "ReadFile"];
const WRITES: &[&str] = &["PutFile", "CreateUpload", "GetUpload", "UploadPart", "FinishUpload", "DeleteUpload"];
const ESCAPED_IN_PATH: &AsciiSet = &NON_ALPHANUMERIC.remove(b'/').remove(b'.').remove(b'-').remove(b'_');

impl Authority {
    pub fn sign_file_url(
        &self,
        caller: &Identity,
        request: &SignFileUrlRequest,
    ) -> Result<SignFileUrlResponse, ApiError> {
        let claims = &caller.claims;
        check_may_sign(claims, request)?;
        let ttl_ms = request.ttl.as_ref().map_or(Some(DEFAULT_TTL_MS), ms_of_duration);
        let ttl_ms = ttl_ms.filter(|ttl_ms| TTL_RANGE_MS.contains(ttl_ms));
        let ttl_ms = ttl_ms.ok_or_else(|| ApiError::field_invalid("ttl", "must be 1 ms to 7 days"))?;
        let expires = self.core.clock.wall().plus_ms(ttl_ms).min(claims.expires);
        let grant = FileGrant {
            project: claims.project.to_string(),
            participant: claims.participant.to_string(),
            name: request.name.clone(),
            write: request.write,
            expires_ms: expires.0,
            signer: signer(&caller.credential)?,
        };
        let signature = grant.sign(&self.root_key(&*self.table()?));
        let download = if request.download { "&download=true" } else { "" };
        let path = format!("/v1/{}?signature={signature}{download}", utf8_percent_encode(&grant.name, ESCAPED_IN_PATH));
        Ok(SignFileUrlResponse { path, expire_time: Some(timestamp(expires)), signature })
    }

    /// Verifies a signature for a call of the method with this gRPC path.
    pub(super) async fn authenticate_file_url(&self, signature: &str, method: &str) -> Result<Caller, ApiError> {
        self.core.clock_offset.check()?;
        let table = self.table()?;
        let grant = FileGrant::verify(signature, &self.root_key(&table)).ok_or_else(ApiError::token_invalid)?;
        let allowed = if grant.write { WRITES } else { READS };
        if !method.strip_prefix(SERVICE).is_some_and(|method| allowed.contains(&method)) {
            return Err(ApiError::scope_missing("a token, or a URL that is signed for this operation"));
        }
        let claims = claims(&grant).ok_or_else(ApiError::token_invalid)?;
        let credential = self.credential_of(grant.signer, &claims, &table).await?;
        let identity = Identity { claims: claims.into(), credential };
        identity.check(&table, self.core.clock.wall())?;
        self.caller(Arc::new(identity), &table)
    }

    async fn credential_of(
        &self,
        signer: Signer,
        claims: &Claims,
        table: &ClusterTable,
    ) -> Result<Credential, ApiError> {
        Ok(match signer {
            Signer::Token { kid, id, delegators } => Credential::Token { kid, id: TokenId(id), delegators },
            Signer::ApiKey { kid } => Credential::ApiKey { kid, operator: false },
            Signer::ProviderToken { provider, settings, id } => {
                let present = table.access.of(&claims.project).providers.get(&provider).cloned();
                let unchanged = present.filter(|present| checksum(present) == settings);
                let settings = unchanged.ok_or_else(|| ApiError::token_revoked("identity provider's permission"))?;
                Credential::ProviderToken { provider, settings, id: TokenId(id), rank: Rank::Participant }
            }
            Signer::RoomKey { room_uid, number } => {
                let room = room_uid.parse().map_err(|_| ApiError::token_invalid())?;
                let id = RoomKeyId { room, number, is_invite: false };
                Identity::of_room_key(id, &self.gone_room_keys.look_up(self, table, id).await?)?.credential
            }
            Signer::Edge => Credential::Edge,
        })
    }

    fn root_key(&self, table: &ClusterTable) -> RootKey {
        self.meta.cluster_token().keyring(table)
    }
}

fn check_may_sign(claims: &Claims, request: &SignFileUrlRequest) -> Result<(), ApiError> {
    let FileResource { room, path } = request.name.parse::<FileResource>()?;
    let may_access = if request.write { Claims::may_write_file } else { Claims::may_read_file };
    if !claims.covers_room(&room) || !may_access(claims, path.as_str()) {
        return Err(ApiError::scope_missing("files"));
    }
    // Hosts would take such a path for a prefix, so the URL would cover other files.
    if path.as_str().ends_with('*') {
        return Err(ApiError::field_invalid("name", "must not end in * to be signed; move the file"));
    }
    Ok(())
}

fn signer(credential: &Credential) -> Result<Signer, ApiError> {
    Ok(match credential.clone() {
        Credential::Token { kid, id, delegators } => Signer::Token { kid, id: id.0, delegators },
        Credential::ApiKey { kid, .. } => Signer::ApiKey { kid },
        Credential::ProviderToken { provider, settings, id, .. } => {
            Signer::ProviderToken { provider, settings: checksum(&settings), id: id.0 }
        }
        Credential::RoomKey(id) => Signer::RoomKey { room_uid: id.room.to_string(), number: id.number },
        Credential::Edge => Signer::Edge,
        _ => return Err(ApiError::scope_missing("a participant's token or key")),
    })
}

fn claims(grant: &FileGrant) -> Option<Claims> {
    let FileResource { room, path } = grant.name.parse::<FileResource>().ok()?;
    let granted = GrantedPath { pattern: PathPattern::Exact(path.to_string()), read_only: !grant.write };
    Some(Claims {
        project: grant.project.parse().ok()?,
        participant: grant.participant.parse().ok()?,
        role: Default::default(),
        rooms: AccessibleRooms::One(room),
        rights: Rights { files: PathRights::Paths(vec![granted]), ..Rights::default() },
        expires: Timestamp(grant.expires_ms),
    })
}

fn checksum(settings: &IdentityProvider) -> u32 {
    crc32c::crc32c(&settings.encode_to_vec())
}
