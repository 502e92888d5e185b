//! Measures resource usage during one measurement round of a benchmark. The figures are each process's CPU time and
//! bytes written, the storage counters, and the CPU use of unrelated processes.
//!
//! Systems other than Conclave have no [`HostStatusClient`]. For these systems the caller passes an empty list of
//! hosts, and this module reads only the kernel's counters.

use anyhow::Result;
use hdrhistogram::Histogram;
use tokio::time::{Instant, sleep_until};

use crate::host_status::{Counters, HostStatusClient, sum};
use crate::load::Tally;
use crate::report::{Row, Target};
use crate::usage::{MachineCpuUsage, Usage, Written, machine_disk_flush_count};

/// Values of the resource counters (CPU time, bytes written and storage operations) at the beginning of a benchmark
/// round.
pub struct Probe<'a> {
    hosts: &'a [HostStatusClient],
    leader: usize,
    tally: &'a Tally,
    operations: u64,
    at: Instant,
    usage: Usage,
    written: Written,
    flushes: Option<u64>,
    machine: MachineCpuUsage,
    counters: Vec<Counters>,
}

/// Resource usage of a round.
#[derive(Debug, Clone)]
pub struct Used {
    pub seconds: f64,
    /// Number of operations completed in the round.
    pub operations: u64,
    /// CPU seconds per process.
    pub cpu: Vec<(String, f64)>,
    /// Number of bytes that each process wrote to files.
    pub written: Vec<(String, u64)>,
    /// Number of flush requests on all disks of the machine.
    pub flushes: Option<u64>,
    /// Share of the machine's CPU used by unrelated processes, such as compilers and kernel threads.
    pub others: f64,
    pub leader: Counters,
    pub all_hosts: Counters,
}

/// Result of one benchmark measurement: operation latencies and resource usage.
#[derive(Debug, Clone)]
pub struct Round {
    pub latency_us: Histogram<u64>,
    pub used: Used,
}

impl<'a> Probe<'a> {
    pub async fn begin(
        hosts: &'a [HostStatusClient],
        processes: Vec<(String, u32)>,
        leader: usize,
        tally: &'a Tally,
    ) -> Result<Probe<'a>> {
        let counters = read(hosts).await?;
        let (written, flushes) = (Written::read(&processes)?, machine_disk_flush_count()?);
        let (usage, machine) = (Usage::read(&processes)?, MachineCpuUsage::read()?);
        Ok(Probe {
            hosts,
            leader,
            tally,
            operations: tally.completed_operation_count(),
            at: Instant::now(),
            usage,
            written,
            flushes,
            machine,
            counters,
        })
    }

    /// Waits for the round to end and returns its resource usage.
    pub async fn measure_resources_during_round(
        hosts: &'a [HostStatusClient],
        processes: Vec<(String, u32)>,
        leader: usize,
        tally: &'a Tally,
    ) -> Result<Used> {
        sleep_until(tally.span.from).await;
        let probe = Probe::begin(hosts, processes, leader, tally).await?;
        sleep_until(tally.span.until).await;
        probe.end().await
    }

    pub async fn end(self) -> Result<Used> {
        let seconds = self.at.elapsed().as_secs_f64();
        let operations = self.tally.completed_operation_count() - self.operations;
        let cpu = self.usage.since()?;
        let own: f64 = cpu.iter().map(|(_, seconds)| seconds).sum();
        let others = self.machine.cpu_share_of_unrelated_processes(own)?;
        let written = self.written.since()?;
        let flushes = machine_disk_flush_count()?.zip(self.flushes).map(|(now, before)| now - before);
        let now = read(self.hosts).await?;
        let grown: Vec<Counters> = now.iter().zip(&self.counters).map(|(now, before)| now.since(before)).collect();
        let leader = grown.get(self.leader).cloned().unwrap_or_default();
        Ok(Used { seconds, operations, cpu, written, flushes, others, leader, all_hosts: sum(&grown) })
    }
}

async fn read(hosts: &[HostStatusClient]) -> Result<Vec<Counters>> {
    let mut counters = Vec::with_capacity(hosts.len());
    for host in hosts {
        counters.push(host.read().await?);
    }
    Ok(counters)
}

/// Returns the benchmark round that has the median throughput.
pub fn median(mut rounds: Vec<Round>) -> Round {
    rounds.sort_by(|a, b| a.rate().total_cmp(&b.rate()));
    rounds.swap_remove(rounds.len() / 2)
}

impl Round {
    pub fn rate(&self) -> f64 {
        self.used.operations as f64 / self.used.seconds
    }

    /// Returns a note that says how much CPU unrelated processes used during the measurement. The note is printed with
    /// the results.
    pub fn conditions(&self) -> String {
        format!("others took {:.0}% of the machine", self.used.others * 100.0)
    }

    /// Builds rows with the CPU and storage cost per operation.
    pub fn costs(&self, work: &str, config: &str, budget: &Budget) -> Vec<Row> {
        let mut rows = self.cpu_cost_rows(work, config, budget);
        rows.extend(self.storage_cost_rows(work, config, budget));
        rows
    }

