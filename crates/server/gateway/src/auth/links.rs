//! Ties a signed URL to its signer's credential and to the life of its room, and checks both when the URL is used.

use std::sync::Arc;

use conclave_access::{Bounds, Credential, Identity, issue_time};
use conclave_auth::link::{Link, Signer};
use conclave_auth::tether::Tether;
use conclave_auth::{AccessibleRooms, Claims, IssuedFor, Rank, Rights, RoomKeyId, TokenId};
use conclave_cluster::ClusterTable;
use conclave_proto::status::ApiError;
use conclave_proto::v1::IdentityProvider;
use conclave_types::{RoomName, Timestamp};
use prost::Message;

use super::{Authority, Caller};

/// The access that the holder of a URL has.
pub(super) struct Access {
    pub room: RoomName,
    pub rights: Rights,
    pub max_file_bytes: Option<u64>,
}

impl Authority {
    /// Returns a link that ends after `ttl_ms`, with the caller's credential, or with the room.
    pub(super) async fn new_link(&self, caller: &Identity, room: RoomName, ttl_ms: u64) -> Result<Link, ApiError> {
        let claims = &caller.claims;
        let expires = self.core.clock.wall().plus_ms(ttl_ms).min(claims.expires);
        let mut tethers = caller.bounds.tethers.clone();
        tethers.push(self.tethers().port()?.to_room(claims.project.as_str(), room.as_str()).await?);
        let issued = issue_time(&*self.table()?, &claims.project, &AccessibleRooms::One(room), self.core.clock.wall());
        Ok(Link {
            project: claims.project.to_string(),
            participant: claims.participant.to_string(),
            expires_ms: expires.0,
            signer: signer(&caller.credential)?,
            issued_ms: issued.0,
            tethers,
        })
    }

    /// Returns the holder of a URL with a valid signature, unless its link has ended.
    pub(super) async fn holder_of(&self, link: Link, access: Access, table: &ClusterTable) -> Result<Caller, ApiError> {
        let mut claims = claims(&link, access.room, access.rights).ok_or_else(ApiError::token_invalid)?;
        // A worker notes a deletion for such a tether only some time later.
        if let Some(Tether::RoomName { since_ms, .. }) =
            link.tethers.iter().find(|tether| matches!(tether, Tether::RoomName { .. }))
        {
            claims.issued_for = IssuedFor::of(&claims.rooms, Some(Timestamp(*since_ms)));
        }
        let mut bounds = Bounds {
            issued: Timestamp(link.issued_ms),
            tethers: link.tethers,
            max_file_bytes: access.max_file_bytes,
            ..Bounds::default()
        };
        let credential = self.credential_of(link.signer, &claims, &mut bounds, table).await?;
        if bounds.tethers.is_empty() {
            bounds.tethers.push(Tether::RoomName { room: claims.rooms.to_string(), since_ms: 0 });
        }
        // A link of release 0.3.0 has no time. It ends with its project through its key, if it has one.
        let has_no_key = matches!(credential, Credential::Edge | Credential::ProviderToken { .. });
        if (link.issued_ms > 0 || has_no_key) && bounds.issued < table.access.of(&claims.project).created {
            return Err(ApiError::token_revoked("project"));
        }
        let identity = Identity { claims: claims.into(), credential, bounds };
        identity.check(table, self.core.clock.wall())?;
        self.tethers().check(&identity).await?;
        self.caller(Arc::new(identity), table)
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

fn claims(link: &Link, room: RoomName, rights: Rights) -> Option<Claims> {
    Some(Claims {
        project: link.project.parse().ok()?,
        participant: link.participant.parse().ok()?,
        role: Default::default(),
        rooms: AccessibleRooms::One(room),
        rights,
        expires: Timestamp(link.expires_ms),
        makers: Vec::new(),
        issued_for: None,
    })
}

fn checksum(settings: &IdentityProvider) -> u32 {
    crc32c::crc32c(&settings.encode_to_vec())
}
