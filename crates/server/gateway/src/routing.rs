//! Maps a room to the host that leads its shard.
//!
//! The cluster table lists the hosts of each shard. The router also keeps a hint for each shard: the leader that was
//! last reported. A wrong hint costs only one extra request, because a host that is not the leader rejects the call.
//! After a host fails to answer, the router avoids the host for a second.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use conclave_cluster::{ClusterTable, NodeState};
use conclave_types::{Clock, NodeUuid, ProjectId, RoomName, ShardId};
use parking_lot::Mutex;
use tokio::sync::watch;

/// Time for which the router prefers other hosts after a host has failed to answer.
const SUSPECT_FOR: Duration = Duration::from_secs(1);

/// A host of a shard.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ShardHost {
    pub node: NodeUuid,
    /// `host:port` at which the host accepts the calls that gateways forward.
    pub address: Arc<str>,
}

/// The hosts of each shard, extracted from the cluster table.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ShardMap {
    /// Revision of the cluster table that this map was built from. Higher is newer.
    pub revision: u64,
    /// The hosts of each shard, indexed by shard number. The preferred leader comes first.
    pub shards: Vec<Vec<ShardHost>>,
}

impl From<&ClusterTable> for ShardMap {
    fn from(table: &ClusterTable) -> Self {
        let addresses: HashMap<NodeUuid, Arc<str>> = table
            .nodes
            .values()
            .filter(|node| node.state != NodeState::Gone)
            .map(|node| (node.node, node.address.as_str().into()))
            .collect();
        let shards = table.shards().map(|(id, shard)| {
            // Include a replica that is being moved off its host, because that replica may still lead the shard.
            let mut replicas: Vec<_> = table.replicas_that_must_run(table.group_of(id)).collect();
            replicas.sort_by_key(|replica| replica.replica != shard.preferred_leader);
            let host =
                |node: NodeUuid| addresses.get(&node).map(|address| ShardHost { node, address: address.clone() });
            replicas.into_iter().filter_map(|replica| host(replica.node)).collect()
        });
        ShardMap { revision: table.revision.0, shards: shards.collect() }
    }
}

/// A shard's leader and its Raft term.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LeaderHint {
    pub node: NodeUuid,
    pub term: u64,
}

/// The router's information about a shard's leader.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Known {
    hint: LeaderHint,
    status: LeaderStatus,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum LeaderStatus {
    /// The gateway has heard of the leader only from other hosts. Those hosts learn of a new leader a few milliseconds
    /// before it is ready.
    Named,
    /// The leader is ready for calls: it has announced itself or has served a call.
    Serving,
    /// The leader did not answer a call. The router keeps its term, to recognise outdated hints.
    Unresponsive,
}

impl Known {
    fn serves(&self) -> bool {
        self.status == LeaderStatus::Serving
    }
}

pub struct Router {
    map: watch::Sender<Option<Arc<ShardMap>>>,
    hints: Mutex<HashMap<ShardId, Known>>,
    /// Wakes waiting calls whenever the router's information about a leader changes.
    news: watch::Sender<()>,
    /// Unresponsive hosts, each with the monotonic time until which it is skipped.
    suspects: Mutex<HashMap<NodeUuid, Duration>>,
    clock: Arc<dyn Clock>,
}

impl Router {
    /// Creates a router without a shard map. Lookups return `None` until [`Router::replace_map`] is called.
    pub fn new(clock: Arc<dyn Clock>) -> Self {
        let (map, news) = (watch::Sender::new(None), watch::Sender::new(()));
        Router { map, hints: Mutex::default(), news, suspects: Mutex::default(), clock }
    }

    /// Replaces the shard map. Its revision may be lower than the current one if the cluster was restored.
    pub fn replace_map(&self, map: ShardMap) {
        self.map.send_replace(Some(Arc::new(map)));
    }

    /// Forgets all leaders, so that the router accepts the lower Raft terms of a restored cluster.
    pub fn forget_leaders(&self) {
        self.hints.lock().clear();
    }

    pub fn map(&self) -> Option<Arc<ShardMap>> {
        self.map.borrow().clone()
    }

    /// Waits for a shard map newer than `revision`, or for any map if `revision` is `None`.
    pub async fn wait_for_newer_map(&self, revision: Option<u64>) {
        let newer = |map: &Option<Arc<ShardMap>>| map.as_ref().map(|map| map.revision) > revision;
        // The router owns the sender, so the wait cannot fail.
        let _ = self.map.subscribe().wait_for(newer).await;
    }

