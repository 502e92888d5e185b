//! Validates and authorizes the conditions of a commit.

use conclave_proto::methods::{Call, Method, Scope};
use conclave_proto::v1;
use conclave_proto::v1::commit_condition::Kind;
use conclave_room::CommitCondition;
use conclave_types::{DeliveryId, EntryKey, FeatureLevel, FilePath, Revision};

use super::resolve;
use crate::api::context::Context;
use crate::api::handler::authorize;
use crate::api::target::Target;
use crate::faults::Fault;
use crate::rooms;
use crate::scope::{self, Resource};
use crate::state::requests::unchanged_prefix;

pub(super) async fn admit(ctx: &Context, asked: v1::CommitCondition) -> Result<CommitCondition, Fault> {
    let rule = "must set entry, created, unchanged, delivery, document, file or etag";
    Ok(match asked.kind.ok_or_else(|| Fault::field_invalid("kind", rule))? {
        Kind::Entry(v1::EntryRevision { name, revision }) => CommitCondition::Entry {
            key: readable(ctx, &name, "name", Scope::StateRead)?,
            revision: Revision(revision),
        },
        Kind::Created(v1::EntryRevision { name, revision }) => {
            let key: EntryKey = resolve(ctx, &name, "name")?;
            // Hosts below this level could not apply the condition.
            let needs = Method { feature_level: FeatureLevel(3), scope: Scope::StateRead, ..v1::CommitRequest::METHOD };
            authorize(ctx, &needs, &key)?;
            CommitCondition::Created { key, revision: Revision(revision) }
        }
        Kind::Unchanged(unchanged) => {
            let (prefix, since) = unchanged_prefix(ctx.room_on_leader(), &ctx.claims, unchanged, "prefix").await?;
            CommitCondition::Unchanged { prefix, since }
        }
        Kind::Delivery(v1::CurrentDelivery { parent, id }) => {
            let queue = readable(ctx, &parent, "parent", Scope::QueuesReceive)?;
            let id = id.ok_or_else(|| Fault::field_invalid("id", "must be the id of a received delivery"))?;
            CommitCondition::Delivery { queue, delivery: DeliveryId { item: id.item, attempt: id.attempt } }
        }
        Kind::Document(v1::DocumentRevision { name, revision }) => CommitCondition::Document {
            path: readable(ctx, &name, "name", Scope::SyncRead)?,
            revision: Revision(revision),
        },
        Kind::File(v1::FileRevision { name, revision }) => {
            let path: FilePath = resolve(ctx, &name, "name")?;
            // This also refuses the condition while some hosts could not apply it.
            authorize(ctx, &v1::GetFileRequest::METHOD, &path)?;
            CommitCondition::File { path, revision: Revision(revision) }
        }
        Kind::Etag(etag) => {
            scope::check(&ctx.claims, Scope::RoomsRead, Resource::Room)?;
            let etag = rooms::etag(ctx.room, &etag)?;
            CommitCondition::Etag(etag.ok_or_else(|| Fault::field_invalid("etag", "must not be empty"))?)
        }
    })
}

/// Parses the name of a resource, and checks that the caller has `scope` for it. The check is needed because the result
/// of a commit's condition reveals something about the resource.
fn readable<T: Target>(ctx: &Context, name: &str, field: &str, scope: Scope) -> Result<T, Fault> {
    let target: T = resolve(ctx, name, field)?;
    scope::check(&ctx.claims, scope, target.resource())?;
    Ok(target)
}
