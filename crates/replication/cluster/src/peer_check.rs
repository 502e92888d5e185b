//! Finds the other hosts, and decides which process may act as each node.
//!
//! A host *visits* a peer: it probes the address that the peer advertises, and compares the peer's
//! [record of starts](crate::starts) with its own. Only a process that has passed a visit gets a Raft stream. A visit
//! needs no leader, so it also finds hosts whose new addresses the cluster table cannot list yet.
//!
//! This host believes only answers to its own probes. A copy that advertises the address of its original is therefore
//! never admitted, and with TLS each answer comes with a certificate for the address.
//!
//! [`known`] holds the decisions, and [`rounds`] the background work.

mod known;
mod rounds;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use conclave_network::WarningRateLimiter;
use conclave_raft::RaftNode;
use conclave_storage::Engine;
use conclave_transport::{PeerGate, PeerProcess};
use conclave_types::{ClusterUuid, NodeUuid, OldPeer};
use futures::future::{BoxFuture, join_all};
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

use crate::client::{MetaClient, MetaClientError, ProbedHostInfo};
use crate::cluster::StartError;
use crate::identity::{DataFolder, FolderError};
use crate::starts::StartRecord;
use crate::table::ClusterTable;
use crate::{TableSender, arrival, machine};
use known::Known;

/// Time after which an address counts as silent. Connecting and answering each have a shorter limit of their own.
const PROBE_TIMEOUT: Duration = Duration::from_secs(6);

/// Reason why a data folder must not act as its node.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum CopyError {
    #[error(
        "the data folder is a copy of that of node {node}, which runs at {address}: to add a host, start it with an \
         empty folder and an address of its own; to move the node, stop it first; to try a backup, run \
         `conclave recover` on it first"
    )]
    OriginalRuns { node: NodeUuid, address: String },
    #[error(
        "the data folder of node {node} is an older copy: the host at {witness} has met a later state of it, so it may \
         lack acknowledged writes; bring the newest folder back, or start with an empty one, which is rebuilt"
    )]
    Older { node: NodeUuid, witness: String },
}

/// Reason why a visit admitted no process.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(crate) enum VisitError {
    #[error("no host of this cluster answers at the address")]
    Silent,
    #[error(transparent)]
    TooOld(OldPeer),
    #[error("the host has met a state of this node that this data folder lacks")]
    KnowsAnotherCopy,
    #[error(transparent)]
    Copy(#[from] CopyError),
}

pub(crate) struct PeerCheck {
    own: PeerProcess,
    /// The cluster that the data folder belonged to at the start.
    cluster: Option<ClusterUuid>,
    client: MetaClient,
    table: TableSender,
    known: Mutex<Known>,
    /// Notified when the record of starts must be saved, or this host must stop.
    changed: Notify,
    /// Notified when a process that has not been visited announces itself.
    announced: Notify,
    warnings: WarningRateLimiter,
}

impl PeerCheck {
    /// Records this start in the store. Must run before any replica is opened. Calls other hosts only if this host's
    /// address has changed, and writes nothing if the node still runs at its earlier address.
    pub async fn start(
        advertise: &str,
        folder: &DataFolder,
        client: MetaClient,
        table: TableSender,
        raft: &RaftNode,
        engine: &dyn Engine,
    ) -> Result<Arc<PeerCheck>, StartError> {
        let (node, previous) = (folder.node(), StartRecord::load(engine)?);
        if let Some(witness) = previous.as_ref().and_then(|record| record.refused_by.clone()) {
            return Err(CopyError::Older { node, witness }.into());
        }
        let listed = machine::load(engine)?.and_then(|table| Some(table.node(node)?.address.clone()));
        let earlier = previous.iter().map(|record| record.address.clone()).chain(listed);
        let earlier = earlier.filter(|address| address != advertise).collect();
        let mut random = [0; 8];
        getrandom::fill(&mut random).map_err(FolderError::Random)?;
        let start_id = u64::from_le_bytes(random).max(1);
        let record = StartRecord::started(previous, start_id, folder.store(), advertise.into());
        let check = Arc::new(PeerCheck {
            own: PeerProcess { node, start_id, address: advertise.into() },
            cluster: folder.cluster(),
            client,
            table,
            known: Mutex::new(Known::new(node, record.clone())),
            changed: Notify::new(),
            announced: Notify::new(),
            warnings: WarningRateLimiter::default(),
        });
        check.check_no_original_runs(node, earlier, |_| true).await?;
        raft.write_durably(record.saving()).await?;
        Ok(check)
    }

    pub fn record(&self) -> StartRecord {
        self.known.lock().record.clone()
    }

    /// Has `peer` visited soon, unless it has passed a visit already.
    pub fn note_announcement(&self, peer: PeerProcess) {
        if self.known.lock().note_announcement(peer) {
            self.announced.notify_one();
        }
    }

