//! Compares the latency of get, list and put in a room with 100,000 entries and in a room with 100.
//!
//! Both rooms are in one cluster, and only one request is in flight at a time. The requests switch between the rooms
//! every few milliseconds, so that disturbances of the machine affect both rooms alike.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use conclave_bench::bench::Span;
use conclave_bench::load::{Progress, Tally};
use conclave_bench::ratio::Ratios;
use conclave_bench::report::{Row, Target};
use conclave_bench::usage::OtherProcessesCpuMeter;
use conclave_types::limits::DEFAULT_MAX_CHANGES;
use futures::{StreamExt, TryStreamExt, stream};
use tokio::time::Instant;

use super::client::{Client, Site};
use super::ours::{self, ConclaveBenchmarkClient, Ours};
use super::work::{Form, VALUE_BYTES, next_value};

const SMALL_ENTRIES: usize = 100;
const LARGE_ENTRIES: usize = 100_000;
/// Number of entries that share a key prefix. Each list request returns the entries of one prefix.
const ENTRIES_PER_PREFIX: usize = 100;
/// Amount by which each request advances the entry index, modulo the room's number of entries. The amount is a prime,
/// so the requests eventually reach every entry.
const STRIDE: usize = 61_813;
const FILL_PUTS_IN_FLIGHT: usize = 256;
/// Number of consecutive requests that go to one room before the benchmark switches to the other room.
const SLICE_REQUESTS: usize = 10;
/// Number of periods into which the measurement is divided. Each period yields its own ratio of the latencies in the
/// large and the small room. The spread of these ratios shows how stable the result is.
const PERIODS: u32 = 5;
const P99_RATIO_TARGET: Target = Target::AtMost(1.2);

#[derive(Debug, Clone, Copy)]
enum Operation {
    Get,
    List,
    Put,
}

impl Operation {
    fn title(self) -> &'static str {
        match self {
            Operation::Get => "room size, get",
            Operation::List => "room size, list of 100",
            Operation::Put => "room size, put",
        }
    }

    /// Returns the total time for measuring this operation in the small and the large room. A slower operation gets
    /// more time, so that it still yields thousands of samples.
    fn length(self) -> Duration {
        Duration::from_secs(match self {
            Operation::Get => 5,
            Operation::List => 10,
            Operation::Put => 25,
        })
    }
}

pub async fn run() -> Result<Vec<Row>> {
    println!("filling rooms with {SMALL_ENTRIES} and {LARGE_ENTRIES} entries");
    let bench = ours::start_cluster().await?;
    // Send the requests through a session. A session frame has less overhead than a unary call, so any cost that grows
    // with the number of entries is easier to see.
    let site = Ours { bench: &bench, form: Form::Frames };
    let mut rooms = [Room::filled(&site, SMALL_ENTRIES).await?, Room::filled(&site, LARGE_ENTRIES).await?];
    let processes = bench.processes(None)?;
    // Measure reads before puts. Values overwritten by puts would slow the reads of the small room, which would make
    // the large room look better in comparison.
    let mut rows = Vec::new();
    for operation in [Operation::Get, Operation::List] {
        rows.extend(measure(&mut rooms, operation, OtherProcessesCpuMeter::begin(&processes)?).await?);
    }
    // The large room's change history is full, so each put there also deletes the oldest change. Fill the small room's
    // history too, so that puts do the same work in both rooms.
    rooms[0].put_in_key_order(DEFAULT_MAX_CHANGES as usize).await?;
    rows.extend(measure(&mut rooms, Operation::Put, OtherProcessesCpuMeter::begin(&processes)?).await?);
    Ok(rows)
}

