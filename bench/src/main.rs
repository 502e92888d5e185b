//! The load generator: measures a cluster of real processes on this machine.
//!
//! It starts three hosts and a gateway from the `conclave` binary, loads them through the public client, and reads each
//! process's resource usage. Every run has a time limit. A missed target never fails the run: each result is printed
//! next to its target and saved in `bench/results`.
//!
//! The benchmarks themselves are in this crate's library. To read their code, start with the [`send`] module.
#![expect(clippy::print_stdout, reason = "a command line tool talks to its terminal")]

use std::path::Path;
use std::process::ExitCode;

use anyhow::{Result, bail};

use conclave_bench::bench::Bench;
use conclave_bench::fan_out::Lane;
use conclave_bench::report::Row;
use conclave_bench::{
    RESULTS, availability, chat, commit, curves, document, fan_out, idle, jobs, mesh, moves, open_loop, parc, receive,
    report, restart, send, stop, summary, sustained, tls, waiting, wipe,
};

const USAGE: &str = "\
cargo xtask bench [what]

  all        everything down to `follow` (default); the rest is long or stops hosts, and runs alone
  idle       a cluster without load: processor and memory of each host
  one        one durable send outstanding
  open       durable sends at a fixed rate, latency from the intended time
  send       durable sends, closed loop, windows of 256 and 1,024
  receive    receive and confirmed ack
  echo       one client's document update to another client
  paper      a recorded paper typed into a document edit by edit, 1,000 in flight
  broadcast  ephemeral messages of one to 100 listeners
  follow     the durable log followed by 100
  curves     latency over load, and cost over listeners, documents and rooms, with plots in bench/results
  failover   the host that leads is killed: pause of writes, 30 times
  transfer   the host that leads is stopped: pause of writes, 30 times
  restart    a host with 1 GiB of state: from start to level with the others
  moves [--shards 32] [--resting-ms 100]
             3 hosts grow to 5, then the first three are replaced: pause of writes in each move, with a plot; a shard
             gets a write every 10 ms while it moves, and otherwise every --resting-ms
  wipe [--rooms 10000] [--mib 200] [--copy-mib-per-second 32]
             a host loses its data folder under load: time until full redundancy
  waiting    1,000,000 items waiting: how long a receive takes, and what is left on disk when nine of ten are acked
  commit [cost] [typing]
             commits of 1, 8 and 64 writes beside single writes; commits into a document in which ten editors type
  tls        `send` at window 256 with and without TLS, in turns; the time to verify a token
  chat       latency of streamed answers, and the CPU of a pool over idle rooms; both, or one of: streams idle
  mesh [--meshworks 1000] [--agents 10] [--seconds 30]
             agents that wait over MCP on one gateway: its memory and processor, and the time to wake one of them
  parc [--waits 1000] [--entries 10000] [--seconds 25]
             parc's waits and invocations, and puts by HTTP beside puts by gRPC; about three minutes
  jobs [--waiting 100000] [--due 1000]
             the processor time of schedules that wait, and the time to send the items of those that are due at once
  neighbours [--clients 256]
             a quiet project's p99 beside a project that writes, reads, uploads, edits documents or fans out
  counts [load…]
             log entries, gets, allocations, polls and socket calls of an operation over 1,000 rooms, in the test build
  etcd rooms, nats rooms, yjs rooms, each with [load…] [--long]
             writes over 1,000 rooms with default settings, beside etcd, NATS JetStream or Hocuspocus
  wide [feature…] [interface…] [--scale 1] [--clock wall|cpu|client]
             every feature through the command line, both libraries and HTTP, sorted by the worst ratio to a yardstick
  backup [--small-mib 512] [--large-mib 5120]
             memory and written bytes of backups at two sizes, writes beside them, and the fork of a room of 10 MiB
  sustained [work] [--long]
             eight clients that each send one batch at a time, for minutes, with a plot in bench/results; one work can be
             named, as 64KiBx8 or backlog; --long sends each for ten minutes, and one for an hour
  nats       ours beside three servers of NATS JetStream, in turn, five rounds; needs Go to build their server
  nats sustained
             the same batches as in `sustained`, 30 s for each size, on both
  rabbitmq   ours beside three nodes of RabbitMQ, in turn, five rounds; installs Debian's package
  yjs        documents beside Hocuspocus and y-websocket, in turn, five rounds; installs both from npm
  calls [rate|idle]
             calls beside NATS request-reply, and the memory of idle MeshAgent connections
  etcd [group…]
             key-value state beside three members of etcd, in turn, five rounds; installs etcd
  everything all of these, one after the other, and the summary; some three hours
  summary    makes bench/results/README.md of the newest run of each

CONCLAVE_BENCH_SECONDS sets the length of a measured round (default 10), in `sustained` that of each work.
";

