//! Compares embedded files with the object store of NATS, and measures how much an upload delays small writes.
//!
//! Both systems keep three replicas and sync every write. All files go into one room or bucket, and thus through one
//! Raft group. Each client has its own connection, and transfers one file at a time.

mod interference;
mod nats;
mod ours;

use anyhow::{Result, ensure};
use bytes::Bytes;
use conclave_bench::load::incompressible_bytes;
use conclave_bench::ratio::{Ratios, median};
use conclave_bench::report::{OURS, Row, Target};
use futures::future::try_join_all;
use tokio::time::Instant;

use crate::comparison::run_systems_alternately;
use crate::nats::Fsync;
use crate::work::System;

/// Each download from NATS leaves a consumer for 30 s, and a bucket allows 1,000 by default. The small files stay below
/// that number, and come last, so that the removal of their consumers slows no other workload.
const WORKS: [Work; 3] = [
    Work { label: "256 MiB, 1 client", file_bytes: 256 << 20, clients: 1, files_per_client: 1 },
    Work { label: "1 MiB, 4 clients", file_bytes: 1 << 20, clients: 4, files_per_client: 32 },
    Work { label: "4 KiB, 16 clients", file_bytes: 4 << 10, clients: 16, files_per_client: 60 },
];
const ROUNDS: usize = 5;
const NATS: System = System::Nats(Fsync::Always);
const MIB: f64 = (1 << 20) as f64;

#[derive(Clone, Copy)]
struct Work {
    label: &'static str,
    file_bytes: usize,
    clients: usize,
    files_per_client: usize,
}

/// The rates of uploads and of downloads, in MiB/s.
type Rates = [f64; 2];

/// One client of a room or bucket.
trait Files {
    async fn upload(&self, name: &str, content: Bytes) -> Result<()>;
    /// Downloads a file, lets the client library verify its checksum, and returns its size.
    async fn download(&self, name: &str) -> Result<usize>;
}

/// Measures the given groups or, if none is given, both.
pub async fn run(groups: &[String]) -> Result<Vec<Row>> {
    for group in groups {
        ensure!(matches!(group.as_str(), "rate" | "latency"), "there is no `{group}`; there are rate, latency");
    }
    let is_selected = |group: &str| groups.is_empty() || groups.iter().any(|selected| selected == group);
    let mut rows = Vec::new();
    if is_selected("rate") {
        rows.extend(Box::pin(compare()).await?);
    }
    if is_selected("latency") {
        rows.extend(Box::pin(interference::run()).await?);
    }
    Ok(rows)
}

async fn compare() -> Result<Vec<Row>> {
    let turn = async |system: System| {
        if system == NATS { Box::pin(nats::turn()).await } else { Box::pin(ours::turn()).await }
    };
    let all = run_systems_alternately(ROUNDS, &[NATS, System::Ours], System::name, turn).await?;
    let mut rows = Vec::new();
    for (index, work) in WORKS.into_iter().enumerate() {
        for (direction, title) in ["files: upload", "files: download"].into_iter().enumerate() {
            let rates = |system: usize| Vec::from_iter(all[system].turns.iter().map(|turn| turn[index][direction]));
            let rate = |system| Row::new(title, work.label, median(rates(system)), "MiB/s");
            rows.extend([rate(1), rate(0).of(NATS.name(), &NATS.version(), NATS.fsync())]);
            let ratios = Ratios::of(rates(1), rates(0));
            let row = Row::new(&format!("{title}, ours to theirs"), work.label, ratios.median(), "x");
            let versions = format!("{} to {}", row.version, NATS.version());
            let fsync = format!("{} to {}", row.fsync, NATS.fsync());
            let row = row.of(&format!("{OURS} to {}", NATS.name()), &versions, &fsync);
            rows.push(row.detail(ratios.each()).target(Target::AtLeast(1.0)));
        }
    }
    Ok(rows)
}

impl Work {
    /// Uploads all files, and then downloads them.
    async fn measure(self, clients: &[impl Files]) -> Result<Rates> {
        let files = self.clients * self.files_per_client;
        // Every file has bytes of its own, so that no compression across files helps a system.
        let bytes = &incompressible_bytes(1, files * self.file_bytes);
        let rate = |began: Instant| bytes.len() as f64 / MIB / began.elapsed().as_secs_f64();
        try_join_all(clients.iter().map(|client| client.upload("warm-up", bytes.slice(..1)))).await?;

        let began = Instant::now();
        let uploads = clients.iter().enumerate().map(|(first, client)| async move {
            for file in (first..files).step_by(self.clients) {
                let content = bytes.slice(file * self.file_bytes..(file + 1) * self.file_bytes);
                client.upload(&format!("file-{file}"), content).await?;
            }
            anyhow::Ok(())
        });
        try_join_all(uploads).await?;
        let up = rate(began);

        let began = Instant::now();
        let downloads = clients.iter().enumerate().map(|(first, client)| async move {
            for file in (first..files).step_by(self.clients) {
                ensure!(client.download(&format!("file-{file}")).await? == self.file_bytes, "a file is incomplete");
            }
            anyhow::Ok(())
        });
        try_join_all(downloads).await?;
        let down = rate(began);
        println!("  {}: {up:.1} MiB/s up, {down:.1} MiB/s down", self.label);
        Ok([up, down])
    }
}
