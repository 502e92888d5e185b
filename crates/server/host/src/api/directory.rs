//! Implements `DirectoryService`, through which a gateway finds the shards that have no room of a project.

use conclave_proto::internal::v1::directory_service_server::DirectoryService;
use conclave_proto::internal::v1::{SurveyShardsRequest, SurveyShardsResponse, SurveyedReplica};
use conclave_room::read::list_rooms;
use conclave_types::ProjectId;
use tonic::{Request, Response, Status};

use super::calls::PublicApi;
use crate::shard::Shard;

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
