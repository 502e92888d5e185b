//! Exports a host's metrics: as Prometheus text on the internal listener, and to a collector.
//!
//! Values are computed on each request from the host's status, the cluster table and the shard leaders' queue counters.
//! A request reads only two records from the store for each shard that this host leads. The endpoint exposes only
//! numbers, so it does not require the cluster token.

mod cluster;

use conclave_proto::internal::v1::{EngineStatus, GetHostStatusResponse, ShardStatus};
use conclave_storage::Family;
use conclave_telemetry::metric::{LabelValue, Metric};
use conclave_telemetry::metrics::*;
use conclave_telemetry::{Figures, Source, page, process};
use tonic::service::Routes;

use crate::node::admin::Admin;
use crate::queues::counts::ShardQueueMetrics;

/// Adds the Prometheus endpoint to `routes`.
pub fn add_metrics_endpoint(mut routes: Routes, admin: Admin) -> Routes {
    let page = axum::routing::get(move || async move { page::response(&Figures::of(&admin)) });
    let router = routes.axum_router_mut();
    *router = std::mem::take(router).route(page::PATH, page);
    routes
}

impl Source for Admin {
    fn read(&self, figures: &mut Figures) {
        let status = self.status();
        add_host_status_metrics(figures, &status);
        let table = self.serving.table.borrow().clone();
        // Leave out the cluster metrics until the host has a cluster table. Reporting zeros would suggest that the
        // cluster has no hosts and that its counters were reset.
        if let Some(table) = table {
            cluster::add_cluster_metrics(figures, table.nodes_not_removed(), &table.moves);
            figures.set(&HOSTS_LACKING_SPACE, self.cluster.space_findings().hosts_lacking_space as u64);
            figures.set(&GROUPS, table.grouping.placements.len() as u64);
            let groups = status.groups.iter().flat_map(|group| &group.replica);
            figures.set(&GROUPS_LED, groups.filter(|replica| replica.leading).count() as u64);
            figures.set(&REASSIGNMENTS_RUNNING, table.grouping.running.len() as u64);
        }
        for queues in self.queue_metrics() {
            add_queue_metrics(figures, &queues);
        }
        for shard in self.serving.shards.read().values() {
            figures.set_with_label(&FILES_EMBEDDED, LabelValue::Number(shard.id().0.into()), shard.led_file_bytes());
        }
        figures.set(&STORE_PRESSURE, (self.engine.pressure() * 100.0).round() as u64);
        figures.set(&STORE_CACHE, self.engine.cache_bytes());
        figures.set_milliseconds(&WRITE_AGE, self.disk_health.write_age().as_millis() as i64);
        if let Some(space) = self.engine.disk_space() {
            figures.set(&DISK_FREE, space.free_bytes);
            figures.set(&DISK_RESERVE, space.reserve_bytes);
        }
        crate::maintenance::clocks::add_metrics(figures, &self.serving);
        crate::outbox::add_metrics(figures, &self.serving);
        crate::backup::add_metrics(figures, &self.serving);
        self.serving.instruments.read(figures);
        self.serving.admission.read(figures);
        process::read(figures);
    }
}

fn add_host_status_metrics(figures: &mut Figures, status: &GetHostStatusResponse) {
    figures.set(&REPLICAS, status.shards.len() as u64);
    figures.set(&LEADERSHIPS, status.shards.iter().filter(|replica| replica.leading).count() as u64);
    figures.set(&STORE_NUMBER, status.store.into());
    // Report only whether this host's store was ever replaced (0 or 1). The store number cannot serve as a count of
    // replacements: the first store has number 1, but a later store is numbered by its creation time.
    figures.set(&STORES_CONDEMNED, (status.store > 1).into());
    figures.set(&REBUILDS, status.rebuilds);
    if let Some(slowest_ms) = status.peer_round_trips_ms.values().max() {
        figures.set_milliseconds(&PEER_ROUND_TRIP, slowest_ms.cast_signed());
    }
    for replica in &status.shards {
        add_replica_metrics(figures, replica);
    }
    add_engine_metrics(figures, &status.engine.clone().unwrap_or_default());
}

