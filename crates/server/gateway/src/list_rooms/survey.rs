//! Finds the shards that have no room of a project, with one call to each host.
//!
//! The calls replace one read barrier for each shard. A leader has applied every write that was acknowledged in its
//! term or earlier. If all its voters are still in that term, no later leader had acknowledged a write when the survey
//! began. In any doubt, the shard is listed with a read barrier.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::time::Duration;

use conclave_proto::internal::v1::{SurveyShardsRequest, SurveyShardsResponse, SurveyedReplica};
use futures::future::join_all;
use prost::Message;
use tokio::time::timeout;

use crate::frames::framed;
use crate::routing::ShardMap;
use crate::unary::Call;

const PATH: &str = "/conclave.internal.v1.DirectoryService/SurveyShards";
/// Time that a silent host may add to a listing.
const TIMEOUT: Duration = Duration::from_millis(250);

/// Returns those of `shards` that certainly have no room of the caller's project.
pub async fn empty_shards(call: &Call<'_>, map: &ShardMap, shards: Range<u16>) -> BTreeSet<u16> {
    let hosts = shards.clone().flat_map(|shard| &map.shards[usize::from(shard)]);
    let hosts: BTreeMap<_, _> = hosts.map(|host| (host.node, host)).collect();
    let request = framed(&SurveyShardsRequest { first_shard: shards.start.into(), shard_count: shards.len() as u32 });
    let call = Call { path: PATH, onward: call.onward.clone(), ..*call };
    let attempts: Vec<_> = hosts.values().map(|host| timeout(TIMEOUT, call.attempt(host, request.clone()))).collect();
    let answers = join_all(attempts).await.into_iter().flatten().flatten();
    let responses = answers.filter_map(|answer| SurveyShardsResponse::decode(answer.message()).ok());
    confirmed_empty(&responses.flat_map(|response| response.replicas).collect::<Vec<_>>())
}

fn confirmed_empty(replicas: &[SurveyedReplica]) -> BTreeSet<u16> {
    let seen: BTreeSet<_> = replicas.iter().map(|replica| (replica.shard, replica.replica_id, replica.term)).collect();
    let is_confirmed = |leader: &&SurveyedReplica| {
        leader.empty && leader.voters.iter().all(|voter| seen.contains(&(leader.shard, *voter, leader.term)))
    };
    replicas.iter().filter(is_confirmed).filter_map(|leader| leader.shard.try_into().ok()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shard_is_skipped_only_if_every_voter_is_in_the_term_of_its_empty_leader() {
        let replica = |replica_id, term| SurveyedReplica { shard: 7, replica_id, term, ..Default::default() };
        let rows = [(true, (3, 5), true), (false, (3, 5), false), (true, (3, 6), false), (true, (4, 5), false)];
        for (empty, (third, term), is_skipped) in rows {
            let leader = SurveyedReplica { empty, voters: vec![1, 2, 3], ..replica(1, 5) };
            assert_eq!(confirmed_empty(&[leader, replica(2, 5), replica(third, term)]).contains(&7), is_skipped);
        }
    }
}
