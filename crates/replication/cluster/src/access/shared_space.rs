//! The limits on access below feature level 5, when all projects share the cluster table's one value. An old store
//! replays its log by these rules.

use conclave_proto::internal::v1 as wire;
use conclave_proto::internal::v1::change_access::Change;
use conclave_types::FeatureLevel;
use prost::Message;

use super::{Access, AccessRefusal, PROJECT_QUOTA, ProjectAccess, Revocation};

/// Maximum encoded size of the revocations of all projects.
pub(super) const MAX_ACCESS_BYTES: usize = 2 << 20;
/// Size up to which API keys and identity providers may fill the table: beside the revocations from level 3 on.
const MAX_KEY_AND_PROVIDER_BYTES: usize = MAX_ACCESS_BYTES / 4 * 3;
/// Size up to which the quotas of rooms and participants may fill the table.
const MAX_QUOTA_BYTES: usize = MAX_ACCESS_BYTES / 4;
/// Maximum number of a project's revocations of each kind.
pub(super) const MAX_REVOCATIONS: usize = 2_000;
const MAX_ROOMS_OF_PARTICIPANT: usize = 64;

/// Refuses a change that takes the project above a limit on the number of its revocations.
pub(super) fn check_counts(
    change: &Change,
    before: &ProjectAccess,
    after: &ProjectAccess,
) -> Result<(), AccessRefusal> {
    if let Change::RevokeInRoom(wire::RoomRevocationRecord { participant, .. }) = change
        && !participant.is_empty()
        && after.revocations.rooms_of(participant, "").count() > MAX_ROOMS_OF_PARTICIPANT
    {
        let what = "rooms in which one participant is revoked";
        return Err(AccessRefusal::Full { what, limit: MAX_ROOMS_OF_PARTICIPANT });
    }
    let kind = |revocation: &Revocation| match revocation {
        Revocation::Token(_) => "revoked tokens",
        Revocation::Participant(_) | Revocation::Maker(_) => "revoked participants",
        Revocation::InRoom { .. } => "revocations within rooms",
    };
    for what in ["revoked tokens", "revoked participants", "revocations within rooms"] {
        let count = |access: &ProjectAccess| access.revocations.iter().filter(|(found, _)| kind(found) == what).count();
        if count(after) > MAX_REVOCATIONS.max(count(before)) {
            return Err(AccessRefusal::Full { what, limit: MAX_REVOCATIONS });
        }
    }
    Ok(())
}

/// Refuses a change that takes the records of all projects above their size limit.
pub(super) fn check_bytes(
    change: &Change,
    level: FeatureLevel,
    before: &Access,
    after: &Access,
) -> Result<(), AccessRefusal> {
    let limit = match change {
        Change::BeginDeletion(_) | Change::CreateProject(_) => return Ok(()),
        Change::EndKey(end) if end.successor.is_none() => return Ok(()),
        Change::PutQuota(quota) if quota.subject == PROJECT_QUOTA => return Ok(()),
        Change::PutQuota(_) => MAX_QUOTA_BYTES,
        Change::RevokeInRoom(_) | Change::RevokeToken(_) | Change::RevokeParticipant(_) => MAX_ACCESS_BYTES,
        _ => MAX_KEY_AND_PROVIDER_BYTES,
    };
    let space = Space::of(change, level);
    match space.used_bytes(after) > limit.max(space.used_bytes(before)) {
        true => Err(AccessRefusal::Full { what: space.description(), limit }),
        false => Ok(()),
    }
}

/// The records that count against a change's size limit.
#[derive(Clone, Copy)]
enum Space {
    /// All records, as at feature level 2.
    Shared,
    KeysAndProviders,
    Revocations,
    Quotas,
}

impl Space {
    fn of(change: &Change, level: FeatureLevel) -> Space {
        match change {
            _ if level < FeatureLevel(3) => Space::Shared,
            Change::RevokeToken(_) | Change::RevokeParticipant(_) | Change::RevokeInRoom(_) => Space::Revocations,
            Change::PutQuota(_) | Change::DeleteQuota(_) => Space::Quotas,
            _ => Space::KeysAndProviders,
        }
    }

    fn used_bytes(self, access: &Access) -> usize {
        let counted = |all: wire::ProjectAccess| match self {
            Space::Shared => all,
            Space::KeysAndProviders => wire::ProjectAccess {
                revoked_participants: vec![],
                revoked_tokens: vec![],
                room_revocations: vec![],
                quotas: vec![],
                ..all
            },
            Space::Revocations => wire::ProjectAccess { keys: vec![], providers: vec![], quotas: vec![], ..all },
            Space::Quotas => wire::ProjectAccess { quotas: all.quotas, ..Default::default() },
        };
        access.to_wire().into_iter().map(|project| counted(project).encoded_len()).sum()
    }

    fn description(self) -> &'static str {
        match self {
            Space::Shared => "bytes of credentials in the cluster",
            Space::KeysAndProviders => "bytes of keys and identity providers in the cluster",
            Space::Revocations => "bytes of revocations in the cluster",
            Space::Quotas => "bytes of quotas in the cluster",
        }
    }
}
