//! A host's knowledge of its peers, and the decisions that follow from the answer to a probe. Does no I/O.

use std::collections::{BTreeMap, BTreeSet};

use conclave_transport::PeerProcess;
use conclave_types::NodeUuid;
use tokio_util::sync::CancellationToken;

use super::{CopyError, VisitError};
use crate::starts::{Met, StartRecord};
use crate::table::{ClusterTable, check_address};

/// Maximum number of announced processes that wait for a visit. A process that finds no room announces itself again.
const MAX_ANNOUNCED: usize = 64;

pub(super) struct Known {
    node: NodeUuid,
    pub record: StartRecord,
    /// True if the record has a change that must not wait for the next regular save, or if `failure` was set.
    pub needs_saving: bool,
    /// The reason why this host must stop.
    pub failure: Option<CopyError>,
    /// Addresses of processes that have asked for a visit.
    pub announced: BTreeSet<String>,
    /// The start id of each node's admitted process, and the token that ends the streams with that process.
    admitted: BTreeMap<NodeUuid, (u64, CancellationToken)>,
    /// The addresses whose latest visit succeeded.
    reached: BTreeMap<NodeUuid, String>,
    /// The newest starts that admitted peers have met. They only suggest addresses to visit.
    reported: BTreeMap<(NodeUuid, u32), Met>,
}

impl Known {
    pub fn new(node: NodeUuid, record: StartRecord) -> Known {
        Known {
            node,
            reported: record.met.clone(),
            record,
            needs_saving: false,
            failure: None,
            announced: BTreeSet::new(),
            admitted: BTreeMap::new(),
            reached: BTreeMap::new(),
        }
    }

    /// Admits the process of `node` that answered with `theirs`, unless its store or this host's is an older copy.
    pub fn meet(
        &mut self,
        node: NodeUuid,
        theirs: &StartRecord,
        table: Option<&ClusterTable>,
    ) -> Result<(), VisitError> {
        let is_replaced = |node, store| table.and_then(|table| table.node(node)).is_some_and(|now| now.store > store);
        let before = self.record.met.get(&(node, theirs.store)).map(|met| met.start);
        // Two answers of one process can overtake each other, so a lower age of the same start proves nothing here.
        let same_start = before.filter(|before| before.id == theirs.current.id);
        if is_replaced(node, theirs.store) || same_start.is_none() && before.is_some_and(|start| theirs.lacks(start)) {
            return Err(CopyError::Older { node, witness: self.record.address.clone() }.into());
        }
        self.check_own_store(node, theirs, table)?;

        let start = same_start.filter(|before| before.age > theirs.current.age).unwrap_or(theirs.current);
        self.record.met.insert((node, theirs.store), Met { start, address: theirs.address.clone() });
        self.needs_saving |= same_start.is_none();
        if self.admitted.get(&node).is_none_or(|(id, _)| *id != start.id)
            && let Some((_, streams)) = self.admitted.insert(node, (start.id, CancellationToken::new()))
        {
            streams.cancel();
        }
        self.note_unreached(&theirs.address);
        self.reached.insert(node, theirs.address.clone());
        for (store, met) in &theirs.met {
            if self.reported.get(store).is_none_or(|known| known.start.age < met.start.age) {
                self.reported.insert(*store, met.clone());
            }
        }
        for stores in [&mut self.record.met, &mut self.reported] {
            stores.retain(|(node, store), _| !is_replaced(*node, *store));
        }
        Ok(())
    }

