//! Replaces the heartbeats of all idle groups between two nodes with one call, the pulse.
//!
//! A pulse names the last log entry of each idle group. The receiver compares that with its replica, and wakes none of
//! the replica's tasks. A leader [rests](crate::rest) only as long as all its followers confirm every pulse.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};

use conclave_proto::internal::v1::{RaftIdleGroup, RaftPulseRequest, RaftPulseResponse};
use conclave_types::{GroupId, ReplicaId};
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use openraft::async_runtime::watch::WatchReceiver as _;
use prost::Message;
use tokio::time::{Instant, MissedTickBehavior, interval_at, timeout};

use crate::group::Replica;
use crate::node::Shared;
use crate::rest::Rest;
use crate::types::{LogId, StoredMembership};
use crate::wire::{kind, log_id_from_wire, log_id_to_wire};
use crate::{Lane, PeerAddress, PeerCall, disk_claims};

/// One of this node's leaders in a round of pulses.
struct IdleLeader {
    rest: Arc<Rest>,
    followers: usize,
    confirmed: usize,
}

/// The pulse to one node.
struct Pulse {
    address: PeerAddress,
    /// Addressed like the heartbeat of the first group.
    call: PeerCall,
    request: RaftPulseRequest,
    /// For each group of the request, the position of its leader in the round.
    leaders: Vec<usize>,
}

/// Sends the node's pulses until the node and all its replicas are dropped.
pub(crate) async fn run(node: Weak<Shared>) {
    let Some(mut ticks) = node.upgrade().map(|node| interval_at(node.began, node.options.heartbeat_interval)) else {
        return;
    };
    ticks.set_missed_tick_behavior(MissedTickBehavior::Skip);
    // Rounds overlap, so that a slow node does not space out the pulses to the others. Their timeout bounds their number.
    let mut rounds = FuturesUnordered::new();
    loop {
        tokio::select! {
            biased;
            Some(()) = rounds.next() => {}
            _ = ticks.tick() => match node.upgrade() {
                Some(node) => rounds.push(send_round(&node)),
                None => return,
            },
        }
    }
}

/// Sends a pulse to each node, and returns a future that records the answers. The future does not hold the node, whose
/// store a stopping host must be able to close.
fn send_round(node: &Shared) -> impl Future<Output = ()> + use<> {
    let sent = Instant::now();
    let (mut leaders, pulses) = plan(node, sent);
    let send = |Pulse { address, call, request, leaders }| {
        let deadline = node.timing([&address]).pulse_timeout();
        let call = PeerCall { body: request.encode_to_vec().into(), ..call };
        let answer = timeout(deadline, node.transport.call(address, Lane::Control, call, deadline));
        async move { (leaders, answer.await.ok().and_then(|answer| RaftPulseResponse::decode(answer.ok()?).ok())) }
    };
    let mut answers: FuturesUnordered<_> = pulses.into_iter().map(send).collect();
    async move {
        leaders.iter().filter(|leader| leader.followers == 0).for_each(|leader| leader.rest.record_pulse(sent, 0, 0));
        while let Some((asked, answer)) = answers.next().await {
            let mut confirmations = answer.unwrap_or_default().confirmed.into_iter();
            for position in asked {
                let leader = &mut leaders[position];
                if confirmations.next() == Some(true) {
                    leader.confirmed += 1;
                    leader.rest.record_pulse(sent, leader.confirmed, leader.followers);
                } else {
                    leader.rest.wake_leader();
                }
            }
        }
    }
}

fn plan(node: &Shared, now: Instant) -> (Vec<IdleLeader>, Vec<Pulse>) {
    let (mut leaders, mut pulses) = (Vec::new(), BTreeMap::new());
    // The metadata group keeps its heartbeats, so that it can act on the loss of a host at once.
    for replica in node.replicas().iter().filter(|replica| replica.group != GroupId::META) {
        if !replica.rest.may_leader_rest(now) {
            continue;
        }
        let Some((last, members)) = replica.settled_log() else {
            replica.rest.wake_leader();
            continue;
        };
        let (group, from) = (replica.group, replica.id);
        let mut followers = 0;
        for (&follower, address) in members.nodes().filter(|(member, _)| **member != from.0) {
            let pulse = pulses.entry((address.node, address.address.clone())).or_insert_with(|| Pulse {
                address: address.clone(),
                call: PeerCall { group, to: ReplicaId(follower), from, kind: kind::PULSE, body: Default::default() },
                request: RaftPulseRequest::default(),
                leaders: Vec::new(),
            });
            pulse.request.groups.push(RaftIdleGroup {
                group: group.0.into(),
                follower,
                last: Some(log_id_to_wire(&last)),
            });
            pulse.leaders.push(leaders.len());
            followers += 1;
        }
        leaders.push(IdleLeader { rest: replica.rest.clone(), followers, confirmed: 0 });
    }
    (leaders, pulses.into_values().collect())
}

pub(crate) fn answer(node: &Shared, request: RaftPulseRequest) -> RaftPulseResponse {
    // Only the answers to heartbeats tell a leader that this disk is nearly full.
    let has_space = disk_claims::scarce_space(&*node.engine).is_none();
    let confirm = |idle: RaftIdleGroup| {
        let replica = node.replica(GroupId(idle.group.try_into().ok()?))?;
        Some(replica.id.0 == idle.follower && replica.follow_pulse(log_id_from_wire(idle.last?).ok()?))
    };
    let confirmed = request.groups.into_iter().map(|idle| has_space && confirm(idle) == Some(true)).collect();
    RaftPulseResponse { confirmed }
}

impl Replica {
    /// Returns the last entry and the members, if this replica leads and has nothing left to tell its followers.
    fn settled_log(&self) -> Option<(LogId, Arc<StoredMembership>)> {
        let term = (*self.leading.borrow())?;
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow_watched();
        let last = metrics.last_applied?;
        let members = metrics.membership_config.membership();
        let is_settled = term == last.leader_id.into()
            && metrics.last_log_index == Some(last.index)
            && metrics.replication.as_ref()?.values().all(|matched| *matched == Some(last))
            && members.get_joint_config().len() == 1
            && members.voter_ids().count() == members.nodes().count();
        (is_settled && !self.node.is_damaged()).then(|| (last, metrics.membership_config.clone()))
    }

    /// Renews the lease and returns true if this replica follows the author of `last`, and has applied its log up to that end.
    fn follow_pulse(&self, last: LogId) -> bool {
        let metrics = self.raft.metrics().borrow_watched().clone();
        let leader = last.leader_id.node_id;
        let is_settled = metrics.running_state.is_ok()
            && metrics.current_leader == Some(leader)
            && metrics.vote.leader_id == last.leader_id
            && metrics.last_log_index == Some(last.index)
            && metrics.last_applied == Some(last)
            && metrics.cluster_committed == Some(last)
            && !self.gate.is_closed();
        if is_settled {
            self.failover.heard.record();
        }
        is_settled
    }
}
