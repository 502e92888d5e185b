//! Handler of `MeasureService`.

use std::sync::Arc;

use conclave_auth::{AccessibleRooms, Claims};
use conclave_proto::page::RoomsPage;
use conclave_proto::v1;
use conclave_room::read::{self, RoomSize};
use conclave_types::ShardId;

use super::calls::Unary;
use crate::faults::Fault;
use crate::serving::Serving;
use crate::shard::broken;

const PAGE_SIZE: usize = 256;

impl Unary for v1::MeasureRoomsRequest {
    async fn serve(self, serving: &Serving, claims: Arc<Claims>) -> Result<v1::MeasureRoomsResponse, Fault> {
        if claims.rooms != AccessibleRooms::System {
            return Err(Fault::scope_missing("system"));
        }
        let shard = serving.shard(ShardId::from_resource_name(&self.parent)?)?;
        // The leader has applied every write that it has acknowledged. A read barrier would wake idle shards.
        shard.leading()?;
        let mut after = RoomsPage::from_page_token(&self.page_token)?.after;
        let (tables, shard_id) = (shard.snapshot_tables(), shard.id());
        let mut rooms = Vec::new();
        while rooms.len() < PAGE_SIZE {
            let next =
                read::next_room_of_project(&tables, shard_id, &claims.project, after.as_ref()).map_err(broken)?;
            let Some((uid, name)) = next else {
                return Ok(v1::MeasureRoomsResponse { rooms, next_page_token: String::new() });
            };
            let size @ RoomSize {
                state_bytes,
                queue_bytes,
                message_bytes,
                document_bytes,
                file_bytes,
                secret_bytes,
                stream_bytes,
            } = read::room_size(&tables, shard_id, uid).map_err(broken)?;
            rooms.push(v1::RoomSize {
                name: format!("rooms/{name}"),
                uid: uid.to_string(),
                stored_bytes: size.total(),
                state_bytes,
                queue_bytes,
                message_bytes,
                document_bytes,
                file_bytes,
                table_bytes: 0,
                stream_bytes,
                secret_bytes,
            });
            after = Some((uid.slot, name));
            tokio::task::yield_now().await;
        }
        Ok(v1::MeasureRoomsResponse { rooms, next_page_token: RoomsPage { shard: shard.id(), after }.to_string() })
    }
}