    /// Returns the CPU time of all processes per operation, in microseconds.
    pub fn cpu_us_per_operation(&self) -> f64 {
        self.value_per_operation(self.used.cpu.iter().map(|(_, seconds)| seconds * 1e6).sum())
    }

    fn value_per_operation(&self, value: f64) -> f64 {
        value / self.used.operations.max(1) as f64
    }

    /// Builds rows with the CPU time per operation.
    pub fn cpu_cost_rows(&self, work: &str, config: &str, budget: &Budget) -> Vec<Row> {
        let per_operation = |value| self.value_per_operation(value);
        let row = |what: &str, value: f64, unit: &str| Row::new(&format!("{work}: {what}"), config, value, unit);
        let mut rows = Vec::new();
        let mut total = 0.0;
        for (process, seconds) in &self.used.cpu {
            let us = per_operation(seconds * 1e6);
            total += us;
            let limit = budget.cpu_us.iter().find(|(name, _)| process.starts_with(name)).map(|(_, us)| *us);
            let cores = format!("{:.2} cores", seconds / self.used.seconds);
            rows.push(row(&format!("CPU {process}"), us, "us/op").with_upper_target(limit).detail(cores));
        }
        rows.push(row("CPU all", total, "us/op").with_upper_target(budget.all_cpu_us).detail(self.conditions()));
        rows
    }

    /// Builds result rows with the bytes written and the disk flushes per operation. The numbers come from the kernel,
    /// so they are also available for systems other than Conclave.
    pub fn disk_cost_rows(&self, work: &str, config: &str) -> Vec<Row> {
        let per_operation = |value: u64| self.value_per_operation(value as f64);
        let row = |what: &str, value: f64, unit: &str| Row::new(&format!("{work}: {what}"), config, value, unit);
        let servers = || self.used.written.iter().filter(|(process, _)| process != "generator");
        let all: u64 = servers().map(|(_, bytes)| bytes).sum();
        let each: Vec<_> =
            servers().map(|(process, bytes)| format!("{process} {:.0}", per_operation(*bytes))).collect();
        let mut rows = vec![row("written to files, all servers", per_operation(all), "B/op").detail(each.join(", "))];
        let flushes =
            self.used.flushes.map(|flushes| row("flushes of the machine's disks", per_operation(flushes), "/op"));
        rows.extend(flushes);
        rows
    }

    /// Builds rows with the storage cost per operation, from the hosts' own counters.
    pub fn storage_cost_rows(&self, work: &str, config: &str, budget: &Budget) -> Vec<Row> {
        let per_operation = |value| self.value_per_operation(value);
        let row = |what: &str, value: f64, unit: &str| Row::new(&format!("{work}: {what}"), config, value, unit);
        let mut rows = Vec::new();
        let (leader, all) = (&self.used.leader, &self.used.all_hosts);
        let fsyncs = per_operation(all.syncs as f64);
        let of_leader = format!("leader {:.4}", per_operation(leader.syncs as f64));
        rows.push(row("fsyncs, all hosts", fsyncs, "/op").with_upper_target(budget.fsyncs).detail(of_leader));
        rows.push(
            row("WAL, all hosts", per_operation(all.wal_bytes as f64), "B/op")
                .detail(format!("leader {:.0}", per_operation(leader.wal_bytes as f64))),
        );
        let operations = per_operation(leader.operations() as f64);
        rows.push(row("puts and deletes, leader", operations, "/op").with_upper_target(budget.operations));
        for (name, family) in leader.families.iter().filter(|(_, family)| family.operations > 0) {
            let of_all = &all.families[name];
            rows.push(
                row(&format!("family {name}, leader"), per_operation(family.written_bytes as f64), "B/op").detail(
                    format!(
                        "{:.3} puts and deletes; all hosts {:.0} B, {:.3}",
                        per_operation(family.operations as f64),
                        per_operation(of_all.written_bytes as f64),
                        per_operation(of_all.operations as f64)
                    ),
                ),
            );
        }
        rows
    }
}

/// Upper limits for the resources that one operation may use. If a resource has no limit, its usage is reported but not
/// checked.
#[derive(Debug, Default)]
pub struct Budget {
    /// Limits on the CPU microseconds per operation. Each limit applies to the processes whose name starts with the
    /// given prefix.
    pub cpu_us: &'static [(&'static str, f64)],
    pub all_cpu_us: Option<f64>,
    /// Limit on the number of fsyncs per operation, summed over all hosts.
    pub fsyncs: Option<f64>,
    /// Limit on the number of RocksDB puts and deletes on the leader per operation.
    pub operations: Option<f64>,
}

impl Row {
    fn with_upper_target(self, limit: Option<f64>) -> Row {
        match limit {
            Some(limit) => self.target(Target::AtMost(limit)),
            None => self,
        }
    }
}
