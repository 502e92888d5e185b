//! The subscriptions of a session.
//!
//! Each subscription has a bounded buffer. While any of these buffers is full, the session stops reading its stream,
//! and receives neither events nor replies. This can deadlock a task that both reads a subscription and awaits replies:
//! the task waits for a reply, and the reply waits for the task to empty the buffer. Read subscriptions in a separate
//! task or on a separate session.
//!
//! Invariant: a subscription's cursor (the revision to resume from) only covers updates that were put into its buffer.
//! After a reconnect, the application therefore sees no update twice and misses none.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use conclave_proto::v1::client_frame::Body as Request;
use conclave_proto::v1::{ClientFrame, Credit, ErrorReason, Subscribe, Unsubscribe};
use conclave_types::limits::MAX_SUBSCRIPTIONS;
use prost::Message;
use tokio::sync::mpsc;
use tokio::sync::mpsc::error::TrySendError;
use tonic::Code;

use super::shared::Shared;
use crate::{ClientError, Update};

/// Number of updates buffered per subscription. The buffer lets the session keep receiving events while the application
/// briefly stops reading. If every update has the maximum frame size, a full buffer takes 64 MiB.
const BUFFERED_UPDATES: usize = 64;

/// An update for a subscription, or the error that ends it.
pub type UpdateResult = Result<Update, ClientError>;

/// A subscription of a session. Dropping this value unsubscribes.
///
/// The subscription buffers at most 64 unread updates. While this buffer is full, the whole session stops receiving
/// events and replies.
#[derive(Debug)]
pub struct Subscription {
    shared: Arc<Shared>,
    number: u64,
    updates: mpsc::Receiver<UpdateResult>,
    cursor: u64,
    ended: bool,
}

impl Subscription {
    pub(super) fn new(shared: Arc<Shared>, number: u64, updates: mpsc::Receiver<UpdateResult>) -> Self {
        Subscription { shared, number, updates, cursor: 0, ended: false }
    }

    /// Returns the next update. Returns `None` once the session is closed, or once an earlier call has returned an
    /// error. Cancel-safe.
    pub async fn next(&mut self) -> Option<UpdateResult> {
        if self.ended {
            return None;
        }
        let told = self.updates.recv().await;
        match &told {
            Some(Ok(update)) => self.cursor = self.cursor.max(update.revision),
            Some(Err(_)) => self.ended = true,
            None => {
                self.ended = true;
                return self.shared.failure().map(Err);
            }
        }
        told
    }

    /// Allows this subscription to hold `events` more unacknowledged deliveries. Has no effect unless the subscription
    /// is to a queue.
    pub fn credit(&self, events: u32) {
        self.shared.credit(self.number, events);
    }

    /// Returns the highest revision received, or 0 before the first update. Pass this revision to a new subscription to
    /// continue where this one stopped.
    pub fn cursor(&self) -> u64 {
        self.cursor
    }
}

impl Drop for Subscription {
    fn drop(&mut self) {
        self.shared.unsubscribe(self.number);
    }
}

/// The subscriptions of one session, keyed by subscription number.
#[derive(Debug, Default)]
pub struct Subscriptions {
    last_number: u64,
    live: BTreeMap<u64, Record>,
}

#[derive(Debug)]
struct Record {
    request: Subscribe,
    /// The highest revision received by this subscription.
    cursor: u64,
    state: State,
    reader: mpsc::Sender<UpdateResult>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum State {
    /// The Subscribe frame has no reply yet.
    Asked,
    /// The application dropped the subscription before the Subscribe frame was answered. The session unsubscribes once
    /// the reply arrives.
    Abandoned,
    Begun,
}

/// An update that waits for space in its subscription's full buffer.
#[derive(Debug)]
pub struct Overflow {
    pub reader: mpsc::Sender<UpdateResult>,
    pub told: UpdateResult,
}

impl Subscriptions {
    /// Registers a subscription. Returns the number assigned to the subscription, and the channel on which its updates
    /// arrive.
    pub fn add(&mut self, request: Subscribe) -> Result<(u64, mpsc::Receiver<UpdateResult>), ClientError> {
        if self.live.len() >= MAX_SUBSCRIPTIONS {
            let message = format!("a session has at most {MAX_SUBSCRIPTIONS} subscriptions");
            return Err(ClientError::new(Code::ResourceExhausted, Some(ErrorReason::SubscriptionLimit), message));
        }
        self.last_number += 1;
        let (reader, updates) = mpsc::channel(BUFFERED_UPDATES);
        self.live.insert(self.last_number, Record { request, cursor: 0, state: State::Asked, reader });
        Ok((self.last_number, updates))
    }