/// Runs on one thread, because the load generator shares two cores with the measured processes. One thread generates
/// enough load.
#[tokio::main(flavor = "current_thread")]
async fn main() -> ExitCode {
    let what = std::env::args().nth(1).unwrap_or_else(|| "all".to_owned());
    match stop::run_unless_interrupted(run(&what)).await {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("error: {error:#}");
            ExitCode::FAILURE
        }
    }
}

async fn run(what: &str) -> Result<()> {
    let known = ["all", "idle", "one", "open", "send", "receive", "echo", "paper", "broadcast", "follow"];
    let apart = [
        "summary",
        "curves",
        "failover",
        "transfer",
        "restart",
        "moves",
        "wipe",
        "waiting",
        "commit",
        "sustained",
        "tls",
        "mesh",
        "chat",
        "parc",
        "jobs",
        "backup",
        "neighbours",
        "counts",
    ];
    if !known.contains(&what) && !apart.contains(&what) {
        bail!("there is no bench `{what}`\n\n{USAGE}");
    }
    if what == "sustained" {
        return sustained::run(&std::env::args().skip(2).collect::<Vec<_>>()).await;
    }
    if what == "commit" {
        return publish(what, &commit::run(&std::env::args().skip(2).collect::<Vec<_>>()).await?);
    }
    if what == "chat" {
        return publish(what, &chat::run(&std::env::args().skip(2).collect::<Vec<_>>()).await?);
    }
    if what == "mesh" {
        return publish(what, &mesh::run(&std::env::args().skip(2).collect::<Vec<_>>()).await?);
    }
    if what == "parc" {
        return publish(what, &parc::run(&std::env::args().skip(2).collect::<Vec<_>>()).await?);
    }
    if what == "backup" {
        return publish(
            what,
            &Box::pin(conclave_bench::backup::run(&std::env::args().skip(2).collect::<Vec<_>>())).await?,
        );
    }
    if what == "jobs" {
        return publish(what, &jobs::run(&std::env::args().skip(2).collect::<Vec<_>>()).await?);
    }
    if what == "neighbours" {
        return publish(what, &conclave_bench::neighbours::run(&std::env::args().skip(2).collect::<Vec<_>>()).await?);
    }
    if what == "counts" {
        return publish(what, &conclave_bench::counts::run(&std::env::args().skip(2).collect::<Vec<_>>()).await?);
    }
    if what == "moves" {
        return publish(what, &moves::run(&std::env::args().skip(2).collect::<Vec<_>>()).await?);
    }
    if what == "wipe" {
        return publish(what, &wipe::run(&std::env::args().skip(2).collect::<Vec<_>>()).await?);
    }
    if what == "tls" {
        return publish(what, &tls::run().await?);
    }
    if what == "summary" {
        println!("{}", summary::write(Path::new(RESULTS))?.display());
        return Ok(());
    }
    let asked = |name: &str| what == "all" || what == name;
    let mut bench = match what {
        "failover" | "transfer" | "restart" => Bench::start_without_leader_balancing().await?,
        _ => Bench::start().await?,
    };
    let mut rows: Vec<Row> = Vec::new();
    if asked("idle") {
        rows.extend(idle::run(&bench).await?);
    }
    if asked("one") {
        rows.extend(send::one(&bench).await?);
    }
    if asked("open") {
        rows.extend(open_loop::run(&bench).await?);
    }
    if asked("send") {
        rows.extend(send::run(&bench).await?);
    }
    if asked("receive") {
        rows.extend(receive::run(&bench).await?);
    }
    if asked("echo") {
        rows.extend(document::echo(&bench).await?);
    }
    if asked("paper") {
        rows.extend(document::paper(&bench).await?);
    }
    if asked("broadcast") {
        rows.extend(fan_out::run(&bench, Lane::Ephemeral).await?);
    }
    if asked("follow") {
        rows.extend(fan_out::run(&bench, Lane::Durable).await?);
    }
    rows.extend(match what {
        "failover" => availability::failover(&mut bench).await?,
        "transfer" => availability::transfer(&mut bench).await?,
        "restart" => restart::run(&mut bench).await?,
        "waiting" => waiting::run(&bench).await?,
        "curves" => {
            let (rows, plots) = curves::run(&bench).await?;
            for plot in plots {
                println!("{}", plot.draw(Path::new(RESULTS))?.display());
            }
            rows
        }
        _ => Vec::new(),
    });
    publish(what, &rows)
}

/// Prints the rows of the benchmark `what`, and overwrites its result file.
fn publish(what: &str, rows: &[Row]) -> Result<()> {
    let path = report::publish(Path::new(RESULTS), what, rows)?;
    println!("\n{}\n{}", report::machine(), path.display());
    Ok(())
}