fn add_replica_metrics(figures: &mut Figures, replica: &ShardStatus) {
    let last = replica.last_index.unwrap_or_default();
    let applied = replica.applied_index.unwrap_or_default();
    let lines: [(&Metric, u64); 7] = [
        (&REPLICA_LEADING, replica.leading.into()),
        (&REPLICA_STOPPED, replica.stopped_reason.is_some().into()),
        (&REPLICA_VOTERS, replica.voters.len() as u64),
        (&REPLICA_TERM, replica.term),
        (&REPLICA_APPLIED, applied),
        (&REPLICA_BEHIND, last.saturating_sub(applied)),
        (&REPLICA_LOG, last.saturating_sub(replica.purged_index.unwrap_or_default())),
    ];
    for (metric, value) in lines {
        figures.set_with_label(metric, LabelValue::Number(replica.shard), value);
    }
}

fn add_engine_metrics(figures: &mut Figures, engine: &EngineStatus) {
    figures.set(&LOG_SYNCS, engine.syncs);
    figures.set(&WAL_WRITTEN, engine.wal_bytes);
    for family in &engine.families {
        // A metric label must be `'static`, but `family.name` is a `String`. Look up the same name among the engine's
        // constants.
        let Some(known) = Family::ALL.into_iter().find(|known| known.name() == family.name) else { continue };
        let label = LabelValue::Name(known.name());
        figures.set_with_label(&STORE_OPERATIONS, label, family.operations);
        figures.set_with_label(&STORE_WRITTEN, label, family.written_bytes);
        figures.set_with_label(&STORE_TABLES, label, family.table_bytes);
    }
}

fn add_queue_metrics(figures: &mut Figures, ShardQueueMetrics { shard, tally, takers, backlog }: &ShardQueueMetrics) {
    let lines: [(&Metric, u64); 15] = [
        (&ITEMS_SENT, tally.sent),
        (&ITEMS_DELIVERED, tally.delivered),
        (&ITEMS_ACKED, tally.acked),
        (&ITEMS_NACKED, tally.nacked),
        (&ITEMS_REJECTED, tally.rejected),
        (&LEASES_ENDED, tally.ended.leases),
        (&ITEMS_EXPIRED, tally.ended.expiries),
        (&ITEMS_DEAD, tally.ended.dead_lettered),
        (&RECEIVERS_WAITING, takers.waiting),
        (&RECEIVERS_FULL, takers.full),
        (&DELIVERY_STREAMS, takers.streams),
        (&BACKLOG_READY, backlog.ready),
        (&BACKLOG_LEASED, backlog.leased),
        (&BACKLOG_DELAYED, backlog.delayed),
        (&BACKLOG_DEAD, backlog.dead),
    ];
    for (metric, value) in lines {
        figures.set_with_label(metric, LabelValue::Number(*shard), value);
    }
}

#[cfg(test)]
mod tests {
    use conclave_proto::internal::v1::FamilyStatus;
    use conclave_room::{Backlog, Endings};
    use conclave_telemetry::instruments::HostInstruments;

    use super::*;
    use crate::queues::counts::{ReceiverCounts, Tally};

    #[test]
    fn new_host_without_replicas_reports_zero_counts_and_no_per_shard_metrics() {
        let mut figures = Figures::default();
        add_host_status_metrics(&mut figures, &GetHostStatusResponse { store: 1, ..GetHostStatusResponse::default() });
        let page = page::text(&figures);
        for line in ["conclave_replicas 0", "conclave_stores_condemned_total 0"] {
            assert!(page.lines().any(|found| found == line), "{line} is missing in\n{page}");
        }
        assert!(!page.contains("shard=\""), "{page}");
    }

