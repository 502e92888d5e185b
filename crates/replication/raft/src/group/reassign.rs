//! Drives a reassignment from the leader of its source: prepare, release, confirm, decide, close.
//!
//! The logs of the two groups record all progress, so any later leader can continue. Released shards return to the
//! source only by the target's refusal, never by a timeout.

mod answers;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use conclave_faults::{Bug, planted};
use conclave_proto::internal::v1 as proto;
use conclave_types::{GroupId, ReplicaId, ShardId};
use futures::StreamExt;
use futures::future::try_join_all;
use futures::stream::FuturesUnordered;
use prost::Message;
use tokio::time::timeout;

use super::{Group, ProposeError};
use crate::handler::Handler;
use crate::ownership::{Decision, GroupStep, Reassignment, Release};
use crate::sections::encode_step;
use crate::snapshot::read_snapshot_meta;
use crate::types::StoredMembership;
use crate::wire::{WireError, kind};
use crate::{Lane, PeerAddress, PeerCall, PeerError, PeerHandler};

/// Time that the stores get to confirm a release, while its shards are paused. A slow network gets more.
const CONFIRM_WITHIN: Duration = Duration::from_millis(500);
const CONFIRM_ROUND_TRIPS: u32 = 4;

/// The reassignment is still open, and the leader must try again.
#[derive(Debug, thiserror::Error)]
pub enum ReassignError {
    #[error(transparent)]
    Propose(#[from] ProposeError),
    #[error("the target has not decided")]
    Undecided,
}

/// A replica of the source or the target.
#[derive(Clone, Copy)]
struct Member<'a> {
    group: GroupId,
    replica: ReplicaId,
    address: &'a PeerAddress,
}

impl Group {
    /// Names the shards with which a shared group of a new cluster begins. Only the first call has an effect.
    pub async fn found(&self, shards: BTreeSet<ShardId>) -> Result<(), ProposeError> {
        self.commit_step(&GroupStep::Found(shards)).await
    }

    /// Passes shards of this group to another, or continues to. Afterwards, the group's record has the decision.
    ///
    /// The next reassignment of either group must have a higher number, and must wait until this one is closed.
    /// `target_members` are those last heard of, in case the target has moved since the release.
    pub async fn reassign(
        &self,
        reassignment: &Reassignment,
        target_members: &BTreeMap<ReplicaId, PeerAddress>,
    ) -> Result<(), ReassignError> {
        let _hurry = self.0.log.commit_hurry.begin();
        let record = self.record();
        if record.release.is_none() && !record.has_closed(reassignment.number) {
            let step = self.prepare(reassignment).await.map(GroupStep::Release).unwrap_or_else(|reason| {
                tracing::info!(group = self.id().0, %reason, "a reassignment is given up before its release");
                GroupStep::Abandon(reassignment.number)
            });
            self.commit_step(&step).await?;
        }
        let Some(release) = self.record().release.clone() else { return Ok(()) };
        let number = release.reassignment.number;
        let wish = match self.is_confirmed(&release).await {
            true => GroupStep::Adopt(release.clone()),
            false => GroupStep::Refuse(number),
        };
        let decision = self.ask_target(&release, &wish, target_members).await;
        let decision = decision.or(planted(Bug::ReactivateOnTimeout).then(|| Decision::refusal(number)));
        Ok(self.commit_step(&GroupStep::Close(decision.ok_or(ReassignError::Undecided)?)).await?)
    }

    /// Checks that both groups are on the same stores, and has each replica purge its first entry. Every later member
    /// then starts from a snapshot, and never replays a step without the data.
    async fn prepare(&self, reassignment: &Reassignment) -> Result<Release, PeerError> {
        let refused = |reason: &str| PeerError::Refused(reason.to_owned());
        let Reassignment { source, target, .. } = *reassignment;
        let is_valid = source == self.id() && target != source && target.is_shared();
        let local =
            self.0.node.replica(target).filter(|_| is_valid).ok_or_else(|| refused("the target is not here"))?;
        let limit = self.0.timing().call_timeout();
        timeout(limit, local.purge_first_entry()).await.map_err(|_| PeerError::Timeout(limit))??;
        let (source_members, target_members) = (self.plain_members(source)?, self.plain_members(target)?);
        if source_members.nodes().count() != target_members.nodes().count() {
            return Err(refused("the groups have different numbers of replicas"));
        }
        let mut calls = Vec::new();
        for member in members_of(source, &source_members) {
            let twin = members_of(target, &target_members).find(|twin| twin.address.is_same_node(member.address));
            let twin = twin.ok_or_else(|| refused("the groups are on different hosts"))?;
            let request =
                proto::PrepareReleaseRequest { target_group: target.0.into(), target_replica: twin.replica.0 };
            calls.push(self.call::<()>(member, kind::PREPARE_RELEASE, request, limit));
        }
        try_join_all(calls).await?;
        Ok(Release { reassignment: reassignment.clone(), source_members, target_members })
    }

