//! Signs and verifies the claims that a gateway forwards to a host.
//!
//! The gateway verifies the participant's token; the host trusts only the gateway's signature. Every call and stream
//! carries the signed claims in the gRPC metadata entry [`CLAIMS_HEADER`]. Signed claims expire quickly, so a copy that
//! leaks into a log soon becomes useless.

use std::sync::Arc;

use base64::Engine;
use base64::prelude::BASE64_STANDARD_NO_PAD;
use conclave_proto::internal::v1 as wire;
use conclave_proto::status::ApiError;
use conclave_types::{QueueName, Timestamp};
use prost::Message;

use crate::claims::{
    AccessibleRooms, Claims, GrantedPath, MessagingRights, PathRights, QueueRights, Queues, Rights, Role, RoomRights,
    ToolCallRights,
};
use crate::{IssuedFor, seal};

/// Name of the gRPC metadata entry that carries the signed claims. The suffix `-bin` marks the value as binary, so gRPC
/// libraries encode it in base64.
pub const CLAIMS_HEADER: &str = "conclave-claims-bin";
/// Maximum difference, in either direction, between the time when a gateway signs claims and the time when a host
/// verifies them. The limit allows for network delay, queueing and clock skew.
pub const MAX_AGE_MS: u64 = 60_000;

const LABEL: &[u8] = b"conclave claims 1";

/// The reason why signed claims were rejected.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum ClaimsError {
    #[error("the claims are not signed by a gateway of this cluster")]
    Forged,
    /// The signing time differs from now by more than [`MAX_AGE_MS`]. `ahead_ms` is negative if it is in the past.
    #[error("the clock that dated the claims is off by {ahead_ms} ms")]
    ClockSkew { ahead_ms: i64 },
    /// The participant's token has expired.
    #[error("the claims have expired")]
    Expired,
}

impl From<ClaimsError> for ApiError {
    fn from(error: ClaimsError) -> ApiError {
        match error {
            ClaimsError::Forged => ApiError::token_invalid(),
            ClaimsError::ClockSkew { ahead_ms } => ApiError::clock_skew(ahead_ms, MAX_AGE_MS),
            ClaimsError::Expired => ApiError::token_expired(),
        }
    }
}

/// Signs the claims and returns the value for the gRPC metadata entry.
pub fn sign_claims(secret: &[u8; 32], claims: &Claims, now: Timestamp) -> Vec<u8> {
    seal::seal(secret, LABEL, to_wire(claims, now).encode_to_vec())
}

/// Returns the signed claims in base64, for a caller that writes HTTP headers itself.
pub fn claims_header_value(secret: &[u8; 32], claims: &Claims, now: Timestamp) -> String {
    BASE64_STANDARD_NO_PAD.encode(sign_claims(secret, claims, now))
}

/// Verifies the signed claims that a gateway put in a request's gRPC metadata, and returns the claims.
pub fn verify_claims(secret: &[u8; 32], signed: &[u8], now: Timestamp) -> Result<Claims, ClaimsError> {
    DatedClaims::open(secret, signed)?.at(now).map(Arc::unwrap_or_clone)
}

/// Claims whose signature is verified, but not their times.
#[derive(Clone)]
pub struct DatedClaims {
    claims: Arc<Claims>,
    signed: Timestamp,
}

impl DatedClaims {
    pub fn open(secret: &[u8; 32], signed: &[u8]) -> Result<DatedClaims, ClaimsError> {
        let body = seal::open(secret, LABEL, signed).ok_or(ClaimsError::Forged)?;
        let message = wire::Claims::decode(body).map_err(|_| ClaimsError::Forged)?;
        let signed = Timestamp(message.signed_ms);
        // The signature is valid, so a real gateway wrote these claims. Parsing can then fail only if that gateway runs
        // another version of Conclave. Claims that cannot be parsed get the same error as forged claims.
        Ok(DatedClaims { claims: from_wire(message).ok_or(ClaimsError::Forged)?.into(), signed })
    }

