//! Implements `ConsumerService`.

use conclave_proto::internal::v1::consumer_service_server::ConsumerService;
use conclave_proto::internal::v1::{ReportDisconnectRequest, ReportDisconnectResponse};
use conclave_types::QueueName;
use tonic::{Request, Response, Status};

use super::calls::PublicApi;
use super::context::Context;
use super::target::Target;
use crate::queues::consume::default_consumer_name;
use crate::queues::consumers::ConsumerId;
use crate::queues::{admission, stream_events};
use crate::scope;

#[tonic::async_trait]
impl ConsumerService for PublicApi {
    async fn report_disconnect(
        &self,
        request: Request<ReportDisconnectRequest>,
    ) -> Result<Response<ReportDisconnectResponse>, Status> {
        let claims = self.serving.claims(request.metadata())?;
        let stream = self.serving.read_or_generate_stream_name(request.metadata())?;
        let ReportDisconnectRequest { parent, consumer } = request.into_inner();
        let (room_name, queue) = QueueName::parse(&parent)?;
        let Context { shard, leading, claims, room, .. } = Context::locate(&self.serving, claims, room_name).await?;
        scope::check_may_receive_from_queue(&claims, &queue)?;
        let name = admission::consumer(&consumer, || default_consumer_name(&claims.participant, &stream))?;
        let id = ConsumerId { room, queue, participant: claims.participant.clone(), name };
        stream_events::record_disconnect(&shard, &leading, id, &stream).await?;
        Ok(Response::new(ReportDisconnectResponse {}))
    }
}
