//! Keeps a folder of a pod in step with its room.
//!
//! ```text
//! fill ─► follow starts ─► catch-up ─► the program runs ─► end-program ─► SIGTERM to follow ─► last pass
//! ```

use std::fs;
use std::time::Duration;

use anyhow::{Context, Result};
use clap::Args;
use conclave_client::Client;
use conclave_containers::{Source, SyncPass, SyncedFolder};
use rustix::process::{Pid, Signal, getgid, kill_process};
use tokio::io::AsyncReadExt;
use tokio::net::{UnixListener, UnixStream};
use tokio::task::block_in_place;
use tokio::time::{Instant, sleep, timeout};
use tonic::Code;

use crate::flags::ClientFlags;
use crate::roles::shutdown_signal;
use crate::verbs::open_mounted;

/// Time for which the first pass is repeated while the cluster is unavailable, and for which `follow` may be absent.
pub const FILL_TIME: Duration = Duration::from_secs(30);
/// Both lie in a volume that only the sidecar has. Each connection to the socket asks for a pass, and ends after it.
const STATE: &str = "/tmp/state";
const SOCKET: &str = "/tmp/catch-up";
const INTERVAL: Duration = Duration::from_secs(1);
const POLL: Duration = Duration::from_millis(50);
/// Number of attempts at a pass in which single files fail.
const ATTEMPTS: usize = 3;

#[derive(Debug, Clone, Args)]
pub struct Files {
    #[command(flatten)]
    client: ClientFlags,
    /// Change nothing in the room
    #[arg(long)]
    read_only: bool,
    room: String,
    prefix: String,
    covered: Vec<String>,
}

pub async fn follow(files: &Files) -> Result<()> {
    let mut signal = Box::pin(shutdown_signal());
    let _ = fs::remove_file(SOCKET);
    let listener = UnixListener::bind(SOCKET)?;
    let mut pass = open(files)?;
    loop {
        let waiter = tokio::select! {
            biased;
            _ = &mut signal => break,
            accepted = timeout(INTERVAL, listener.accept()) => accepted.ok(),
        };
        // Only a new pass is sure to see all earlier changes of the room.
        if waiter.is_some() {
            pass = open(files)?;
        }
        if let Err(error) = block_in_place(&mut pass) {
            eprintln!("error: {error}; trying again");
        }
    }
    drop((pass, listener));
    if files.read_only { Ok(()) } else { complete_pass(files, Source::SAVE_TIME).await }
}

/// Repeats a pass over all files until it succeeds. A drain of the node may be moving gateways and hosts meanwhile.
pub async fn complete_pass(files: &Files, patience: Duration) -> Result<()> {
    let deadline = Instant::now() + patience;
    let mut repeats = 1..ATTEMPTS;
    while let Err(error) = block_in_place(open(files)?) {
        let is_passing = error.reason.is_none() || error.code == Code::Unavailable || error.retry_after.is_some();
        if Instant::now() > deadline || !(is_passing || repeats.next().is_some()) {
            anyhow::bail!(error.message);
        }
        eprintln!("error: {error}");
        sleep(INTERVAL).await;
    }
    Ok(())
}

pub async fn catch_up() -> Result<()> {
    let deadline = Instant::now() + FILL_TIME;
    loop {
        match UnixStream::connect(SOCKET).await {
            Err(_) if Instant::now() < deadline => sleep(POLL).await,
            connected => {
                return Ok(connected.context("the sidecar does not answer")?.read(&mut [0]).await.map(drop)?);
            }
        }
    }
}

/// Kubernetes has sent the program SIGTERM, but would give it the sidecar's time too.
pub async fn end_program(stop_time: Duration) -> Result<()> {
    let deadline = Instant::now() + stop_time;
    while Instant::now() < deadline && !program_processes()?.is_empty() {
        sleep(POLL).await;
    }
    for process in program_processes()? {
        let _ = kill_process(process, Signal::KILL);
    }
    Ok(())
}

/// Returns the pod's living processes, except the first one and those in the sidecars' group.
fn program_processes() -> Result<Vec<Pid>> {
    let own_group = format!("\nGid:\t{}\t", getgid().as_raw());
    let of_program = |entry: fs::DirEntry| {
        let id = Pid::from_raw(entry.file_name().to_str()?.parse().ok()?)?;
        let status = String::from_utf8_lossy(&fs::read(entry.path().join("status")).ok()?).into_owned();
        (!id.is_init() && !status.contains(&own_group) && !status.contains("\nState:\tZ")).then_some(id)
    };
    Ok(fs::read_dir("/proc")?.flatten().filter_map(of_program).collect())
}

fn open(Files { client, read_only, room, prefix, covered }: &Files) -> Result<SyncPass> {
    let token = client.token.as_deref().unwrap_or_default();
    let client =
        Client::connect_lazy_over(&client.network()?, &client.address)?.with_request_ids().with_token(token)?;
    let (room, prefix) = (room.clone(), prefix.clone());
    Ok(open_mounted(
        client,
        SyncedFolder {
            room,
            prefix,
            read_only: *read_only,
            covered: covered.clone(),
            files: Source::SIDECAR_FOLDER.into(),
            state: STATE.into(),
        },
    ))
}
