//! Handlers of `StateService`.

use conclave_proto::methods::Call;
use conclave_proto::v1;
use conclave_room::operation::{AddToEntry, DeleteEntries, DeleteEntry, PutEntry};
use conclave_room::{Entry, EntryWrite, Outcome};
use conclave_room_wire::entries;
use conclave_types::{EntryKey, FeatureLevel};

use super::context::Context;
use super::handler::{Admission, Handler, Opening, StreamHandler, if_etag, read, write};
use super::target::Room;
use crate::events::feed::{self, Subject};
use crate::events::hub::Listener;
use crate::faults::Fault;
use crate::scope;
use crate::state::{reads, requests};

async fn build_entry_write(
    ctx: &Context,
    key: &EntryKey,
    condition: Option<v1::EntryCondition>,
    return_previous: bool,
) -> Result<EntryWrite, Fault> {
    let condition = requests::condition(ctx.room_on_leader(), &ctx.claims, condition).await?;
    Ok(EntryWrite {
        room: ctx.room,
        key: key.clone(),
        writer: ctx.claims.participant.clone(),
        condition,
        return_previous,
    })
}

fn previous_entry_to_proto(key: &EntryKey, previous: Option<Box<Entry>>) -> Option<v1::Entry> {
    previous.map(|previous| entries::entry(key, *previous))
}

const KEEP_EXPIRY_LEVEL: FeatureLevel = FeatureLevel(5);

impl Handler for v1::PutEntryRequest {
    type Target = EntryKey;

    async fn admit(self, ctx: &Context, key: EntryKey) -> Admission<Self> {
        let v1::PutEntryRequest { value, headers, ttl, condition, return_previous, keep_expiry, .. } = self;
        if keep_expiry && ctx.shard.feature_level() < KEEP_EXPIRY_LEVEL {
            return Err(Fault::not_yet_available(&Self::METHOD, &[]));
        }
        requests::check_entry_value_and_headers(&value, &headers)?;
        let ttl_ms = requests::ttl_ms(ttl)?;
        let operation = PutEntry {
            write: build_entry_write(ctx, &key, condition, return_previous).await?,
            value,
            headers,
            ttl_ms,
            keeps_expiry: keep_expiry,
        };
        write(operation, move |_, outcome| match outcome {
            Outcome::EntryPut { revision, previous } => {
                Ok(v1::PutEntryResponse { revision: revision.0, previous: previous_entry_to_proto(&key, previous) })
            }
            other => Err(Self::fault(other)),
        })
    }
}

impl Handler for v1::AddToEntryRequest {
    type Target = EntryKey;

    async fn admit(self, ctx: &Context, key: EntryKey) -> Admission<Self> {
        let v1::AddToEntryRequest { delta, ttl, condition, return_previous, .. } = self;
        let ttl_ms = requests::ttl_ms(ttl)?;
        let operation =
            AddToEntry { write: build_entry_write(ctx, &key, condition, return_previous).await?, delta, ttl_ms };
        write(operation, move |_, outcome| match outcome {
            Outcome::EntryAdded { revision, sum, previous } => Ok(v1::AddToEntryResponse {
                revision: revision.0,
                previous: previous_entry_to_proto(&key, previous),
                sum,
            }),
            other => Err(Self::fault(other)),
        })
    }
}

impl Handler for v1::DeleteEntryRequest {
    type Target = EntryKey;

    async fn admit(self, ctx: &Context, key: EntryKey) -> Admission<Self> {
        let operation =
            DeleteEntry { write: build_entry_write(ctx, &key, self.condition, self.return_previous).await? };
        write(operation, move |_, outcome| match outcome {
            Outcome::EntryDeleted { revision, deleted, previous } => Ok(v1::DeleteEntryResponse {
                revision: revision.0,
                previous: previous_entry_to_proto(&key, previous),
                deleted,
            }),
            other => Err(Self::fault(other)),
        })
    }
}

impl Handler for v1::DeleteEntriesRequest {
    type Target = Room;

    async fn admit(self, ctx: &Context, _: Room) -> Admission<Self> {
        let prefix = self.prefix.parse()?;
        scope::check_may_write_prefix(&ctx.claims, &prefix)?;
        if self.prefix.is_empty() && !self.all {
            return Err(Fault::field_invalid("prefix", "must not be empty; set `all` to delete every entry"));
        }
        let after = requests::optional_key(&self.after_key, "after_key")?;
        let operation = DeleteEntries { room: ctx.room, prefix, after, writer: ctx.claims.participant.clone() };
        write(operation, |_, outcome| match outcome {
            Outcome::EntriesDeleted { revision, deleted, more, last } => {
                let last_key = last.map(|key| key.to_string()).unwrap_or_default();
                Ok(v1::DeleteEntriesResponse { revision: revision.0, deleted_count: deleted, more, last_key })
            }
            other => Err(Self::fault(other)),
        })
    }
}

impl Handler for v1::GetEntryRequest {
    type Target = EntryKey;

    async fn admit(self, ctx: &Context, key: EntryKey) -> Admission<Self> {
        if self.for_update {
            scope::check_may_write_entry(&ctx.claims, &key)?;
        }
        read(ctx, |ctx| async move { reads::get_entry(ctx.room_on_leader(), &key, self).await })
    }
}

impl Handler for v1::ListEntriesRequest {
    type Target = Room;

    async fn admit(self, ctx: &Context, _: Room) -> Admission<Self> {
        let prefix = self.prefix.parse()?;
        scope::check_may_read_prefix(&ctx.claims, &prefix, "prefix")?;
        read(ctx, |ctx| async move { reads::list_entries(ctx.room_on_leader(), prefix, self).await })
    }
}

impl Handler for v1::ListEntryChangesRequest {
    type Target = Room;

    async fn admit(self, ctx: &Context, _: Room) -> Admission<Self> {
        let selector = requests::selector(&self.prefix, &self.key)?;
        scope::check_may_read_key_or_prefix(&ctx.claims, &selector)?;
        read(ctx, |ctx| async move { reads::list_changes(ctx.room_on_leader(), selector, self).await })
    }
}

impl StreamHandler for v1::WatchEntriesRequest {
    type Target = Room;

    fn admit(self, _: &Context, _: Room, _: String) -> Result<Opening, Fault> {
        let selector = requests::selector(&self.prefix, &self.key)?;
        Ok(Opening::of(Subject::Entries { selector, wants_progress: self.progress }, self.after_revision))
    }
}

impl Handler for v1::RequestProgressRequest {
    type Target = Room;

    async fn admit(self, ctx: &Context, _: Room) -> Admission<Self> {
        read(ctx, |ctx| async move {
            Ok(v1::RequestProgressResponse {
                revision: feed::publish_progress_event(&ctx.feed_context(Listener::Anonymous)).await?.0,
            })
        })
    }
}

impl Handler for v1::DescribeStateRequest {
    type Target = Room;

    async fn admit(self, ctx: &Context, _: Room) -> Admission<Self> {
        read(ctx, |ctx| async move { reads::describe(ctx.room_on_leader(), self).await })
    }
}

impl Handler for v1::UpdateStateLimitsRequest {
    type Target = Room;

    async fn admit(self, ctx: &Context, _: Room) -> Admission<Self> {
        let operation = requests::update_limits(ctx.room, self.limits)?;
        write(if_etag::<Self>(ctx, &self.etag, operation)?, |_, outcome| match outcome {
            Outcome::RoomUpdated { revision } => Ok(v1::UpdateStateLimitsResponse { revision: revision.0 }),
            other => Err(Self::fault(other)),
        })
    }
}