    /// Returns the room's shard, or `None` if there is no shard map yet.
    pub fn shard_of(&self, project: &ProjectId, room: &RoomName) -> Option<ShardId> {
        let shards = u16::try_from(self.map()?.shards.len()).ok()?;
        Some(conclave_placement::shard_of(conclave_placement::slot(project, room), shards))
    }

    /// Records a leader that has announced that it is ready to serve. Ignores `hint` if the router already knows a
    /// newer Raft term.
    pub fn learn(&self, shard: ShardId, hint: LeaderHint) {
        self.note(shard, Known { hint, status: LeaderStatus::Serving });
    }

    /// Records a shard's leader, as named by a host that redirected a call. That leader may not be ready to serve yet.
    pub fn hear(&self, shard: ShardId, hint: LeaderHint) {
        self.note(shard, Known { hint, status: LeaderStatus::Named });
    }

    fn note(&self, shard: ShardId, news: Known) {
        let mut hints = self.hints.lock();
        let known = hints.get(&shard);
        if known.is_some_and(|known| news.hint.term < known.hint.term) {
            return;
        }
        if known.is_some_and(|known| known.hint == news.hint && known.serves()) {
            return;
        }
        if known != Some(&news) {
            hints.insert(shard, news);
            drop(hints);
            self.news.send_replace(());
        }
    }

    /// Returns the leader if it is known to be serving and is not suspected to be down.
    pub fn serving(&self, shard: ShardId) -> Option<ShardHost> {
        let known = self.known(shard).filter(|known| known.serves() && !self.is_suspect(known.hint.node))?;
        self.find_shard_host_by_node(shard, known.hint.node)
    }

    /// Returns the leader and term of the shard, if that leader is known to be serving.
    pub fn serving_leader_and_term(&self, shard: ShardId) -> Option<LeaderHint> {
        self.known(shard).filter(Known::serves).map(|known| known.hint)
    }

    /// Waits until a new leader of the shard announces that it is serving. A new leader announces itself as soon as it
    /// can serve, so the wait adds no delay after an election.
    pub async fn wait_for_new_serving_leader(&self, shard: ShardId) {
        let mut news = self.news.subscribe();
        let before = self.known(shard);
        loop {
            // The router owns the sender, so the wait cannot fail.
            let _ = news.changed().await;
            let present = self.known(shard);
            if present.is_some_and(|known| known.serves()) && present != before {
                return;
            }
        }
    }

    /// Waits until a host other than `node` leads the shard, in a term newer than the one known when this call began.
    /// Callers use this to stop waiting for a hung leader, which cannot report that it has been replaced.
    pub async fn wait_for_other_leader(&self, shard: ShardId, node: NodeUuid) -> (ShardHost, u64) {
        let mut news = self.news.subscribe();
        let known_term = self.hints.lock().get(&shard).map_or(0, |known| known.hint.term);
        loop {
            let hint = self.known(shard).map(|known| known.hint);
            let newer = hint.filter(|hint| hint.node != node && hint.term > known_term);
            if let Some((hint, host)) =
                newer.and_then(|hint| Some((hint, self.find_shard_host_by_node(shard, hint.node)?)))
            {
                return (host, hint.term);
            }
            // The router owns the sender, so the wait cannot fail.
            let _ = news.changed().await;
        }
    }

    /// Returns the shard's leader, unless that leader has stopped answering.
    fn known(&self, shard: ShardId) -> Option<Known> {
        self.hints.lock().get(&shard).copied().filter(|known| known.status != LeaderStatus::Unresponsive)
    }

    fn find_shard_host_by_node(&self, shard: ShardId, node: NodeUuid) -> Option<ShardHost> {
        let map = self.map()?;
        map.shards.get(usize::from(shard.0))?.iter().find(|host| host.node == node).cloned()
    }

    /// Notes that this host has just answered as the shard's leader.
    pub fn confirm(&self, shard: ShardId, node: NodeUuid) {
        let mut hints = self.hints.lock();
        let term = hints.get(&shard).map_or(0, |known| known.hint.term);
        hints.insert(shard, Known { hint: LeaderHint { node, term }, status: LeaderStatus::Serving });
    }

    /// Records that `node` did not answer a call for `shard`. The router avoids the host for `SUSPECT_FOR`, and no
    /// longer treats it as the shard's leader.
    pub fn suspect(&self, shard: ShardId, node: NodeUuid) {
        let mut hints = self.hints.lock();
        if let Some(known) = hints.get_mut(&shard).filter(|known| known.hint.node == node) {
            known.status = LeaderStatus::Unresponsive;
        }
        drop(hints);
        let now = self.clock.monotonic();
        let mut suspects = self.suspects.lock();
        suspects.retain(|_, until| *until > now);
        suspects.insert(node, now + SUSPECT_FOR);
    }

