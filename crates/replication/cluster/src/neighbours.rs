//! Detects a data folder that belongs to a different cluster than the other hosts.
//!
//! If two clusters were founded with the same host list and token, a host of one cluster can open a data folder of the
//! other without error. The host's metadata replica then holds the wrong cluster's table. The other hosts reject that
//! replica, but this alone would not alert the operator. To detect the mix-up, the host asks the other hosts for their
//! cluster id.
//!
//! A host with the correct folder must not stop because a single other host has a wrong folder. A host therefore
//! considers its own folder wrong only if there are at least two other hosts, and all of them report the same foreign
//! cluster id.

use std::collections::BTreeSet;
use std::time::Duration;

use conclave_types::{ClusterUuid, NodeUuid};
use futures::future::join_all;
use tokio::time::sleep;

use crate::client::MetaClient;

/// Delay before probing the hosts again.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);
/// Minimum number of other hosts that this host needs to detect that its own data folder belongs to another cluster. If
/// just two hosts disagree on the cluster id, neither can tell whose data folder is wrong.
const MIN_OTHERS: usize = 2;

/// Detects that the other hosts belong to a different cluster, by asking them repeatedly for their cluster id. Returns
/// `None` as soon as any host reports the id `ours`. If all hosts report the same foreign id, returns that id.
pub(crate) async fn find_foreign_cluster_id(
    client: &MetaClient,
    others: &[String],
    asking: NodeUuid,
    ours: ClusterUuid,
) -> Option<ClusterUuid> {
    if others.len() < MIN_OTHERS {
        return None;
    }
    loop {
        let answers = join_all(others.iter().map(|address| client.probe(address, asking))).await;
        let clusters = answers.into_iter().map(|answer| answer.ok().and_then(|answer| answer.cluster));
        match compare_peer_cluster_ids_with_ours(&clusters.collect::<Vec<_>>(), ours) {
            Verdict::Ours => return None,
            Verdict::Theirs(theirs) => return Some(theirs),
            Verdict::Unknown => sleep(RETRY_INTERVAL).await,
        }
    }
}

#[derive(Debug, PartialEq, Eq)]
enum Verdict {
    Ours,
    Theirs(ClusterUuid),
    Unknown,
}

fn compare_peer_cluster_ids_with_ours(clusters: &[Option<ClusterUuid>], ours: ClusterUuid) -> Verdict {
    if clusters.contains(&Some(ours)) {
        return Verdict::Ours;
    }
    let distinct: BTreeSet<_> = clusters.iter().copied().collect();
    match distinct.into_iter().collect::<Vec<_>>()[..] {
        [Some(theirs)] => Verdict::Theirs(theirs),
        _ => Verdict::Unknown,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn data_folder_is_foreign_only_if_all_other_hosts_agree_on_a_different_cluster_id() {
        let [a, b, c] = [1, 2, 3].map(|byte| ClusterUuid([byte; 16]));
        assert_eq!(compare_peer_cluster_ids_with_ours(&[Some(b), Some(b)], a), Verdict::Theirs(b));
        assert_eq!(compare_peer_cluster_ids_with_ours(&[Some(b), Some(a)], a), Verdict::Ours);
        for unclear in [[None, None], [Some(b), None], [Some(b), Some(c)]] {
            assert_eq!(compare_peer_cluster_ids_with_ours(&unclear, a), Verdict::Unknown, "{unclear:?}");
        }
    }
}
