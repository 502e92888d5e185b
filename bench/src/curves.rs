//! Measures and plots latency against load, and resource use against the number of listeners, documents and rooms.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result};
use conclave_document::Replica;
use conclave_proto::v1::{CreateRoomRequest, PushUpdateRequest, Subscribe};
use conclave_tests::editor::edit;
use conclave_tests::trace::Patch;
use conclave_types::YjsClient;
use futures::stream::{self, StreamExt, TryStreamExt};
use tokio::time::sleep;

use crate::bench::Bench;
use crate::fan_out::{self, Lane};
use crate::load::request;
use crate::open_loop;
use crate::plot::Plot;
use crate::report::Row;
use crate::usage::{Usage, resident_mib};

const RATES_PER_SECOND: [u32; 9] = [500, 1_000, 2_000, 5_000, 10_000, 15_000, 20_000, 30_000, 40_000];
/// Median latency above which the machine counts as overloaded. Under overload, requests queue up without limit. The
/// measured latency would then only reflect how long the benchmark ran.
const OVERLOADED_MS: f64 = 50.0;
const LISTENERS: [usize; 6] = [1, 3, 10, 30, 100, 300];
const DOCUMENTS: [usize; 4] = [10, 100, 300, 1_000];
const DOCUMENT_BYTES: usize = 10 * 1024;
const ROOMS: [usize; 4] = [10, 100, 1_000, 10_000];
/// Number of concurrent calls while creating rooms or documents.
const MAKING: usize = 64;
/// Wait after creating rooms or documents, so that pending flushes and compactions can finish.
const SETTLE: Duration = Duration::from_secs(3);
const WATCHED: Duration = Duration::from_secs(5);

pub async fn run(bench: &Bench) -> Result<(Vec<Row>, Vec<Plot>)> {
    // Measure the idle cluster's memory before the load tests. The allocator does not release memory when a load ends,
    // so measuring afterwards would give figures that are too high.
    let (mut rows, mut plots) = rooms(bench).await?;
    let (more, both) = documents(bench).await?;
    rows.extend(more);
    plots.extend(both);
    for (more, plot) in [load(bench).await?, listeners(bench).await?] {
        rows.extend(more);
        plots.push(plot);
    }
    Ok((rows, plots))
}

async fn load(bench: &Bench) -> Result<(Vec<Row>, Plot)> {
    let mut plot = Plot::new("latency-over-load", "Durable sends of 128 B, open loop", "sends a second", "ms");
    let mut rows = Vec::new();
    for rate in RATES_PER_SECOND {
        let row = open_loop::row(bench, rate).await?;
        let (p50, p99) = row.p50_ms.zip(row.p99_ms).context("a row with its latency")?;
        rows.push(row);
        if p50 > OVERLOADED_MS {
            break;
        }
        plot.add("p50", rate.into(), p50);
        plot.add("p99", rate.into(), p99);
    }
    Ok((rows, plot))
}

async fn listeners(bench: &Bench) -> Result<(Vec<Row>, Plot)> {
    let title = "Events delivered to many: processor time of all processes";
    let mut plot = Plot::new("cost-over-listeners", title, "listeners", "µs a delivery");
    let mut rows = Vec::new();
    for lane in [Lane::Ephemeral, Lane::Durable] {
        for count in LISTENERS {
            let (round, _) = fan_out::round(bench, &format!("{}-of-{count}", lane.room()), lane, count).await?;
            let config = format!("listeners={count}");
            let cpu_us = round.cpu_us_per_operation();
            let detail = format!("{cpu_us:.2} µs of all processes a delivery; {}", round.conditions());
            rows.push(Row::new(lane.work(), &config, round.rate(), "deliver/s").detail(detail));
            plot.add(lane.resource(), count as f64, cpu_us);
        }
    }
    Ok((rows, plot))
}

