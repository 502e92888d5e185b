//! Leases items for one worker, as its gateway grants them, and reports what the worker holds.

use std::sync::Arc;
use std::time::Duration;

use conclave_auth::Claims;
use conclave_proto::internal::v1::{DrawItemsRequest, DrawItemsResponse, DrawReport};
use conclave_proto::v1::{ConsumePoolRequest, ConsumePoolResponse, ErrorReason, PoolDelivery};
use conclave_room::operation::{InheritRetries, LeaseItems};
use conclave_room::{Command, DeliveredItem, Origin, Receiver, Retries, read};
use conclave_room_wire::items;
use conclave_telemetry::trace;
use conclave_types::limits::MAX_BATCH_ITEMS;
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use prost::Message;
use tokio::sync::mpsc;
use tonic::{Status, Streaming};

use super::feed::Room;
use super::seat::{Ending, OFFER_TIME, Offer, Reservation, Seat};
use super::suspects::Suspects;
use crate::faults::{self, Fault};
use crate::queues::consume::{Consume, HELD_PAGE, MAX_WINDOW};
use crate::queues::receive::propose_lease;
use crate::scope;
use crate::shard::broken;
use crate::wall_times::convert_response;

/// Size from which a response takes no further delivery.
const RESPONSE_BYTES: usize = 512 << 10;
/// Pause after a lease has failed, because the same room may be next again.
const FAILURE_PAUSE: Duration = Duration::from_millis(20);
/// Time for which a lease with an unknown outcome keeps its permit. The leadership ends long before.
const UNKNOWN_LEASE_TIME: Duration = Duration::from_secs(10);

pub struct Draw {
    pub seat: Seat,
    pub claims: Arc<Claims>,
    pub asked: Consume,
    pub responses: mpsc::Sender<Result<DrawItemsResponse, Status>>,
}

/// Deliveries that wait for the next response.
#[derive(Default)]
struct Unsent {
    deliveries: Vec<PoolDelivery>,
    bytes: usize,
}

impl Draw {
    /// Ends when the gateway has gone, this host leads no shard, or the worker has let a lease expire.
    pub async fn run(&self, mut grants: Streaming<DrawItemsRequest>) -> Result<(), Fault> {
        let (mut unsent, mut reported, mut ends_grant) = (Unsent::default(), None, false);
        let mut suspects = Suspects::new(self.asked.queue.clone());
        self.seat.wait_for_earlier_leases().await;
        loop {
            self.count_leases(&mut unsent, &mut suspects).await?;
            let (held, offer) = (self.seat.count_held().ok_or_else(Fault::no_leader)? as u32, self.seat.offer());
            let report = DrawReport {
                held,
                has_work: offer == Offer::Made,
                ends_grant: false,
                holds_suspect: suspects.is_any_held(),
            };
            if reported.replace(report) != Some(report) || ends_grant || unsent.bytes > 0 {
                self.send(&mut unsent, Some(DrawReport { ends_grant, ..report })).await?;
            }
            ends_grant = tokio::select! {
                biased;
                request = grants.message() => {
                    let Ok(Some(request)) = request else { return Ok(()) };
                    self.use_grant(&request, &mut unsent, &mut suspects).await?;
                    true
                }
                () = self.seat.wake.notified() => false,
                () = tokio::time::sleep(OFFER_TIME), if offer == Offer::Deferred => false,
            };
        }
    }

    /// Sends nothing while it has reservations, because a gateway that does not read would keep them from others.
    async fn use_grant(
        &self,
        request: &DrawItemsRequest,
        unsent: &mut Unsent,
        suspects: &mut Suspects,
    ) -> Result<(), Fault> {
        let reservations = self.seat.reserve(request.grant.min(MAX_BATCH_ITEMS as u32).into());
        reservations.iter().try_for_each(|reserved| self.check_life(&reserved.room))?;
        let leases: FuturesUnordered<_> = reservations.into_iter().map(|reserved| self.lease(reserved)).collect();
        let mut leases: Vec<_> = leases.collect().await;
        futures::future::join_all(
            leases.iter_mut().map(|(room, leased)| suspects.sift(room, leased, request.allows_suspect)),
        )
        .await;
        for (room, delivered) in leases {
            self.add(unsent, &room, delivered).await?;
        }
        Ok(())
    }

    /// Workers with tokens of different ages share a pool, and its room may be a later one than the worker's.
    fn check_life(&self, room: &Room) -> Result<(), Fault> {
        if self.claims.issued_for.is_none() {
            return Ok(());
        }
        let shard = &room.led.shard;
        let lives = read::room_lives(&shard.tables(), shard.id(), &room.project, &room.name).map_err(broken)?;
        scope::check_room_life(&self.claims, &room.name, lives.as_ref())
    }