    /// Returns the members that this store's replica of `group` has applied, if they are one set of voters.
    fn plain_members(&self, group: GroupId) -> Result<StoredMembership, PeerError> {
        let meta = read_snapshot_meta(&*self.0.node.engine, group);
        let members = meta.map_err(|error| PeerError::Refused(error.to_string()))?.last_membership;
        let is_plain = members.membership().get_joint_config().len() == 1
            && members.voter_ids().count() == members.nodes().count();
        is_plain.then_some(members).ok_or_else(|| PeerError::Refused(format!("{group} is changing its members")))
    }

    /// True if every store has applied and synced the release, so that it can replay both logs in any order.
    async fn is_confirmed(&self, release: &Release) -> bool {
        let members: Vec<_> = members_of(self.id(), &release.source_members).collect();
        let slowest = members.iter().map(|member| self.0.node.transport.round_trip(member.address)).max();
        let limit = CONFIRM_WITHIN.max(slowest.unwrap_or_default() * CONFIRM_ROUND_TRIPS);
        let request = proto::ConfirmReleaseRequest { number: release.reassignment.number.0 };
        let mut answers = FuturesUnordered::new();
        for member in &members {
            answers.push(self.call::<()>(*member, kind::CONFIRM_RELEASE, request, limit));
        }
        let needed = if planted(Bug::ConfirmByMajority) { members.len() / 2 + 1 } else { members.len() };
        for _ in 0..needed {
            if !matches!(answers.next().await, Some(Ok(()))) {
                return false;
            }
        }
        true
    }

    /// Sends `wish` to all replicas of the target, of which only the leader can commit it.
    async fn ask_target(
        &self,
        release: &Release,
        wish: &GroupStep,
        newer: &BTreeMap<ReplicaId, PeerAddress>,
    ) -> Option<Decision> {
        let group = release.reassignment.target;
        let mut members = newer.clone();
        members.extend(members_of(group, &release.target_members).map(|one| (one.replica, one.address.clone())));
        // A silent follower must not hold up the next attempt for longer than an election takes.
        let limit = self.0.timing().lease();
        let mut answers = FuturesUnordered::new();
        for (replica, address) in &members {
            answers.push(self.call(Member { group, replica: *replica, address }, kind::DECIDE, wish.to_wire(), limit));
        }
        while let Some(answer) = answers.next().await {
            if let Ok(decision) = answer {
                return Some(Decision::from_wire(decision));
            }
        }
        None
    }

    async fn commit_step(&self, step: &GroupStep) -> Result<(), ProposeError> {
        self.propose(encode_step(step), None).await.map(drop)
    }

    async fn call<A: Message + Default>(
        &self,
        Member { group, replica, address }: Member<'_>,
        kind: u32,
        body: impl Message,
        limit: Duration,
    ) -> Result<A, PeerError> {
        let node = &self.0.node;
        let call = PeerCall { group, to: replica, from: self.0.id, kind, body: body.encode_to_vec().into() };
        let answer = match node.replica(group).is_some_and(|local| local.id == replica) {
            true => Handler(node.clone()).handle(call),
            false => node.transport.call(address.clone(), Lane::Control, call, limit),
        };
        let answer = timeout(limit, answer).await.map_err(|_| PeerError::Timeout(limit))??;
        Ok(A::decode(answer).map_err(WireError::from)?)
    }
}

fn members_of(group: GroupId, members: &StoredMembership) -> std::vec::IntoIter<Member<'_>> {
    let members = members.nodes().map(|(replica, address)| Member { group, replica: ReplicaId(*replica), address });
    members.collect::<Vec<_>>().into_iter()
}
