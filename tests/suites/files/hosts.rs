//! Lets a host catch up while uploads go on, and replaces all hosts.

use std::cell::Cell;

use anyhow::{Result, ensure};
use conclave_tests::cluster::Cluster;
use conclave_tests::status::{fetch_host_status, have_purged_log_beyond, highest_log_index, whole};
use conclave_workload::patience::eventually;

use super::fixture::{MIB, User};

/// Number of paths that the uploads replace in turn, which keeps the room within its limit.
const PATHS: u64 = 4;
/// Number of times that `eventually` may run out. Copying a shard with the full form's large file takes minutes.
const LONG_WAITS: usize = 10;

/// Keeps a follower away until it needs a snapshot. Returns the number of uploads by each user.
pub async fn catch_up(cluster: &mut Cluster, users: [&User; 2]) -> Result<u64> {
    let away = (cluster.leader_of("embedded").await? + 1) % cluster.hosts();
    let missed_from = highest_log_index(cluster).await?;
    cluster.kill_host(away)?;
    let others = cluster.running_hosts();
    let uploads = Cell::new(0);
    let has_caught_up = Cell::new(false);
    let uploading = async {
        while !has_caught_up.get() {
            for user in users {
                user.put(&path(uploads.get()), size(uploads.get())).await?;
            }
            uploads.set(uploads.get() + 1);
        }
        anyhow::Ok(())
    };
    let returning = async {
        eventually("a purged log", || async {
            ensure!(have_purged_log_beyond(cluster, &others, missed_from).await?, "the log still has the entries");
            Ok(())
        })
        .await?;
        cluster.start_host(away)?;
        // The second round shows that the host also gets what was written while it installed the snapshot.
        for _ in 0..2 {
            let goal = last_index(cluster, others[0]).await?;
            patiently(async || {
                ensure!(last_index(cluster, away).await? > goal, "the host is behind");
                Ok(())
            })
            .await?;
        }
        has_caught_up.set(true);
        anyhow::Ok(())
    };
    tokio::try_join!(Box::pin(uploading), Box::pin(returning))?;
    wait_until_replicated(cluster).await?;
    Ok(uploads.get())
}

pub async fn replace_all(cluster: &mut Cluster) -> Result<()> {
    let founders = cluster.running_hosts();
    for _ in &founders {
        cluster.add_host(&[]).await?;
    }
    let mut arguments = vec!["node", "remove"];
    arguments.extend(founders.iter().map(|host| cluster.host_address(*host)));
    cluster.run_as_operator(&arguments).await?;
    for host in founders {
        cluster.kill_host(host)?;
        cluster.wipe_host(host)?;
    }
    Ok(())
}

pub async fn verify_uploads(user: &User, uploads: u64) -> Result<()> {
    for upload in uploads.saturating_sub(PATHS)..uploads {
        user.verify(&path(upload), size(upload)).await?;
    }
    Ok(())
}

pub async fn wait_until_replicated(cluster: &Cluster) -> Result<()> {
    patiently(async || whole(cluster).await).await
}

async fn patiently(condition: impl AsyncFn() -> Result<()>) -> Result<()> {
    let mut waits = 1;
    loop {
        match eventually("a host that has caught up", || Box::pin(condition())).await {
            Err(_) if waits < LONG_WAITS => waits += 1,
            result => return result,
        }
    }
}

async fn last_index(cluster: &Cluster, host: usize) -> Result<u64> {
    Ok(fetch_host_status(cluster, host).await?.shards.first().and_then(|shard| shard.last_index).unwrap_or_default())
}

fn path(upload: u64) -> String {
    format!("stream/{}", upload % PATHS)
}

/// Each upload has its own size and thus its own content, and is too large to stay embedded beside an object store.
fn size(upload: u64) -> u64 {
    MIB + 1 + upload
}
