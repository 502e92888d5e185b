//! Reads a host's storage counters through the admin API.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Context, Result};
use conclave_cluster::{ClusterToken, proof};
use conclave_network::Network;
use conclave_proto::internal::v1::GetHostStatusRequest;
use conclave_proto::internal::v1::admin_service_client::AdminServiceClient;
use conclave_tests::cluster::CLUSTER_TOKEN;
use tonic::Request;
use tonic::metadata::{Ascii, MetadataValue};
use tonic::transport::{Channel, Endpoint};

/// Client for one host's admin service.
pub struct HostStatusClient {
    channel: Channel,
    proof: MetadataValue<Ascii>,
}

/// A host's counters: totals since it opened its store, or the difference between two readings.
#[derive(Debug, Clone, Default)]
pub struct Counters {
    /// Number of shards that the host currently leads and serves.
    pub leading: usize,
    pub syncs: u64,
    pub wal_bytes: u64,
    /// Number of entries in the logs of all groups on the host, including purged ones.
    pub entries: u64,
    pub families: BTreeMap<String, Family>,
    /// Last applied log index of each shard on the host.
    pub applied: BTreeMap<u32, Option<u64>>,
    /// Number of appended and retained Raft log entries, for each shard on the host.
    pub logs: BTreeMap<u32, Log>,
    /// Current Raft term of each shard on the host.
    pub terms: BTreeMap<u32, u64>,
}

/// Entry counts of a shard's Raft log.
#[derive(Debug, Clone, Copy, Default)]
pub struct Log {
    /// Number of entries ever appended, including purged ones.
    pub appended: u64,
    pub kept: u64,
}

#[derive(Debug, Clone, Copy, Default)]
pub struct Family {
    pub operations: u64,
    pub written_bytes: u64,
    /// Current size of the live SST files.
    pub table_bytes: u64,
}

impl HostStatusClient {
    /// `address` is `host:port`.
    pub fn of(address: &str) -> Result<HostStatusClient> {
        HostStatusClient::over(&Network::default(), address)
    }

    /// Like [`HostStatusClient::of`], but connects through `network`, which may use TLS.
    pub fn over(network: &Network, address: &str) -> Result<HostStatusClient> {
        let token: ClusterToken = CLUSTER_TOKEN.parse().context("the cluster token")?;
        let channel = network.connect_lazy(&Endpoint::from_shared(format!("http://{address}"))?);
        Ok(HostStatusClient { channel, proof: proof::token_proof_header_value(&token) })
    }

    pub async fn read(&self) -> Result<Counters> {
        let mut request = Request::new(GetHostStatusRequest {});
        request.metadata_mut().insert(proof::METADATA_KEY, self.proof.clone());
        let status = AdminServiceClient::new(self.channel.clone()).get_host_status(request).await?.into_inner();
        let engine = status.engine.context("the host tells nothing of its store")?;
        let family = |family: conclave_proto::internal::v1::FamilyStatus| {
            let counted = Family {
                operations: family.operations,
                written_bytes: family.written_bytes,
                table_bytes: family.table_bytes,
            };
            (family.name, counted)
        };
        // Log indexes start at 0, so a log's length is its last index plus 1.
        let log = |last: Option<u64>, purged: Option<u64>| {
            let end = |index: Option<u64>| index.map_or(0, |index| index + 1);
            Log { appended: end(last), kept: end(last).saturating_sub(end(purged)) }
        };
        let logs = status.shards.iter().map(|shard| (shard.shard, log(shard.last_index, shard.purged_index)));
        // The shards of a group report the same replica and log.
        let groups: BTreeSet<_> = status.shards.iter().map(|shard| (shard.replica_id, shard.last_index)).collect();
        Ok(Counters {
            entries: groups.into_iter().map(|(_, last)| log(last, None).appended).sum(),
            logs: logs.collect(),
            leading: status.shards.iter().filter(|shard| shard.leading).count(),
            syncs: engine.syncs,
            wal_bytes: engine.wal_bytes,
            families: engine.families.into_iter().map(family).collect(),
            applied: status.shards.iter().map(|shard| (shard.shard, shard.applied_index)).collect(),
            terms: status.shards.iter().map(|shard| (shard.shard, shard.term)).collect(),
        })
    }
}

impl Counters {
    pub fn since(&self, before: &Counters) -> Counters {
        let family = |(name, now): (&String, &Family)| {
            let before = before.families.get(name).copied().unwrap_or_default();
            let grown = Family {
                operations: now.operations - before.operations,
                written_bytes: now.written_bytes - before.written_bytes,
                table_bytes: now.table_bytes,
            };
            (name.clone(), grown)
        };
        let log = |(shard, now): (&u32, &Log)| {
            let before = before.logs.get(shard).copied().unwrap_or_default();
            (*shard, Log { appended: now.appended - before.appended, kept: now.kept })
        };
        Counters {
            leading: self.leading,
            syncs: self.syncs - before.syncs,
            wal_bytes: self.wal_bytes - before.wal_bytes,
            entries: self.entries.saturating_sub(before.entries),
            families: self.families.iter().map(family).collect(),
            applied: self.applied.clone(),
            logs: self.logs.iter().map(log).collect(),
            terms: self.terms.clone(),
        }
    }

    /// Returns the number of puts and deletes in all column families.
    pub fn operations(&self) -> u64 {
        self.families.values().map(|family| family.operations).sum()
    }
}

/// Sums the counters of all hosts.
pub fn sum(hosts: &[Counters]) -> Counters {
    let mut total = Counters::default();
    for host in hosts {
        total.leading += host.leading;
        total.syncs += host.syncs;
        total.wal_bytes += host.wal_bytes;
        total.entries += host.entries;
        for (name, family) in &host.families {
            let into = total.families.entry(name.clone()).or_default();
            into.operations += family.operations;
            into.written_bytes += family.written_bytes;
            into.table_bytes += family.table_bytes;
        }
    }
    total
}

/// Returns the number of elections between two readings, computed as the total increase of all shards' terms.
pub fn elections(before: &[Counters], now: &[Counters]) -> u64 {
    let (before, now) = (highest_term_per_shard(before), highest_term_per_shard(now));
    now.iter().map(|(shard, term)| term.saturating_sub(before.get(shard).copied().unwrap_or(*term))).sum()
}

/// Highest term of each shard that any host knows.
fn highest_term_per_shard(hosts: &[Counters]) -> BTreeMap<u32, u64> {
    let mut highest = BTreeMap::new();
    for (shard, term) in hosts.iter().flat_map(|host| &host.terms) {
        let known = highest.entry(*shard).or_insert(0);
        *known = (*term).max(*known);
    }
    highest
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn election_count_is_the_total_increase_of_each_shards_highest_term() {
        let host =
            |terms: [u64; 2]| Counters { terms: BTreeMap::from([(0, terms[0]), (1, terms[1])]), ..Default::default() };
        let before = [host([1, 4]), host([1, 4]), host([1, 3])];
        assert_eq!(elections(&before, &before), 0);
        assert_eq!(elections(&before, &[host([1, 4]), host([3, 5]), host([3, 5])]), 2 + 1);
    }
}
