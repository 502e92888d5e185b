//! Forwards responses to one client: from its own stream to a host, and then perhaps from a shared one.

use std::convert::Infallible;
use std::pin::pin;
use std::time::Duration;

use bytes::Bytes;
use conclave_proto::envelope::peek_revision;
use conclave_proto::status::ApiError;
use prost::Message;
use tokio::time::timeout;
use tonic::{Code, Status};

use super::audience::{Dismissal, MAX_INBOX_BYTES, Member, OwnStream, SharedBatch};
use super::element::Element;
use super::shared::SharedStream;
use super::upstream::Upstream;
use super::{CLIENT_GONE, StreamCall};
use crate::frames::{PREFIX_BYTES, Run, framed};
use crate::output::{ClientGone, ToClient};
use crate::retry_loop::{Failed, RetryLoop};

/// Time for which a watcher that is ahead of the shared stream leaves its own stream unread.
const MARK_WAIT: Duration = Duration::from_millis(50);

pub enum Stopped {
    /// The stream ends with this final status for the client.
    Ended(Status),
    /// The host failed, and the stream must be reopened.
    Lost(Failed),
    /// The client cannot go on with the shared stream, and needs its own again.
    Unshared,
}

impl From<ClientGone> for Stopped {
    fn from(ClientGone: ClientGone) -> Stopped {
        Stopped::Ended(Status::cancelled(CLIENT_GONE))
    }
}

/// The forwarding of one stream that a host has accepted.
pub struct Forwarding<'a, 'call> {
    pub call: &'a mut StreamCall<'call>,
    /// `None` if the stream cannot be shared.
    pub member: Option<&'a Member<'call>>,
    pub to_client: &'a ToClient,
    /// True if the client must not notice that this stream is new.
    pub hides_live: bool,
    /// True once the host has sent a response.
    pub has_response: bool,
}

impl Forwarding<'_, '_> {
    /// Forwards until the stream stops, or the gateway learns that another host leads the shard.
    pub async fn run(&mut self, mut upstream: Upstream, retry_loop: &RetryLoop<'_>) -> Result<Infallible, Stopped> {
        let (core, shard, host) = (self.call.core, self.call.shard, upstream.host.node);
        let mut led_elsewhere = pin!(core.router.wait_for_other_leader(shard, host));
        let (mut is_live, mut mark) = (false, None);
        let (member, own_stream) = loop {
            let runs = tokio::select! {
                biased;
                read = timeout(core.options.max_stream_idle, upstream.read()) => read,
                (leader, term) = &mut led_elsewhere => return Err(Stopped::Lost(Failed::deposed(&leader, term))),
            };
            let Ok(runs) = runs else {
                self.send(self.call.keep_alive_response()).await?;
                continue;
            };
            for mut run in runs.map_err(ended)?.into_iter().filter(|run| !run.is_empty()) {
                if !std::mem::replace(&mut self.has_response, true) {
                    retry_loop.succeeded();
                }
                if self.call.has_marks {
                    mark = Element::all_of(&run).last().and_then(|element| element.mark());
                    run = run.filter(|response| Element::decode(response).unwrap_or_default().mark().is_none());
                } else if self.member.is_some() {
                    // A gap may be followed by a snapshot, in the middle of which no watcher can change streams.
                    let stays_live = |was, next: Element| next.live.is_some() || (was && next.batch.is_some());
                    is_live = Element::all_of(&run).fold(is_live, stays_live);
                }
                self.forward_own(run).await?;
            }
            if let Some((member, mark)) = self.member.zip(mark)
                && let Ok(Some(own_stream)) = timeout(MARK_WAIT, member.share_at(host, self.call.revision, mark)).await
            {
                break (member, own_stream);
            }
            if let Some(member) = self.member.filter(|_| is_live && self.call.revision > 0)
                && let Some(own_stream) = member.share(host, self.call.revision)
            {
                break (member, own_stream);
            }
        };
        match own_stream {
            OwnStream::Closes => drop(upstream),
            OwnStream::BecomesShared => {
                let (audience, flow) = (member.audience.clone(), self.call.flow.clone());
                core.leaving.spawn(SharedStream { core: core.clone(), audience, shard, flow, upstream }.run());
            }
        }
        self.follow_shared(member).await
    }

    async fn forward_own(&mut self, mut run: Run) -> Result<(), Stopped> {
        for message in run.messages() {
            let revision = peek_revision(run.payload(message)).map_err(|error| self.broken_protocol(&error))?;
            if revision > 0 {
                self.call.revision = revision;
            }
        }
        if self.hides_live && Element::all_of(&run).any(|element| element.live.is_some()) {
            run = run.filter(|response| Element::decode(response).unwrap_or_default().live.is_none());
            self.hides_live = false;
        }
        if run.is_empty() {
            return Ok(());
        }
        self.call.account.sent(run.bytes().len());
        self.send(run.into_bytes()).await
    }

    async fn follow_shared(&mut self, member: &Member<'_>) -> Result<Infallible, Stopped> {
        loop {
            match timeout(self.call.core.options.max_stream_idle, member.next()).await {
                Ok(Ok(batch)) => self.forward_shared(batch).await?,
                // A stream that never reached this client's revision may be that of an earlier room with the same name.
                Ok(Err(Dismissal::Ended { revision, status })) if revision >= self.call.revision => {
                    return Err(ended(status));
                }
                Ok(Err(_)) => return Err(Stopped::Unshared),
                Err(_idle) => self.send(self.call.keep_alive_response()).await?,
            }
        }
    }

    /// Leaves out the events that the client has had from its own stream.
    async fn forward_shared(&mut self, batch: SharedBatch) -> Result<(), Stopped> {
        let cursor = self.call.revision;
        let response = if batch.after >= cursor || self.call.has_marks {
            batch.framed
        } else if batch.revision > cursor {
            let rest = Element::decode(batch.framed.slice(PREFIX_BYTES..)).and_then(|whole| whole.after(cursor));
            framed(&rest.map_err(|error| self.broken_protocol(&error))?)
        } else {
            return Ok(());
        };
        self.call.revision = batch.revision.max(cursor);
        self.call.account.sent(response.len());
        Ok(self.to_client.send_shared(response, MAX_INBOX_BYTES).await?)
    }

    async fn send(&self, responses: Bytes) -> Result<(), Stopped> {
        Ok(self.to_client.send(responses).await?)
    }

    fn broken_protocol(&self, error: &dyn std::fmt::Display) -> Stopped {
        tracing::error!(path = self.call.method.path, %error, "a host broke the protocol");
        Stopped::Ended(ApiError::internal("a host's element").into())
    }
}

/// Decides what happens after a host's stream has ended. With status OK, the client's stream also ends. With an error
/// or without a status, the retry loop decides whether to reopen the stream.
fn ended(status: Option<Status>) -> Stopped {
    match status {
        Some(status) if status.code() == Code::Ok => Stopped::Ended(status),
        status => Stopped::Lost(Failed::ended(status)),
    }
}
