//! Sends a session's replies and events to the client, on the session's gRPC stream.

use conclave_proto::methods::revision_of;
use conclave_proto::v1;
use conclave_proto::v1::server_frame::Body;
use conclave_types::Sequence;
use futures::StreamExt;

use super::outbound::{EventPermit, SendFailure};
use super::replies::frame;
use super::{End, Session, subscriptions};
use crate::events::feed::Element;
use crate::faults::{self, Fault};

impl Session {
    /// Sends one batch of events, or one status marker such as `Live` or `Gap`. Sends nothing if the outgoing queue has
    /// no space for events. The subscriptions take turns.
    pub(super) async fn send_next_event(&mut self) -> Result<bool, End> {
        if !self.subscriptions.is_pending() {
            return Ok(false);
        }
        let Some(place) = self.outbound.try_acquire_event_permit() else { return Ok(false) };
        let Some((number, next)) = self.subscriptions.next() else { return Ok(false) };
        self.send_event(number, next, place).await?;
        Ok(true)
    }

    /// Sends all events up to `revision` for each subscription that has caught up with the room's stored events. This
    /// includes a subscription that had caught up before the session moved to this host.
    ///
    /// This function cannot deadlock with the session's other work:
    ///
    /// - To produce its events, a subscription needs only the shard and its storage. All events up to `revision` are
    ///   already stored.
    /// - A subscription may have to wait for a permit before it sends a large document. Only another subscription of
    ///   the same session can hold that permit, and this function polls both subscriptions.
    ///
    /// If a client stops reading, this wait delays that client's replies until its stream ends. Other clients are not
    /// affected.
    pub(super) async fn send_events_through_revision(&mut self, revision: u64) -> Result<(), End> {
        if self.subscriptions.is_empty() || revision == 0 {
            return Ok(());
        }
        loop {
            while let Some((number, next)) = self.subscriptions.next_event_due_before_reply(revision) {
                let place = self.place().await?;
                self.send_event(number, next, place).await?;
            }
            if !self.subscriptions.is_behind(revision) {
                return Ok(());
            }
            // At least one subscription has not yet loaded its events up to `revision`. It is still opening, is reading
            // its document, or waits for its turn while another document is sent.
            match self.subscriptions.next() {
                Some((number, next)) => {
                    let place = self.place().await?;
                    self.send_event(number, next, place).await?;
                }
                None => self.wait_for_subscription_activity().await?,
            }
        }
    }

    /// Waits until a subscription may have new events. Also returns when the reopening of a resumed subscription has
    /// succeeded or failed.
    async fn wait_for_subscription_activity(&mut self) -> Result<(), End> {
        let (reopening, wake, outbound) = (&mut self.reopening, &self.subscriptions.wake, &self.outbound);
        let fed = async {
            tokio::select! {
                biased;
                () = outbound.closed() => Err(End::Client),
                Some(opened) = reopening.next() => Ok(Some(opened)),
                () = wake.notified() => Ok(None),
            }
        };
        match self.termination.unless_terminated(fed).await?? {
            Some(opened) => self.reopened(opened).await,
            None => {
                // All subscriptions share one wake-up signal, so the wake-up may be for a subscription that the caller
                // is not waiting for. Record the wake-up, so that all subscriptions are polled again later.
                self.subscriptions.woken();
                Ok(())
            }
        }
    }

    async fn send_event(&mut self, number: u64, next: Result<Element, Fault>, place: EventPermit) -> Result<(), End> {
        match next {
            Ok(Element { revision, body }) => {
                let body = Some(subscriptions::body(body));
                let events = v1::ServerFrame { reply_to: 0, revision, subscription: number, body };
                let sent = self.outbound.try_send_events(events, place);
                self.sent(sent).await
            }
            Err(fault) => self.send_subscription_end(number, fault).await,
        }
    }

    /// Tells the client that subscription `number` has ended with an error. If `number` is 0, the error is not about a
    /// subscription: the session has resumed, but its participant could not rejoin the room.
    pub(super) async fn send_subscription_end(&mut self, number: u64, fault: Fault) -> Result<(), End> {
        if faults::ends_session_stream(&fault) {
            return Err(fault.into());
        }
        let status = frame(Sequence(0), 0, Body::Status(fault.into()));
        self.send(v1::ServerFrame { subscription: number, ..status }).await
    }

    pub(super) async fn send_reply(&mut self, sequence: Sequence, reply: Result<Body, Fault>) -> Result<(), End> {
        match reply {
            Ok(body) => {
                let revision = revision_of(&body);
                self.send(frame(sequence, revision, body)).await
            }
            Err(fault) if faults::ends_session_stream(&fault) => Err(fault.into()),
            Err(fault) => self.send(frame(sequence, 0, Body::Status(fault.into()))).await,
        }
    }

    pub(super) async fn send(&mut self, frame: v1::ServerFrame) -> Result<(), End> {
        let sent = self.outbound.try_send(frame);
        self.sent(sent).await
    }

    /// Handles the result of an attempt to queue an outgoing frame. If the queue was full, waits for space and queues
    /// the frame then. If the client does not read, the session blocks here, but the host can still end the stream.
    async fn sent(&mut self, sent: Result<(), SendFailure>) -> Result<(), End> {
        match sent {
            Ok(()) => Ok(()),
            Err(SendFailure::Gone) => Err(End::Client),
            Err(SendFailure::Full(unqueued)) => {
                self.termination.unless_terminated(self.outbound.send(*unqueued)).await?.map_err(|_| End::Client)
            }
        }
    }

    async fn place(&mut self) -> Result<EventPermit, End> {
        let outbound = &self.outbound;
        let place = async {
            tokio::select! {
                biased;
                // Stop waiting if the client has disconnected. Otherwise the wait for a permit would never end, because
                // a permit is released only when the client reads a queued frame.
                () = outbound.closed() => None,
                place = outbound.place() => place,
            }
        };
        self.termination.unless_terminated(place).await?.ok_or(End::Client)
    }
}
