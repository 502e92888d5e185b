//! The task that checks a node's disk, compares it with the peers' disks, and gives up leaderships.

use std::collections::BTreeSet;
use std::sync::{Arc, Weak};
use std::time::Duration;

use conclave_types::{GroupId, ReplicaId};
use futures::future::BoxFuture;
use futures::stream::FuturesUnordered;
use futures::{FutureExt, StreamExt};
use openraft::async_runtime::watch::WatchReceiver as _;
use tokio::time::{Instant, MissedTickBehavior, interval_at, sleep};

use super::DiskCondition;
use super::judge::{Judge, Standing};
use super::probe::{self, Answer, PeerDisks};
use crate::group::Replica;
use crate::node::Shared;
use crate::{Group, PeerAddress};

/// A write is slow from this share of the interval between two checks, which is 100 ms by default.
const SLOW_WRITES_PER_CHECK: u32 = 3;
/// Factor by which a peer's disk must be faster. The wait for a CPU must be shorter by the same factor.
const MUCH_FASTER: u32 = 5;
/// Checks without a write after which a node with peers tries its disk. About 10 s.
const IDLE_CHECKS: u32 = 33;
/// Checks between two probes of peers that were no faster. Slow nodes would otherwise keep each other's disks busy.
const CHECKS_BETWEEN_PROBES: u32 = 10;
/// Checks between two attempts to hand over one group. Each attempt may pause the group.
const CHECKS_BETWEEN_HANDOVERS: u32 = 10;

/// Work that the monitor has begun, with its result.
enum Ended {
    OwnProbe,
    PeerProbe(Answer),
    Handover(GroupId),
}

#[derive(Default)]
struct Monitor {
    judge: Judge,
    peers: PeerDisks,
    /// Start of the write that ran at the last check, and the number of checks before that one which saw it.
    running: Option<(Instant, u32)>,
    idle_checks: u32,
    probe_pause: u32,
    handing_over: BTreeSet<GroupId>,
    work: FuturesUnordered<BoxFuture<'static, Ended>>,
}

/// The disks of one group's other voters, compared with this node's.
struct Comparison {
    replica: Arc<Replica>,
    others: Vec<PeerAddress>,
    faster: BTreeSet<ReplicaId>,
    /// Number of other voters that answer, and are not much faster.
    similar: usize,
}

/// Checks the disk until the node and all its replicas are dropped.
pub(crate) async fn run(node: Weak<Shared>) {
    let Some(mut ticks) = node.upgrade().map(|node| interval_at(node.began, node.options.disk_check_interval)) else {
        return;
    };
    ticks.set_missed_tick_behavior(MissedTickBehavior::Skip);
    let mut monitor = Monitor::default();
    loop {
        tokio::select! {
            biased;
            Some(ended) = monitor.work.next() => match ended {
                Ended::OwnProbe => {}
                Ended::PeerProbe(answer) => monitor.peers.record(answer),
                Ended::Handover(group) => {
                    monitor.handing_over.remove(&group);
                }
            },
            due = ticks.tick() => match node.upgrade() {
                Some(node) => monitor.check(&node, due.elapsed()),
                None => return,
            },
        }
    }
}

impl Monitor {
    /// `lateness` is the time for which this check has waited for a CPU, which a write may have done too.
    fn check(&mut self, node: &Shared, lateness: Duration) {
        let slow_from = node.options.disk_check_interval / SLOW_WRITES_PER_CHECK;
        let delay = self.measure(node, slow_from);
        let slow_delay = delay.filter(|delay| *delay >= slow_from.max(MUCH_FASTER * lateness));
        let is_idle = self.idle_checks >= IDLE_CHECKS;
        let replicas =
            if slow_delay.is_some() || is_idle || self.judge.has_doubts() { node.replicas() } else { Vec::new() };
        let compare = |replica| Comparison::of(replica, &self.peers, slow_delay.unwrap_or_default());
        let groups: Vec<Comparison> = replicas.into_iter().map(compare).collect();

        let before = self.judge.condition();
        let stalled = self.running.map_or(0, |(_, stalled)| stalled);
        self.judge.record(stalled, delay.map_or(Standing::Unknown, |_| standing(&groups)));
        let is_dispensable = !groups.is_empty() && groups.iter().all(Comparison::has_faster_majority);
        node.disk.publish(self.judge.condition(), is_dispensable || node.is_stopping());

        let has_peers = groups.iter().any(|group| !group.others.is_empty());
        // A distrusted node is given no replica, so one that has none can regain trust only by these writes.
        if (is_idle && has_peers || self.judge.has_doubts()) && self.running.is_none() {
            self.work.push(probe::write(node.queue.clone()).map(|_| Ended::OwnProbe).boxed());
        }
        if is_idle {
            self.idle_checks = 0;
        }
        self.probe_pause = self.probe_pause.saturating_sub(1);
        if self.judge.has_doubts() || slow_delay.is_some() && self.probe_pause == 0 {
            self.probe_pause = CHECKS_BETWEEN_PROBES;
            let probes = groups.iter().flat_map(|group| &group.others).filter_map(|peer| self.peers.ask(node, peer));
            self.work.extend(probes.map(|probe| probe.map(Ended::PeerProbe).boxed()));
        }
        if self.judge.is_distrusted() {
            groups.into_iter().filter(Comparison::has_faster_majority).for_each(|group| self.hand_over(node, group));
        }
        self.log_change(before);
    }

