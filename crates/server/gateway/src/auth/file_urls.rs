//! Answers `SignFileUrl`, and admits the calls that carry a URL's signature.
//!
//! A signature is valid only for the methods listed here. It can therefore open no session, sign no further URL, and
//! authenticate at no edge.

use std::ops::RangeInclusive;
use std::sync::Arc;

use conclave_access::{Bounds, Credential, Identity, issue_time};
use conclave_auth::file_url::{FileGrant, MAX_TTL_MS, Signer};
use conclave_auth::tether::Tether;
use conclave_auth::{AccessibleRooms, Claims, GrantedPath, PathPattern, PathRights, Rank, Rights, RoomKeyId, TokenId};
use conclave_cluster::ClusterTable;
use conclave_proto::resource::FileResource;
use conclave_proto::status::ApiError;
use conclave_proto::time::{ms_of_duration, timestamp};
use conclave_proto::v1::{IdentityProvider, SignFileUrlRequest, SignFileUrlResponse};
use conclave_types::{RoomName, Timestamp};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use prost::Message;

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
        let claims = &caller.claims;
        let room = check_may_sign(claims, request)?;
        let ttl_ms = request.ttl.as_ref().map_or(Some(DEFAULT_TTL_MS), ms_of_duration);
        let ttl_ms = ttl_ms.filter(|ttl_ms| TTL_RANGE_MS.contains(ttl_ms));
        let ttl_ms = ttl_ms.ok_or_else(|| ApiError::field_invalid("ttl", "must be 1 ms to 7 days"))?;
        let expires = self.core.clock.wall().plus_ms(ttl_ms).min(claims.expires);
        let mut tethers = caller.bounds.tethers.clone();
        tethers.push(self.tethers().port()?.to_room(claims.project.as_str(), room.as_str()).await?);
        if request.once {
            let link = format!("{:x}-{:x}", self.core.jitter.number(), expires.0);
            tethers.push(Tether::Unspent { link });
        }
        let table = self.table()?;
        let issued = issue_time(&table, &claims.project, &AccessibleRooms::One(room), self.core.clock.wall());
        let grant = FileGrant {
            project: claims.project.to_string(),
            participant: claims.participant.to_string(),
            name: request.name.clone(),
            write: request.write,
            expires_ms: expires.0,
            signer: signer(&caller.credential)?,
            issued_ms: issued.0,
            tethers,
            max_bytes: request.max_bytes,
        };
        let signature = grant.sign(&self.root_key(&table));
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
        let mut claims = claims(&grant).ok_or_else(ApiError::token_invalid)?;
        // A worker notes a deletion for such a tether only some time later.
        if let Some(Tether::RoomName { since_ms, .. }) =
            grant.tethers.iter().find(|tether| matches!(tether, Tether::RoomName { .. }))
        {
            claims.issued_for = conclave_auth::IssuedFor::of(&claims.rooms, Some(Timestamp(*since_ms)));
        }
        let mut bounds = Bounds {
            issued: Timestamp(grant.issued_ms),
            tethers: grant.tethers,
            max_file_bytes: grant.max_bytes,
            ..Bounds::default()
        };
        let credential = self.credential_of(grant.signer, &claims, &mut bounds, &table).await?;
        if bounds.tethers.is_empty() {
            bounds.tethers.push(Tether::RoomName { room: claims.rooms.to_string(), since_ms: 0 });
        }
        // A link of release 0.3.0 has no time. It ends with its project through its key, if it has one.
        let has_no_key = matches!(credential, Credential::Edge | Credential::ProviderToken { .. });
        if (grant.issued_ms > 0 || has_no_key) && bounds.issued < table.access.of(&claims.project).created {
            return Err(ApiError::token_revoked("project"));
        }
        let identity = Identity { claims: claims.into(), credential, bounds };
        identity.check(&table, self.core.clock.wall())?;
        self.tethers().check(&identity).await?;
        self.caller(Arc::new(identity), &table)
    }

    async fn credential_of(
        &self,
        signer: Signer,
        claims: &Claims,
        bounds: &mut Bounds,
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
                let key = Identity::of_room_key(id, &self.gone_room_keys.look_up(self, table, id).await?)?;
                bounds.makers = key.bounds.makers;
                key.credential
            }
            Signer::Edge => Credential::Edge,
        })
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

fn signer(credential: &Credential) -> Result<Signer, ApiError> {
    Ok(match credential.clone() {
        Credential::Token { kid, id, delegators } => Signer::Token { kid, id: id.0, delegators },
        Credential::ApiKey { kid, .. } | Credential::NarrowKey { kid } => Signer::ApiKey { kid },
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
        makers: Vec::new(),
        issued_for: None,
    })
}

fn checksum(settings: &IdentityProvider) -> u32 {
    crc32c::crc32c(&settings.encode_to_vec())
}
