//! Validates each frame of a session by passing it to the handler of its API method.

use std::sync::Arc;

use bytes::Bytes;
use conclave_proto::items::SendWithoutOptions;
use conclave_proto::methods::{Call, Framed};
use conclave_proto::resource::SubscribedResource;
use conclave_proto::v1;
use conclave_proto::v1::client_frame::Body as Asked;
use conclave_proto::v1::server_frame::Body;
use conclave_room::operation::SendItems;
use conclave_telemetry::trace::{self, Passage};
use conclave_types::{QueueName, Sequence};
use futures::future::BoxFuture;
use prost::Message;

use super::Session;
use super::replies::ReadFuture;
use crate::api::context::{Context, Frame};
use crate::api::handler::{self, Admitted, Handler, write};
use crate::api::queues;
use crate::api::target::{Room, Target};
use crate::events::feed::{Follow, IfMissing, Subject, Topics};
use crate::faults::Fault;
use crate::memory::MemoryShare;
use crate::queues::admission;
use crate::queues::consume::MAX_WINDOW;
use crate::queues::consume::{ClientStreamIdentity, default_consumer_name};
use crate::state::requests::selector;
use crate::{documents, secrets};

/// Method name that tracing spans use for a session frame that sends queue items.
const SEND_ITEMS: &str = "conclave.v1.QueueService/SendItems";

macro_rules! frames {
    ($($variant:ident: $method:ident($request:ident) -> $response:ident;)*) => {
        async fn validate_request_in_frame(
            ctx: &Context,
            output: &MemoryShare,
            body: Asked,
        ) -> Result<Admitted<Body>, Fault> {
            match body {
                $(Asked::$variant(request) => admit_request(ctx, output, request).await,)*
                Asked::Hello(_)
                | Asked::Ping(_)
                | Asked::Subscribe(_)
                | Asked::Unsubscribe(_)
                | Asked::Credit(_)
                | Asked::CallBatch(_) => {
                    Err(Fault::field_invalid("sequence", "must be 0 on this frame"))
                }
            }
        }
    };
}

conclave_proto::for_each_frame!(frames);

/// Validates the request in a session frame in the same way as a unary call. Arranges for the response to be returned
/// as the body of a reply frame.
async fn admit_request<R: Handler + Framed>(
    ctx: &Context,
    output: &MemoryShare,
    request: R,
) -> Result<Admitted<Body>, Fault> {
    let (room_name, target) = handler::resolve(&ctx.claims, &request)?;
    ctx.check_is_same_room(&room_name)?;
    Ok(match handler::admit(ctx, request, target).await? {
        Admitted::Write(operation, reply) => {
            Admitted::Write(operation, Box::new(|ctx, outcome| reply(ctx, outcome).map(R::reply)))
        }
        Admitted::Read(work) => Admitted::Read(reply_if_it_fits::<R>(work, output.clone())),
        Admitted::Receive(work) => Admitted::Receive(reply_if_it_fits::<R>(work, output.clone())),
        Admitted::Done(response) => Admitted::Done(R::reply(response)),
        Admitted::OutcomeUnknown => Admitted::OutcomeUnknown,
    })
}

fn reply_if_it_fits<R: Framed>(
    work: BoxFuture<'static, Result<R::Response, Fault>>,
    output: MemoryShare,
) -> ReadFuture {
    Box::pin(async move {
        let response = work.await?;
        Ok(match output.check_answer(&R::METHOD, response.encoded_len()) {
            Ok(()) => R::reply(response),
            // As an error, the refusal would end the stream.
            Err(fault) => Body::Status(fault.into()),
        })
    })
}

impl Session {
    /// Validates a frame's request. An error becomes the frame's reply and does not end the stream.
    pub(super) async fn admit(&mut self, sequence: Sequence, body: Asked) -> Result<Admitted<Body>, Fault> {
        self.ctx.frame = Some(Frame { session: self.at.session, sequence, is_repeated: sequence <= self.at.sent });
        match &body {
            Asked::RegisterToolkit(_) => self.calls.connect(&self.ctx),
            Asked::AttachParticipant(_) | Asked::DetachParticipant(_) => self.calls.participant_changed(),
            _ => {}
        }
        // A frame has no gRPC headers of its own. For a send, take the trace context from the headers of its first
        // queue item instead.
        let span = match &body {
            Asked::SendItems(request) => {
                request.items.first().map(|item| trace::host_call_span(SEND_ITEMS, &item.headers))
            }
            _ => None,
        };
        let admitted = validate_request_in_frame(&self.ctx, &self.outbound.memory, body).await?;
        self.gathered_passages.extend(span.map(Passage::of));
        Ok(admitted)
    }