    pub fn is_suspect(&self, node: NodeUuid) -> bool {
        self.suspects.lock().get(&node).is_some_and(|until| *until > self.clock.monotonic())
    }

    /// Returns the host to try first. Prefers the known leader, and then any host that is not suspected to be down. If
    /// all hosts are suspected, returns the shard's first host.
    pub fn first(&self, shard: ShardId) -> Option<ShardHost> {
        let map = self.map()?;
        let hosts = map.shards.get(usize::from(shard.0))?;
        let leader = self.known(shard).map(|known| known.hint.node);
        let leading = hosts.iter().find(|host| Some(host.node) == leader && !self.is_suspect(host.node));
        leading.or_else(|| hosts.iter().find(|host| !self.is_suspect(host.node))).or(hosts.first()).cloned()
    }

    /// Returns the host to try after a call to the host `asked` has failed. In order of preference:
    /// 1. the known leader, unless it is `asked` or is suspected to be down;
    /// 2. the shard's next host that is not suspected to be down;
    /// 3. the shard's next host.
    pub fn after(&self, shard: ShardId, asked: NodeUuid) -> Option<ShardHost> {
        let map = self.map()?;
        let hosts = map.shards.get(usize::from(shard.0))?;
        let leader = self.known(shard).map(|known| known.hint.node).filter(|leader| *leader != asked);
        let position = hosts.iter().position(|host| host.node == asked).map_or(0, |position| position + 1);
        let mut others = hosts.iter().cycle().skip(position).take(hosts.len());
        let leading = hosts.iter().find(|host| Some(host.node) == leader && !self.is_suspect(host.node));
        let next = hosts.get(position % hosts.len().max(1));
        leading.or_else(|| others.find(|host| !self.is_suspect(host.node))).or(next).cloned()
    }

