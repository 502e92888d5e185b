//! Names the cluster's worst problem and its remedy.

use conclave_cluster::balance::Shortage;
use conclave_proto::v1::ClusterSeverity::{self, Critical, Notice, Warning};
use conclave_proto::v1::cluster_replica::Role;
use conclave_proto::v1::cluster_shard::State;
use conclave_proto::v1::{ClusterHost, ClusterShard, ClusterStatus, ClusterVerdict, cluster_host};

use crate::{count, zones};

/// Number of hosts that a sentence names; the others are only counted.
const NAMED_HOSTS: usize = 3;
const START_HOSTS: &str = "start the hosts that are down, with their data folders. If their disks are lost, give the \
                           hosts up with `conclave node remove`.";

/// `minutes` is the estimated remaining time of the moves.
pub fn judge(status: &ClusterStatus, shortages: &[(&str, Shortage)], minutes: Option<usize>) -> ClusterVerdict {
    let mut causes = causes(status);
    let unnamed = shortages.iter().filter(|(_, shortage)| !matches!(shortage, Shortage::Full { .. }));
    causes.extend(unnamed.take(NAMED_HOSTS).map(|(name, shortage)| format!("The disk of {name} {shortage}.")));
    if !status.moves_paused.is_empty() {
        causes.push(format!("Moves are paused: {}.", status.moves_paused));
    } else if !status.moves.is_empty() {
        let time = minutes.map(|minutes| format!(", which takes about {}", count(minutes, "more minute")));
        causes.push(format!("{} must still move{}.", count(status.moves.len(), "replica"), time.unwrap_or_default()));
    }
    if causes.is_empty() {
        causes.push(format!("Each shard has {}.", count(status.replication as usize, "replica")));
    }
    let (severity, summary, advice) = outage(status).unwrap_or_else(|| risk(status, shortages));
    ClusterVerdict { severity: severity.into(), summary, cause: causes.join(" "), advice: advice.into() }
}

pub fn is_full(host: &ClusterHost) -> bool {
    host.disk.is_some_and(|disk| disk.free_bytes < disk.reserve_bytes)
}

type Finding = (ClusterSeverity, String, &'static str);

fn outage(status: &ClusterStatus) -> Option<Finding> {
    let shards = |state| status.shards.iter().filter(|shard| shard.state() == state).count();
    let all = status.shards.len();
    let has_down_host = status.hosts.iter().any(|host| host.down_time.is_some());
    let repair = if has_down_host { START_HOSTS } else { "read the hosts' logs, and check the network between them." };
    Some(if status.hosts.iter().all(|host| host.down_time.is_some()) {
        (Critical, "This gateway reaches no host.".into(), "check the gateway's network, and start the hosts.")
    } else if shards(State::Down) == all {
        (Critical, "No room is served: no shard has a leader with a majority.".into(), repair)
    } else if let down @ 1.. = shards(State::Down) {
        (Critical, format!("The rooms in {down} of {all} shards are not served."), repair)
    } else if status.hosts.iter().any(|host| is_full(host) && host.replicas > 0) {
        (Critical, "A disk is full, so its shards may refuse new data.".into(), Shortage::REMEDY)
    } else if status.metadata_group.as_ref()?.state() == State::Down {
        (Critical, "Rooms are served, but hosts, projects and keys cannot change.".into(), repair)
    } else if status.hosts.iter().any(|host| !host.refused_projects.is_empty()) {
        let summary = "A disk is filling, so it refuses new data of its largest projects.";
        (Warning, summary.into(), "enlarge the disk, or delete data of those projects.")
    } else if let electing @ 1.. = shards(State::Electing) {
        (Warning, format!("The rooms in {} wait for a new leader.", count(electing, "shard")), "wait a few seconds.")
    } else {
        return None;
    })
}

fn risk(status: &ClusterStatus, shortages: &[(&str, Shortage)]) -> Finding {
    let lacks_space = shortages.iter().any(|(_, shortage)| matches!(shortage, Shortage::Snapshot { .. }));
    let zones = zones::indispensable(status);
    let is_degraded = |shard: &ClusterShard| shard.state() == State::Degraded;
    let has_no_spare = |shard: &&ClusterShard| {
        let healthy = shard.replicas.iter().filter(|one| matches!(one.role(), Role::Leader | Role::Follower)).count();
        is_degraded(shard) && healthy <= status.replication as usize / 2 + 1
    };
    let repair = match (status.hosts.iter().any(|host| host.down_time.is_some()), status.moves.is_empty()) {
        (true, true) => "keep the other hosts running. Start the missing host again, or replace it.",
        (true, false) => "keep the other hosts running until the moves end. Repair the missing host or remove it.",
        (false, _) if lacks_space => Shortage::REMEDY,
        (false, _) => "keep all hosts running until the replicas have caught up. If that lasts, read the hosts' logs.",
    };
    let (severity, rest, advice) = if let fragile @ 1.. = status.shards.iter().filter(has_no_spare).count() {
        (Warning, format!("but {} cannot lose another host", count(fragile, "shard")), repair)
    } else if status.shards.iter().chain(&status.metadata_group).any(is_degraded) {
        (Warning, "but a replica is missing or behind".into(), repair)
    } else if status.hosts.iter().any(|host| host.state() != cluster_host::State::Serving) {
        (Warning, "but not every host is ready".into(), "wait if the host is starting; otherwise repair or remove it.")
    } else if shortages.iter().any(|(_, shortage)| *shortage != Shortage::TooSmall) {
        (Warning, "but a disk is short of space".into(), Shortage::REMEDY)
    } else if !status.moves.is_empty() {
        (Notice, "and replicas are moving".into(), "")
    } else if status.replication < 3 {
        (Notice, "but the cluster cannot lose a host".into(), "run at least three hosts, and take backups.")
    } else if !zones.is_empty() {
        let advice = "run hosts with enough disk space in at least three zones.";
        (Notice, format!("but the cluster would not survive the loss of zone {}", zones.join(" or ")), advice)
    } else if !shortages.is_empty() {
        (Notice, "but a host gets no replicas".into(), "enlarge its disk, or remove it.")
    } else {
        (ClusterSeverity::Ok, "and the cluster can lose any one host".into(), "")
    };
    (severity, format!("All rooms are served, {rest}."), advice)
}

fn causes(status: &ClusterStatus) -> Vec<String> {
    let mut hosts: Vec<&ClusterHost> = status.hosts.iter().collect();
    hosts.sort_by_key(|host| host.down_time.is_none());
    let mut all = hosts.into_iter().filter_map(|host| {
        let name = &host.display_name;
        match host.state() {
            cluster_host::State::Down => Some(format!("{name} does not answer.")),
            cluster_host::State::Lost => Some(format!("{name} counts as lost.")),
            _ if is_full(host) => Some(format!("The disk of {name} is full.")),
            _ if !host.refused_projects.is_empty() => {
                Some(format!("The disk of {name} refuses new data of {}.", host.refused_projects.join(", ")))
            }
            cluster_host::State::NotReady => Some(format!("{name} is not ready: {}.", host.problem)),
            _ if host.draining && host.replicas == 0 => Some(format!("{name} is drained, and can be removed.")),
            _ => host.draining.then(|| format!("{name} is draining.")),
        }
    });
    let mut causes: Vec<String> = all.by_ref().take(NAMED_HOSTS).collect();
    if let others @ 1.. = all.count() {
        causes.push(format!("See the list for {}.", count(others, "more host")));
    }
    causes
}