    /// Returns the claims if they are valid at `now`.
    pub fn at(&self, now: Timestamp) -> Result<Arc<Claims>, ClaimsError> {
        if now.0.abs_diff(self.signed.0) > MAX_AGE_MS {
            return Err(ClaimsError::ClockSkew { ahead_ms: self.signed.ahead_of_ms(now) });
        }
        if now >= self.claims.expires { Err(ClaimsError::Expired) } else { Ok(self.claims.clone()) }
    }
}

fn to_wire(claims: &Claims, now: Timestamp) -> wire::Claims {
    // The signed claims for hosts omit the scopes that only gateways check.
    let Rights {
        admin,
        rooms,
        queues,
        messaging,
        sync,
        state,
        files,
        streams,
        manage: _,
        sql: _,
        tables: _,
        memory: _,
        models: _,
        calls,
        secrets,
        keys,
        purge,
        mesh: _,
        mesh_watch: _,
        usage: _,
    } = &claims.rights;
    wire::Claims {
        project: claims.project.to_string(),
        participant: claims.participant.to_string(),
        room: claims.rooms.to_string(),
        excluded_rooms: claims.rooms.excluded(),
        rights: Some(wire::Rights {
            admin: *admin,
            rooms_read: rooms.read,
            rooms_write: rooms.write,
            rooms_list: rooms.list,
            queue_send: queues_to_wire(&queues.send),
            queue_receive: queues_to_wire(&queues.receive),
            queue_read: queues_to_wire(&queues.read),
            queue_list: queues.list,
            queue_submit: queues_to_wire(&queues.submit),
            queue_signal: queues_to_wire(&queues.signal),
            queue_list_only: queues_to_wire(&queues.list_only),
            messaging_broadcast: messaging.broadcast,
            messaging_list: messaging.list,
            messaging_send: messaging.send,
            messaging_read: messaging.read,
            sync: path_rights_to_wire(sync),
            state: path_rights_to_wire(state),
            files: path_rights_to_wire(files),
            streams: path_rights_to_wire(streams),
            calls_call: path_rights_to_wire(&calls.call),
            calls_serve: calls.serve,
            secrets: path_rights_to_wire(secrets),
            keys: *keys,
            purge: *purge,
        }),
        expires_ms: claims.expires.0,
        signed_ms: now.0,
        role: claims.role.to_string(),
        system: claims.rooms == AccessibleRooms::System,
        issued_for_room: claims.issued_for.as_ref().map(|issued| issued.room.to_string()).unwrap_or_default(),
        issued_ms: claims.issued_for.as_ref().map_or(0, |issued| issued.time.0),
        makers: claims.makers.clone(),
    }
}

fn queues_to_wire(queues: &Queues) -> Option<wire::QueueRights> {
    match queues {
        Queues::None => None,
        Queues::All => Some(wire::QueueRights { all: true, ..Default::default() }),
        Queues::Only(names) | Queues::Patterns(names) => Some(wire::QueueRights {
            all: false,
            patterns: matches!(queues, Queues::Patterns(_)),
            queues: names.iter().map(QueueName::to_string).collect(),
        }),
    }
}

fn path_rights_to_wire(rights: &PathRights) -> Option<wire::PathRights> {
    let path =
        |granted: &GrantedPath| wire::GrantedPath { path: granted.pattern.to_string(), read_only: granted.read_only };
    match rights {
        PathRights::None => None,
        PathRights::All => Some(wire::PathRights { all: true, paths: Vec::new() }),
        PathRights::Paths(paths) => Some(wire::PathRights { all: false, paths: paths.iter().map(path).collect() }),
    }
}

