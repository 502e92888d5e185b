//! Handlers of `QueueService`.

mod inspection;

use conclave_proto::methods::Call;
use conclave_proto::v1;
use conclave_room::operation::{ConfigureQueue, DeleteQueue};
use conclave_room::{Configure, Outcome, Receiver};
use conclave_room_wire::results;
use conclave_types::{FeatureLevel, QueueName};

use super::context::{Context, Frame};
use super::handler::{Admission, Admitted, Handler, Opening, StreamHandler, check_level, if_etag, read, write};
use super::target::{Room, Target};
use crate::events::feed::Subject;
use crate::faults::Fault;
use crate::queues::consume::{ClientStreamIdentity, default_consumer_name};
use crate::queues::{admission, reads, receive};
use crate::wall_times;
use crate::{fields, scope};

impl Handler for v1::CreateQueueRequest {
    type Target = QueueName;

    async fn admit(self, ctx: &Context, queue: QueueName) -> Admission<Self> {
        let operation = admission::configure(ctx.room, queue.clone(), Configure::Create, self.settings)?;
        check_dead_letter_queue_permission(ctx, &operation)?;
        write(operation, move |ctx, outcome| match outcome {
            Outcome::QueueConfigured { revision } => {
                let queue = reads::current_queue_state(&ctx.shard, ctx.room, &ctx.room_name, &queue)?;
                Ok(v1::CreateQueueResponse { queue, revision: revision.0 })
            }
            other => Err(Self::fault(other)),
        })
    }
}

impl Handler for v1::UpdateQueueRequest {
    type Target = QueueName;

    async fn admit(self, ctx: &Context, queue: QueueName) -> Admission<Self> {
        let operation = admission::configure(ctx.room, queue.clone(), Configure::Update, self.settings)?;
        check_dead_letter_queue_permission(ctx, &operation)?;
        write(if_etag::<Self>(ctx, &self.etag, operation)?, move |ctx, outcome| match outcome {
            Outcome::QueueConfigured { revision } => {
                let queue = reads::current_queue_state(&ctx.shard, ctx.room, &ctx.room_name, &queue)?;
                Ok(v1::UpdateQueueResponse { queue, revision: revision.0 })
            }
            other => Err(Self::fault(other)),
        })
    }
}

/// Checks that the caller has permission to send to the configured dead-letter queue.
fn check_dead_letter_queue_permission(ctx: &Context, operation: &ConfigureQueue) -> Result<(), Fault> {
    operation
        .settings
        .dead_letter_queue
        .iter()
        .flatten()
        .try_for_each(|queue| scope::check_may_send_to_queue(&ctx.claims, queue))
}

impl Handler for v1::DeleteQueueRequest {
    type Target = QueueName;

    async fn admit(self, ctx: &Context, queue: QueueName) -> Admission<Self> {
        let operation = DeleteQueue { room: ctx.room, queue };
        write(if_etag::<Self>(ctx, &self.etag, operation)?, |_, outcome| match outcome {
            Outcome::QueueDeleted { revision } => Ok(v1::DeleteQueueResponse { revision: revision.0 }),
            other => Err(Self::fault(other)),
        })
    }
}

const ITEM_FILES_LEVEL: FeatureLevel = FeatureLevel(5);

impl Handler for v1::SendItemsRequest {
    type Target = QueueName;

    async fn admit(mut self, ctx: &Context, queue: QueueName) -> Admission<Self> {
        // Mail and webhooks must still arrive during an upgrade. Their files then outlast the item.
        if ctx.shard.feature_level() < ITEM_FILES_LEVEL {
            self.items.iter_mut().for_each(|item| item.files.clear());
        }
        if self.items.iter().any(|item| item.keep_result.is_some()) {
            check_level(ctx, &v1::GetJobRequest::METHOD)?;
        }
        let offset = ctx.leading.time.offset();
        let (sender, now) = (ctx.claims.participant.clone(), || offset.to_wall(ctx.leading.time.stamp()));
        let mut operation = admission::send_items(ctx.room, queue, sender, self, now)?;
        wall_times::convert_delivery_times(offset, &mut operation);
        write(operation, |_, outcome| sent(outcome))
    }
}