    /// Returns the shard's host whose address or node uuid is `name`.
    pub fn find_shard_host_by_address_or_uuid(&self, shard: ShardId, name: &str) -> Option<ShardHost> {
        let map = self.map()?;
        let hosts = map.shards.get(usize::from(shard.0))?;
        hosts.iter().find(|host| *host.address == *name || name.parse() == Ok(host.node)).cloned()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::ManualClock;

    const SHARD: ShardId = ShardId(0);

    fn node(number: u8) -> NodeUuid {
        NodeUuid([number; 16])
    }

    fn router() -> (Router, Arc<ManualClock>) {
        let clock = Arc::new(ManualClock::default());
        let router = Router::new(clock.clone());
        let hosts = (1..=3).map(|number| ShardHost { node: node(number), address: "127.0.0.1:1".into() }).collect();
        router.replace_map(ShardMap { revision: 3, shards: vec![hosts] });
        (router, clock)
    }

    fn told<F: Future>(waiting: &mut std::pin::Pin<&mut F>) -> Option<F::Output> {
        futures::FutureExt::now_or_never(waiting.as_mut())
    }

    fn asked(host: Option<ShardHost>) -> u8 {
        host.unwrap().node.0[0]
    }

    #[test]
    fn known_leader_is_tried_first_unless_it_recently_failed_to_answer() {
        let (router, clock) = router();
        assert_eq!(asked(router.first(SHARD)), 1);
        router.learn(SHARD, LeaderHint { node: node(3), term: 5 });
        assert_eq!(asked(router.first(SHARD)), 3);
        router.suspect(SHARD, node(3));
        assert_eq!(asked(router.first(SHARD)), 1);
        router.learn(SHARD, LeaderHint { node: node(3), term: 5 });
        assert_eq!(asked(router.first(SHARD)), 1, "others may still name it");
        clock.advance(SUSPECT_FOR);
        assert_eq!(asked(router.first(SHARD)), 3);
    }

    #[test]
    fn leader_hint_with_an_older_term_is_ignored() {
        let (router, _) = router();
        router.learn(SHARD, LeaderHint { node: node(3), term: 5 });
        router.learn(SHARD, LeaderHint { node: node(2), term: 4 });
        assert_eq!(asked(router.first(SHARD)), 3);
        router.learn(SHARD, LeaderHint { node: node(2), term: 6 });
        assert_eq!(asked(router.first(SHARD)), 2);
    }

    #[test]
    fn waiting_for_a_leader_ends_when_it_announces_itself_but_not_when_a_redirect_names_it() {
        let (router, _) = router();
        let hint = LeaderHint { node: node(3), term: 5 };
        let mut news = std::pin::pin!(router.wait_for_new_serving_leader(SHARD));
        assert_eq!(told(&mut news), None);
        router.hear(SHARD, hint);
        assert_eq!(told(&mut news), None, "it may not answer yet");
        assert_eq!(asked(router.first(SHARD)), 3, "whoever asks now asks there");
        assert_eq!(router.serving(SHARD), None);
        let mut later = std::pin::pin!(router.wait_for_new_serving_leader(SHARD));
        assert_eq!(told(&mut later), None);
        router.learn(SHARD, hint);
        assert_eq!((told(&mut news), told(&mut later)), (Some(()), Some(())));
        router.hear(SHARD, hint);
        assert_eq!(asked(router.serving(SHARD)), 3, "hearsay takes nothing back");
        router.hear(SHARD, LeaderHint { node: node(2), term: 6 });
        assert_eq!(router.serving(SHARD), None);
        router.learn(SHARD, hint);
        assert_eq!(router.serving(SHARD), None, "an older term");
    }

    #[test]
    fn leader_that_did_not_answer_is_no_longer_treated_as_ready() {
        let (router, clock) = router();
        router.confirm(SHARD, node(3));
        assert_eq!(asked(router.serving(SHARD)), 3);
        router.suspect(SHARD, node(3));
        router.learn(SHARD, LeaderHint { node: node(3), term: 5 });
        assert_eq!(router.serving(SHARD), None);
        clock.advance(SUSPECT_FOR);
        assert_eq!(asked(router.serving(SHARD)), 3);
    }

    #[test]
    fn wait_for_other_leader_ends_only_when_another_host_leads_in_a_newer_term() {
        let (router, _) = router();
        router.learn(SHARD, LeaderHint { node: node(2), term: 5 });
        router.confirm(SHARD, node(1));
        let mut elsewhere = std::pin::pin!(router.wait_for_other_leader(SHARD, node(1)));
        assert_eq!(told(&mut elsewhere), None);
        router.learn(SHARD, LeaderHint { node: node(2), term: 5 });
        assert_eq!(told(&mut elsewhere), None, "the old hint, told again");
        router.learn(SHARD, LeaderHint { node: node(1), term: 6 });
        assert_eq!(told(&mut elsewhere), None, "the host itself");
        router.learn(SHARD, LeaderHint { node: node(3), term: 7 });
        let (host, term) = told(&mut elsewhere).expect("deposed");
        assert_eq!((host.node, term), (node(3), 7));
    }

    #[test]
    fn outdated_hint_does_not_end_an_attempt_after_the_leader_stopped_answering() {
        let (router, _) = router();
        router.learn(SHARD, LeaderHint { node: node(2), term: 5 });
        router.suspect(SHARD, node(2));
        let mut elsewhere = std::pin::pin!(router.wait_for_other_leader(SHARD, node(1)));
        assert_eq!(told(&mut elsewhere), None);
        router.hear(SHARD, LeaderHint { node: node(3), term: 4 });
        assert_eq!(told(&mut elsewhere), None, "an earlier leader");
        assert_eq!(asked(router.first(SHARD)), 1);
        router.hear(SHARD, LeaderHint { node: node(2), term: 5 });
        assert_eq!(told(&mut elsewhere), None, "the leader that stopped answering");
        router.learn(SHARD, LeaderHint { node: node(3), term: 6 });
        assert_eq!(told(&mut elsewhere).map(|(host, term)| (host.node, term)), Some((node(3), 6)));
    }

    #[test]
    fn next_host_wraps_around_and_skips_unresponsive_hosts() {
        let (router, _) = router();
        assert_eq!(asked(router.after(SHARD, node(1))), 2);
        assert_eq!(asked(router.after(SHARD, node(3))), 1);
        router.suspect(SHARD, node(2));
        assert_eq!(asked(router.after(SHARD, node(1))), 3);
        for number in 1..=3 {
            router.suspect(SHARD, node(number));
        }
        assert_eq!(asked(router.after(SHARD, node(1))), 2, "somebody is asked even when all are suspect");
    }

    #[test]
    fn restored_cluster_replaces_the_map_and_leaders_of_higher_terms() {
        let (router, _) = router();
        router.learn(SHARD, LeaderHint { node: node(1), term: 9 });
        router.forget_leaders();
        router.replace_map(ShardMap { revision: 2, shards: router.map().unwrap().shards.clone() });
        router.learn(SHARD, LeaderHint { node: node(2), term: 1 });
        assert_eq!((router.map().unwrap().revision, asked(router.first(SHARD))), (2, 2));
    }
}
