//! Handlers of `HistoryService`.

use conclave_proto::v1;
use conclave_types::DocumentPath;

use crate::api::context::Context;
use crate::api::handler::{Admission, Handler, read};
use crate::api::target::Room;
use crate::faults::Fault;
use crate::history::{Past, requested_revision};
use crate::state::requests;
use crate::{documents, scope};

impl Handler for v1::ListEventsRequest {
    type Target = Room;

    async fn admit(self, ctx: &Context, _: Room) -> Admission<Self> {
        read(ctx, |ctx| read_past(ctx, move |past| past.list_events(&self)))
    }
}

impl Handler for v1::CountEventsRequest {
    type Target = Room;

    async fn admit(self, ctx: &Context, _: Room) -> Admission<Self> {
        read(ctx, |ctx| read_past(ctx, move |past| past.count_events(&self)))
    }
}

impl Handler for v1::ListPastEntriesRequest {
    type Target = Room;

    async fn admit(self, ctx: &Context, _: Room) -> Admission<Self> {
        let selector = requests::selector(&self.prefix, &self.key)?;
        scope::check_may_read_key_or_prefix(&ctx.claims, &selector)?;
        read(ctx, |ctx| read_past(ctx, move |past| past.list_entries(&selector, &self)))
    }
}

impl Handler for v1::DescribePastDocumentRequest {
    type Target = DocumentPath;

    async fn admit(self, ctx: &Context, path: DocumentPath) -> Admission<Self> {
        read(ctx, |ctx| async move {
            let (_, present) = ctx.linearizable_snapshot().await?;
            let revision = requested_revision(self.at_revision, present)?;
            documents::past::describe(&ctx.shard, ctx.room, &path, revision, &self).await
        })
    }
}

async fn read_past<T: Send + 'static>(
    ctx: Context,
    work: impl FnOnce(&Past) -> Result<T, Fault> + Send + 'static,
) -> Result<T, Fault> {
    let (tables, revision) = ctx.linearizable_snapshot().await?;
    let Context { shard, claims, room, leading, .. } = ctx;
    let time = &leading.time;
    let past = Past { shard: shard.clone(), claims, room, tables, revision, now: time.stamp(), offset: time.offset() };
    shard.workers().scan(move || work(&past)).await?
}
