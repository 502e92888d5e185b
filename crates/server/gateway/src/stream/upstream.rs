//! An open server stream from a host.

use conclave_budget::Footprint;
use tonic::Status;
use tonic::body::Body;

use crate::frames::{Deframer, Run};
use crate::pool::OpenStreamGuard;
use crate::routing::ShardHost;
use crate::session::MAX_HOST_FRAME_BYTES;
use crate::wire::{self, Read};

pub struct Upstream {
    pub host: ShardHost,
    body: Body,
    deframer: Deframer,
    _guard: OpenStreamGuard,
}

impl Upstream {
    pub fn new(host: ShardHost, body: Body, guard: OpenStreamGuard, footprint: &Footprint) -> Self {
        let deframer = Deframer::new(MAX_HOST_FRAME_BYTES).counted(footprint.kept());
        Upstream { host, body, deframer, _guard: guard }
    }

    /// Returns the responses that the next chunk completes, or the final status, which a broken stream lacks. Dropping
    /// the future loses nothing.
    pub async fn read(&mut self) -> Result<[Run; 2], Option<Status>> {
        match wire::read(&mut self.body).await {
            Read::Data(bytes) => self.deframer.push_without_copying(bytes).map_err(|_| None),
            Read::Broken => Err(None),
            Read::End(trailers) => Err(trailers.as_ref().and_then(wire::status_of)),
        }
    }
}
