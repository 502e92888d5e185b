//! Tells a restored cluster from a lagging host. Both send a table that is not newer than the client's.
//!
//! Invariant: the client's table goes back only to a table that the leader of the metadata group has read behind a read
//! barrier, in a call that began after the client got its own table. Such a read returns every committed change, so it
//! differs only if the cluster itself has lost changes.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use conclave_types::GroupId;
use futures::future::select_ok;

use super::{Follower, members};
use crate::client::Backoff;
use crate::table::ClusterTable;

impl Follower {
    /// Asks the metadata leader for the table until it answers, because the host at `address` has sent `offered`, which
    /// differs from the client's table. May be dropped at any await.
    pub(super) async fn load_table_from_leader(&self, address: &str, offered: &ClusterTable) {
        let candidates: BTreeSet<String> = members(Some(offered)).into_iter().chain([address.to_owned()]).collect();
        let mut pause = Backoff::default();
        loop {
            // Wait first, because a lagging host usually catches up within moments, which cancels this future.
            pause.wait().await;
            let Some(before) = self.current().filter(|table| table.cluster == offered.cluster) else { return };
            let reads = candidates.iter().map(|candidate| Box::pin(self.read_table(candidate, &before)));
            let Ok((confirmed, _)) = select_ok(reads).await else { continue };
            if confirmed == before || confirmed.revision > before.revision {
                return self.replace_table_if_newer(&confirmed);
            }
            if self.has_split_off(&before, &confirmed) {
                if self.split_off_errors.allows_warning() {
                    let remedy = "start it with an empty data folder and --join";
                    tracing::error!(address, remedy, "a host runs on an old copy of its data, apart from its cluster");
                }
                return;
            }
            if self.go_back(&before, &confirmed) {
                return;
            }
        }
    }

    async fn read_table(&self, address: &str, current: &ClusterTable) -> Result<Arc<ClusterTable>, ()> {
        match self.client.read_table(address).await {
            Ok(table) if table.cluster == current.cluster => Ok(Arc::new(table)),
            Ok(_) | Err(_) => Err(()),
        }
    }

    /// True if `confirmed` comes from a metadata group that lacks a running member of the current one. A host that was
    /// restored from the time before its cluster grew is such a group: it elects itself while the others go on. So
    /// is the former majority of a metadata group that has been repaired.
    fn has_split_off(&self, current: &ClusterTable, confirmed: &ClusterTable) -> bool {
        if current.revision.is_repaired_since(confirmed.revision) {
            return true;
        }
        let answers = self.answers.borrow();
        current
            .members(GroupId::META)
            .any(|(_, node)| confirmed.node(node.node).is_none() && answers.may_serve(&node.address, current.cluster))
    }

    /// Replaces `before` with `confirmed`. Returns false if another table has arrived during the read, because that
    /// table may be newer than the read.
    fn go_back(&self, before: &Arc<ClusterTable>, confirmed: &Arc<ClusterTable>) -> bool {
        let replaced = self.table.send_if_modified(|current| {
            let is_unchanged = current.as_ref().is_some_and(|current| Arc::ptr_eq(current, before));
            if is_unchanged {
                self.restores.fetch_add(1, Ordering::SeqCst);
                *current = Some(confirmed.clone());
            }
            is_unchanged
        });
        if replaced {
            self.forget_history();
            tracing::warn!(
                from = before.revision.0,
                to = confirmed.revision.0,
                "the cluster table went back, as after a restore; repeat the revocations made since the backup"
            );
        }
        replaced
    }
}
