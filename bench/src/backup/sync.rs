//! Measures the CPU time that `conclave room files sync --watch` takes for one change, in a small and a large folder.

use std::process::Stdio;

use anyhow::{Context, Result, ensure};
use conclave_proto::v1::{GetFileRequest, PutFileRequest};
use conclave_tests::cluster::binary;
use conclave_workload::patience::eventually;
use tokio::process::Command;

use crate::bench::Bench;
use crate::report::{Row, Target};
use crate::usage::cpu_seconds;

/// Each round changes one file on each side.
const ROUNDS: u32 = 200;
/// Allows for the coarse clock of CPU time.
const GROWTH: f64 = 1.5;

pub async fn measure(bench: &Bench) -> Result<Vec<Row>> {
    let small = cpu_ms_per_change(bench, 2_000).await?;
    let large = cpu_ms_per_change(bench, 20_000).await?;
    let row = Row::new("sync: CPU time of one change", "20,000 against 2,000 files", large / small, "x");
    Ok(vec![row.target(Target::AtMost(GROWTH)).detail(format!("{large:.1} ms and {small:.1} ms"))])
}

async fn cpu_ms_per_change(bench: &Bench, files: u32) -> Result<f64> {
    let room = format!("sync-{files}");
    let client = bench.cluster.client_with_room("bench", &room).await?;
    let folder = bench.cluster.folder().join(&room);
    for number in 0..files {
        std::fs::create_dir_all(folder.join(format!("{}", number % 20)))?;
        std::fs::write(folder.join(format!("{}/{number}", number % 20)), "text")?;
    }
    let mut command = Command::new(binary()?);
    command.args(["room", "files", "sync", &room]).arg(&folder).stdout(Stdio::null()).kill_on_drop(true);
    command.args(["--address", &bench.cluster.address(), "--token", &bench.cluster.token("bench").await?]);
    ensure!(command.status().await?.success(), "the first pass failed");
    let watching = command.args(["--watch", "--interval=50ms"]).spawn()?;
    let pid = watching.id().context("sync has ended")?;
    let mut before = None;
    for round in 0..=ROUNDS {
        client.call(PutFileRequest { name: format!("rooms/{room}/files/down-{round}"), ..Default::default() }).await?;
        std::fs::write(folder.join(format!("up-{round}")), "")?;
        let uploaded = GetFileRequest { name: format!("rooms/{room}/files/up-{round}"), ..Default::default() };
        let arrived = || async {
            folder.join(format!("down-{round}")).metadata()?;
            Ok(client.call(uploaded.clone()).await?)
        };
        eventually("both changes", arrived).await?;
        before.get_or_insert(cpu_seconds(pid)?);
    }
    Ok((cpu_seconds(pid)? - before.unwrap_or_default()) * 1_000.0 / f64::from(2 * ROUNDS))
}
