//! Attaches a session to the leader of its shard: sends Hello and waits for Welcome.

use bytes::Bytes;
use conclave_budget::Footprint;
use conclave_proto::envelope::{ServerEnvelope, body};
use conclave_proto::status::ApiError;
use conclave_types::ShardId;
use tokio::sync::mpsc;
use tonic::Status;
use tonic::body::Body;

use crate::core::Core;
use crate::frames::{Deframer, Run};
use crate::pool::OpenStreamGuard;
use crate::retry_loop::{Failed, RetryLoop, STREAM_RETRY_TIMEOUT};
use crate::routing::ShardHost;
use crate::session::CONNECT_PATH;
use crate::wire::{self, Onward, Part, Read};

/// Maximum size of a frame from a host. The size allows for 128 queue deliveries of 256 KiB each, plus their metadata.
pub const MAX_HOST_FRAME_BYTES: usize = 40 << 20;

/// The shard and the caller identity that a session uses each time it opens a stream to a host.
pub struct Attaching<'a> {
    pub core: &'a Core,
    pub onward: &'a Onward,
    pub footprint: &'a Footprint,
    pub shard: ShardId,
}

/// A stream to a host that has answered Hello with Welcome.
pub struct Attached {
    pub host: ShardHost,
    /// Sends request frames to the host. `None` once the client has finished sending and the gateway has told the host.
    ///
    /// If the client disconnects or the gateway shuts down, the gateway drops this sender without ending the stream
    /// cleanly, which resets the HTTP/2 stream. After a reset, the host still lists the participant as present until
    /// the participant's lease expires.
    pub to_host: Option<mpsc::Sender<Part>>,
    pub body: Body,
    pub deframer: Deframer,
    /// The host's first frames, starting with Welcome. Not processed yet.
    pub first: Run,
    pub _guard: OpenStreamGuard,
}

/// Describes the failure of a session's stream to a host. The session itself continues on a new stream.
pub struct Lost {
    pub host: ShardHost,
    pub failed: Failed,
}

impl Attaching<'_> {
    /// Opens a session stream to the shard's leader and sends `hello`. `lost` describes the session's previous stream
    /// to a host, if one failed.
    pub async fn attach(&self, hello: Bytes, lost: Option<Lost>) -> Result<Attached, Status> {
        let (mut retry_loop, failed) = match lost {
            None => (RetryLoop::new(self.core, self.shard, STREAM_RETRY_TIMEOUT), None),
            Some(lost) => (RetryLoop::after(self.core, self.shard, STREAM_RETRY_TIMEOUT, lost.host), Some(lost.failed)),
        };
        let attached = retry_loop.open(failed, |host| self.attempt(host, hello.clone())).await?;
        retry_loop.succeeded();
        Ok(attached)
    }

    async fn attempt(&self, host: ShardHost, hello: Bytes) -> Result<Attached, Failed> {
        let (to_host, request_body) = wire::written();
        // The buffer of the new request body is empty, so this send completes at once, although the host is not reading
        // yet.
        to_host.send(Part::Data(hello)).await.map_err(|_| Failed::cut())?;
        let request = self.onward.request(CONNECT_PATH, None, request_body);
        let (response, guard) = self.core.pool.call(&host.address, request).await?;
        let (head, mut body) = response.into_parts();
        if let Some(status) = wire::status_of(&head.headers) {
            return Err(Failed::ended(Some(status)));
        }
        let mut deframer = Deframer::new(MAX_HOST_FRAME_BYTES).counted(self.footprint.kept());
        loop {
            match wire::read(&mut body).await {
                Read::Data(bytes) => {
                    let first = deframer.push(bytes).map_err(|_| Failed::cut())?;
                    if first.is_empty() {
                        continue;
                    }
                    if !welcomes(&first) {
                        return Err(Failed::ended(Some(ApiError::internal("no welcome").into())));
                    }
                    return Ok(Attached { host, to_host: Some(to_host), body, deframer, first, _guard: guard });
                }
                Read::End(trailers) => return Err(Failed::ended(trailers.as_ref().and_then(wire::status_of))),
                Read::Broken => return Err(Failed::cut()),
            }
        }
    }
}

fn welcomes(first: &Run) -> bool {
    let Some(message) = first.messages().next() else { return false };
    let envelope = ServerEnvelope::peek(first.payload(message));
    envelope.is_ok_and(|envelope| envelope.body.is_some_and(|body| body.field == body::WELCOME))
}
