//! Follows and provokes changes of a test cluster's groups.

use std::time::Duration;

use anyhow::{Result, ensure};
use conclave_cluster::balance::{Health, ask_hosts, is_regrouping};
use conclave_cluster::{Isolation, MetaClient, MetaCommand};
use conclave_types::ShardId;
use tokio::task::JoinSet;

use super::{CLUSTER_TOKEN, Cluster};

/// Time between two wishes, which is about what the controller needs to fulfil one.
const WISH_INTERVAL: Duration = Duration::from_secs(2);

impl Cluster {
    /// Fails while the groups are changing, or are about to.
    pub async fn check_groups_are_settled(&self) -> Result<()> {
        let table = self.table().await?;
        let reports = ask_hosts(&self.meta_client()?, &table).await;
        ensure!(!is_regrouping(&Health::new(&table, &reports)), "the groups still change: {:?}", table.grouping);
        Ok(())
    }

    /// Returns the number of reassignments that have begun.
    pub async fn reassignments(&self) -> Result<u64> {
        Ok(self.table().await?.grouping.last_reassignment.0.into())
    }

    /// Isolates one shard after the other and lets it rejoin, until the result is dropped.
    pub fn keep_reassigning(&self, shards: u16) -> Result<JoinSet<()>> {
        let (client, hosts) = (self.meta_client()?, self.host_addresses.clone());
        let wishes = (0..shards).map(ShardId).cycle().flat_map(|shard| {
            [Some(Isolation::Operator), None].map(|isolation| MetaCommand::IsolateShard { shard, isolation })
        });
        let mut task = JoinSet::new();
        task.spawn(async move {
            let mut ticks = tokio::time::interval(WISH_INTERVAL);
            for wish in wishes {
                while client.propose(&hosts, &wish, WISH_INTERVAL).await.is_err() {
                    ticks.tick().await;
                }
                ticks.reset();
                ticks.tick().await;
            }
        });
        Ok(task)
    }

    pub(super) fn meta_client(&self) -> Result<MetaClient> {
        Ok(MetaClient::over(self.network_to_hosts().clone(), CLUSTER_TOKEN.parse()?))
    }
}
