//! Chooses what a consumer does with each delivery from `OPTIONS_QUEUE`, the queue whose items have options such as
//! priorities and delays. The consumer may ack the delivery in time or late, nack it, reject it, extend its lease, or
//! ignore it.

use std::collections::{BTreeSet, VecDeque};
use std::time::Duration;

use conclave_proto::v1::{ExtendLeasesRequest, ExtendLeasesResponse, NackDeliveriesRequest, NackDeliveriesResponse};
use tokio::time::Instant;

use super::actor::{Actor, Attached};
use super::consumer::{LATE_AFTER, ack, ids, request_id, settled};
use super::queue_name;
use super::queues::OPTIONS_QUEUE;
use super::reply::CallResult;
use crate::history::{Call, Delivery};

/// This constant and the next four are the percentages of deliveries that the consumer ignores, acks late, nacks,
/// rejects and extends. The consumer acks all other deliveries at once.
const FORGOTTEN: usize = 5;
const LATE: usize = 5;
const NACKED: usize = 10;
const REJECTED: usize = 4;
const EXTENDED: usize = 6;
/// Maximum redelivery delay of a nack.
const DELAY: Duration = Duration::from_secs(5);
/// Length of a lease extension. The consumer acks an extended delivery within `ACKED_WITHIN`.
const EXTENSION: Duration = Duration::from_secs(6);
const ACKED_WITHIN: Duration = Duration::from_secs(4);

/// The deliveries that a consumer holds, grouped by its next action on them.
#[derive(Default)]
pub struct DeliveryActions {
    acked: Vec<Delivery>,
    nacked: Vec<Delivery>,
    rejected: Vec<Delivery>,
    extended: Vec<Delivery>,
    /// Deliveries to ack later, sorted by due time.
    later: VecDeque<(Instant, Delivery)>,
    /// All deliveries for which the consumer has chosen an action, including the action of ignoring the delivery. The
    /// set prevents a second action when a new stream repeats a delivery.
    decided: BTreeSet<Delivery>,
}

impl DeliveryActions {
    /// Chooses the action for a delivery, unless one was already chosen.
    pub fn decide(&mut self, actor: &mut Actor, delivery: Delivery) {
        if !self.decided.insert(delivery) {
            return;
        }
        let roll = actor.dice.roll(100);
        let mut below = 0;
        let mut is = |share| {
            below += share;
            roll < below
        };
        if is(FORGOTTEN) {
        } else if is(LATE) {
            self.acknowledge_after(LATE_AFTER, delivery);
        } else if is(NACKED) {
            self.nacked.push(delivery);
        } else if is(REJECTED) {
            self.rejected.push(delivery);
        } else if is(EXTENDED) {
            self.extended.push(delivery);
        } else {
            self.acked.push(delivery);
        }
    }

    fn acknowledge_after(&mut self, wait: Duration, delivery: Delivery) {
        let due = Instant::now() + wait;
        let place = self.later.partition_point(|(other, _)| *other <= due);
        self.later.insert(place, (due, delivery));
    }

    /// Sends the acks, nacks, rejections and lease extensions that are due, through the session or by unary calls.
    /// Returns false if any of these calls has an unknown outcome.
    pub async fn settle(&mut self, actor: &mut Actor, attached: Option<&Attached>) -> bool {
        let mut acked = std::mem::take(&mut self.acked);
        while let Some((_, delivery)) = self.later.pop_front_if(|(due, _)| *due <= Instant::now()) {
            acked.push(delivery);
        }
        let mut is_known = true;
        if !acked.is_empty() {
            is_known &= ack(actor, attached, OPTIONS_QUEUE, acked).await.has_known_outcome();
        }
        let nacked = std::mem::take(&mut self.nacked);
        if !nacked.is_empty() {
            let delay = (actor.dice.roll(2) == 0).then(|| actor.dice.time(DELAY));
            is_known &= nack(actor, attached, nacked, delay, false).await.has_known_outcome();
        }
        let rejected = std::mem::take(&mut self.rejected);
        if !rejected.is_empty() {
            is_known &= nack(actor, attached, rejected, None, true).await.has_known_outcome();
        }
        let extended = std::mem::take(&mut self.extended);
        if !extended.is_empty() {
            extended.iter().for_each(|delivery| self.acknowledge_after(actor.dice.time(ACKED_WITHIN), *delivery));
            is_known &= extend(actor, attached, extended, EXTENSION).await.has_known_outcome();
        }
        is_known
    }
}

async fn nack(
    actor: &Actor,
    attached: Option<&Attached>,
    deliveries: Vec<Delivery>,
    delay: Option<Duration>,
    reject: bool,
) -> CallResult<NackDeliveriesResponse> {
    let request = NackDeliveriesRequest {
        parent: queue_name(&actor.name, OPTIONS_QUEUE),
        deliveries: ids(&deliveries),
        delay: delay.and_then(|delay| delay.try_into().ok()),
        reject,
        release: false,
        default_delay: None,
        reason: "as the dice fell".to_owned(),
        request_id: attached.map_or_else(|| request_id(actor, "nack", OPTIONS_QUEUE, &deliveries), |_| String::new()),
        spare: false,
    };
    let delay_ms = delay.map(|delay| delay.as_millis() as u64);
    let call = Call::Nack { queue: OPTIONS_QUEUE, deliveries, delay_ms, reject };
    let answer = |told: &NackDeliveriesResponse| settled(told.revision, told.results());
    match attached {
        Some(Attached { session, number }) => {
            actor.ask(Some(*number), call, || session.nack_deliveries(request), answer).await
        }
        None => actor.ask(None, call, || actor.client.nack_deliveries(request), answer).await,
    }
}

async fn extend(
    actor: &Actor,
    attached: Option<&Attached>,
    deliveries: Vec<Delivery>,
    lease: Duration,
) -> CallResult<ExtendLeasesResponse> {
    let request = ExtendLeasesRequest {
        parent: queue_name(&actor.name, OPTIONS_QUEUE),
        deliveries: ids(&deliveries),
        lease: lease.try_into().ok(),
        request_id: attached.map_or_else(|| request_id(actor, "extend", OPTIONS_QUEUE, &deliveries), |_| String::new()),
    };
    let call = Call::Extend { queue: OPTIONS_QUEUE, deliveries, lease_ms: lease.as_millis() as u64 };
    let answer = |told: &ExtendLeasesResponse| settled(told.revision, told.results());
    match attached {
        Some(Attached { session, number }) => {
            actor.ask(Some(*number), call, || session.extend_leases(request), answer).await
        }
        None => actor.ask(None, call, || actor.client.extend_leases(request), answer).await,
    }
}
