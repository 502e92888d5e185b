//! Handlers that search a queue, chart it, and redrive its dead letters.

use conclave_proto::v1;
use conclave_room::operation::RedriveItems;
use conclave_room::{Outcome, Refusal};
use conclave_room_wire::refusal::refused;
use conclave_types::QueueName;

use crate::api::context::Context;
use crate::api::handler::{Admission, Handler, read, write};
use crate::faults::Fault;
use crate::fields;
use crate::queues::ring::MAX_PERIOD_MS;
use crate::queues::search::QueueSnapshot;
use crate::shard::broken;

const DEFAULT_PERIOD_MS: u64 = 3_600_000;

impl Handler for v1::SearchItemsRequest {
    type Target = QueueName;

    async fn admit(self, ctx: &Context, queue: QueueName) -> Admission<Self> {
        read(ctx, |ctx| async move {
            ctx.shard.wait_for_read_consistency(self.consistency).await?;
            let snapshot = QueueSnapshot::take(&ctx.shard, ctx.room, queue)?;
            ctx.shard.workers().request(move || snapshot.search(&self)).await?
        })
    }
}

impl Handler for v1::CountDeadLettersRequest {
    type Target = QueueName;

    async fn admit(self, ctx: &Context, queue: QueueName) -> Admission<Self> {
        read(ctx, |ctx| async move {
            ctx.shard.wait_for_read_consistency(self.consistency).await?;
            let snapshot = QueueSnapshot::take(&ctx.shard, ctx.room, queue)?;
            ctx.shard.workers().request(move || snapshot.count(&self)).await?
        })
    }
}

impl Handler for v1::RedriveItemsRequest {
    type Target = QueueName;

    /// The search may take its time here, because sessions do not have this method.
    async fn admit(self, ctx: &Context, queue: QueueName) -> Admission<Self> {
        ctx.shard.read_barrier().await?;
        let snapshot = QueueSnapshot::take(&ctx.shard, ctx.room, queue.clone())?;
        let page = ctx.shard.workers().request(move || snapshot.plan_redrive(&self)).await??;
        let operation = RedriveItems { room: ctx.room, queue: queue.clone(), items: page.items.clone() };
        write(operation, move |ctx, outcome| match outcome {
            Outcome::ItemsMoved { moved, revision, .. } => {
                let next_page_token =
                    QueueSnapshot::take(&ctx.shard, ctx.room, queue)?.token_after_redrive(page, moved)?;
                Ok(v1::RedriveItemsResponse { moved_count: moved, next_page_token, revision: revision.0 })
            }
            other => Err(Self::fault(other)),
        })
    }
}

impl Handler for v1::GetQueueSeriesRequest {
    type Target = QueueName;

    async fn admit(self, ctx: &Context, queue: QueueName) -> Admission<Self> {
        let period_ms = self.period.map_or(Ok(DEFAULT_PERIOD_MS), |period| fields::milliseconds("period", period))?;
        if period_ms > MAX_PERIOD_MS {
            return Err(Fault::field_invalid("period", "must be at most 24 hours"));
        }
        read(ctx, |ctx| async move {
            let view = conclave_room::read::queue(&ctx.shard.snapshot_tables(), ctx.shard.id(), ctx.room, &queue);
            let view = view.map_err(broken)?.ok_or_else(|| refused(Refusal::QueueNotFound))?;
            let samples = ctx.leading.queue_series.read(ctx.room, &view, ctx.leading.time.stamp(), period_ms);
            Ok(v1::GetQueueSeriesResponse { samples, revision: ctx.shard.room_revision(ctx.room)?.0 })
        })
    }
}
