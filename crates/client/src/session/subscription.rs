//! The subscriptions of a session.
//!
//! Each subscription has a bounded buffer. While any buffer is full, the session stops reading its stream, so it
//! receives neither events nor replies. A task that reads a subscription must therefore not also wait for a reply on
//! the same session: it could wait forever. Use separate tasks or separate sessions.
//!
//! Invariant: a subscription's cursor (the revision to resume from) only covers updates that were put into its buffer.
//! After a reconnect, the subscription therefore resumes exactly where the reader's updates end.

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

/// Number of updates buffered per subscription. This bridges a short pause of the reading task while events arrive at
/// full speed. With the largest frames, a full buffer takes 64 MiB.
const BUFFERED_UPDATES: usize = 64;

/// An update for a subscription, or the error that ends it.
pub type UpdateResult = Result<Update, ClientError>;

/// A subscription of a session. Dropping it unsubscribes.
///
/// At most 64 updates are buffered. While the buffer is full, the session reads neither events nor replies.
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

    /// Returns the next update, or `None` after the session was closed or an error was returned. Cancel-safe.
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

    /// Lets a queue consumer hold `events` more deliveries. Has no effect on other subscriptions.
    pub fn credit(&self, events: u32) {
        self.shared.credit(self.number, events);
    }

    /// Returns the highest revision received, from which another subscription can resume. 0 before the first update.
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
    /// The Subscribe frame has no reply yet and the reader was dropped; the session unsubscribes once the reply
    /// arrives.
    Abandoned,
    Begun,
}

/// An update that does not fit into its subscription's buffer yet.
#[derive(Debug)]
pub struct Overflow {
    pub reader: mpsc::Sender<UpdateResult>,
    pub told: UpdateResult,
}

impl Subscriptions {
    /// Registers a subscription. Returns its number and the receiver of its updates.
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

    /// Records that the host confirmed the subscription. Returns an Unsubscribe frame if its reader was already
    /// dropped.
    pub fn begin(&mut self, number: u64) -> Option<Bytes> {
        let record = self.live.get_mut(&number)?;
        if record.state == State::Abandoned {
            self.live.remove(&number);
            return Some(unsubscribe(number));
        }
        record.state = State::Begun;
        None
    }

    /// Records that the reader was dropped. Returns an Unsubscribe frame if the host has already confirmed the
    /// subscription.
    pub fn abandon(&mut self, number: u64) -> Option<Bytes> {
        let record = self.live.get_mut(&number)?;
        if record.state == State::Begun {
            self.live.remove(&number);
            return Some(unsubscribe(number));
        }
        record.state = State::Abandoned;
        None
    }

    /// Lets a queue consumer hold `events` more deliveries. Remembers the amount for resubscribing after a reconnect,
    /// and returns the Credit frame to send on the current stream.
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

    /// Passes an update to its reader, or returns it if the buffer is full. An error also removes the subscription.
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

    /// Returns the Subscribe frames that restore all confirmed subscriptions at a new gateway, ordered by number.
    pub fn renewals(&self) -> impl Iterator<Item = Bytes> {
        self.live.iter().filter(|(_, record)| record.state == State::Begun).map(|(number, record)| {
            let mut request = record.request.clone();
            request.after_revision = request.after_revision.max(record.cursor);
            if request.resource.contains("/documents/") {
                // Do not recreate a document that was deleted in the meantime.
                request.create = Some(false);
            }
            subscribe(*number, request)
        })
    }
}

fn overflow(reader: &mpsc::Sender<UpdateResult>, told: UpdateResult) -> Option<Overflow> {
    match reader.try_send(told) {
        Err(TrySendError::Full(told)) => Some(Overflow { reader: reader.clone(), told }),
        // A dropped reader unsubscribes by itself, so a closed channel needs no handling.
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
    fn confirmed_subscriptions_resume_after_their_cursor() {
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
    fn subscription_dropped_before_its_confirmation_is_unsubscribed_afterwards() {
        let mut subscriptions = Subscriptions::default();
        let (number, _updates) = subscriptions.add(request("rooms/lab")).expect("room for it");
        assert_eq!(subscriptions.abandon(number), None);
        assert_eq!(subscriptions.begin(number), Some(unsubscribe(number)));
        assert_eq!(subscriptions.abandon(number), None, "it is gone");
    }

    #[test]
    fn full_buffer_returns_the_update_and_an_error_ends_the_subscription() {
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
    fn resubscription_includes_earlier_credit() {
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