    /// Records that the host confirmed the subscription. If the application has already dropped its [`Subscription`],
    /// returns the Unsubscribe frame to send.
    pub fn begin(&mut self, number: u64) -> Option<Bytes> {
        let record = self.live.get_mut(&number)?;
        if record.state == State::Abandoned {
            self.live.remove(&number);
            return Some(unsubscribe(number));
        }
        record.state = State::Begun;
        None
    }

    /// Records that the application dropped its [`Subscription`]. If the host has already confirmed the subscription,
    /// returns the Unsubscribe frame to send.
    pub fn abandon(&mut self, number: u64) -> Option<Bytes> {
        let record = self.live.get_mut(&number)?;
        if record.state == State::Begun {
            self.live.remove(&number);
            return Some(unsubscribe(number));
        }
        record.state = State::Abandoned;
        None
    }

    /// Raises a queue consumer's limit on unacknowledged deliveries by `events`, and returns the Credit frame that
    /// tells the server. Also adds `events` to the stored Subscribe request, which the session resends after a
    /// reconnect.
    pub fn credit(&mut self, number: u64, events: u32) -> Option<Bytes> {
        let record = self.live.get_mut(&number)?;
        record.request.credit = record.request.credit.saturating_add(events);
        Some(encoded(number, Request::Credit(Credit { events })))
    }

    pub fn remove(&mut self, number: u64) {
        self.live.remove(&number);
    }

    pub fn clear(&mut self) {
        self.live.clear();
    }

    /// Puts the update or error `told` into the buffer of subscription `number`. If the buffer is full, returns `told`
    /// to the caller instead. If `told` is an error, also removes the subscription.
    pub fn hand(&mut self, number: u64, told: UpdateResult) -> Option<Overflow> {
        let record = self.live.get_mut(&number)?;
        match &told {
            Ok(update) => record.cursor = record.cursor.max(update.revision),
            Err(_) => {
                let record = self.live.remove(&number)?;
                return overflow(&record.reader, told);
            }
        }
        overflow(&record.reader, told)
    }

    /// Returns the Subscribe frames that restore the subscriptions after a reconnect, ordered by subscription number.
    /// Includes only the subscriptions that the server has confirmed.
    pub fn renewals(&self) -> impl Iterator<Item = Bytes> {
        self.live.iter().filter(|(_, record)| record.state == State::Begun).map(|(number, record)| {
            let mut request = record.request.clone();
            request.after_revision = request.after_revision.max(record.cursor);
            if request.resource.contains("/documents/") {
                // Subscribing can create a missing document. Turn that off, because the document may have been deleted
                // since the first Subscribe frame.
                request.create = Some(false);
            }
            subscribe(*number, request)
        })
    }
}

fn overflow(reader: &mpsc::Sender<UpdateResult>, told: UpdateResult) -> Option<Overflow> {
    match reader.try_send(told) {
        Err(TrySendError::Full(told)) => Some(Overflow { reader: reader.clone(), told }),
        // A closed channel means that the application dropped its `Subscription`. The drop already unsubscribes, so
        // nothing is left to do here.
        Ok(()) | Err(TrySendError::Closed(_)) => None,
    }
}

fn subscribe(number: u64, request: Subscribe) -> Bytes {
    encoded(number, Request::Subscribe(request))
}

fn unsubscribe(number: u64) -> Bytes {
    encoded(number, Request::Unsubscribe(Unsubscribe {}))
}

fn encoded(subscription: u64, body: Request) -> Bytes {
    ClientFrame { subscription, body: Some(body), ..Default::default() }.encode_to_vec().into()
}

#[cfg(test)]
mod tests {
    use conclave_proto::v1::Live;

    use super::*;
    use crate::UpdateKind;

