//! Handlers of `RoomKeyService`. The secret text of a room key appears only in the response that issues the key. The
//! room does not store the text, and identifies the key by a number.

use std::ops::RangeInclusive;

use conclave_auth::room_key::{MAX_NUMBER, PREFIX_RULE, is_valid_room_key_prefix};
use conclave_auth::{KeyLength, Rights, Role, RoomKeyId, maker};
use conclave_proto::resource::RoomKeyPath;
use conclave_proto::time::{ms_of_duration, timestamp};
use conclave_proto::v1;
use conclave_room::operation::{CreateRoomKey, RedeemInvite, RevokeRoomKey};
use conclave_room::read::{RoomKeyView, unexpired_room_keys};
use conclave_room::{InviteSettings, Outcome, Refusal, RoomKeyFormat, RoomKeyState};
use conclave_room_wire::refusal::refused;
use conclave_types::limits::{DEFAULT_INVITE_TTL_MS, INVITE_TTL_RANGE_MS, ROOM_KEY_TTL_RANGE_MS};
use conclave_types::{RoomKeyNumber, RoomUid};

use super::context::Context;
use super::handler::{Admission, Handler, read, write};
use super::target::Room;
use crate::faults::Fault;
use crate::fields;
use crate::page::Page;
use crate::shard::broken;

const DEFAULT_KEY_PREFIX: &str = "rk_";
const DEFAULT_INVITE_PREFIX: &str = "inv_";

const _: () = assert!(RoomKeyNumber::MAX.0 == MAX_NUMBER, "every number that a room issues must fit into a key");

impl Handler for v1::CreateRoomKeyRequest {
    type Target = Room;

    async fn admit(self, ctx: &Context, _: Room) -> Admission<Self> {
        let mut operation = build_create_key_operation(ctx.room, self)?;
        if ctx.shard.feature_level() >= maker::LEVEL {
            operation.makers.clone_from(&ctx.claims.makers);
        }
        // A shard that is ahead runs slow, which must not prolong a credential.
        let starts_now = operation.invite.as_mut().map(|invite| &mut invite.ttl_ms).or(operation.ttl_ms.as_mut());
        if let Some(ttl_ms) = starts_now {
            *ttl_ms = ctx.leading.time.shard_duration_ms(*ttl_ms);
        }
        write(operation, |ctx, outcome| match outcome {
            Outcome::RoomKeyIssued { revision, number, is_invite, format } => Ok(v1::CreateRoomKeyResponse {
                revision: revision.0,
                name: resource_name(ctx, number),
                key: key_text(ctx, RoomKeyId { room: ctx.room, number: number.0, is_invite }, &format),
            }),
            // The room key that was to make this one is gone.
            Outcome::Refused(Refusal::InviteNotFound) => Err(Fault::token_revoked("room key")),
            other => Err(Self::fault(other)),
        })
    }
}

impl Handler for v1::RedeemInviteRequest {
    type Target = Room;

    async fn admit(self, ctx: &Context, _: Room) -> Admission<Self> {
        let invite = RoomKeyId::verify(&ctx.root_key, &self.invite).filter(|id| id.is_invite && id.room == ctx.room);
        let invite = invite.ok_or_else(|| refused(Refusal::InviteNotFound))?;
        write(RedeemInvite { room: ctx.room, number: RoomKeyNumber(invite.number) }, |ctx, outcome| match outcome {
            Outcome::RoomKeyIssued { revision, number, is_invite, format } => Ok(v1::RedeemInviteResponse {
                revision: revision.0,
                name: resource_name(ctx, number),
                key: key_text(ctx, RoomKeyId { room: ctx.room, number: number.0, is_invite }, &format),
            }),
            other => Err(Self::fault(other)),
        })
    }
}

impl Handler for v1::RevokeRoomKeyRequest {
    type Target = RoomKeyNumber;

    async fn admit(self, ctx: &Context, number: RoomKeyNumber) -> Admission<Self> {
        let keep_made = self.keep_made && ctx.shard.feature_level() >= maker::LEVEL;
        write(RevokeRoomKey { room: ctx.room, number, keep_made }, |_, outcome| match outcome {
            Outcome::RoomKeyRevoked { revision, existed } => {
                Ok(v1::RevokeRoomKeyResponse { revision: revision.0, existed })
            }
            other => Err(Self::fault(other)),
        })
    }
}

impl Handler for v1::ListRoomKeysRequest {
    type Target = Room;

    async fn admit(self, ctx: &Context, _: Room) -> Admission<Self> {
        let size = fields::page_size(self.page_size)?;
        // A page token is the number of the previous page's last key.
        let after = match self.page_token.as_str() {
            "" => 0,
            token => {
                token.parse().map_err(|_| Fault::field_invalid("page_token", "is not one that a list returned"))?
            }
        };
        read(ctx, |ctx| async move { list(&ctx, RoomKeyNumber(after), size).await })
    }
}

