//! Compares Conclave (three hosts and a gateway) with other systems, measured alternately on this machine.
//!
//! The systems take turns. In its turn, a system is started, runs every workload, and is stopped. No idle servers are
//! left to slow down the next system. Each system gets five turns, which gives five ratios for each workload. The
//! servers exit whenever this program exits.
//!
//! Start with [`comparison`]. [`work`] defines the workloads and their targets, and [`cluster`] the trait that each
//! system implements. [`yjs`], [`state`] and [`calls`] have their own workloads.
#![expect(clippy::print_stdout, reason = "a command line tool talks to its terminal")]

mod before;
mod calls;
mod cluster;
mod comparison;
mod files;
mod libraries;
mod nats;
mod ours;
mod rabbitmq;
mod rooms;
mod servers;
mod state;
mod sustained;
mod tables;
mod work;
mod yjs;

use std::path::Path;
use std::process::ExitCode;

use anyhow::{Result, bail, ensure};
use conclave_bench::{RESULTS, report, stop};

use crate::nats::Fsync;
use crate::work::System;

/// Uses mimalloc, because glibc's allocator took a quarter of the load generator's time in the watch workload. That CPU
/// time was lost to the servers, which run on the same cores. The clients of all compared systems use mimalloc.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

const USAGE: &str = "\
cargo xtask bench nats       ours beside NATS JetStream, as it comes and with every write synced
cargo xtask bench nats sustained
                             the same three with batches of 128 B to 64 KiB items by eight clients, 30 s each
cargo xtask bench rabbitmq   ours beside a quorum queue of RabbitMQ
cargo xtask bench yjs        ours beside Hocuspocus and y-websocket; of all works those of the groups that are named
cargo xtask bench etcd       key-value state beside etcd; all groups, or those named: put cas get watch increment size
cargo xtask bench calls      calls beside NATS request-reply, and idle SDK connections; both, or one of: rate idle
cargo xtask bench libraries  workers beside BullMQ and nats-py; all, or some of: typescript python pool sparse-pool
cargo xtask bench tables     tables beside LanceDB, and the recall of memories; both, or one of: lancedb locomo
cargo xtask bench files      files beside the object store of NATS, and beside small writes; or one of: rate latency
cargo xtask bench etcd rooms puts over 1,000 rooms with default settings; all loads, or some of: ids plain few-ids
                             few-plain one-room-ids one-room-plain bundles python python-open typescript typescript-raw
                             typescript-open neighbour
cargo xtask bench nats rooms sends; all loads, or some of: bundles ids plain message-ids streams
cargo xtask bench yjs rooms  document updates

With --long, `rooms` runs its first load, or those named, for 15 minutes, and measures the last five.

With CONCLAVE_BENCH_BEFORE=<binary>, `nats` and `yjs` do their works beside that earlier build of ours instead.
";

/// Runs on one thread, like Conclave's own benchmarks. Client libraries of other systems may start more threads.
#[tokio::main(flavor = "current_thread")]
async fn main() -> ExitCode {
    let what = std::env::args().nth(1).unwrap_or_default();
    match stop::run_unless_interrupted(run(&what)).await {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("error: {error:#}");
            ExitCode::FAILURE
        }
    }
}

async fn run(what: &str) -> Result<()> {
    let groups: Vec<String> = std::env::args().skip(2).collect();
    if let [first, arguments @ ..] = &groups[..]
        && first == "rooms"
    {
        let rows = match what {
            "etcd" => Box::pin(state::rooms::run(arguments)).await?,
            "nats" => Box::pin(rooms::sends::run(arguments)).await?,
            "yjs" => Box::pin(yjs::rooms::run(arguments)).await?,
            _ => bail!("there is no comparison `{what} rooms`\n\n{USAGE}"),
        };
        let suffix = if arguments.iter().any(|argument| argument == "--long") { "-long" } else { "" };
        let path = report::publish(Path::new(RESULTS), &format!("{what}-rooms{suffix}"), &rows)?;
        println!("\n{}\n{}", report::machine(), path.display());
        return Ok(());
    }
    let is_sustained = what == "nats" && groups == ["sustained"];
    let takes_groups = is_sustained || matches!(what, "files" | "yjs" | "etcd" | "calls" | "libraries" | "tables");
    ensure!(takes_groups || groups.is_empty(), "there is no comparison `{what} {}`\n\n{USAGE}", groups.join(" "));
    if before::is_comparing_with_earlier_build() {
        before::binary()?;
        let is_supported = !is_sustained && matches!(what, "nats" | "yjs");
        ensure!(is_supported, "only `nats` and `yjs` compare with an earlier build\n\n{USAGE}");
    }
    if is_sustained {
        let rows = sustained::run().await?;
        let path = report::publish(Path::new(RESULTS), "nats-sustained", &rows)?;
        println!("\n{}\n{}", report::machine(), path.display());
        return Ok(());
    }
    let rows = match what {
        "nats" if before::is_comparing_with_earlier_build() => {
            Box::pin(comparison::compare_with_earlier_build()).await?
        }
        "nats" => comparison::run(&[System::Nats(Fsync::ServerDefault), System::Nats(Fsync::Always)]).await?,
        "rabbitmq" => comparison::run(&[System::RabbitMq]).await?,
        "yjs" => yjs::run(&groups).await?,
        "etcd" => state::run(&groups).await?,
        "files" => files::run(&groups).await?,
        "libraries" => libraries::run(&groups).await?,
        "tables" => tables::run(&groups).await?,
        "calls" => calls::run(&groups).await?,
        _ => bail!("there is no comparison `{what}`\n\n{USAGE}"),
    };
    let name = if before::is_comparing_with_earlier_build() { format!("{what}-before") } else { what.to_owned() };
    let path = report::publish(Path::new(RESULTS), &name, &rows)?;
    println!("\n{}\n{}", report::machine(), path.display());
    Ok(())
}