/// Measures the cost of documents that are open but not being edited.
async fn documents(bench: &Bench) -> Result<(Vec<Row>, Vec<Plot>)> {
    let session = bench.sessions("shelf", 1).await?.pop().context("a session")?;
    let update = edit(&mut Replica::new(YjsClient(1)), &[Patch(0, 0, "a line of text. ".repeat(DOCUMENT_BYTES / 16))])?;
    let mut held = IdleUsagePlots::new(bench, "documents", "Documents of 10 KiB, open and idle");
    let (mut made, mut open) = (0, Vec::new());
    for count in DOCUMENTS {
        let names = (made..count).map(|index| format!("rooms/shelf/documents/book-{index}"));
        let push = |name: String| {
            let request = PushUpdateRequest { name: name.clone(), update: update.clone(), ..Default::default() };
            let reply = session.push_update(request);
            async move { reply.await.map(|_| name) }
        };
        let names: Vec<String> = stream::iter(names).map(push).buffer_unordered(MAKING).try_collect().await?;
        for name in names {
            open.push(session.subscribe(Subscribe { resource: name, ..Default::default() }).await?);
        }
        made = count;
        held.look(count).await?;
    }
    drop(open);
    session.close().await;
    Ok(held.seen())
}

/// Measures the cost of idle rooms, each with one queue that holds one item.
async fn rooms(bench: &Bench) -> Result<(Vec<Row>, Vec<Plot>)> {
    let client = Arc::new(bench.cluster.client_with_room("bench", "first").await?);
    let mut held = IdleUsagePlots::new(bench, "rooms", "Rooms with an item each, idle");
    let mut made = 0;
    for count in ROOMS {
        let make = |index: usize| {
            let client = client.clone();
            async move {
                let room = format!("of-many-{index}");
                client.create_room(CreateRoomRequest { name: format!("rooms/{room}"), ..Default::default() }).await?;
                client.send_items(request(&room, "items", 1)).await
            }
        };
        stream::iter(made..count).map(make).buffer_unordered(MAKING).try_for_each(|_| async { Ok(()) }).await?;
        made = count;
        held.look(count).await?;
    }
    Ok(held.seen())
}

/// Plots of an idle cluster's memory and CPU use against the number of rooms or documents.
struct IdleUsagePlots<'a> {
    bench: &'a Bench,
    what: &'static str,
    work: String,
    memory: Plot,
    processor: Plot,
    rows: Vec<Row>,
}

impl<'a> IdleUsagePlots<'a> {
    fn new(bench: &'a Bench, what: &'static str, work: &str) -> IdleUsagePlots<'a> {
        let plot = |figure: &str, unit: &str| Plot::new(&format!("{figure}-over-{what}"), work, what, unit);
        let (memory, processor) = (plot("memory", "MiB resident"), plot("processor", "% of a core"));
        IdleUsagePlots { bench, what, work: work.to_owned(), memory, processor, rows: Vec::new() }
    }

    async fn look(&mut self, count: usize) -> Result<()> {
        sleep(SETTLE).await;
        let processes = self.bench.processes(None)?;
        let usage = Usage::read(&processes)?;
        sleep(WATCHED).await;
        let used = usage.since()?;
        let config = format!("{}={count}", self.what);
        let hosts = processes.iter().filter(|(name, _)| name.starts_with("host")).count() as f64;
        for role in ["gateway", "host"] {
            // Report the average over the hosts. The average is representative, because each host leads a third of the
            // shards.
            let among = if role == "host" { hosts } else { 1.0 };
            let (mut mib, mut percent) = (0.0, 0.0);
            let its = processes.iter().zip(&used).filter(|((name, _), _)| name.starts_with(role));
            for ((_, pid), (_, seconds)) in its {
                mib += resident_mib(*pid)? / among;
                percent += seconds / WATCHED.as_secs_f64() * 100.0 / among;
            }
            let row =
                |figure: &str, value, unit| Row::new(&format!("{}: {figure} {role}", self.work), &config, value, unit);
            self.rows.extend([row("memory", mib, "MiB"), row("CPU", percent, "% core")]);
            self.memory.add(role, count as f64, mib);
            self.processor.add(role, count as f64, percent);
        }
        Ok(())
    }

    fn seen(self) -> (Vec<Row>, Vec<Plot>) {
        (self.rows, vec![self.memory, self.processor])
    }
}
