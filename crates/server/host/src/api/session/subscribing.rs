//! Opens a session's subscriptions, and reopens them after the session has moved to this host.

use std::pin::Pin;

use conclave_proto::v1;
use conclave_proto::v1::server_frame::Body;
use conclave_types::{Revision, Sequence};

use super::replies::frame;
use super::subscriptions::{Opened, Reserved};
use super::{End, Session};
use crate::events::feed::{self, Subject};
use crate::events::hub::Listener;

pub(super) type OpeningFuture = Pin<Box<dyn Future<Output = Opened> + Send>>;

impl Session {
    pub(super) async fn subscribe(
        &mut self,
        sequence: Sequence,
        number: u64,
        request: v1::Subscribe,
    ) -> Result<(), End> {
        let after = Revision(request.after_revision);
        let subject = self.subject(number, request, sequence <= self.at.sent);
        match subject.and_then(|subject| Ok((self.subscriptions.reserve(number)?, subject))) {
            Ok((reserved, subject)) => {
                self.queue_batched_commands().await?;
                let opening = self.open_subscription_feed(reserved, subject, after);
                self.pending_replies.opening(Box::pin(async move { (sequence, opening.await) }));
                Ok(())
            }
            Err(fault) => self.known(sequence, Err(fault)).await,
        }
    }

    /// Reopens a subscription of a resumed session. Only a failure is answered.
    pub(super) async fn resubscribe(&mut self, subscription: u64, request: v1::Subscribe) -> Result<(), End> {
        let after = Revision(request.after_revision);
        let subject = self.subject(subscription, request, true);
        match subject.and_then(|subject| Ok((self.subscriptions.resume(subscription, after.0)?, subject))) {
            Ok((reserved, subject)) => {
                self.reopening.push(self.open_subscription_feed(reserved, subject, after));
                Ok(())
            }
            Err(fault) => self.send_subscription_end(subscription, fault).await,
        }
    }

    /// Replies to a Subscribe frame. The reply is sent before the subscription's first event.
    pub(super) async fn reply_to_subscribe(&mut self, sequence: Sequence, opened: Opened) -> Result<(), End> {
        let Opened { reserved, feed } = opened;
        match feed {
            Ok(feed) => {
                let subscribed = frame(sequence, 0, Body::Subscribed(v1::Subscribed {}));
                self.send(v1::ServerFrame { subscription: reserved.number, ..subscribed }).await?;
                self.subscriptions.begin(reserved, feed);
                Ok(())
            }
            Err(fault) => {
                self.subscriptions.release_failed_subscription(reserved);
                self.send_reply(sequence, Err(fault)).await
            }
        }
    }

    pub(super) async fn reopened(&mut self, Opened { reserved, feed }: Opened) -> Result<(), End> {
        match feed {
            Ok(feed) => self.subscriptions.begin(reserved, feed),
            Err(fault) => {
                if self.subscriptions.release_failed_subscription(reserved) {
                    self.send_subscription_end(reserved.number, fault).await?;
                }
            }
        }
        Ok(())
    }

    fn open_subscription_feed(&self, reserved: Reserved, subject: Subject, after: Revision) -> OpeningFuture {
        let (wake, turns) = (self.subscriptions.wake.clone(), self.subscriptions.turns.clone());
        let opening = feed::open_with_shared_document_permits(
            self.ctx.feed_context(Listener::Session(self.at.session)),
            subject,
            after,
            wake,
            turns,
        );
        Box::pin(async move { Opened { reserved, feed: opening.await } })
    }
}
