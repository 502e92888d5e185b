//! The fake cluster's gRPC methods. Only the few methods that the tests call are implemented.

use std::time::Duration;

use conclave_proto::page::RoomsPage;
use conclave_proto::status::ApiError;
use conclave_proto::v1::queue_service_server::QueueService;
use conclave_proto::v1::room_service_server::RoomService;
use conclave_proto::v1::{self, ErrorReason};
use futures::StreamExt;
use tonic::codegen::BoxStream;
use tonic::{Request, Response, Status};

use super::{Service, delivery, sent};

#[tonic::async_trait]
impl RoomService for Service {
    async fn watch_room(
        &self,
        _: Request<v1::WatchRoomRequest>,
    ) -> Result<Response<BoxStream<v1::WatchRoomResponse>>, Status> {
        Err(ApiError::new(ErrorReason::RoomNotFound, "no such room").into())
    }

    async fn create_room(&self, _: Request<v1::CreateRoomRequest>) -> Result<Response<v1::CreateRoomResponse>, Status> {
        Err(ApiError::new(ErrorReason::RoomExists, "the room exists").into())
    }

    async fn get_room(&self, request: Request<v1::GetRoomRequest>) -> Result<Response<v1::GetRoomResponse>, Status> {
        self.leading(request.metadata())?;
        let name = request.into_inner().name;
        let room = v1::Room { name, ..Default::default() };
        Ok(Response::new(v1::GetRoomResponse { room: Some(room), revision: 7 }))
    }

    /// Lists the rooms of this fake cluster, which has four shards with two rooms each.
    async fn list_rooms(
        &self,
        request: Request<v1::ListRoomsRequest>,
    ) -> Result<Response<v1::ListRoomsResponse>, Status> {
        self.leading(request.metadata())?;
        let request = request.into_inner();
        let page = RoomsPage::from_page_token(&request.page_token)?;
        let shard = page.shard.0;
        let first = if page.after.is_some() { 1 } else { 0 };
        let numbers: Vec<u16> = (first..2).take(request.page_size as usize).collect();
        let rooms =
            numbers.iter().map(|number| v1::Room { name: format!("rooms/{shard}-{number}"), ..Default::default() });
        let next_page_token = match numbers.last() {
            Some(0) => format!("{shard}.0.{shard}-0"),
            _ if shard < 3 => (shard + 1).to_string(),
            _ => String::new(),
        };
        Ok(Response::new(v1::ListRoomsResponse { rooms: rooms.collect(), next_page_token, ..Default::default() }))
    }

    async fn update_room(&self, _: Request<v1::UpdateRoomRequest>) -> Result<Response<v1::UpdateRoomResponse>, Status> {
        Err(ApiError::new(ErrorReason::RoomNotFound, "no such room").into())
    }

    async fn delete_room(&self, _: Request<v1::DeleteRoomRequest>) -> Result<Response<v1::DeleteRoomResponse>, Status> {
        Err(ApiError::new(ErrorReason::RoomNotFound, "no such room").into())
    }
}

#[tonic::async_trait]
impl QueueService for Service {
    async fn send_items(
        &self,
        request: Request<v1::SendItemsRequest>,
    ) -> Result<Response<v1::SendItemsResponse>, Status> {
        self.leading(request.metadata())?;
        let request = request.into_inner();
        let mut state = self.cluster.state.lock();
        let known = state.request_ids.get(&request.request_id).cloned();
        let response = known.unwrap_or_else(|| {
            state.items.extend(request.items.into_iter().map(|item| item.body));
            let count = state.items.len() as u64;
            sent(count)
        });
        if !request.request_id.is_empty() {
            state.request_ids.insert(request.request_id, response.clone());
        }
        let cut = state.cut_writes > 0;
        state.cut_writes = state.cut_writes.saturating_sub(1);
        drop(state);
        self.cluster.seen.send_modify(|seen| seen.unary_writes += 1);
        // Simulate a broken connection. The caller treats any status that lacks a Conclave error reason as a connection
        // failure.
        if cut { Err(Status::unavailable("connection reset")) } else { Ok(Response::new(response)) }
    }

    async fn receive_items(
        &self,
        _: Request<v1::ReceiveItemsRequest>,
    ) -> Result<Response<v1::ReceiveItemsResponse>, Status> {
        Err(ApiError::new(ErrorReason::QueueNotFound, "no such queue").into())
    }

    async fn ack_deliveries(
        &self,
        _: Request<v1::AckDeliveriesRequest>,
    ) -> Result<Response<v1::AckDeliveriesResponse>, Status> {
        Err(ApiError::new(ErrorReason::QueueNotFound, "no such queue").into())
    }

    async fn get_queue(&self, _: Request<v1::GetQueueRequest>) -> Result<Response<v1::GetQueueResponse>, Status> {
        Err(ApiError::new(ErrorReason::QueueNotFound, "no such queue").into())
    }

    async fn list_queues(&self, _: Request<v1::ListQueuesRequest>) -> Result<Response<v1::ListQueuesResponse>, Status> {
        Err(ApiError::new(ErrorReason::QueueNotFound, "no such queue").into())
    }

    /// Delivers all existing items, then idles until the leader changes.
    async fn consume_items(
        &self,
        request: Request<v1::ConsumeItemsRequest>,
    ) -> Result<Response<BoxStream<v1::ConsumeItemsResponse>>, Status> {
        self.leading(request.metadata())?;
        let mut state = self.cluster.state.lock();
        if std::mem::take(&mut state.is_overloaded) {
            return Err(ApiError::overloaded(Duration::from_millis(1)).into());
        }
        state.consumed.push(request.into_inner());
        let events: Vec<_> = (1..).zip(&state.items).map(|(item, body)| delivery(item, body)).collect();
        drop(state);
        let batch = conclave_proto::events::EventBatch::of(&events);
        let body = Some(v1::consume_items_response::Body::EventBatch(batch));
        let element = v1::ConsumeItemsResponse { revision: events.len() as u64, body };
        let (service, mut seen) = (self.clone(), self.cluster.seen.subscribe());
        let end = async move {
            let deposed = seen.wait_for(|seen| seen.leader != service.number).await;
            deposed
                .map_or_else(|_| Err(Status::unavailable("the cluster is gone")), |_| Err(service.cluster.not_leader()))
        };
        let elements = futures::stream::once(async { Ok(element) }).chain(futures::stream::once(end));
        Ok(Response::new(Box::pin(elements)))
    }
}