    /// Fails if the peer has met a state of this node that this store lacks.
    ///
    /// That alone does not stop this host: copies of several hosts may have met each other, and their word must not
    /// count against the originals. The peer must answer at its listed address, and must have met this node at this
    /// host's address or at the listed one.
    fn check_own_store(
        &mut self,
        peer: NodeUuid,
        theirs: &StartRecord,
        table: Option<&ClusterTable>,
    ) -> Result<(), VisitError> {
        let met = theirs.met.get(&(self.node, self.record.store));
        let Some(met) = met.filter(|met| self.record.lacks(met.start)) else { return Ok(()) };
        let is_member = table.is_none() || listed_address(table, peer) == Some(&theirs.address);
        let was_met_here = met.address == self.record.address;
        if is_member && (was_met_here || listed_address(table, self.node) == Some(&met.address)) {
            // A supervisor restarts this host, perhaps while the witness is down, so the store keeps the refusal. A
            // backup that was only tried at another address stays usable.
            if was_met_here {
                self.record.refused_by = Some(theirs.address.clone());
            }
            self.fail(CopyError::Older { node: self.node, witness: theirs.address.clone() });
        }
        Err(VisitError::KnowsAnotherCopy)
    }

    /// Handles an answer from `address` that carries this host's own node id.
    pub fn meet_own_node(&mut self, address: &str, theirs: StartRecord) -> Result<StartRecord, VisitError> {
        let copy = CopyError::OriginalRuns { node: self.node, address: self.record.address.clone() };
        if address != self.record.address {
            return Err(copy.into());
        }
        if theirs.current.id != self.record.current.id {
            self.fail(copy.clone());
            return Err(copy.into());
        }
        self.reached.insert(self.node, address.into());
        Ok(theirs)
    }

    /// Returns the other addresses at which the node must be silent before the process with `theirs` is admitted.
    pub fn earlier_addresses(
        &self,
        node: NodeUuid,
        theirs: &StartRecord,
        table: Option<&ClusterTable>,
    ) -> BTreeSet<String> {
        let met = self.record.met.range((node, 0)..=(node, u32::MAX)).map(|(_, met)| met);
        if met.clone().any(|met| met.start.id == theirs.current.id && met.address == theirs.address) {
            return BTreeSet::new();
        }
        let addresses = met.map(|met| &met.address).chain(listed_address(table, node));
        addresses.filter(|address| **address != theirs.address).cloned().collect()
    }

    /// Returns the addresses for the regular visits. Includes the `seeds` only while a host is missing.
    pub fn addresses_to_visit(&self, seeds: &[String], table: Option<&ClusterTable>) -> BTreeSet<String> {
        let mut addresses = BTreeSet::new();
        let mut missing = BTreeSet::new();
        for peer in table.iter().flat_map(|table| table.nodes_not_removed()).filter(|peer| peer.node != self.node) {
            addresses.insert(self.reached.get(&peer.node).unwrap_or(&peer.address));
            if !self.reached.contains_key(&peer.node) {
                missing.insert(peer.node);
            }
        }
        if table.is_none() || !missing.is_empty() {
            let met = self.record.met.iter().chain(&self.reported);
            addresses.extend(met.filter(|((node, _), _)| missing.contains(node)).map(|(_, met)| &met.address));
            addresses.extend(seeds);
        }
        if !addresses.is_empty() && !self.reached.contains_key(&self.node) {
            addresses.insert(&self.record.address);
        }
        addresses.into_iter().cloned().collect()
    }

    /// Returns the token that ends the streams with `peer`, if that process is admitted.
    pub fn admission(&self, peer: &PeerProcess) -> Option<CancellationToken> {
        let (start_id, streams) = self.admitted.get(&peer.node)?;
        (*start_id == peer.start_id && self.failure.is_none()).then(|| streams.child_token())
    }

    pub fn reached_address(&self, node: NodeUuid) -> Option<String> {
        self.reached.get(&node).cloned()
    }

    pub fn note_unreached(&mut self, address: &str) {
        self.reached.retain(|_, reached| reached != address);
    }

    /// Returns true if `peer` now waits for a visit.
    pub fn note_announcement(&mut self, peer: PeerProcess) -> bool {
        let is_new = peer.node != self.node && self.admission(&peer).is_none();
        let has_room = self.announced.len() < MAX_ANNOUNCED;
        is_new && has_room && check_address(&peer.address).is_ok() && self.announced.insert(peer.address)
    }

