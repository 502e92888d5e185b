//! Tracks a session's subscriptions. All subscriptions share the session's stream, and the client chooses a number for
//! each.
//!
//! The subscriptions take turns sending one batch each, so that a busy subscription does not starve the others. The
//! Subscribe frame reserves the subscription's number. The number is free again when the subscription ends, fails to
//! open, or is unsubscribed.
//!
//! The host delays a reply until the subscriptions have sent their events up to the reply's revision. A new
//! subscription delays replies only once it has sent its past events. A subscription that resumes after a failover
//! delays replies from the start, even while it is still opening. Events and replies therefore keep their order when
//! the session moves to another host. The client notices only a pause.

use std::collections::BTreeMap;
use std::ops::Bound::{Excluded, Included, Unbounded};
use std::sync::Arc;

use conclave_proto::v1::server_frame::Body;
use conclave_types::limits::MAX_SUBSCRIPTIONS;
use tokio::sync::Notify;

use crate::events::feed::{Element, ElementBody, Feed, InMemoryDocumentPermits};
use crate::faults::Fault;
use crate::queues::consume::Deliveries;

/// A subscription's number and its next output. The output is a batch of events, a `Gap` or `Live` marker, or the error
/// that ended the subscription.
pub type Next = (u64, Result<Element, Fault>);

#[derive(Default)]
pub struct Subscriptions {
    by_number: BTreeMap<u64, Subscription>,
    /// Notified when a subscription may have something to send, such as a batch of events.
    pub wake: Arc<Notify>,
    pub turns: InMemoryDocumentPermits,
    /// True if any subscription may have something to send: events, or a `Gap` or `Live` notice.
    pending: bool,
    /// Number of the subscription served last, for round-robin order.
    last: u64,
    /// Internal id for the next subscription. Unlike the subscription numbers that the client chooses, these ids are
    /// never reused.
    next_id: u64,
}

struct Subscription {
    id: u64,
    /// The source of the subscription's events. `None` while it is being opened.
    feed: Option<Feed>,
    /// Flow-control credit that the client granted while `feed` was still being opened.
    credit: u32,
    /// True if the subscription was carried over from an earlier stream of the session, and so counts as already caught
    /// up.
    is_resumed: bool,
    /// Revision up to which the session has taken this subscription's events from `feed`, in order to send them to the
    /// client.
    cursor: u64,
}

/// A client-chosen subscription number that is reserved while the subscription is being opened.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Reserved {
    pub number: u64,
    id: u64,
}

/// Result of opening the event source (`Feed`) of a subscription.
pub struct Opened {
    pub reserved: Reserved,
    pub feed: Result<Feed, Fault>,
}

impl Subscriptions {
    pub fn is_empty(&self) -> bool {
        self.by_number.is_empty()
    }

    /// Reserves a number for a new subscription.
    pub fn reserve(&mut self, number: u64) -> Result<Reserved, Fault> {
        self.add(number, false, 0)
    }

    /// Reserves the subscription number `number` for a resumed subscription. The client already has all events up to
    /// revision `after`.
    pub fn resume(&mut self, number: u64, after: u64) -> Result<Reserved, Fault> {
        self.add(number, true, after)
    }

    fn add(&mut self, number: u64, is_resumed: bool, cursor: u64) -> Result<Reserved, Fault> {
        if number == 0 {
            return Err(Fault::field_invalid("subscription", "must be set on a frame that subscribes"));
        }
        if self.by_number.contains_key(&number) {
            return Err(Fault::field_invalid("subscription", "is in use; numbers are free once they are unsubscribed"));
        }
        if self.by_number.len() >= MAX_SUBSCRIPTIONS {
            return Err(Fault::subscription_limit_reached());
        }
        let id = self.next_id;
        self.next_id += 1;
        self.by_number.insert(number, Subscription { id, feed: None, credit: 0, is_resumed, cursor });
        Ok(Reserved { number, id })
    }

    /// Starts a subscription whose event reader (`feed`) has finished opening. Does nothing if the client unsubscribed
    /// while the feed was opening.
    pub fn begin(&mut self, reserved: Reserved, feed: Feed) {
        let subscription = self.by_number.get_mut(&reserved.number);
        if let Some(subscription) = subscription.filter(|subscription| subscription.id == reserved.id) {
            feed.credit(subscription.credit);
            subscription.feed = Some(feed);
            self.pending = true;
        }
    }

    /// Releases the number of a subscription that failed to open. Returns false if the client had already unsubscribed.
    pub fn release_failed_subscription(&mut self, reserved: Reserved) -> bool {
        let wanted = self.by_number.get(&reserved.number).is_some_and(|subscription| subscription.id == reserved.id);
        if wanted {
            self.by_number.remove(&reserved.number);
        }
        wanted
    }

    /// Returns the delivery stream of each subscription to a queue, and drops all other subscriptions.
    pub fn into_deliveries(self) -> Vec<Deliveries> {
        self.by_number.into_values().filter_map(|subscription| subscription.feed?.into_deliveries()).collect()
    }