/// Converts the outcome of a `SendItems` command into the response. A session also calls this function for `SendItems`
/// frames that it proposes without fully decoding them.
pub fn sent(outcome: Outcome) -> Result<v1::SendItemsResponse, Fault> {
    match outcome {
        Outcome::Sent { first_item, revision, duplicates } => {
            Ok(v1::SendItemsResponse { first_item, revision: revision.0, duplicates })
        }
        other => Err(v1::SendItemsRequest::fault(other)),
    }
}

impl Handler for v1::ReceiveItemsRequest {
    type Target = QueueName;

    async fn admit(self, ctx: &Context, queue: QueueName) -> Admission<Self> {
        let is_repeated = ctx.frame.is_some_and(|frame| frame.is_repeated);
        // Do not repeat a request with `take` set, which delivers items at most once. The first attempt may have
        // removed items that never reached the client, and a retry would lose more items.
        if is_repeated && self.take {
            return Ok(Admitted::OutcomeUnknown);
        }
        let (participant, receiver) = (ctx.claims.participant.clone(), receiver(ctx, &self)?);
        let receive = admission::receive_items(ctx.room, queue, participant, receiver, is_repeated, self)?;
        let (shard, leading) = (ctx.shard.clone(), ctx.leading.clone());
        Ok(Admitted::Receive(Box::pin(async move { receive::receive(&shard, &leading, receive).await })))
    }
}

/// Returns the key under which the deliveries of a `ReceiveItems` request are recorded. A retry uses the key to find
/// the deliveries of the first attempt.
fn receiver(ctx: &Context, request: &v1::ReceiveItemsRequest) -> Result<Receiver, Fault> {
    if let Some(Frame { session, sequence, .. }) = ctx.frame {
        return Ok(Receiver::Session { session, sequence });
    }
    let participant = ctx.claims.participant.clone();
    Ok(match fields::request_id(&request.request_id)? {
        Some(request_id) => Receiver::Request { participant, request_id },
        None if request.consumer.is_empty() => Receiver::Unnamed,
        // The request has a consumer name but no request id, so its deliveries belong to the named consumer. A
        // `ConsumeItems` stream with the same consumer name also receives these deliveries.
        None => Receiver::Consumer { participant },
    })
}

impl StreamHandler for v1::ConsumeItemsRequest {
    type Target = QueueName;

    fn admit(self, ctx: &Context, queue: QueueName, stream: String) -> Result<Opening, Fault> {
        let unnamed = || default_consumer_name(&ctx.claims.participant, &stream);
        let client_stream = ClientStreamIdentity { name: stream.clone(), is_resumed: false };
        let consume = admission::consume(queue, true, &self.consumer, self.window, self.lease, unnamed, client_stream)?;
        Ok(Opening::of(Subject::Deliveries(consume), 0))
    }
}

impl Handler for v1::AckDeliveriesRequest {
    type Target = QueueName;

    async fn admit(self, ctx: &Context, queue: QueueName) -> Admission<Self> {
        write(admission::ack_deliveries(ctx.room, queue, self)?, |_, outcome| match outcome {
            Outcome::Settled { results, revision } => Ok(v1::AckDeliveriesResponse {
                results: results::delivery_results_to_api(results),
                revision: revision.0,
            }),
            other => Err(Self::fault(other)),
        })
    }
}

impl Handler for v1::NackDeliveriesRequest {
    type Target = QueueName;

    async fn admit(mut self, ctx: &Context, queue: QueueName) -> Admission<Self> {
        if self.spare {
            check_level(ctx, &v1::ParkJobRequest::METHOD)?;
        }
        if let Some(wanted_ms) = admission::default_delay_ms(&self)? {
            self.delay = reads::delay_in_place_of_backoff(&ctx.shard, ctx.room, &queue, wanted_ms)?;
        }
        write(admission::nack_deliveries(ctx.room, queue, self)?, |_, outcome| match outcome {
            Outcome::Settled { results, revision } => Ok(v1::NackDeliveriesResponse {
                results: results::delivery_results_to_api(results),
                revision: revision.0,
            }),
            other => Err(Self::fault(other)),
        })
    }
}

impl Handler for v1::ExtendLeasesRequest {
    type Target = QueueName;

