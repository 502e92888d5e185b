//! Stays connected to every host, to learn which cluster it belongs to and which shards it leads.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use conclave_proto::internal::v1::WatchLeadersResponse;
use conclave_types::FeatureLevel;
use futures::future::try_join;
use tokio::time::timeout;
use tokio_util::sync::DropGuard;
use tonic::Streaming;

use super::majority::{Answer, Answers, ForeignHost};
use super::{Follower, TableStream};
use crate::client::{Backoff, MetaClientError, failure, level_of_host};
use crate::leaders::LeaderHint;
use crate::table::ClusterTable;

/// Maximum time from the first host's answer to the choice of a cluster. A start waits this long only if no majority
/// answers and another host hangs; a refused connection causes no wait.
pub(super) const MAJORITY_TIMEOUT: Duration = Duration::from_millis(500);

impl Follower {
    /// Publishes the first table, and afterwards the table of each cluster that replaces the followed one.
    pub(super) async fn follow_majority(&self) {
        let mut answers = self.answers.subscribe();
        // `self` owns the sender, so the waits cannot fail.
        let _ = answers.wait_for(|answers| answers.favourite().is_some()).await;
        let _ = timeout(MAJORITY_TIMEOUT, answers.wait_for(Answers::is_decided)).await;
        loop {
            match self.current() {
                None => {
                    let first = answers.borrow_and_update().favourite().cloned();
                    if let Some(first) = first {
                        self.replace_table_if_newer(&first);
                    }
                }
                Some(_) if self.is_host() => return,
                Some(current) => {
                    let other = answers.borrow_and_update().replacement(&current).cloned();
                    if let Some(other) = other {
                        self.change_cluster(&current, other);
                    }
                }
            }
            let _ = answers.changed().await;
        }
    }

    fn change_cluster(&self, current: &ClusterTable, other: Arc<ClusterTable>) {
        tracing::warn!(from = %current.cluster, to = %other.cluster, "the hosts now form another cluster; following it");
        self.reports.lock().clear();
        self.forget_history();
        self.table.send_replace(Some(other));
    }

    /// Runs one task for each configured host and each host in the table. Dropping the future ends the tasks.
    pub(super) async fn watch_all_hosts(self: &Arc<Self>) {
        let mut table = self.table.subscribe();
        let mut watched: BTreeMap<String, DropGuard> = BTreeMap::new();
        loop {
            let mut wanted = self.hosts(table.borrow_and_update().as_deref());
            wanted.extend(self.seeds.iter().cloned());
            wanted.retain(|address| Some(address) != self.own.as_ref());
            watched.retain(|address, _| wanted.contains(address));
            self.answers.send_modify(|Answers(answers)| {
                answers.retain(|address, _| wanted.contains(address));
                for address in &wanted {
                    answers.entry(address.clone()).or_insert(Answer::Pending);
                }
            });
            for address in wanted {
                watched.entry(address.clone()).or_insert_with(|| {
                    let cancelled = self.cancelled.child_token();
                    let follower = self.clone();
                    let own = cancelled.clone();
                    self.tasks.spawn(async move {
                        own.run_until_cancelled(Box::pin(follower.watch_host_with_reconnect(&address))).await;
                        follower.forget_report(&address);
                    });
                    cancelled.drop_guard()
                });
            }
            if table.changed().await.is_err() {
                return;
            }
        }
    }

    async fn watch_host_with_reconnect(&self, address: &str) {
        let mut pause = Backoff::default();
        loop {
            let ended = self.watch_host(address).await;
            self.log_stream_end(address, ended);
            self.record_answer(address, Answer::Unreachable);
            if self.forget_report(address) {
                pause.reset();
            }
            pause.wait().await;
        }
    }

    /// Records the host's tables until the client follows the host's cluster, and then receives its leader hints.
    async fn watch_host(&self, address: &str) -> Result<(), MetaClientError> {
        let tables = TableStream::open(&self.client, address);
        let (mut tables, mut leaders) = try_join(tables, self.client.watch_leaders(address)).await?;
        // The table of a host that is too old must not be followed, and only this stream has the host's level.
        let Some(report) = next_report(address, &mut leaders).await? else { return Ok(()) };
        let Some(first) = tables.next().await? else { return Ok(()) };
        let theirs = first.cluster;
        self.record_answer(address, Answer::Table(first));
        let ours = self.wait_for_cluster(|_| true).await;
        if ours != theirs {
            tracing::error!(address, %ours, %theirs, remedy = ForeignHost::REMEDY, "a host serves another cluster");
        }
        loop {
            tokio::select! {
                biased;
                _ = self.wait_for_cluster(|ours| ours == theirs) => break,
                table = tables.next() => match table? {
                    Some(table) => self.record_answer(address, Answer::Table(table)),
                    None => return Ok(()),
                },
            }
        }
        drop(tables);
        tokio::select! {
            biased;
            _ = self.wait_for_cluster(|ours| ours != theirs) => Ok(()),
            ended = self.receive_leader_hints(address, report, leaders) => ended,
        }
    }

    fn record_answer(&self, address: &str, answer: Answer) {
        self.answers.send_modify(|Answers(answers)| {
            if let Some(known) = answers.get_mut(address) {
                *known = answer;
            }
        });
    }

    async fn receive_leader_hints(
        &self,
        address: &str,
        first: Report,
        mut stream: Streaming<WatchLeadersResponse>,
    ) -> Result<(), MetaClientError> {
        self.record_report(address, first);
        while let Some(report) = next_report(address, &mut stream).await? {
            self.record_report(address, report);
        }
        Ok(())
    }

    fn record_report(&self, address: &str, Report { level, hints }: Report) {
        let mut reports = self.reports.lock();
        self.leaders.send_if_modified(|known| {
            let known = Arc::make_mut(known);
            // While no host was connected, the cluster may have been restored, even if its table does not show it.
            let was_cut_off = reports.is_empty() && known.iter().next().is_some();
            if was_cut_off {
                known.begin_generation();
            }
            let is_news = known.record_host_feature_level(address, level) | known.merge(hints.iter().cloned());
            reports.insert(address.to_owned(), hints);
            was_cut_off | is_news | known.record_led(reports.values().flatten())
        });
    }

    /// Returns true if the host had reported.
    fn forget_report(&self, address: &str) -> bool {
        let mut reports = self.reports.lock();
        let had_reported = reports.remove(address).is_some();
        self.leaders
            .send_if_modified(|known| had_reported && Arc::make_mut(known).record_led(reports.values().flatten()));
        had_reported
    }

    /// Keeps only the hints that connected hosts report now. Earlier hints may have higher Raft terms.
    pub(super) fn forget_history(&self) {
        let reports = self.reports.lock();
        self.leaders.send_modify(|known| {
            let known = Arc::make_mut(known);
            known.begin_generation();
            known.merge(reports.values().flatten().cloned());
        });
    }
}

/// The highest feature level that a host supports, and the shards that it leads.
struct Report {
    level: FeatureLevel,
    hints: Vec<LeaderHint>,
}

async fn next_report(
    address: &str,
    stream: &mut Streaming<WatchLeadersResponse>,
) -> Result<Option<Report>, MetaClientError> {
    let Some(response) = stream.message().await.map_err(|status| failure(address, &status))? else { return Ok(None) };
    let level = level_of_host(address, response.feature_level)?;
    let hints: Result<_, _> = response.leaders.into_iter().map(LeaderHint::from_wire).collect();
    Ok(Some(Report { level, hints: hints.map_err(|error| MetaClientError::Refused { reason: error.to_string() })? }))
}
