//! Finds out when the client's first table has every committed change.
//!
//! After a restart, a replica serves its table before it has applied its last entries. That table may lack a revocation.

use futures::future::select_ok;

use super::{TableClient, members};
use crate::client::Backoff;

impl TableClient {
    /// Waits until the table is at least as new as one that the metadata leader has read behind a read barrier.
    pub async fn wait_until_current(&self) {
        let follower = &self.follower;
        let mut leaders = self.leaders();
        let mut pause = Backoff::default();
        loop {
            follower.wait_for_cluster(|_| true).await;
            let Some(table) = follower.current() else { continue };
            let members = members(Some(&table));
            let reads =
                members.iter().chain(follower.seeds.iter().filter(|seed| !members.contains(seed))).map(|address| {
                    let table = &table;
                    Box::pin(async move {
                        match follower.client.read_table(address).await {
                            Ok(read) if read.cluster == table.cluster => Ok(read.into()),
                            _ => Err(()),
                        }
                    })
                });
            if let Ok((confirmed, _)) = select_ok(reads).await {
                return follower.replace_table_if_newer(&confirmed);
            }
            // The metadata group usually elects its leader at the same time as the shards.
            tokio::select! {
                biased;
                () = pause.wait() => {}
                Ok(()) = leaders.changed() => pause.reset(),
            }
        }
    }
}
