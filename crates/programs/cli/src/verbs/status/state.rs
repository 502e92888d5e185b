//! Decides what the column `state` says about a host that has answered.

use std::collections::BTreeSet;

use conclave_cluster::balance::Shortage;
use conclave_proto::internal::v1::GetHostStatusResponse;

use super::reports::{HostReport, Reports};

/// Maximum number of shards without a leader that are listed; the others are only counted.
const NAMED_SHARDS: usize = 5;

/// Returns `serving`, or the reason why the host does not serve all its shards.
pub(super) fn describe(status: &GetHostStatusResponse, all: &[HostReport]) -> String {
    let problem = stopped(status).or_else(|| status.not_ready_reason.clone()).or_else(|| leaderless(status, all));
    problem.or_else(|| full_disk(status)).unwrap_or_else(|| "serving".to_owned())
}

/// True if no host has a problem that may end by itself.
pub(super) fn is_settled(reports: &Reports) -> bool {
    answers(&reports.last).all(|status| {
        stopped(status).is_some() || (status.not_ready_reason.is_none() && leaderless(status, &reports.last).is_none())
    })
}

fn full_disk(status: &GetHostStatusResponse) -> Option<String> {
    let disk = status.disk.filter(|disk| disk.free_bytes < disk.reserve_bytes)?;
    Some(format!("the disk {}", Shortage::Full { free_bytes: disk.free_bytes, reserve_bytes: disk.reserve_bytes }))
}

fn stopped(status: &GetHostStatusResponse) -> Option<String> {
    let replicas = status.shards.iter();
    let reasons: Vec<String> = replicas
        .filter_map(|replica| Some(format!("shard {}: {}", replica.shard, replica.stopped_reason.as_ref()?)))
        .collect();
    (!reasons.is_empty()).then(|| reasons.join("; "))
}

/// Names the host's shards that have no leader with a majority among the answering hosts. The host's readiness does not
/// show this during its grace period.
fn leaderless(status: &GetHostStatusResponse, all: &[HostReport]) -> Option<String> {
    let running = || answers(all).flat_map(|status| &status.shards).filter(|replica| replica.stopped_reason.is_none());
    let present: BTreeSet<u64> = running().map(|replica| replica.replica_id).collect();
    let is_majority = |voters: &[u64]| 2 * voters.iter().filter(|id| present.contains(id)).count() > voters.len();
    let leaders = running().filter(|replica| replica.leading && is_majority(&replica.voters));
    let led: BTreeSet<u32> = leaders.map(|replica| replica.shard).collect();
    let mut shards = status.shards.iter().map(|replica| replica.shard).filter(|shard| !led.contains(shard));
    let mut names: Vec<String> = shards.by_ref().take(NAMED_SHARDS).map(|shard| format!("shard {shard}")).collect();
    if let others @ 1.. = shards.count() {
        names.push(format!("{others} more"));
    }
    (!names.is_empty()).then(|| format!("replicas cut off from their leader or majority: {}", names.join(", ")))
}

fn answers(all: &[HostReport]) -> impl Iterator<Item = &GetHostStatusResponse> {
    all.iter().filter_map(|report| report.status.as_ref().ok())
}

#[cfg(test)]
mod tests {
    use conclave_proto::internal::v1::ShardStatus;
    use conclave_proto::v1::HostDisk;

    use super::*;

    /// Returns the status of one of three hosts with seven shards. The host leads the first `led` shards.
    fn host(number: u64, led: u32) -> GetHostStatusResponse {
        let replica = |shard: u32| {
            let id = |host: u64| 10 * u64::from(shard) + host;
            let voters = [1, 2, 3].map(id).into();
            ShardStatus { shard, replica_id: id(number), leading: shard < led, voters, ..Default::default() }
        };
        GetHostStatusResponse { shards: (0..7).map(replica).collect(), ..Default::default() }
    }

    #[test]
    fn host_below_its_reserve_is_not_called_serving() {
        let disk = HostDisk { total_bytes: 400 << 20, free_bytes: 48 << 20, reserve_bytes: 96 << 20 };
        let status = GetHostStatusResponse { disk: Some(disk), ..Default::default() };
        assert_eq!(describe(&status, &[]), "the disk is full (48 MiB free, reserve 96 MiB)");
    }

    #[test]
    fn host_is_serving_only_if_it_is_ready_and_its_shards_have_a_leader_with_a_majority() {
        let all_shards = "majority: shard 0, shard 1, shard 2, shard 3, shard 4, 2 more";
        let unready = GetHostStatusResponse { not_ready_reason: Some("the host is starting".into()), ..host(1, 0) };
        for (hosts, expected) in [
            (vec![host(1, 0), host(2, 7)], "serving"),
            (vec![host(1, 0), host(2, 6), host(3, 0)], "majority: shard 6"),
            (vec![host(1, 0), host(2, 0), host(3, 0)], all_shards),
            (vec![host(1, 7)], all_shards),
            (vec![unready, host(2, 7)], "the host is starting"),
        ] {
            let report = |status| HostReport { address: String::new(), status: Ok(status) };
            let reports = Reports { first: Vec::new(), last: hosts.iter().cloned().map(report).collect() };
            let state = describe(&hosts[0], &reports.last);
            assert!(state.ends_with(expected), "{state}");
            assert_eq!(is_settled(&reports), expected == "serving");
        }
    }
}