async fn list(ctx: &Context, mut after: RoomKeyNumber, size: usize) -> Result<v1::ListRoomKeysResponse, Fault> {
    let (tables, revision) = ctx.linearizable_snapshot().await?;
    let now = ctx.leading.time.stamp();
    // Read one key more than a page holds, to learn whether another page follows.
    let found = unexpired_room_keys(&tables, ctx.shard.id(), ctx.room, after, now, size + 1).map_err(broken)?;
    let mut page = Page::new(size);
    let mut next_page_token = String::new();
    for view in found {
        let number = view.number;
        if !page.add(describe(ctx, view)) {
            next_page_token = after.0.to_string();
            break;
        }
        after = number;
    }
    Ok(v1::ListRoomKeysResponse { revision: revision.0, room_keys: page.resources, next_page_token })
}

fn build_create_key_operation(room: RoomUid, request: v1::CreateRoomKeyRequest) -> Result<CreateRoomKey, Fault> {
    let v1::CreateRoomKeyRequest { participant, role, scopes, ttl, prefix, short, replace, invite, .. } = request;
    let participant = participant.parse()?;
    let role: Role = match role.as_str() {
        "" => Role::default(),
        role => role.parse().map_err(|_| Fault::field_invalid("role", "must be user, agent or tool"))?,
    };
    Rights::from_request_scopes("scopes", &scopes)?;
    let ttl_rule = "must be 1 ms to 10 years; leave it out for a key that does not expire";
    Ok(CreateRoomKey {
        room,
        participant,
        role: role.to_string(),
        scopes,
        format: RoomKeyFormat { prefix: prefix_or_default("prefix", prefix, DEFAULT_KEY_PREFIX)?, short },
        ttl_ms: parse_ttl_ms("ttl", ttl, ROOM_KEY_TTL_RANGE_MS, ttl_rule)?,
        replace,
        invite: invite.map(invite_settings).transpose()?,
        makers: Vec::new(),
    })
}

fn invite_settings(v1::Invite { prefix, ttl }: v1::Invite) -> Result<InviteSettings, Fault> {
    let prefix = prefix_or_default("invite.prefix", prefix, DEFAULT_INVITE_PREFIX)?;
    let ttl_ms = parse_ttl_ms("invite.ttl", ttl, INVITE_TTL_RANGE_MS, "must be 1 ms to 366 days")?;
    Ok(InviteSettings { prefix, ttl_ms: ttl_ms.unwrap_or(DEFAULT_INVITE_TTL_MS) })
}

fn prefix_or_default(field: &str, prefix: String, default: &str) -> Result<String, Fault> {
    match prefix.as_str() {
        "" => Ok(default.to_owned()),
        text if is_valid_room_key_prefix(text) => Ok(prefix),
        _ => Err(Fault::field_invalid(field, PREFIX_RULE)),
    }
}

fn parse_ttl_ms(
    field: &str,
    ttl: Option<prost_types::Duration>,
    range: RangeInclusive<u64>,
    rule: &str,
) -> Result<Option<u64>, Fault> {
    let Some(ttl) = ttl else { return Ok(None) };
    match ms_of_duration(&ttl) {
        Some(ms) if range.contains(&ms) => Ok(Some(ms)),
        _ => Err(Fault::field_invalid(field, rule)),
    }
}

fn key_text(ctx: &Context, id: RoomKeyId, format: &RoomKeyFormat) -> String {
    id.write(&ctx.root_key, &format.prefix, if format.short { KeyLength::Short } else { KeyLength::Long })
}

fn resource_name(ctx: &Context, number: RoomKeyNumber) -> String {
    RoomKeyPath { room: ctx.room_name.clone(), number }.to_string()
}

fn describe(ctx: &Context, RoomKeyView { number, key, scopes }: RoomKeyView) -> v1::RoomKey {
    let (expire_time, invite_expire_time) = match key.state {
        RoomKeyState::Invited { invite_expire_time, .. } => (None, Some(invite_expire_time)),
        RoomKeyState::Active { expire_time, .. } => (expire_time, None),
        RoomKeyState::Retired => (None, None),
    };
    v1::RoomKey {
        name: resource_name(ctx, number),
        participant: key.participant.to_string(),
        role: key.role,
        scopes,
        prefix: key.format.prefix,
        create_time: Some(timestamp(key.create_time)),
        expire_time: expire_time.map(timestamp),
        invite_expire_time: invite_expire_time.map(timestamp),
        makers: key.makers,
        ended: false,
    }
}