fn from_wire(message: wire::Claims) -> Option<Claims> {
    let rights = message.rights.unwrap_or_default();
    Some(Claims {
        project: message.project.parse().ok()?,
        participant: message.participant.parse().ok()?,
        role: match message.role.as_str() {
            "" => Role::User,
            role => role.parse().ok()?,
        },
        rooms: match message.room.as_str() {
            "" if message.system => AccessibleRooms::System,
            room => AccessibleRooms::of_field(room).ok()?.without(message.excluded_rooms),
        },
        rights: Rights {
            admin: rights.admin,
            rooms: RoomRights { read: rights.rooms_read, write: rights.rooms_write, list: rights.rooms_list },
            queues: QueueRights {
                send: queues_from_wire(rights.queue_send)?,
                receive: queues_from_wire(rights.queue_receive)?,
                read: queues_from_wire(rights.queue_read)?,
                list: rights.queue_list,
                submit: queues_from_wire(rights.queue_submit)?,
                signal: queues_from_wire(rights.queue_signal)?,
                list_only: queues_from_wire(rights.queue_list_only)?,
            },
            messaging: MessagingRights {
                broadcast: rights.messaging_broadcast,
                list: rights.messaging_list,
                send: rights.messaging_send,
                read: rights.messaging_read,
            },
            sync: path_rights_from_wire(rights.sync),
            state: path_rights_from_wire(rights.state),
            files: path_rights_from_wire(rights.files),
            streams: path_rights_from_wire(rights.streams),
            manage: PathRights::None,
            sql: PathRights::None,
            tables: PathRights::None,
            memory: PathRights::None,
            models: PathRights::None,
            calls: ToolCallRights { call: path_rights_from_wire(rights.calls_call), serve: rights.calls_serve },
            secrets: path_rights_from_wire(rights.secrets),
            keys: rights.keys,
            purge: rights.purge,
            mesh: false,
            mesh_watch: false,
            usage: false,
        },
        expires: Timestamp(message.expires_ms),
        makers: message.makers,
        issued_for: match message.issued_for_room.as_str() {
            "" => None,
            room => Some(IssuedFor { room: room.parse().ok()?, time: Timestamp(message.issued_ms) }),
        },
    })
}

fn queues_from_wire(rights: Option<wire::QueueRights>) -> Option<Queues> {
    match rights {
        None => Some(Queues::None),
        Some(rights) if rights.all => Some(Queues::All),
        Some(rights) => {
            let names: Result<_, _> = rights.queues.iter().map(|name| name.parse()).collect();
            names.ok().map(if rights.patterns { Queues::Patterns } else { Queues::Only })
        }
    }
}