    fn fail(&mut self, reason: CopyError) {
        self.failure.get_or_insert(reason);
        self.needs_saving = true;
        self.admitted.values().for_each(|(_, streams)| streams.cancel());
    }
}

fn listed_address(table: Option<&ClusterTable>, node: NodeUuid) -> Option<&String> {
    Some(&table?.node(node)?.address)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::starts::Start;
    use crate::table::tests::sample;

    const OWN: NodeUuid = NodeUuid([1; 16]);
    const PEER: NodeUuid = NodeUuid([2; 16]);
    const HERE: &str = "host-1:7000";
    const THERE: &str = "host-2:7000";

    fn record(address: &str, ids: &[u64]) -> StartRecord {
        ids.iter().fold(None, |record, id| Some(StartRecord::started(record, *id, 1, address.into()))).unwrap()
    }

    fn admission(known: &Known, start_id: u64) -> Option<CancellationToken> {
        known.admission(&PeerProcess { node: PEER, start_id, address: THERE.into() })
    }

    #[test]
    fn later_start_ends_the_streams_of_the_earlier_one_and_an_older_copy_does_not() {
        let mut known = Known::new(OWN, record(HERE, &[1]));
        known.meet(PEER, &record(THERE, &[5]), None).unwrap();
        let first = admission(&known, 5).unwrap();
        known.meet(PEER, &record(THERE, &[5, 6]), None).unwrap();
        let second = admission(&known, 6).unwrap();
        let older = CopyError::Older { node: PEER, witness: HERE.into() };
        assert_eq!(known.meet(PEER, &record(THERE, &[5, 7, 8]), None), Err(older.into()));
        assert!(first.is_cancelled() && !second.is_cancelled());
        assert!(admission(&known, 5).is_none() && admission(&known, 8).is_none());
    }

    #[test]
    fn late_answer_of_a_running_peer_is_accepted_and_does_not_lower_its_age() {
        let mut known = Known::new(OWN, record(HERE, &[1]));
        let mut aged = record(THERE, &[5]);
        aged.current.age += 1;
        known.meet(PEER, &aged, None).unwrap();
        known.meet(PEER, &record(THERE, &[5]), None).unwrap();
        assert!(known.meet(PEER, &record(THERE, &[5, 6]), None).is_err());
    }

    #[test]
    fn old_store_may_return_until_the_table_lists_its_successor() {
        let (mut known, mut table) = (Known::new(OWN, record(HERE, &[1])), sample());
        known.meet(PEER, &record(THERE, &[5]), Some(&table)).unwrap();
        known.meet(PEER, &StartRecord::started(None, 9, 2, THERE.into()), Some(&table)).unwrap();
        known.meet(PEER, &record(THERE, &[5, 6]), Some(&table)).unwrap();
        table.nodes.get_mut(&PEER).unwrap().store = 2;
        assert!(known.meet(PEER, &record(THERE, &[5, 6, 7]), Some(&table)).is_err());
    }

    #[test]
    fn host_stops_only_on_the_word_of_a_member_that_met_the_real_node() {
        for (own, peer, met_at, stops, is_kept) in [
            (HERE, THERE, HERE, true, true),
            ("copy:1", THERE, HERE, true, false),
            (HERE, "copy:2", "copy:1", false, false),
            (HERE, "copy:2", HERE, false, false),
            (HERE, THERE, "copy:1", false, false),
        ] {
            let mut known = Known::new(OWN, record(own, &[1, 2]));
            let mut theirs = record(peer, &[5]);
            theirs.met.insert((OWN, 1), Met { start: Start { id: 3, age: 2 }, address: met_at.into() });
            assert_eq!(known.meet(PEER, &theirs, Some(&sample())), Err(VisitError::KnowsAnotherCopy));
            let outcome = (known.failure.is_some(), known.record.refused_by.is_some());
            assert_eq!(outcome, (stops, is_kept), "{own} {peer} {met_at}");
            assert!(known.record.met.is_empty() && admission(&known, 5).is_none());
        }
    }
}