    /// Returns the time that a write needs at present. A running write counts only once it is slow.
    fn measure(&mut self, node: &Shared, slow_from: Duration) -> Option<Duration> {
        let began = node.disk.running_since();
        self.running = began.map(|began| match self.running {
            Some((known, stalled)) if known == began => (began, stalled.saturating_add(1)),
            _ => (began, 0),
        });
        let age = began.map(|began| began.elapsed()).filter(|age| *age >= slow_from);
        let delay = node.disk.take_mean_sync().max(age);
        self.idle_checks = if delay.is_some() { 0 } else { self.idle_checks + 1 };
        delay
    }

    fn hand_over(&mut self, node: &Shared, Comparison { replica, faster, .. }: Comparison) {
        let id = replica.group;
        if replica.leading.borrow().is_none() || !self.handing_over.insert(id) {
            return;
        }
        let is_hung = self.judge.condition() == DiskCondition::Hung;
        let pause = node.options.disk_check_interval * CHECKS_BETWEEN_HANDOVERS;
        self.work.push(Box::pin(async move {
            let group = Group(replica);
            if is_hung {
                group.resign_in_favour_of(&faster).await;
            } else if let Err(reason) = group.transfer_leader_to(&faster).await {
                tracing::debug!(group = id.0, %reason, "a leader with a slow disk could not hand over");
            }
            drop(group);
            sleep(pause).await;
            Ended::Handover(id)
        }));
    }

    /// Only a lasting problem is a warning, because the peers have already covered for a short one.
    fn log_change(&self, before: DiskCondition) {
        match (before, self.judge.condition()) {
            _ if self.judge.has_hang_just_become_long() => {
                tracing::warn!("the disk hangs: this host takes no leadership, and exits if its peers can go on");
            }
            (DiskCondition::Healthy, DiskCondition::Hung) => {
                tracing::info!("the disk does not answer: this host gives up its leaderships");
            }
            (DiskCondition::Healthy, DiskCondition::Slow) => {
                tracing::warn!("the disk is much slower than those of the peers: this host gives up its leaderships");
            }
            (DiskCondition::Hung | DiskCondition::Slow, DiskCondition::Healthy) => {
                tracing::info!("the disk keeps up again");
            }
            _ => {}
        }
    }
}

impl Comparison {
    /// With an `own_delay` of zero, no peer is faster.
    fn of(replica: Arc<Replica>, peers: &PeerDisks, own_delay: Duration) -> Comparison {
        let members = replica.raft.server_metrics().borrow_watched().membership_config.clone();
        let mut comparison = Comparison { replica, others: Vec::new(), faster: BTreeSet::new(), similar: 0 };
        let own = comparison.replica.id.0;
        for voter in members.voter_ids().filter(|voter| *voter != own) {
            let Some(peer) = members.get_node(&voter) else { continue };
            comparison.others.push(peer.clone());
            match peers.delay(peer) {
                Some(delay) if delay < own_delay / MUCH_FASTER => {
                    comparison.faster.insert(ReplicaId(voter));
                }
                Some(_) => comparison.similar += 1,
                None => {}
            }
        }
        comparison
    }

    /// True if the group can elect a leader and commit entries without this node's disk, and would gain by that.
    fn has_faster_majority(&self) -> bool {
        2 * self.faster.len() > self.others.len() + 1
    }

    fn has_similar_majority(&self) -> bool {
        self.similar > 0 && 2 * (self.similar + 1) > self.others.len() + 1
    }
}

fn standing(groups: &[Comparison]) -> Standing {
    match (groups.iter().any(Comparison::has_faster_majority), groups.iter().any(Comparison::has_similar_majority)) {
        (false, _) => Standing::Level,
        (true, true) => Standing::BehindSome,
        (true, false) => Standing::Behind,
    }
}
