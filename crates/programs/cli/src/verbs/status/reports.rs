//! Asks the hosts for their status, and asks again while the answers show a problem that may be momentary.

use std::time::Duration;

use conclave_cluster::{MetaClient, Node};
use conclave_proto::internal::v1::GetHostStatusResponse;
use futures::future::join_all;
use tokio::time::{Instant, sleep};

/// Time after which a lag or a missing leader counts as lasting. It covers a transfer of leadership, several
/// heartbeats, and the interval at which a host checks its readiness.
const LASTING_AFTER: Duration = Duration::from_secs(2);
/// Pause before the hosts are asked again.
const ASK_AGAIN_AFTER: Duration = Duration::from_millis(100);

/// A host from the cluster table and its reported status.
#[derive(Clone)]
pub(super) struct HostReport {
    pub address: String,
    pub status: Result<GetHostStatusResponse, String>,
}

/// The first and the last answers of the hosts, in the same order.
pub(super) struct Reports {
    pub first: Vec<HostReport>,
    pub last: Vec<HostReport>,
}

pub(super) async fn ask(client: &MetaClient, node: &Node) -> HostReport {
    let status = match client.host_status(&node.address).await {
        Ok(status) if status.node_uuid == node.node.0[..] => Ok(status),
        Ok(_) => Err("another node runs at this address".to_owned()),
        Err(error) => Err(error.to_string()),
    };
    HostReport { address: node.address.clone(), status }
}

/// Asks `hosts` until their reports are settled or [`LASTING_AFTER`] has passed. A host that has failed to answer is
/// not asked again, because each attempt can take seconds.
pub(super) async fn collect<H: Copy, F: Future<Output = HostReport>>(
    hosts: &[H],
    ask: impl Fn(H) -> F,
    is_settled: impl Fn(&Reports) -> bool,
) -> Reports {
    let first = join_all(hosts.iter().copied().map(&ask)).await;
    let mut reports = Reports { last: first.clone(), first };
    let end = Instant::now() + LASTING_AFTER;
    while !is_settled(&reports) && Instant::now() < end {
        sleep(ASK_AGAIN_AFTER).await;
        let answering = hosts.iter().zip(&mut reports.last).filter(|(_, report)| report.status.is_ok());
        join_all(answering.map(|(host, report)| {
            let answer = ask(*host);
            async move { *report = answer.await }
        }))
        .await;
    }
    reports
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn answering_hosts_are_asked_until_the_reports_settle_or_the_time_is_over() {
        for (rounds, expected) in [(1, Duration::ZERO), (3, 2 * ASK_AGAIN_AFTER), (u32::MAX, LASTING_AFTER)] {
            let calls = [Cell::new(0), Cell::new(0)];
            let ask = |host: usize| {
                calls[host].set(calls[host].get() + 1);
                let answer = GetHostStatusResponse { store: calls[host].get(), ..Default::default() };
                let status = if host == 0 { Ok(answer) } else { Err("down".to_owned()) };
                std::future::ready(HostReport { address: String::new(), status })
            };
            let round = |reports: &[HostReport]| reports[0].status.as_ref().unwrap().store;
            let began = Instant::now();
            let reports = collect(&[0, 1], ask, |reports| round(&reports.last) == rounds).await;
            assert_eq!((began.elapsed(), round(&reports.first), calls[1].get()), (expected, 1, 1));
        }
    }
}
