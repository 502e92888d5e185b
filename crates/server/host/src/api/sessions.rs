//! Implements `SessionService`.

use std::pin::Pin;

use conclave_admission::{Flow, SessionTickets};
use conclave_proto::limits;
use conclave_proto::received::session_service_server::SessionService;
use conclave_proto::received::{ReceivedBody, ReceivedFrame};
use conclave_proto::resource::RoomPath;
use conclave_proto::v1;
use conclave_proto::v1::client_frame::Body as Asked;
use conclave_proto::v1::server_frame::Body;
use futures::{FutureExt, Stream};
use tonic::{Request, Response, Status, Streaming};

use super::calls::PublicApi;
use super::context::Context;
use super::counted::counted_stream;
use super::session::{CallPort, Handshake, Session, attach, outbound};
use crate::faults::{self, Fault};
use crate::memory::CONNECTION_BYTES;
use crate::workers;

#[tonic::async_trait]
impl SessionService for PublicApi {
    type ConnectStream = Pin<Box<dyn Stream<Item = Result<v1::ServerFrame, Status>> + Send>>;

    async fn connect(
        &self,
        request: Request<Streaming<ReceivedFrame>>,
    ) -> Result<Response<Self::ConnectStream>, Status> {
        let claims = self.serving.claims(request.metadata())?;
        let mut inbound = request.into_inner();
        let first = inbound.message().await.map_err(|status| faults::inbound(&status))?;
        let Some(ReceivedFrame { body: Some(ReceivedBody::Asked(first)), .. }) = first else {
            return Err(Fault::hello_expected().into());
        };
        let Asked::Hello(hello) = *first else { return Err(Fault::hello_expected().into()) };
        let RoomPath { room } = hello.room.parse::<RoomPath>().map_err(Fault::from)?;
        let ctx = Context::locate(&self.serving, claims, room).await?;
        let memory = self.serving.memory.connections.of(&ctx.claims).take(CONNECTION_BYTES)?;
        let secrets = self.serving.secrets()?;
        let Handshake { attachment, welcome, resuming } = attach(&ctx, &secrets, hello).await?;

        let output = self.serving.memory.output.of(&ctx.claims);
        let (outbound, replies) = outbound(output.clone());
        let welcome = v1::ServerFrame { body: Some(Body::Welcome(welcome)), ..Default::default() };
        if outbound.try_send(welcome).is_err() {
            return Err(Fault::internal("welcome").into());
        }
        let calls = CallPort::new(&ctx, attachment.session);
        let replies = calls.merge(replies);
        let flow = Flow { host: None, project: ctx.claims.project.clone(), room: Some(ctx.room_name.clone()) };
        let tickets = SessionTickets::new(self.serving.admission.clone(), flow);
        let session = Session::new(ctx.clone(), attachment, outbound, calls, tickets);
        drop(resuming);
        let running = session.run(Box::pin(inbound)).map(move |()| drop(memory));
        ctx.shard.spawn(workers::on_behalf_of(ctx.claims.project.clone(), running));
        Ok(counted_stream(replies, output))
    }

    async fn get_limits(
        &self,
        request: Request<v1::GetLimitsRequest>,
    ) -> Result<Response<v1::GetLimitsResponse>, Status> {
        self.serving.claims(request.metadata())?;
        Ok(Response::new(limits::told()))
    }
}