/// Times one operation in the small and in the large room, and returns the rows for the report.
async fn measure(rooms: &mut [Room; 2], operation: Operation, others: OtherProcessesCpuMeter) -> Result<Vec<Row>> {
    let title = operation.title();
    println!("{title} for {} s", operation.length().as_secs());
    let mut periods = Vec::new();
    for _ in 0..PERIODS {
        periods.push(measure_period(rooms, operation).await.context(title)?);
    }
    let ratios =
        Ratios::of(periods.iter().map(|[_, large]| p99_ms(large)), periods.iter().map(|[small, _]| p99_ms(small)));
    let [small, large] = [0, 1].map(|room| {
        let mut total = periods[0][room].clone();
        periods[1..].iter().for_each(|period| total.add(&period[room]));
        total
    });
    let config = |entries: usize| format!("entries={entries},{VALUE_BYTES}B");
    let latency_row = |entries: usize, tally: &Tally| {
        let row = Row::new(&format!("{title}: p99"), &config(entries), p99_ms(tally), "ms");
        row.latency(&tally.latency_us).detail(format!("{} samples", tally.latency_us.len()))
    };
    let ratio_title = format!("{title}: p99, ratio to {SMALL_ENTRIES} entries");
    let ratio = Row::new(&ratio_title, &config(LARGE_ENTRIES), p99_ms(&large) / p99_ms(&small), "x");
    let detail = format!("{}; others took {:.0}% of the machine", ratios.each(), others.share()? * 100.0);
    Ok(vec![
        latency_row(SMALL_ENTRIES, &small),
        latency_row(LARGE_ENTRIES, &large),
        ratio.detail(detail).target(P99_RATIO_TARGET),
    ])
}

/// Sends requests to the two rooms in turn, for one measuring period. Returns the latencies of each room.
async fn measure_period(rooms: &mut [Room; 2], operation: Operation) -> Result<[Tally; 2]> {
    let from = Instant::now();
    let span = Span { from, until: from + operation.length() / PERIODS };
    let mut tallies = [(); 2].map(|()| Tally::new(span, Progress::default()));
    while Instant::now() < span.until {
        for (room, tally) in rooms.iter_mut().zip(&mut tallies) {
            for _ in 0..SLICE_REQUESTS {
                let begun = Instant::now();
                room.request(operation).await?;
                tally.latency(begun, Instant::now());
            }
        }
    }
    Ok(tallies)
}

fn p99_ms(tally: &Tally) -> f64 {
    tally.latency_us.value_at_quantile(0.99) as f64 / 1e3
}

/// A room with a fixed number of entries, and the client's session in it.
struct Room {
    client: ConclaveBenchmarkClient,
    entries: usize,
    /// Index of the key-value entry that the last request read or wrote.
    position: usize,
}

impl Room {
    async fn filled(site: &Ours<'_>, entries: usize) -> Result<Room> {
        let mut connected = site.connect(&format!("size-{entries}"), 1).await?;
        let room = Room { client: connected.clients.pop().context("no client is connected")?, entries, position: 0 };
        room.put_in_key_order(entries).await?;
        Ok(room)
    }

    /// Writes the keys in order, `puts` times in total. After the last key, continues with the first.
    async fn put_in_key_order(&self, puts: usize) -> Result<()> {
        let put = |number| async move { self.client.put(&key_of(number % self.entries), next_value()).await.map(drop) };
        stream::iter(0..puts).map(put).buffer_unordered(FILL_PUTS_IN_FLIGHT).try_collect().await
    }

    async fn request(&mut self, operation: Operation) -> Result<()> {
        self.position = (self.position + STRIDE) % self.entries;
        match operation {
            Operation::Get => self.client.get(&key_of(self.position)).await.map(drop),
            Operation::Put => self.client.put(&key_of(self.position), next_value()).await.map(drop),
            Operation::List => {
                let listed = self.client.list(key_prefix_of_entry(self.position), ENTRIES_PER_PREFIX as u32).await?;
                ensure!(listed == ENTRIES_PER_PREFIX, "a list returned {listed} of {ENTRIES_PER_PREFIX} entries");
                Ok(())
            }
        }
    }
}

fn key_prefix_of_entry(entry_number: usize) -> String {
    format!("{:04}/", entry_number / ENTRIES_PER_PREFIX)
}

fn key_of(entry_number: usize) -> String {
    format!("{}{:02}", key_prefix_of_entry(entry_number), entry_number % ENTRIES_PER_PREFIX)
}
