//! Implements `DirectoryService`, through which a gateway lists and watches the rooms of all shards of this host.

use conclave_admission::Answer;
use conclave_proto::internal::v1::directory_service_server::DirectoryService;
use conclave_proto::internal::v1::{
    ListLedRoomsRequest, ListLedRoomsResponse, SurveyShardsRequest, SurveyShardsResponse, SurveyedReplica,
    WatchLedRoomsRequest, WatchLedRoomsResponse,
};
use conclave_proto::methods::Call;
use conclave_proto::v1::{ErrorReason, ListRoomsRequest, WatchRoomsRequest};
use conclave_room::read::list_rooms;
use conclave_types::ProjectId;
use prost::Message;
use tonic::codegen::BoxStream;
use tonic::{Request, Response, Status};

use super::calls::PublicApi;
use super::counted::{counted, counted_stream};
use super::turns;
use crate::memory::{CALL_BYTES, CONNECTION_BYTES};
use crate::rooms::ordered;
use crate::rooms::watchers::Watcher;
use crate::shard::Shard;
use crate::{scope, workers};

#[tonic::async_trait]
impl DirectoryService for PublicApi {
    async fn survey_shards(
        &self,
        request: Request<SurveyShardsRequest>,
    ) -> Result<Response<SurveyShardsResponse>, Status> {
        let claims = self.serving.claims(request.metadata())?;
        let SurveyShardsRequest { first_shard, shard_count } = request.into_inner();
        let wanted = first_shard..first_shard.saturating_add(shard_count);
        let shards: Vec<_> = self.serving.shards.read().values().cloned().collect();
        let mut replicas = Vec::new();
        for shard in shards {
            if wanted.contains(&u32::from(shard.id().0)) {
                replicas.push(survey(&shard, &claims.project).await);
            }
        }
        Ok(Response::new(SurveyShardsResponse { replicas }))
    }

    async fn list_led_rooms(
        &self,
        request: Request<ListLedRoomsRequest>,
    ) -> Result<Response<ListLedRoomsResponse>, Status> {
        let (serving, bytes) = (&self.serving, request.get_ref().encoded_len());
        let claims = serving.claims(request.metadata())?;
        let _held = serving.memory.requests.of(&claims).take_briefly(CALL_BYTES + bytes)?;
        let ticket = turns::admit(serving, &claims, &ListRoomsRequest::METHOD, "", bytes).await;
        let ListLedRoomsRequest { listing, shards } = request.into_inner();
        let listing = listing.unwrap_or_default();
        let part = ordered::list(serving, &claims, &listing, &shards);
        let part = workers::on_behalf_of(claims.project.clone(), part).await;
        if let Some(ticket) = ticket {
            ticket.finish(Answer { bytes: part.as_ref().map_or(0, Message::encoded_len), has_written: false });
        }
        let (part, output) = (part?, serving.memory.output.of(&claims));
        output.check_answer(&ListRoomsRequest::METHOD, part.encoded_len())?;
        Ok(counted(part, output))
    }

    type WatchLedRoomsStream = BoxStream<WatchLedRoomsResponse>;

    async fn watch_led_rooms(
        &self,
        request: Request<WatchLedRoomsRequest>,
    ) -> Result<Response<Self::WatchLedRoomsStream>, Status> {
        let claims = self.serving.claims(request.metadata())?;
        scope::check(&claims, WatchRoomsRequest::METHOD.scope, scope::Resource::Room)?;
        let memory = &self.serving.memory;
        let held = memory.connections.of(&claims).take_or_refuse(CONNECTION_BYTES, ErrorReason::RecordLimit)?;
        let output = memory.output.of(&claims);
        let watcher = Watcher::new(self.serving.clone(), claims, &request.get_ref().name_prefix);
        let reports = futures::stream::try_unfold((watcher, held), async |(mut watcher, held)| {
            watcher.changed().await?;
            Ok(Some((WatchLedRoomsResponse {}, (watcher, held))))
        });
        Ok(counted_stream(reports, output))
    }
}

async fn survey(shard: &Shard, project: &ProjectId) -> SurveyedReplica {
    let empty_in = term_if_led_and_empty(shard, project).await;
    let status = shard.group().status();
    let term = shard.holding().generation.shard_term(status.term);
    // No other group can have acknowledged a write before this replica has applied the release.
    let empty = empty_in == Some(term) && shard.is_held() && shard.group().is_membership_committed();
    SurveyedReplica {
        shard: shard.id().0.into(),
        replica_id: status.replica.0,
        term,
        empty,
        voters: status.voters.keys().filter(|_| empty).map(|replica| replica.0).collect(),
    }
}

/// Returns `None` after a failure too. The gateway then lists the shard, and gets the error.
async fn term_if_led_and_empty(shard: &Shard, project: &ProjectId) -> Option<u64> {
    if !shard.is_led_here() {
        return None;
    }
    let term = shard.leading().ok()?.term.term;
    let slots = shard.slots_of(project).await.ok()?;
    list_rooms(&shard.tables(), shard.id(), project, &slots, None, 1).ok()?.is_empty().then_some(term)
}