fn path_rights_from_wire(rights: Option<wire::PathRights>) -> PathRights {
    let path = |path: wire::GrantedPath| GrantedPath { pattern: path.path.as_str().into(), read_only: path.read_only };
    match rights {
        None => PathRights::None,
        Some(rights) if rights.all => PathRights::All,
        Some(rights) => PathRights::Paths(rights.paths.into_iter().map(path).collect()),
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    const SECRET: [u8; 32] = [7; 32];
    const NOW: Timestamp = Timestamp(1_700_000_000_000);

    fn claims() -> Claims {
        let only = Queues::Only(BTreeSet::from(["jobs".parse().expect("a queue")]));
        Claims {
            project: "acme".parse().expect("a project"),
            participant: "ada".parse().expect("a participant"),
            role: Role::Agent,
            rooms: AccessibleRooms::One("lab".parse().expect("a room")),
            rights: Rights {
                admin: false,
                rooms: RoomRights { read: true, write: false, list: true },
                queues: QueueRights {
                    submit: Queues::Patterns(["user-*".parse().unwrap()].into()),
                    signal: Queues::Only(["refunds".parse().unwrap()].into()),
                    list_only: Queues::None,
                    send: only,
                    receive: Queues::All,
                    read: Queues::All,
                    list: false,
                },
                messaging: MessagingRights { broadcast: false, list: true, send: false, read: true },
                sync: PathRights::Paths(vec![GrantedPath { pattern: "notes/*".into(), read_only: true }]),
                state: PathRights::Paths(vec![
                    GrantedPath { pattern: "locks/main".into(), read_only: true },
                    GrantedPath { pattern: "locks/*".into(), read_only: false },
                ]),
                ..Rights::from_scopes(&[
                    "files.read=in/*",
                    "streams.read=a/*",
                    "calls.call=math",
                    "calls.serve",
                    "secrets=db/*",
                    "keys",
                ])
                .expect("scopes")
            },
            expires: NOW.plus_ms(3_600_000),
            makers: Vec::new(),
            issued_for: None,
        }
    }

    #[test]
    fn claims_round_trip_through_sign_and_verify() {
        for claims in [
            claims(),
            Claims { rooms: AccessibleRooms::All, ..claims() },
            Claims { rights: Rights::admin(), ..claims() },
            Claims { rights: Rights::default(), ..claims() },
            Claims { rights: Rights { sync: PathRights::All, ..Rights::default() }, ..claims() },
            Claims { rights: Rights { sync: PathRights::Paths(vec![]), ..Rights::default() }, ..claims() },
            Claims { rights: Rights { state: PathRights::All, ..Rights::default() }, ..claims() },
            Claims { rights: Rights { state: PathRights::Paths(vec![]), ..Rights::default() }, ..claims() },
            Claims { role: Role::User, ..claims() },
            Claims { issued_for: IssuedFor::of(&claims().rooms, Some(NOW)), ..claims() },
            Claims { issued_for: IssuedFor::of(&claims().rooms, None), ..claims() },
            Claims {
                rights: Rights {
                    messaging: MessagingRights { broadcast: true, list: false, send: true, read: false },
                    ..Rights::default()
                },
                ..claims()
            },
        ] {
            let signed = sign_claims(&SECRET, &claims, NOW);
            assert_eq!(verify_claims(&SECRET, &signed, NOW), Ok(claims.clone()));
            let header = claims_header_value(&SECRET, &claims, NOW);
            assert_eq!(BASE64_STANDARD_NO_PAD.decode(header), Ok(signed));
        }
    }

    #[test]
    fn claims_signed_with_another_secret_are_rejected_as_forged() {
        let signed = sign_claims(&[8; 32], &claims(), NOW);
        assert_eq!(verify_claims(&SECRET, &signed, NOW), Err(ClaimsError::Forged));
    }

    #[test]
    fn modified_or_truncated_claims_are_rejected_as_forged() {
        let signed = sign_claims(&SECRET, &claims(), NOW);
        for at in 0..signed.len() {
            assert_eq!(verify_claims(&SECRET, &signed[..at], NOW), Err(ClaimsError::Forged));
            for bit in 0..8 {
                let mut changed = signed.clone();
                changed[at] ^= 1 << bit;
                assert_eq!(verify_claims(&SECRET, &changed, NOW), Err(ClaimsError::Forged));
            }
        }
    }

    #[test]
    fn signing_time_over_a_minute_away_is_told_apart_from_an_expired_token() {
        let skew = |ahead_ms| Err(ClaimsError::ClockSkew { ahead_ms });
        let signed = sign_claims(&SECRET, &claims(), NOW);
        assert!(verify_claims(&SECRET, &signed, NOW.plus_ms(MAX_AGE_MS)).is_ok());
        assert_eq!(verify_claims(&SECRET, &signed, NOW.plus_ms(MAX_AGE_MS + 1)), skew(-60_001));
        assert_eq!(verify_claims(&SECRET, &signed, Timestamp(NOW.0 - MAX_AGE_MS - 1)), skew(60_001));
        let short = Claims { expires: NOW.plus_ms(10), ..claims() };
        let signed = sign_claims(&SECRET, &short, NOW);
        assert!(verify_claims(&SECRET, &signed, NOW.plus_ms(9)).is_ok());
        assert_eq!(verify_claims(&SECRET, &signed, NOW.plus_ms(10)), Err(ClaimsError::Expired));
    }

    #[test]
    fn resume_token_is_rejected_as_signed_claims() {
        let token = crate::resume::tests::token();
        assert_eq!(verify_claims(&SECRET, &token.sign(&SECRET), NOW), Err(ClaimsError::Forged));
    }
}
