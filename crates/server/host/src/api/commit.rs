//! Handler of `RoomService.Commit`.
//!
//! Each kind of write in a commit also exists as a standalone call. That call's handler validates and authorizes the
//! write for a commit too. The leader proposes a commit even if a condition seems not to hold. Conditions are left to
//! the state machine, because only it recognises a retry and sees the effect of earlier writes that are proposed but
//! not yet applied.

mod conditions;
mod edits;
mod errors;
mod held;
mod limits;
mod updates;
mod writes;

use bytes::Bytes;
use conclave_proto::v1;
use conclave_room::operation::Commit;
use conclave_room::{Committed, Outcome};
use prost::Message;
use xxhash_rust::xxh3::xxh3_128;

use super::context::Context;
use super::handler::{Admission, Handler, write};
use super::target::{Room, Target};
use crate::documents::InFlightUpdate;
use crate::faults::Fault;

use errors::{ConditionOrWritePath, Parts};

impl Handler for v1::CommitRequest {
    type Target = Room;

    async fn admit(self, ctx: &Context, _: Room) -> Admission<Self> {
        limits::check(&self)?;
        let digest = if self.request_id.is_empty() { Bytes::new() } else { digest(&self) };
        let mut commit = Commit { room: ctx.room, digest, conditions: Vec::new(), writes: Vec::new() };
        let (mut parts, mut unchecked_updates, mut edits) = (Parts::default(), Vec::new(), Vec::new());
        for (index, condition) in self.conditions.into_iter().enumerate() {
            let name = ConditionOrWritePath::of_condition(index, &condition);
            let condition = conditions::admit(ctx, condition).await.map_err(|fault| name.locate(fault))?;
            parts.add_condition(name, &condition);
            commit.conditions.push(condition);
        }
        for (index, asked) in self.writes.into_iter().enumerate() {
            let name = ConditionOrWritePath::of_write(index, &asked);
            let admitted = writes::admit(ctx, asked).await.map_err(|fault| name.locate(fault))?;
            parts.add_write(name, admitted.entry_key());
            match admitted {
                writes::AdmittedWrite::Operation(operation) => commit.writes.push(*operation),
                writes::AdmittedWrite::Update(update) => unchecked_updates.push((name, update)),
                writes::AdmittedWrite::Edit(edit) => edits.push((name, *edit)),
            }
        }
        let turns = edits::prepare(ctx, &self.request_id, edits, &mut unchecked_updates).await?;
        let updates = updates::admit(ctx, &self.request_id, &mut commit, unchecked_updates).await?;
        write(commit, move |ctx, outcome| match outcome {
            Outcome::Committed(committed) => {
                updates.into_iter().for_each(InFlightUpdate::record_as_applied);
                turns.settle();
                Ok(response(ctx, committed))
            }
            Outcome::CommitRefused { part, refusal } => Err(parts.error_for_refusal(ctx, part, refusal)),
            other => Err(Self::fault(other)),
        })
    }
}

/// Hashes the request. The hash only detects a participant's accidental reuse of its own request id, so it need not be
/// cryptographic.
fn digest(request: &v1::CommitRequest) -> Bytes {
    Bytes::copy_from_slice(&xxh3_128(&request.encode_to_vec()).to_be_bytes())
}

/// Parses a resource name in a commit, which may omit `rooms/{room}/`. `field` is the field that holds the name.
fn resolve<T: Target>(ctx: &Context, name: &str, field: &str) -> Result<T, Fault> {
    let parsed = match name {
        "" => T::parse(&format!("rooms/{}", ctx.room_name)),
        _ if name.starts_with("rooms/") => T::parse(name),
        _ => T::parse(&format!("rooms/{}/{name}", ctx.room_name)),
    };
    let (room, target) = parsed.map_err(|fault| fault.with("field", field))?;
    if room != ctx.room_name {
        let message =
            format!("{field} names the room {room}, but a commit can use only its own room {}", ctx.room_name);
        return Err(Fault { message, ..Fault::other_room() }.with("field", field));
    }
    Ok(target)
}

fn response(ctx: &Context, Committed { first_revision, revision, results }: Committed) -> v1::CommitResponse {
    let results = results.into_iter().map(|outcome| write_result(ctx, outcome)).collect();
    v1::CommitResponse { first_revision: first_revision.0, revision: revision.0, results }
}

fn write_result(ctx: &Context, outcome: Outcome) -> v1::WriteResult {
    let at = |revision: conclave_types::Revision| v1::WriteResult { revision: revision.0, ..Default::default() };
    match outcome {
        Outcome::EntryAdded { revision, sum, .. } => v1::WriteResult { sum: Some(sum), ..at(revision) },
        Outcome::FileDeleted { revision, deleted: true } => {
            let trash_id = super::trash::id_of_deletion(&ctx.shard, ctx.room, revision);
            v1::WriteResult { deleted: Some(true), trash_id, ..at(revision) }
        }
        Outcome::EntryDeleted { revision, deleted, .. } | Outcome::FileDeleted { revision, deleted } => {
            v1::WriteResult { deleted: Some(deleted), ..at(revision) }
        }
        Outcome::Sent { first_item, revision, duplicates } => {
            v1::WriteResult { first_item: Some(first_item), duplicates, ..at(revision) }
        }
        Outcome::Appended { revision, end, .. } => v1::WriteResult { end_offset: Some(end), ..at(revision) },
        Outcome::RoomUpdated { revision }
        | Outcome::EntryPut { revision, .. }
        | Outcome::FileWritten { revision, .. }
        | Outcome::Settled { revision, .. }
        | Outcome::Posted { revision }
        | Outcome::Pushed { revision } => at(revision),
        // Not reached in practice: the arms above cover every kind of write that a commit can contain.
        _ => v1::WriteResult::default(),
    }
}