    /// Checks that a registration takes the place of no running host, and comes from no older copy. Calls other hosts
    /// only if the registration changes the node's address or store.
    pub async fn check_registration(&self, node: NodeUuid, address: &str, store: u32) -> Result<(), VisitError> {
        let Some(listed) = self.table().and_then(|table| table.node(node).cloned()) else { return Ok(()) };
        // The state machine refuses a store that was replaced.
        if store < listed.store || store == listed.store && address == listed.address {
            return Ok(());
        }
        let is_original = |record: &StartRecord| record.address != address || record.store != store;
        let original = self.check_no_original_runs(node, BTreeSet::from([listed.address]), is_original);
        let (original, visited) = tokio::join!(original, self.visit(address, None));
        original?;
        match visited {
            Ok(_) | Err(VisitError::Silent) => Ok(()),
            Err(refusal) => Err(refusal),
        }
    }

    /// Visits the host at `address`, and returns its record if it is admitted. An `announcement` makes that host return
    /// the visit.
    async fn visit(&self, address: &str, announcement: Option<&PeerProcess>) -> Result<StartRecord, VisitError> {
        let visited = Box::pin(self.probe_and_admit(address, announcement)).await;
        if let Err(refusal) = &visited {
            self.known.lock().note_unreached(address);
            if *refusal != VisitError::Silent && self.warnings.allows_warning() {
                tracing::warn!(address, %refusal, "refused a peer");
            }
        }
        if self.known.lock().needs_saving {
            self.changed.notify_one();
        }
        visited
    }

    async fn probe_and_admit(
        &self,
        address: &str,
        announcement: Option<&PeerProcess>,
    ) -> Result<StartRecord, VisitError> {
        let mut answer = self.probe(address, announcement).await?;
        let advertised = answer.starts.address.clone();
        if advertised != address {
            answer = self.probe(&advertised, announcement).await?;
        }
        let node = answer.node;
        if node == self.own.node {
            return self.known.lock().meet_own_node(&advertised, answer.starts);
        }
        let record = answer.starts;
        if record.address != advertised {
            return Err(VisitError::Silent);
        }
        let table = self.table();
        let earlier = self.known.lock().earlier_addresses(node, &record, table.as_deref());
        let is_original = |other: &StartRecord| other.address != advertised;
        self.check_no_original_runs(node, earlier, is_original).await?;
        self.known.lock().meet(node, &record, table.as_deref())?;
        Ok(record)
    }

    /// Fails if `node` answers at one of the addresses. Two addresses can lead to the same process, so `is_original`
    /// tells from the answer whether it comes from another process than the one being checked.
    async fn check_no_original_runs(
        &self,
        node: NodeUuid,
        addresses: BTreeSet<String>,
        is_original: impl Fn(&StartRecord) -> bool,
    ) -> Result<(), CopyError> {
        let answers = join_all(addresses.iter().map(|address| self.probe(address, None))).await;
        match answers.into_iter().flatten().find(|answer| answer.node == node && is_original(&answer.starts)) {
            Some(original) => Err(CopyError::OriginalRuns { node, address: original.address }),
            None => Ok(()),
        }
    }

    /// Returns the answer of the host at `address`, unless that host belongs to another cluster.
    async fn probe(&self, address: &str, announcement: Option<&PeerProcess>) -> Result<ProbedHostInfo, VisitError> {
        let probe = self.client.probe_announcing(address, self.own.node, announcement);
        let answer = match timeout(PROBE_TIMEOUT, probe).await {
            Ok(Ok(answer)) => answer,
            Ok(Err(MetaClientError::TooOld { .. })) => return Err(VisitError::TooOld(OldPeer)),
            Ok(Err(_)) | Err(_) => return Err(VisitError::Silent),
        };
        let ours = self.cluster.or_else(|| Some(self.table()?.cluster));
        if ours.zip(answer.cluster).is_some_and(|(ours, theirs)| ours != theirs) {
            return Err(VisitError::Silent);
        }
        Box::pin(self.follow_repair(&answer)).await;
        Ok(answer)
    }

    /// Takes the table of a peer that knows of a repair of the metadata group. This host may still stream its table
    /// from former members, which never send that one.
    async fn follow_repair(&self, peer: &ProbedHostInfo) {
        let Some(own) = self.table().filter(|own| peer.table_revision.is_repaired_since(own.revision)) else { return };
        let repaired = arrival::find_cluster(&self.client, std::slice::from_ref(&peer.address)).await;
        machine::publish(&self.table, repaired.filter(|repaired| repaired.cluster == own.cluster).map(Arc::new));
    }

    fn table(&self) -> Option<Arc<ClusterTable>> {
        self.table.borrow().clone()
    }
}

impl PeerGate for PeerCheck {
    fn own_process(&self) -> PeerProcess {
        self.own.clone()
    }

    fn admit(&self, peer: PeerProcess) -> BoxFuture<'_, Result<CancellationToken, String>> {
        Box::pin(async move {
            if let Some(admission) = self.known.lock().admission(&peer) {
                return Ok(admission);
            }
            self.visit(&peer.address, None).await.map_err(|refusal| refusal.to_string())?;
            self.known.lock().admission(&peer).ok_or_else(|| "another process answers at the address".to_owned())
        })
    }

    fn reached_address(&self, node: NodeUuid) -> Option<String> {
        self.known.lock().reached_address(node)
    }
}
