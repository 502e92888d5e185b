//! Derives events from the difference between two statuses.

use conclave_proto::v1::ClusterSeverity::{self, Critical, Notice, Ok as Good, Warning};
use conclave_proto::v1::cluster_host::State as HostState;
use conclave_proto::v1::cluster_replica::Role;
use conclave_proto::v1::cluster_shard::State;
use conclave_proto::v1::{ClusterEvent, ClusterHost, ClusterShard, ClusterStatus};

use crate::count;
use crate::verdict::is_full;

/// Bounds the memory, and the size of each status.
const MAX_EVENTS: usize = 200;

type Events = Vec<(ClusterSeverity, String)>;

/// Returns the new events, followed by those of `before`.
pub fn extend(before: &ClusterStatus, now: &ClusterStatus) -> Vec<ClusterEvent> {
    let mut events = Events::new();
    if before.time.is_none() {
        events.push((Notice, "This gateway began to keep events".into()));
    } else {
        of_hosts(before, now, &mut events);
        of_shards(before, now, &mut events);
        of_gateways(before, now, &mut events);
        match (before.moves.len(), now.moves.len()) {
            (0, planned @ 1..) => events.push((Notice, format!("{} planned", count(planned, "move")))),
            (1.., 0) => events.push((Good, "No moves are left".into())),
            _ => {}
        }
        if before.last_backup_time != now.last_backup_time {
            events.push((Good, "A backup finished".into()));
        }
    }
    let event =
        |(severity, text): (ClusterSeverity, _)| ClusterEvent { time: now.time, severity: severity.into(), text };
    events.into_iter().rev().map(event).chain(before.events.iter().cloned()).take(MAX_EVENTS).collect()
}

fn of_hosts(before: &ClusterStatus, now: &ClusterStatus, events: &mut Events) {
    let is_drained = |host: &ClusterHost| host.draining && host.replicas == 0;
    for host in &now.hosts {
        let Some(old) = before.hosts.iter().find(|old| old.name == host.name) else {
            events.push((Good, format!("{} joined", host.display_name)));
            continue;
        };
        let became = |state| host.state() == state && old.state() != state;
        let changes = [
            (became(HostState::Down), Critical, "stopped answering"),
            (became(HostState::Lost), Warning, "counts as lost"),
            (became(HostState::NotReady), Warning, "is not ready"),
            (became(HostState::Serving), Good, "is serving"),
            (host.draining && !old.draining, Notice, "began to drain"),
            (is_drained(host) && !is_drained(old), Good, "is drained"),
            (old.draining && !host.draining, Good, "takes replicas again"),
            (is_full(host) && !is_full(old), Critical, "has a full disk"),
            (is_full(old) && !is_full(host) && host.disk.is_some(), Good, "has disk space again"),
        ];
        let changes = changes.into_iter().filter(|(happened, ..)| *happened);
        events.extend(changes.map(|(_, severity, text)| (severity, format!("{} {text}", host.display_name))));
    }
    let removed = before.hosts.iter().filter(|old| now.hosts.iter().all(|host| host.name != old.name));
    events.extend(removed.map(|old| (Notice, format!("{} was removed", old.display_name))));
}

fn of_shards(before: &ClusterStatus, now: &ClusterStatus, events: &mut Events) {
    let mut add = |severity, text: &str, happened: &dyn Fn(&ClusterShard, &ClusterShard) -> bool| {
        let pairs = before.shards.iter().zip(&now.shards).enumerate();
        let numbers: Vec<usize> =
            pairs.filter(|(_, (old, new))| happened(old, new)).map(|(number, _)| number).collect();
        match numbers[..] {
            [] => {}
            [number] => events.push((severity, format!("Shard {number} {text}"))),
            _ => events.push((severity, format!("{} shards {text}", numbers.len()))),
        }
    };
    add(Critical, "stopped serving", &|old, new| new.state() == State::Down && old.state() != State::Down);
    add(Good, "got a new leader", &|old, new| leader(now, new).is_some_and(|new| leader(before, old) != Some(new)));
    add(Good, "became healthy", &|old, new| {
        new.state() == State::Healthy && matches!(old.state(), State::Degraded | State::Down)
    });
}

fn leader<'a>(status: &'a ClusterStatus, shard: &ClusterShard) -> Option<&'a str> {
    let replica = shard.replicas.iter().find(|replica| replica.role() == Role::Leader)?;
    Some(&status.hosts.get(replica.host as usize)?.name)
}

fn of_gateways(before: &ClusterStatus, now: &ClusterStatus, events: &mut Events) {
    for gateway in &now.gateways {
        let was_silent = before.gateways.iter().find(|old| old.name == gateway.name).is_none_or(|old| old.silent);
        match (was_silent, gateway.silent) {
            (true, false) => events.push((Good, format!("Gateway {} appeared", gateway.name))),
            (false, true) => events.push((Warning, format!("Gateway {} fell silent", gateway.name))),
            _ => {}
        }
    }
}
