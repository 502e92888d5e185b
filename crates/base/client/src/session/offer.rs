//! Offers a toolkit on a session, and accepts its calls.

use std::future::poll_fn;
use std::sync::Arc;

use conclave_calls::OfferKey;
use conclave_proto::v1::{CallOpen, Toolkit};

use super::Session;
use super::calls::{CallHandle, CallReceiver, CallSender};
use super::shared::Shared;
use crate::ClientError;

impl Session {
    /// Registers a toolkit, and registers it again after every reconnect. An earlier offer of the same name on this
    /// session ends with `SUPERSEDED`. To offer the toolkit under a participant's name, attach the participant first.
    pub async fn offer(&self, toolkit: Toolkit) -> Result<Offer, ClientError> {
        let key = self.shared.with_calls(|calls| calls.offer(toolkit))?;
        let offer = Offer { shared: self.shared.clone(), key };
        poll_fn(|context| self.shared.with_calls(|calls| calls.poll_registered(key, context))).await?;
        Ok(offer)
    }
}

/// A registered toolkit. Dropping the offer removes the toolkit; calls that were accepted continue.
#[derive(Debug)]
pub struct Offer {
    shared: Arc<Shared>,
    key: OfferKey,
}

/// A call for a tool to serve.
#[derive(Debug)]
pub struct IncomingCall {
    /// The tool's name, the call's metadata, and the caller as verified by the cluster.
    pub open: CallOpen,
    pub input: CallReceiver,
    pub output: CallSender,
}

impl Offer {
    /// Accepts the next call. Fails once the toolkit is no longer registered, for example because the session ended or
    /// its participant left. Cancel-safe.
    pub async fn next(&mut self) -> Result<IncomingCall, ClientError> {
        let accepted = poll_fn(|context| self.shared.with_calls(|calls| calls.poll_accept(self.key, context)));
        let (key, open) = accepted.await?;
        let (output, input) = CallHandle { shared: self.shared.clone(), key, deadline: None }.split();
        Ok(IncomingCall { open, input, output })
    }

    /// Removes the toolkit, and waits until the room no longer lists it or the session has ended.
    pub async fn withdraw(self) {
        self.shared.with_calls(|calls| calls.withdraw(self.key));
        poll_fn(|context| self.shared.with_calls(|calls| calls.poll_unregistered(self.key, context))).await;
    }
}

impl Drop for Offer {
    fn drop(&mut self) {
        self.shared.with_calls(|calls| calls.release_offer(self.key));
    }
}