    fn update(revision: u64) -> UpdateResult {
        Ok(Update { revision, kind: UpdateKind::Live(Live::default()) })
    }

    fn request(resource: &str) -> Subscribe {
        Subscribe { resource: resource.to_owned(), after_revision: 3, ..Default::default() }
    }

    fn renewed(subscriptions: &Subscriptions) -> Vec<(u64, Subscribe)> {
        let frames = subscriptions.renewals().map(|frame| ClientFrame::decode(frame).expect("a frame"));
        let subscribe = |frame: ClientFrame| match frame.body {
            Some(Request::Subscribe(subscribe)) => (frame.subscription, subscribe),
            other => panic!("{other:?}"),
        };
        frames.map(subscribe).collect()
    }

    #[test]
    fn confirmed_subscriptions_resume_after_the_last_revision_received() {
        let mut subscriptions = Subscriptions::default();
        let (log, _updates) = subscriptions.add(request("rooms/lab/messages")).expect("room for it");
        let (document, _updates_too) = subscriptions.add(request("rooms/lab/documents/a")).expect("room for it");
        assert_eq!(renewed(&subscriptions), [], "what was not answered is sent again by the window");
        assert_eq!((subscriptions.begin(log), subscriptions.begin(document)), (None, None));
        assert!(subscriptions.hand(log, update(9)).is_none());
        assert!(subscriptions.hand(log, update(0)).is_none());
        let [(_, first), (_, second)] = &renewed(&subscriptions)[..] else { panic!("two") };
        assert_eq!((first.after_revision, first.create), (9, None));
        assert_eq!((second.after_revision, second.create), (3, Some(false)));
    }

    #[test]
    fn dropping_an_unconfirmed_subscription_sends_unsubscribe_once_the_host_confirms() {
        let mut subscriptions = Subscriptions::default();
        let (number, _updates) = subscriptions.add(request("rooms/lab")).expect("room for it");
        assert_eq!(subscriptions.abandon(number), None);
        assert_eq!(subscriptions.begin(number), Some(unsubscribe(number)));
        assert_eq!(subscriptions.abandon(number), None, "it is gone");
    }

    #[test]
    fn update_that_overflows_the_buffer_is_handed_back_and_an_error_still_ends_the_subscription() {
        let mut subscriptions = Subscriptions::default();
        let (number, mut updates) = subscriptions.add(request("rooms/lab")).expect("room for it");
        subscriptions.begin(number);
        for revision in 1..=BUFFERED_UPDATES as u64 {
            assert!(subscriptions.hand(number, update(revision)).is_none());
        }
        let overflow = subscriptions.hand(number, update(100)).expect("no room");
        assert_eq!(overflow.told, update(100));
        assert_eq!(updates.try_recv(), Ok(update(1)));
        assert!(subscriptions.hand(number, Err(ClientError::closed())).is_none());
        assert!(renewed(&subscriptions).is_empty());
        assert!(subscriptions.hand(number, update(101)).is_none(), "it has ended");
    }

    #[test]
    fn resubscribe_frame_includes_the_credit_granted_since_subscribing() {
        let mut subscriptions = Subscriptions::default();
        let (number, _updates) = subscriptions.add(request("rooms/lab/queues/jobs")).expect("room for it");
        subscriptions.begin(number);
        let frame = subscriptions.credit(number, 7).map(|frame| ClientFrame::decode(frame).expect("a frame"));
        assert_eq!(frame.and_then(|frame| frame.body), Some(Request::Credit(Credit { events: 7 })));
        subscriptions.credit(number, 2);
        assert_eq!(renewed(&subscriptions)[0].1.credit, 9);
        assert_eq!(subscriptions.credit(number + 1, 1), None);
    }

    #[test]
    fn adding_a_subscription_over_the_limit_fails() {
        let mut subscriptions = Subscriptions::default();
        for _ in 0..MAX_SUBSCRIPTIONS {
            subscriptions.add(Subscribe::default()).expect("room for it");
        }
        let refused = subscriptions.add(Subscribe::default()).expect_err("one too many");
        assert_eq!(refused.reason, Some(ErrorReason::SubscriptionLimit));
    }
}