    async fn lease(&self, mut reserved: Reservation<'_>) -> (Arc<Room>, Vec<DeliveredItem>) {
        let (room, participant) = (reserved.room.clone(), self.claims.participant.clone());
        let mut permit = None;
        if let Some(permits) = reserved.permits.take() {
            permit = permits.take(&room, reserved.count as u32).await;
            if permit.is_none() {
                reserved.ending = Ending::NoPermit;
                return (room, Vec::new());
            }
        }
        let operation = LeaseItems {
            room: room.uid,
            queue: self.asked.queue.clone(),
            create: false,
            max_items: permit.as_ref().map_or(reserved.count as u32, |permit| permit.count),
            lease_ms: self.asked.lease_ms,
            consumer: self.asked.consumer.clone(),
            receiver: Receiver::Consumer { participant: participant.clone() },
            again: false,
            take: false,
            window: MAX_WINDOW,
        };
        // The commands of a room keep their order, so the lease finds the settings.
        let lease = propose_lease(&room.led.leading, participant, operation.into());
        let delivered = match futures::future::join(self.pass_on_retries(&room, reserved.retries), lease).await {
            ((), Ok((delivered, _))) => delivered,
            // The room is deleted, or has another leader, which sends what was leased.
            ((), Err(fault)) => {
                if permit.is_some() && fault.reason == ErrorReason::OutcomeUnknown {
                    let _ = tokio::time::timeout(UNKNOWN_LEASE_TIME, room.led.leading.ended.cancelled()).await;
                }
                tokio::time::sleep(FAILURE_PAUSE).await;
                return (room, Vec::new());
            }
        };
        permit.iter_mut().for_each(|permit| permit.started = delivered.len() as u32);
        reserved.ending = if delivered.is_empty() { Ending::InVain } else { Ending::Proposed };
        (room, delivered)
    }

    async fn pass_on_retries(&self, room: &Room, retries: Option<Retries>) {
        let Some(retries) = retries else { return };
        let operation = InheritRetries { room: room.uid, queue: self.asked.queue.clone(), retries }.into();
        // If this fails, so does the lease.
        let _ =
            room.led.leading.proposer.propose_when_queue_has_space(Command { origin: Origin::Host, operation }).await;
    }

    async fn count_leases(&self, unsent: &mut Unsent, suspects: &mut Suspects) -> Result<(), Fault> {
        let Consume { queue, consumer, .. } = &self.asked;
        for (room, must_resend) in self.seat.take_uncounted() {
            self.check_life(&room)?;
            let (shard, participant) = (&room.led.shard, &self.claims.participant);
            let count = read::held_by(&shard.tables(), shard.id(), room.uid, queue, consumer).map_err(broken)?;
            if self.seat.set_count(room.uid, count) {
                // A frozen worker would use up the attempts of every item that it gets.
                return Err(Fault::new(ErrorReason::ConditionFailed, "the worker has let a lease expire"));
            }
            let mut next = (must_resend && count > 0).then_some(0);
            while let Some(after) = next {
                let held = read::held(
                    &shard.snapshot_tables(),
                    shard.id(),
                    room.uid,
                    queue,
                    participant,
                    consumer,
                    after,
                    HELD_PAGE,
                );
                let held = held.map_err(broken)?;
                next = held.last().map(|last| last.delivery.item);
                suspects.note(&room, &held);
                self.add(unsent, &room, held).await?;
            }
        }
        Ok(())
    }

    async fn add(&self, unsent: &mut Unsent, room: &Room, delivered: Vec<DeliveredItem>) -> Result<(), Fault> {
        let (time, mut response) = (&room.led.leading.time, ConsumePoolResponse::default());
        for item in delivered {
            let delivery = items::delivery(item, time.stamp()).map_err(|why| faults::unreadable(&why))?;
            let remaining = delivery.lease_remaining.and_then(|remaining| remaining.try_into().ok());
            self.seat.note_lease(room.uid, remaining.unwrap_or_default());
            trace::delivered(&delivery.headers);
            response.deliveries.push(PoolDelivery {
                room: room.name.to_string(),
                room_uid: room.uid.to_string(),
                room_id: room.id.clone(),
                delivery: Some(delivery),
            });
        }
        for delivery in convert_response::<ConsumePoolRequest>(time.offset(), response).deliveries {
            unsent.bytes += delivery.encoded_len();
            unsent.deliveries.push(delivery);
            if unsent.bytes >= RESPONSE_BYTES {
                self.send(unsent, None).await?;
            }
        }
        Ok(())
    }

    async fn send(&self, unsent: &mut Unsent, report: Option<DrawReport>) -> Result<(), Fault> {
        let response = DrawItemsResponse { deliveries: std::mem::take(unsent).deliveries, report };
        self.responses.send(Ok(response)).await.map_err(|_| Fault::draining())
    }
}