    /// Validates a request to send queue items that have no options. The caller has already checked the request's
    /// limits. Most requests name the same queue as the previous request, so the session caches the last queue name
    /// that it parsed and authorized.
    pub(super) fn validate_send_of_items_without_options(
        &mut self,
        send: SendWithoutOptions,
    ) -> Result<Admitted<Body>, Fault> {
        let SendWithoutOptions { parent, items, create } = send;
        let queue = match &self.sent_to {
            Some((name, queue)) if *name == parent => queue.clone(),
            _ => {
                let (room_name, queue) = QueueName::parse(&String::from_utf8_lossy(&parent))?;
                self.ctx.check_is_same_room(&room_name)?;
                handler::authorize(&self.ctx, &v1::SendItemsRequest::METHOD, &queue)?;
                // Copy the queue name before caching it. `parent` points into a buffer that many requests share, and
                // caching `parent` itself would keep that whole buffer in memory.
                self.sent_to = Some((Bytes::copy_from_slice(&parent), queue.clone()));
                queue
            }
        };
        let (room, sender) = (self.ctx.room, self.ctx.claims.participant.clone());
        let operation = SendItems { room, queue, create, sender, items, options: Vec::new() };
        write(operation, |_, outcome| queues::sent(outcome).map(Body::SendItems))
    }

    /// Returns the kind of events that a Subscribe request asks for. `number` is the client's subscription number.
    /// `is_resumed` is true if an earlier connection of the session had the subscription.
    pub(super) fn subject(&self, number: u64, request: v1::Subscribe, is_resumed: bool) -> Result<Subject, Fault> {
        let resource = request.resource.parse::<SubscribedResource>()?;
        self.ctx.check_is_same_room(resource.room())?;
        Ok(match resource {
            SubscribedResource::Room(_) => Subject::Room { topics: Topics::named(&request.topics)? },
            SubscribedResource::Messages(_) => Subject::Messages,
            SubscribedResource::Ephemeral(_) => Subject::Ephemeral,
            SubscribedResource::Participants(_) => Subject::Participants,
            SubscribedResource::State(_) => {
                handler::authorize(&self.ctx, &v1::WatchEntriesRequest::METHOD, &Room)?;
                Subject::Entries {
                    selector: selector(&request.prefix, &request.key)?,
                    wants_progress: request.progress,
                }
            }
            SubscribedResource::Document(_, path) => Subject::Document {
                path,
                vector: documents::vector(&request.state_vector)?,
                create: request.create.unwrap_or(true),
            },
            SubscribedResource::Stream(_, path) => {
                handler::authorize(&self.ctx, &v1::FollowStreamRequest::METHOD, &path)?;
                let if_missing = IfMissing::of(&request.job, request.wait)?;
                Subject::Stream(Follow { path, offset: request.offset, if_missing })
            }
            SubscribedResource::Job(_, id) => {
                handler::authorize(&self.ctx, &v1::WatchJobRequest::METHOD, &id)?;
                Subject::Job(id)
            }
            SubscribedResource::Queue(_, queue) => {
                let create = request.create.unwrap_or(true);
                // Build the name of a consumer whose client gave none. The name contains the subscription number, which
                // the client keeps when it resumes its session. The name therefore stays the same after a resume.
                let unnamed = || {
                    default_consumer_name(
                        &self.ctx.claims.participant,
                        &format!("{}-{number}", secrets::line(self.at.session)),
                    )
                };
                let name = format!("{}-{}-{number}", self.at.session, self.at.attachment.0);
                let stream = ClientStreamIdentity { name, is_resumed };
                let v1::Subscribe { consumer, window, credit, lease, .. } = request;
                let mut asked = admission::consume(queue, create, &consumer, window, lease, unnamed, stream)?;
                asked.window = asked.window.saturating_add(credit).min(MAX_WINDOW);
                Subject::Deliveries(asked)
            }
        })
    }

    /// Delays the reply to a read until the host has published the events for every change that the read may reflect.
    /// The session can then send those events before the reply. Adds no delay if the session has no subscriptions.
    pub(super) fn read_then_wait_for_events(&self, read: ReadFuture) -> ReadFuture {
        if self.subscriptions.is_empty() {
            return read;
        }
        let (shard, output) = (Arc::clone(&self.ctx.shard), self.outbound.memory.clone());
        Box::pin(async move {
            let body = read.await?;
            let _memory = output.charge(body.encoded_len());
            shard.read_barrier().await?;
            Ok(body)
        })
    }
}