    #[test]
    fn host_status_is_exported_as_metrics() {
        let replica = |shard, leading, stopped: Option<&str>| ShardStatus {
            shard,
            leading,
            stopped_reason: stopped.map(str::to_owned),
            last_index: Some(9),
            applied_index: Some(7),
            purged_index: Some(4),
            ..ShardStatus::default()
        };
        let shards = vec![replica(0, true, None), replica(3, false, Some("an entry nobody understands"))];
        let families =
            vec![FamilyStatus { name: "log".to_owned(), operations: 21, written_bytes: 22, table_bytes: 23 }];
        let engine = Some(EngineStatus { syncs: 24, wal_bytes: 25, families });
        let status = GetHostStatusResponse {
            shards,
            engine,
            store: 1_797_574_302,
            rebuilds: 7,
            ..GetHostStatusResponse::default()
        };
        let ended = Endings { leases: 11, expiries: 12, dead_lettered: 13 };
        let tally = Tally { sent: 5, delivered: 4, acked: 3, nacked: 2, rejected: 1, ended };
        let takers = ReceiverCounts { waiting: 6, full: 7, streams: 8 };
        let mut figures = Figures::default();
        add_host_status_metrics(&mut figures, &status);
        let backlog = Backlog { ready: 31, leased: 32, delayed: 33, dead: 34 };
        add_queue_metrics(&mut figures, &ShardQueueMetrics { shard: 9, tally, takers, backlog });
        for metric in [&STORE_PRESSURE, &STORE_CACHE, &DISK_FREE, &DISK_RESERVE] {
            figures.set(metric, 0);
        }
        figures.set_milliseconds(&WRITE_AGE, 0);
        figures.set_with_label(&FILES_EMBEDDED, LabelValue::Number(9), 0);
        HostInstruments::default().read(&mut figures);
        process::read(&mut figures);
        let page = page::text(&figures);
        let shows = |line: &str| assert!(page.lines().any(|found| found == line), "{line} is missing in\n{page}");
        shows("conclave_replicas 2");
        shows("conclave_leaderships 1");
        shows("conclave_replica_stopped{shard=\"0\"} 0");
        shows("conclave_replica_stopped{shard=\"3\"} 1");
        shows("conclave_replica_entries_applied_total{shard=\"0\"} 7");
        shows("conclave_replica_entries_waiting{shard=\"0\"} 2");
        shows("conclave_replica_entries_kept{shard=\"0\"} 5");
        shows("conclave_store_number 1797574302");
        shows("conclave_stores_condemned_total 1");
        shows("conclave_rebuilds_total 7");
        shows("conclave_store_operations_total{family=\"log\"} 21");
        shows("conclave_store_written_bytes_total{family=\"log\"} 22");
        shows("conclave_store_tables_bytes{family=\"log\"} 23");
        shows("conclave_log_syncs_total 24");
        shows("conclave_wal_bytes_total 25");
        shows("conclave_queue_items_sent_total{shard=\"9\"} 5");
        shows("conclave_queue_items_delivered_total{shard=\"9\"} 4");
        shows("conclave_queue_items_acked_total{shard=\"9\"} 3");
        shows("conclave_queue_items_given_back_total{shard=\"9\"} 2");
        shows("conclave_queue_items_rejected_total{shard=\"9\"} 1");
        shows("conclave_queue_leases_ended_total{shard=\"9\"} 11");
        shows("conclave_queue_items_expired_total{shard=\"9\"} 12");
        shows("conclave_queue_items_dead_total{shard=\"9\"} 13");
        shows("conclave_queue_receivers_waiting{shard=\"9\"} 6");
        shows("conclave_queue_receivers_full{shard=\"9\"} 7");
        shows("conclave_queue_delivery_streams{shard=\"9\"} 8");
        shows("conclave_queue_backlog_ready{shard=\"9\"} 31");
        shows("conclave_queue_backlog_leased{shard=\"9\"} 32");
        shows("conclave_queue_backlog_delayed{shard=\"9\"} 33");
        shows("conclave_queue_backlog_dead{shard=\"9\"} 34");
        let sections = [&REPLICAS_OF_A_HOST, &WRITES, &STORE, &QUEUES, &TOOLS, &PROCESS];
        let promised: Vec<_> = sections.iter().flat_map(|section| section.metrics).map(|metric| metric.name).collect();
        let shown: Vec<_> = figures.families().map(|family| family.metric.name).collect();
        assert!(promised.iter().all(|name| shown.contains(name)) && shown.len() == promised.len(), "{shown:?}");
    }
}
