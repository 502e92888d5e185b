//! `ConsumerService`.

use conclave_proto::internal::v1::consumer_service_server::ConsumerService;
use conclave_proto::internal::v1::{ReportDisconnectRequest, ReportDisconnectResponse};
use tonic::{Request, Response, Status};

use super::{Located, PublicApi};
use crate::queues::admission;
use crate::queues::consume::own_name;
use crate::queues::consumers::ConsumerId;
use crate::queues::stream_events;
use crate::scope;

#[tonic::async_trait]
impl ConsumerService for PublicApi {
    async fn report_disconnect(
        &self,
        request: Request<ReportDisconnectRequest>,
    ) -> Result<Response<ReportDisconnectResponse>, Status> {
        let claims = self.serving.claims(request.metadata())?;
        let stream = self.serving.stream_name(request.metadata())?;
        let ReportDisconnectRequest { parent, consumer } = request.into_inner();
        let (Located { shard, leading, uid, .. }, queue) = self.locate_queue(&claims, &parent).await?;
        scope::queue_receive(&claims, &queue)?;
        let name = admission::consumer(&consumer, || own_name(&claims.participant, &stream))?;
        let id = ConsumerId { room: uid, queue, participant: claims.participant.clone(), name };
        stream_events::record_disconnect(&shard, &leading, id, &stream).await?;
        Ok(Response::new(ReportDisconnectResponse {}))
    }
}