    pub fn end(&mut self, number: u64) {
        self.by_number.remove(&number);
        // Poll the remaining subscriptions again. The removed subscription may have held a permit to load a document,
        // and another subscription may be waiting for that permit.
        self.pending = true;
    }

    /// Adds flow-control credit to a subscription.
    pub fn credit(&mut self, number: u64, events: u32) {
        let Some(subscription) = self.by_number.get_mut(&number) else { return };
        match &subscription.feed {
            Some(feed) => feed.credit(events),
            None => subscription.credit = subscription.credit.saturating_add(events),
        }
    }

    /// True if a subscription may have something to send: events, or a notice such as `Live` (caught up) or `Gap`.
    pub fn is_pending(&self) -> bool {
        self.pending
    }

    /// Records that a subscription has signalled new events.
    pub fn woken(&mut self) {
        self.pending = true;
    }

    /// Returns the next output that any subscription has ready: a batch of events, or a `Gap` or `Live` marker. The
    /// subscriptions are served in round-robin order.
    pub fn next(&mut self) -> Option<Next> {
        let next = self.poll_matching_subscriptions(|_| true);
        self.pending = next.is_some();
        next
    }

    /// Returns the next thing that a subscription must send before the client gets a reply with revision `upto`: a
    /// batch of events, or a notice such as `Gap`. Only a subscription that has caught up or was resumed can delay a
    /// reply in this way.
    pub fn next_event_due_before_reply(&mut self, upto: u64) -> Option<Next> {
        self.poll_matching_subscriptions(|subscription| subscription.must_send_events_before_reply(upto))
    }

    /// True if a reply with revision `upto` must keep waiting, because a subscription is still loading events that may
    /// have to be sent before it. Only a subscription that has caught up or was resumed can delay a reply.
    pub fn is_behind(&self, upto: u64) -> bool {
        let behind = |subscription: &Subscription| {
            subscription.must_send_events_before_reply(upto) && subscription.feed.as_ref().is_none_or(Feed::is_behind)
        };
        self.by_number.values().any(behind)
    }

    fn poll_matching_subscriptions(&mut self, which: impl Fn(&Subscription) -> bool) -> Option<Next> {
        let ready = |(_, subscription): &(&u64, &mut Subscription)| {
            which(subscription) && subscription.feed.as_ref().is_some_and(Feed::is_pending)
        };
        let last = self.last;
        let (after, before) = ((Excluded(last), Unbounded), (Unbounded, Included(last)));
        for range in [after, before] {
            for (&number, subscription) in self.by_number.range_mut(range).filter(ready) {
                if let Some(next) = subscription.next() {
                    self.last = number;
                    if next.is_err() {
                        self.end(number);
                    }
                    return Some((number, next));
                }
            }
        }
        None
    }
}

impl Subscription {
    fn must_send_events_before_reply(&self, revision: u64) -> bool {
        self.cursor < revision && (self.is_resumed || self.feed.as_ref().is_some_and(Feed::has_caught_up))
    }

    fn next(&mut self) -> Option<Result<Element, Fault>> {
        let next = self.feed.as_mut()?.next().transpose()?;
        if let Ok(element) = &next {
            self.cursor = self.cursor.max(element.revision);
        }
        Some(next)
    }
}

/// Converts one output of a subscription into a frame body. The output is a batch of events, or a `Gap` or `Live`
/// marker.
pub fn body(element: ElementBody) -> Body {
    match element {
        ElementBody::Events(batch) => Body::EventBatch(batch),
        ElementBody::Gap(gap) => Body::Gap(gap),
        ElementBody::Live(live) => Body::Live(live),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn subscription_number_cannot_be_reused_until_released() {
        let mut subscriptions = Subscriptions::default();
        assert!(subscriptions.reserve(0).is_err());
        let first = subscriptions.reserve(7).expect("a free number");
        assert!(subscriptions.reserve(7).is_err());
        subscriptions.end(7);
        let second = subscriptions.reserve(7).expect("free again");
        assert!(!subscriptions.release_failed_subscription(first), "it was another subscription");
        assert!(subscriptions.release_failed_subscription(second));
        assert!(subscriptions.is_empty());
    }

    #[test]
    fn replies_wait_for_a_resumed_subscription_unless_it_fails_to_open() {
        let mut subscriptions = Subscriptions::default();
        subscriptions.reserve(1).expect("a free number");
        assert!(!subscriptions.is_behind(5), "a new one is not live yet");
        let resumed = subscriptions.resume(2, 4).expect("a free number");
        assert!(subscriptions.is_behind(5));
        assert!(!subscriptions.is_behind(4), "the client has that");
        assert!(subscriptions.release_failed_subscription(resumed));
        assert!(!subscriptions.is_behind(5));
    }

    #[test]
    fn number_of_subscriptions_per_session_is_limited() {
        let mut subscriptions = Subscriptions::default();
        let all = MAX_SUBSCRIPTIONS as u64;
        (1..=all).for_each(|number| assert!(subscriptions.reserve(number).is_ok()));
        assert!(subscriptions.reserve(all + 1).is_err());
    }
}
