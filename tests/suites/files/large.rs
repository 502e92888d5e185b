//! Pipes a large file up and down through the command line in each home, while the leader's host is killed.

use std::collections::BTreeMap;
use std::process::Stdio;

use anyhow::{Context, Result, ensure};
use conclave_proto::v1::FileLimits;
use conclave_tests::cluster::Cluster;
use conclave_tests::process::Process;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::process::Child;

use super::fixture::{MIB, User, content};
use super::hosts::wait_until_replicated;

pub const PATH: &str = "large.bin";
/// Limits on peak memory, whatever the file's size. A host also has RocksDB's memtables and caches.
const MAX_HOST_MIB: u64 = 768;
const MAX_OTHER_MIB: u64 = 256;

/// Peak memory in MiB by kind of process.
#[derive(Default)]
struct Peaks(BTreeMap<&'static str, u64>);

/// Returns the peak memory of the processes as rows of a table.
pub async fn check(cluster: &mut Cluster, users: [&User; 2], gateway: &Process, size_mib: u64) -> Result<String> {
    let size = size_mib * MIB;
    let mut peaks = Peaks::default();
    users[0].set_limits(FileLimits { max_embedded_bytes: size + 2_048 * MIB, ..Default::default() }).await?;
    upload(cluster, users, size, &mut peaks).await.context("upload")?;
    let [embedded, stored] = [users[0].file(PATH).await?, users[1].file(PATH).await?];
    ensure!(embedded.object.is_none() && stored.object.is_some(), "{embedded:?} {stored:?}");
    download(cluster, users, size, &mut peaks).await.context("download")?;
    peaks.note("gateway", gateway.pid())?;
    Ok(peaks.0.iter().map(|(process, mib)| format!("| {process} | {mib} |\n")).collect::<Vec<_>>().concat())
}

async fn upload(cluster: &mut Cluster, users: [&User; 2], size: u64, peaks: &mut Peaks) -> Result<()> {
    let mut commands = start(users, &format!("put - {PATH}"))?;
    let halfway = content(size).count() / 2;
    for (index, chunk) in content(size).enumerate() {
        if index == halfway {
            kill_leader_and_gateway(cluster, peaks).await?;
        }
        for command in &mut commands {
            command.stdin.as_mut().context("no input")?.write_all(&chunk).await?;
            peaks.note("put", command.id())?;
        }
    }
    finish(cluster, commands, peaks).await
}

async fn download(cluster: &mut Cluster, users: [&User; 2], size: u64, peaks: &mut Peaks) -> Result<()> {
    let mut commands = start(users, &format!("get {PATH} -"))?;
    let chunks = content(size).count();
    for (index, chunk) in content(size).enumerate() {
        if index == chunks / 4 {
            kill_leader_and_gateway(cluster, peaks).await?;
        }
        for command in &mut commands {
            // The command still runs, because a pipe holds less than a chunk.
            peaks.note("get", command.id())?;
            let mut read = vec![0; chunk.len()];
            command.stdout.as_mut().context("no output")?.read_exact(&mut read).await?;
            ensure!(chunk == read, "chunk {index} of {chunks} differs");
        }
    }
    finish(cluster, commands, peaks).await
}

fn start(users: [&User; 2], line: &str) -> Result<Vec<Child>> {
    users.iter().map(|user| Ok(user.command(line)?.stdin(Stdio::piped()).spawn()?)).collect()
}

async fn kill_leader_and_gateway(cluster: &mut Cluster, peaks: &mut Peaks) -> Result<()> {
    // The cluster has one shard, so this host leads all rooms.
    let leader = cluster.leader_of("embedded").await?;
    peaks.note_cluster(cluster)?;
    cluster.kill_host(leader)?;
    cluster.restart_gateway()
}

/// Waits for the commands to succeed, and only then brings the killed host back.
async fn finish(cluster: &mut Cluster, commands: Vec<Child>, peaks: &mut Peaks) -> Result<()> {
    for command in commands {
        let status = command.wait_with_output().await?.status;
        ensure!(status.success(), "the command ended with {status}");
    }
    let killed = (0..cluster.hosts()).find(|host| !cluster.is_host_running(*host)).context("no host was killed")?;
    cluster.start_host(killed)?;
    wait_until_replicated(cluster).await?;
    peaks.note_cluster(cluster)
}

impl Peaks {
    fn note_cluster(&mut self, cluster: &Cluster) -> Result<()> {
        cluster.running_hosts().into_iter().try_for_each(|host| self.note("host", cluster.host_pid(host)))?;
        self.note("gateway", cluster.gateway_pid())
    }

    fn note(&mut self, process: &'static str, pid: Option<u32>) -> Result<()> {
        let ended = || format!("the process `{process}` has ended");
        let status = std::fs::read_to_string(format!("/proc/{}/status", pid.with_context(ended)?))?;
        let line = status.lines().find_map(|line| line.strip_prefix("VmHWM:")).with_context(ended)?;
        let mib = line.trim_end_matches("kB").trim().parse::<u64>()? >> 10;
        let limit = if process == "host" { MAX_HOST_MIB } else { MAX_OTHER_MIB };
        ensure!(mib <= limit, "the process `{process}` took {mib} MiB");
        let peak = self.0.entry(process).or_default();
        *peak = mib.max(*peak);
        Ok(())
    }
}
