//! Dispatches unary calls and server streams to their handlers.

use std::sync::Arc;

use bytes::Bytes;
use conclave_admission::Answer;
use conclave_auth::Claims;
use conclave_proto::envelope::MARKS_HEADER;
use conclave_proto::methods::{Call, Kind};
use conclave_room::{Command, Operation, Origin, Outcome, read};
use futures::StreamExt;
use prost::Message;
use tokio::sync::Notify;
use tonic::codegen::BoxStream;
use tonic::{Request, Response, Status};

use super::context::Context;
use super::counted::counted_stream;
use super::handler::{self, Admitted, Handler, Opening, StreamHandler};
use super::turns;
use crate::events::feed::stream::Marks;
use crate::events::feed::{self, Element};
use crate::events::hub::Listener;
use crate::faults::Fault;
use crate::fields;
use crate::files::pace;
use crate::memory::{CALL_BYTES, CONNECTION_BYTES};
use crate::serving::Serving;
use crate::shard::Shard;
use crate::shard::leadership::LeaderState;
use crate::workers;

/// Implements the public gRPC services for the shards of one host.
#[derive(Clone)]
pub struct PublicApi {
    pub serving: Arc<Serving>,
}

/// Implementation of a unary method. A method that acts in an existing room implements [`Handler`] instead. Every
/// [`Handler`] implements `Unary` automatically.
pub trait Unary: Call {
    fn serve(
        self,
        serving: &Serving,
        claims: Arc<Claims>,
    ) -> impl Future<Output = Result<Self::Response, Fault>> + Send;
}

impl<R: Handler> Unary for R {
    async fn serve(self, serving: &Serving, claims: Arc<Claims>) -> Result<R::Response, Fault> {
        let (room_name, target) = handler::resolve(&claims, &self)?;
        let ctx = match self.trashed_room() {
            "" => Context::locate(serving, claims, room_name).await?,
            id => Box::pin(super::trash::locate(serving, claims, room_name, id)).await?,
        };
        let request_id = fields::request_id(self.request_id());
        match handler::admit(&ctx, self, target).await? {
            Admitted::Write(operation, reply) => {
                let outcome = propose_with_id(&ctx.shard, &ctx.leading, &ctx.claims, request_id?, operation).await?;
                reply(&ctx, outcome)
            }
            Admitted::Read(work) | Admitted::Receive(work) => work.await,
            Admitted::Done(response) => Ok(response),
            Admitted::OutcomeUnknown => Err(Fault::outcome_unknown()),
        }
    }
}

impl PublicApi {
    /// `bytes` is the size of the request as it arrived.
    pub async fn unary<R: Unary>(&self, claims: Arc<Claims>, request: R, bytes: usize) -> Result<R::Response, Status> {
        let memory = &self.serving.memory;
        let _held = match turns::may_wait(&request) {
            true => memory.connections.of(&claims).take(CONNECTION_BYTES + bytes)?,
            false => memory.requests.of(&claims).take_briefly(CALL_BYTES + bytes)?,
        };
        self.serving.backup_pauses.wait(&claims).await;
        let ticket = turns::admit(&self.serving, &claims, &R::METHOD, request.resource(), request.encoded_len()).await;
        let ticket = ticket.filter(|_| !turns::may_wait(&request));
        if R::METHOD.kind == Kind::Read {
            memory.output.of(&claims).check_room(0)?;
        }
        let project = claims.project.clone();
        let response = workers::on_behalf_of(project, request.serve(&self.serving, claims)).await;
        if let Some(ticket) = ticket {
            let has_written = R::METHOD.kind == Kind::Write && response.is_ok();
            ticket.finish(Answer { bytes: response.as_ref().map_or(0, Message::encoded_len), has_written });
        }
        Ok(response?)
    }

    pub async fn stream<R>(&self, request: Request<R>) -> Result<Response<BoxStream<R::Response>>, Status>
    where
        R: StreamHandler<Response: From<Element>>,
    {
        let claims = self.serving.claims(request.metadata())?;
        let stream = self.serving.read_or_generate_stream_name(request.metadata())?;
        let wants_marks = request.metadata().contains_key(MARKS_HEADER);
        let request = request.into_inner();
        let (room_name, target) = handler::resolve(&claims, &request)?;
        let ctx = Context::locate(&self.serving, claims, room_name).await?;
        handler::authorize(&ctx, &R::METHOD, &target)?;
        let Opening { subject, after, listener, held } = request.admit(&ctx, target, stream)?;
        let places = feed::stream::take_places(&ctx.shard, &ctx.leading, &ctx.claims)?;
        let output = ctx.shard.memory().output.of(&ctx.claims);
        let wake = Arc::new(Notify::new());
        let feed = feed::open(ctx.feed_context(listener), subject, after, wake.clone()).await?;
        // A named listener gets events of its own, so no other can take over its stream.
        let marks = if wants_marks && matches!(listener, Listener::Anonymous) { Marks::Sent } else { Marks::Omitted };
        let responses = feed::stream::pull(feed, wake, ctx.leading, output.clone(), marks).map(move |element| {
            // Mentioning the guards makes the closure capture them, so that they live until the response stream is
            // dropped.
            let _ = (&held, &places);
            element.map(Into::into)
        });
        Ok(counted_stream(responses, output))
    }
}

/// Proposes the operation of a unary call, and returns its outcome or refusal.
pub async fn propose(
    shard: &Shard,
    leading: &LeaderState,
    claims: &Claims,
    request_id: &str,
    operation: Operation,
) -> Result<Outcome, Fault> {
    propose_with_id(shard, leading, claims, fields::request_id(request_id)?, operation).await
}

async fn propose_with_id(
    shard: &Shard,
    leading: &LeaderState,
    claims: &Claims,
    request_id: Option<Bytes>,
    operation: Operation,
) -> Result<Outcome, Fault> {
    let participant = claims.participant.clone();
    let origin = match request_id {
        Some(request_id) => Origin::Request { project: claims.project.clone(), participant, request_id },
        None => Origin::Call { participant },
    };
    let _turn = pace::wait_for_turn(shard, leading, claims, &operation).await?;
    let _claim = shard.claim_disk_space(claims, &operation, || match &origin {
        Origin::Request { project, participant, request_id } => {
            read::has_stored_outcome(&shard.tables(), shard.id(), (project, participant, &request_id[..]))
        }
        _ => Ok(false),
    })?;
    let proposed = leading.proposer.propose(&claims.project, Command { origin, operation });
    proposed.await.map_err(|unproposed| shard.unproposed(unproposed))
}
