//! Reads the repository's newest backup, from which the next one goes on.

use std::collections::HashMap;

use anyhow::{Result, ensure};
use conclave_cluster::ClusterTable;
use conclave_edge::Room;
use conclave_types::system::{HOLD_KEY, SUCCESSOR_KEY};
use futures::StreamExt;

use super::Creation;
use crate::Manifest;
use crate::cutter::Spans;
use crate::manifest::short_id;
use crate::repository::unless_damaged;

#[derive(Default)]
pub struct Predecessor {
    pub size_bytes: u64,
    /// The size of each part's file, by its [`short_id`].
    pub stored_bytes: HashMap<u64, u64>,
    pub spans: Spans,
}

impl Predecessor {
    pub async fn read(creation: &Creation, effects: &Room) -> Result<Predecessor> {
        let repository = &creation.repository;
        for id in repository.ids().await?.iter().rev() {
            let Ok(last) = unless_damaged(repository.manifest(id).await)? else { continue };
            Box::pin(check_succession(creation, &last, effects)).await?;
            let mut stored_bytes = HashMap::new();
            let mut spans = Spans::default();
            let may_skip = has_only_advanced(&last.table()?, &creation.table);
            let mut entries = repository.entries(&last);
            while let Some(entry) = entries.next().await {
                let entry = unless_damaged(entry)?.ok();
                spans.add(entry.as_ref().filter(|_| may_skip))?;
                if let Some(part) = entry.as_ref().and_then(|entry| entry.part()) {
                    stored_bytes.extend(part.copies().filter_map(|id| Some((short_id(id), part.stored_bytes?))));
                }
            }
            return Ok(Predecessor { size_bytes: last.size_bytes, stored_bytes, spans });
        }
        Ok(Predecessor::default())
    }
}

/// False after a restore or the loss of a host, which may have brought back content that had been removed.
fn has_only_advanced(former: &ClusterTable, present: &ClusterTable) -> bool {
    let stores = |table: &ClusterTable| Vec::from_iter(table.nodes_not_removed().map(|node| (node.node, node.store)));
    let remaining = stores(present);
    former.cluster == present.cluster && stores(former).iter().all(|store| remaining.contains(store))
}

/// Keeps an empty new cluster, a drill and a replaced cluster from displacing the real backups.
async fn check_succession(Creation { table, .. }: &Creation, last: &Manifest, effects: &Room) -> Result<()> {
    let former = last.table()?;
    ensure!(
        former.secret == table.secret,
        "the repository holds the backups of another cluster, {}: give each cluster its own",
        former.cluster
    );
    if former.cluster == table.cluster {
        return Ok(());
    }
    ensure!(
        effects.entry(HOLD_KEY).await?.is_none(),
        "this cluster is a restored copy: run `conclave backup allow-effects`, or use another repository"
    );
    ensure!(
        effects.get::<String>(SUCCESSOR_KEY).await?.is_some_and(|allowed| allowed.value == table.cluster.to_string()),
        "the newest backup is of cluster {}, and this is {}: if this one replaces it, run \
         `conclave backup allow-effects`; otherwise use another repository",
        former.cluster,
        table.cluster
    );
    Ok(())
}