    async fn admit(self, ctx: &Context, queue: QueueName) -> Admission<Self> {
        write(admission::extend_leases(ctx.room, queue, self)?, |_, outcome| match outcome {
            Outcome::Settled { results, revision } => Ok(v1::ExtendLeasesResponse {
                results: results::delivery_results_to_api(results),
                revision: revision.0,
            }),
            other => Err(Self::fault(other)),
        })
    }
}

impl Handler for v1::CancelItemsRequest {
    type Target = QueueName;

    async fn admit(self, ctx: &Context, queue: QueueName) -> Admission<Self> {
        write(admission::cancel_items(ctx.room, queue, self)?, |_, outcome| match outcome {
            Outcome::ItemsCancelled { results, revision } => {
                Ok(v1::CancelItemsResponse { results: results::cancel_results_to_api(results), revision: revision.0 })
            }
            other => Err(Self::fault(other)),
        })
    }
}

impl Handler for v1::MoveItemsRequest {
    type Target = QueueName;

    async fn admit(self, ctx: &Context, queue: QueueName) -> Admission<Self> {
        let to = (!self.destination.is_empty()).then(|| destination(ctx, &self.destination)).transpose()?;
        write(admission::move_items(ctx.room, queue, to, &self)?, |_, outcome| match outcome {
            Outcome::ItemsMoved { moved, left, revision } => Ok(results::moved(moved, left, revision)),
            other => Err(Self::fault(other)),
        })
    }
}

/// Parses the name of the queue to which a call moves items. Fails unless the caller may send to that queue.
fn destination(ctx: &Context, name: &str) -> Result<QueueName, Fault> {
    let (room, queue) = QueueName::parse(name)?;
    if room != ctx.room_name && ctx.frame.is_none() {
        return Err(Fault::field_invalid("destination", "must be a queue of the same room"));
    }
    ctx.check_is_same_room(&room)?;
    scope::check_may_send_to_queue(&ctx.claims, &queue)?;
    Ok(queue)
}

impl Handler for v1::PurgeItemsRequest {
    type Target = QueueName;

    async fn admit(self, ctx: &Context, queue: QueueName) -> Admission<Self> {
        let operation = admission::purge_items(ctx.room, queue, &self)?;
        write(if_etag::<Self>(ctx, &self.etag, operation)?, |_, outcome| match outcome {
            Outcome::ItemsPurged { purged, left, revision } => Ok(results::purged(purged, left, revision)),
            other => Err(Self::fault(other)),
        })
    }
}

impl Handler for v1::ListItemsRequest {
    type Target = QueueName;

    async fn admit(self, ctx: &Context, queue: QueueName) -> Admission<Self> {
        read(ctx, |ctx| async move { reads::list_items(&ctx.shard, ctx.room, &queue, self).await })
    }
}

impl Handler for v1::GetItemRequest {
    type Target = QueueName;

    async fn admit(self, ctx: &Context, queue: QueueName) -> Admission<Self> {
        if self.item == 0 {
            return Err(Fault::field_invalid("item", "must be at least 1"));
        }
        read(ctx, |ctx| async move { reads::get_item(&ctx.shard, ctx.room, &queue, self).await })
    }
}

impl Handler for v1::GetQueueStatsRequest {
    type Target = QueueName;

    async fn admit(self, ctx: &Context, queue: QueueName) -> Admission<Self> {
        read(ctx, |ctx| async move {
            reads::get_queue_stats(&ctx.shard, &ctx.leading, ctx.room, &ctx.room_name, &queue, self).await
        })
    }
}

impl Handler for v1::GetQueueRequest {
    type Target = QueueName;

    async fn admit(self, ctx: &Context, queue: QueueName) -> Admission<Self> {
        read(ctx, |ctx| async move { reads::get_queue(&ctx.shard, ctx.room, &ctx.room_name, &queue, self).await })
    }
}

impl Handler for v1::ListQueuesRequest {
    type Target = Room;

    async fn admit(self, ctx: &Context, _: Room) -> Admission<Self> {
        read(ctx, |ctx| async move {
            reads::list_queues(&ctx.shard, &ctx.claims.rights, ctx.room, &ctx.room_name, self).await
        })
    }
}
