//! Implements `HostPoolService`, with which gateways serve `PoolService`, and `PermitService` for other hosts.

use std::time::Duration;

use conclave_auth::{AccessibleRooms, Claims};
use conclave_cluster::proof;
use conclave_proto::internal::v1::host_pool_service_server::HostPoolService;
use conclave_proto::internal::v1::permit_service_server::PermitService;
use conclave_proto::internal::v1::{
    DrawItemsRequest, DrawItemsResponse, ExchangePermitsRequest, ExchangePermitsResponse, SurveyPoolResponse,
};
use conclave_proto::methods::Call;
use conclave_proto::resource::parse_pool;
use conclave_proto::v1::{ErrorReason, GetPoolRequest};
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::codegen::BoxStream;
use tonic::{Request, Response, Status, Streaming};

use super::calls::PublicApi;
use super::counted::counted_stream;
use crate::faults::Fault;
use crate::memory::CONNECTION_BYTES;
use crate::pools::Selection;
use crate::pools::draw::Draw;
use crate::pools::limits::keeper;
use crate::pools::seat::Seat;
use crate::queues::admission;
use crate::queues::consume::{ClientStreamIdentity, default_consumer_name};
use crate::scope::{self, Resource};

/// Time for which a new stream waits for the cluster table that its gateway has. A worker that starts after a change of
/// its pool's settings thus finds them.
const TABLE_TIME: Duration = Duration::from_secs(1);

#[tonic::async_trait]
impl HostPoolService for PublicApi {
    type DrawItemsStream = BoxStream<DrawItemsResponse>;

    async fn draw_items(
        &self,
        request: Request<Streaming<DrawItemsRequest>>,
    ) -> Result<Response<Self::DrawItemsStream>, Status> {
        let claims = self.serving.claims(request.metadata())?;
        let name = self.serving.read_or_generate_stream_name(request.metadata())?;
        let mut grants = request.into_inner();
        let DrawItemsRequest { start, table_revision, .. } = grants.message().await?.unwrap_or_default();
        let start = start.unwrap_or_default();
        let selection = select(&claims, &start, &start.rooms)?;
        let mut table = self.serving.table.clone();
        let is_current = table.wait_for(|table| table.as_ref().is_some_and(|table| table.revision.0 >= table_revision));
        let _ = tokio::time::timeout(TABLE_TIME, is_current).await;
        let stream = ClientStreamIdentity { name: name.clone(), is_resumed: true };
        let unnamed = || default_consumer_name(&claims.participant, &name);
        let asked = admission::consume(
            selection.queue.clone(),
            false,
            &start.consumer,
            start.window,
            start.lease,
            unnamed,
            stream,
        )?;
        let (responses, body) = mpsc::channel(1);
        let memory = &self.serving.memory;
        let held = memory.connections.of(&claims).take_or_refuse(CONNECTION_BYTES, ErrorReason::RecordLimit)?;
        let output = memory.output.of(&claims);
        let seat = Seat::take(self.serving.pools.open(selection, &claims, memory).await?, asked.consumer.clone());
        let draw = Draw { seat, claims, asked, responses };
        tokio::spawn(async move {
            let _held = held;
            if let Err(fault) = draw.run(grants).await {
                drop(draw.seat);
                // The gateway may have gone.
                let _ = draw.responses.send(Err(fault.into())).await;
            }
        });
        Ok(counted_stream(ReceiverStream::new(body), output))
    }

    async fn survey_pool(&self, request: Request<GetPoolRequest>) -> Result<Response<SurveyPoolResponse>, Status> {
        let claims = self.serving.claims(request.metadata())?;
        let selection = select(&claims, request.get_ref(), &request.get_ref().rooms)?;
        Ok(Response::new(self.serving.pools.open(selection, &claims, &self.serving.memory).await?.survey().await?))
    }
}

#[tonic::async_trait]
impl PermitService for PublicApi {
    type ExchangePermitsStream = ReceiverStream<Result<ExchangePermitsResponse, Status>>;

    async fn exchange_permits(
        &self,
        request: Request<Streaming<ExchangePermitsRequest>>,
    ) -> Result<Response<Self::ExchangePermitsStream>, Status> {
        proof::check(&self.serving.token, request.metadata())?;
        let mut requests = request.into_inner();
        let ExchangePermitsRequest { project, queue, .. } = requests.message().await?.unwrap_or_default();
        let pool = (project.parse().map_err(Fault::from)?, queue.parse().map_err(Fault::from)?);
        let (responses, body) = mpsc::channel(1);
        tokio::spawn(keeper::accept(&self.serving, pool, requests, responses).await?);
        Ok(Response::new(ReceiverStream::new(body)))
    }
}

/// Checks the method's scope, and that the token covers every room of the pattern.
fn select<R: Call>(claims: &Claims, request: &R, pattern: &str) -> Result<Selection, Fault> {
    let queue = parse_pool(request.resource())?;
    scope::check(claims, R::METHOD.scope, Resource::Queue(&queue))?;
    let rooms = if pattern.is_empty() {
        claims.rooms.clone()
    } else {
        let rule = "must be a room's name, or the start of names followed by *, such as chat-*";
        let wanted: AccessibleRooms = pattern.parse().map_err(|_| Fault::field_invalid("rooms", rule))?;
        claims.rooms.narrow(wanted).ok_or_else(|| {
            let message =
                format!("rooms is {pattern}, but the token covers only {}: narrow it, or leave it empty", claims.rooms);
            Fault { message, ..Fault::scope_missing("a grant for these rooms") }.with("field", "rooms")
        })?
    };
    Ok(Selection { project: claims.project.clone(), queue, rooms })
}
