//! Opens a session for a WebSocket editor inside the gateway process. The session works like a gRPC client's session,
//! but needs no network connection to the gateway.

use std::sync::Arc;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use conclave_budget::{Charge, Footprint};
use conclave_proto::status::ApiError;
use conclave_proto::v1::{ClientFrame, ServerFrame};
use http::HeaderMap;
use prost::Message;
use tokio::sync::mpsc;
use tonic::Status;
use tonic::body::Body;

use crate::auth::Caller;
use crate::core::Core;
use crate::frames::{Deframer, Run, framed};
use crate::session::{self, MAX_HOST_FRAME_BYTES};
use crate::wire::{self, Part, Read};

/// Limit on the bytes of frames that are queued for the editor's session. At the limit, the gateway stops reading from
/// the editor's WebSocket.
const MAX_WAITING_BYTES: usize = 256 << 10;

/// Timeout for closing a session.
const LEAVE_TIMEOUT: Duration = Duration::from_secs(5);

pub struct Link {
    pub footprint: Footprint,
    to_session: mpsc::Sender<Part>,
    body: Body,
    deframer: Deframer,
    waiting: BytesMut,
    /// Counts `waiting`.
    charge: Charge,
}

impl Link {
    pub fn open(core: &Arc<Core>, caller: &Caller, headers: &HeaderMap) -> Result<Link, Status> {
        let (to_session, request_body) = wire::written();
        let (head, body) = session::connect(core, None, caller.clone(), headers, request_body).into_parts();
        if let Some(status) = wire::status_of(&head.headers) {
            return Err(status);
        }
        let footprint = caller.footprint.clone();
        let deframer = Deframer::new(MAX_HOST_FRAME_BYTES).counted(footprint.kept());
        Ok(Link { to_session, body, deframer, waiting: BytesMut::new(), charge: footprint.kept(), footprint })
    }

    /// Queues frames for the session.
    pub fn put(&mut self, frames: impl IntoIterator<Item = ClientFrame>) {
        for frame in frames {
            self.waiting.extend_from_slice(&framed(&frame));
        }
        self.charge.set(self.waiting.len());
    }

    pub fn is_full(&self) -> bool {
        self.waiting.len() >= MAX_WAITING_BYTES
    }

    /// Sends queued frames and returns the next frames from the session. Cancel-safe.
    pub async fn turn(&mut self) -> Result<Vec<ServerFrame>, Status> {
        let read = loop {
            self.charge.set(self.waiting.len());
            let waits = !self.waiting.is_empty();
            tokio::select! {
                permit = self.to_session.reserve(), if waits => match permit {
                    Ok(permit) => permit.send(Part::Data(std::mem::take(&mut self.waiting).freeze())),
                    // The session has ended, so discard the unsent frames. The session's final gRPC status says why it
                    // ended.
                    Err(_) => self.waiting.clear(),
                },
                read = wire::read(&mut self.body) => break read,
            }
        };
        match read {
            Read::Data(bytes) => self.frames(bytes),
            Read::End(trailers) => Err(trailers.as_ref().and_then(wire::status_of).unwrap_or_else(ended)),
            Read::Broken => Err(ended()),
        }
    }

    /// Closes the session cleanly after the editor has left, and waits until the host has ended the session. Without
    /// the wait, the host would see a broken connection. After a broken connection, the host keeps the editor's
    /// awareness state for as long as the session can be resumed.
    pub async fn leave(mut self) {
        let leaving = async {
            if !self.waiting.is_empty() {
                self.to_session.send(Part::Data(self.waiting.split().freeze())).await?;
            }
            self.to_session.send(Part::End).await?;
            while matches!(wire::read(&mut self.body).await, Read::Data(_)) {}
            Ok::<_, mpsc::error::SendError<Part>>(())
        };
        let _ = tokio::time::timeout(LEAVE_TIMEOUT, leaving).await;
    }

    fn frames(&mut self, bytes: Bytes) -> Result<Vec<ServerFrame>, Status> {
        let garbled = |_| Status::from(ApiError::internal("a frame of the session"));
        let runs = self.deframer.push_without_copying(bytes).map_err(|error| garbled(error.to_string()))?;
        let mut frames = Vec::new();
        for run in runs {
            decode(run, &mut frames).map_err(|error| garbled(error.to_string()))?;
        }
        Ok(frames)
    }
}

fn decode(run: Run, frames: &mut Vec<ServerFrame>) -> Result<(), prost::DecodeError> {
    for message in run.messages() {
        frames.push(ServerFrame::decode(run.payload_bytes(message))?);
    }
    Ok(())
}

fn ended() -> Status {
    ApiError::draining().into()
}
