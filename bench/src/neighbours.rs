//! Measures a quiet project's small puts and a busy project's rate, each alone and beside the other.

use std::time::Duration;

use anyhow::Result;
use bytes::Bytes;
use conclave_tests::cluster::Cluster;
use conclave_tests::neighbours::{LARGE_BYTES, Load, Tenant, percentile};
use tokio::time::{Instant, sleep, sleep_until};

use crate::bench::{HOSTS, Span};
use crate::flags::parse_numbers;
use crate::load::incompressible_bytes;
use crate::report::{Row, Target};

/// Number of shards of a cluster with default settings.
pub const DEFAULT_SHARDS: u16 = 128;
const ROOMS: usize = 64;
const PAUSE: Duration = Duration::from_millis(5);
const LOADS: [(Load, &str); 6] = [
    (Load::LargePuts, "puts of 64 KiB"),
    (Load::LargePutsInSessions, "puts of 64 KiB in sessions"),
    (Load::LargeReads, "reads of 64 KiB"),
    (Load::Uploads, "uploads of 256 KiB"),
    (Load::DocumentEdits, "document edits"),
    (Load::FanOut, "puts to 4 watchers for each client"),
];

pub async fn run(arguments: &[String]) -> Result<Vec<Row>> {
    let mut clients = 256;
    parse_numbers(arguments, &mut [("--clients", &mut clients)])?;
    let mut rows = Vec::new();
    for (load, title) in LOADS {
        rows.extend(Box::pin(measure(load, clients as usize, &format!("{title}, clients={clients}"))).await?);
    }
    Ok(rows)
}

/// Uses new clusters, so that no load inherits the RocksDB compactions of another.
async fn measure(load: Load, clients: usize, config: &str) -> Result<[Row; 2]> {
    let value = incompressible_bytes(1, if load == Load::Uploads { 4 * LARGE_BYTES } else { LARGE_BYTES });
    let rate_alone = {
        let cluster = Cluster::start(HOSTS, DEFAULT_SHARDS).await?;
        let busy = Tenant::create(&cluster, "busy", ROOMS).await?;
        let round = async {
            sleep_until(Span::starting_after_warm_up()?.until).await;
            Ok(())
        };
        rate_during(&cluster, &busy, (load, clients, value.clone()), round).await?.1
    };
    let cluster = Cluster::start(HOSTS, DEFAULT_SHARDS).await?;
    let quiet = Tenant::create(&cluster, "quiet", ROOMS).await?;
    let busy = Tenant::create(&cluster, "busy", ROOMS).await?;
    let alone = probe_p99(&cluster, &quiet).await?;
    let (beside, rate) = rate_during(&cluster, &busy, (load, clients, value), probe_p99(&cluster, &quiet)).await?;
    Ok([
        Row::new("quiet project: p99", config, beside.as_secs_f64() * 1e3, "ms")
            .detail(format!("{alone:.1?} alone"))
            .target(Target::AtMost(10.0)),
        Row::new("busy project: rate, beside to alone", config, rate / rate_alone, "x")
            .detail(format!("{rate_alone:.0}/s alone, {rate:.0}/s beside"))
            .target(Target::AtLeast(0.5)),
    ])
}

/// Returns the result of `work`, and the requests a second that the busy project completes meanwhile.
async fn rate_during<T>(
    cluster: &Cluster,
    busy: &Tenant,
    load: (Load, usize, Bytes),
    work: impl Future<Output = Result<T>>,
) -> Result<(T, f64)> {
    let timed = async { Ok((Instant::now(), work.await?)) };
    let ((began, result), requests) = Box::pin(busy.keep_busy(cluster, load, timed)).await?;
    Ok((result, requests.len() as f64 / began.elapsed().as_secs_f64()))
}

/// Probes from a thread of its own, so that the probes do not wait behind the busy clients in this process.
async fn probe_p99(cluster: &Cluster, tenant: &Tenant) -> Result<Duration> {
    let (address, key) = (cluster.address(), tenant.key.clone());
    let probes = async move {
        let client = conclave_client::Client::connect(&address, &key).await?;
        let tenant = Tenant { key, client, rooms: ROOMS };
        let span = Span::starting_after_warm_up()?;
        let mut times = Vec::new();
        while Instant::now() < span.until {
            let took = tenant.probe(times.len()).await?;
            times.extend((Instant::now() >= span.from).then_some(took));
            sleep(PAUSE).await;
        }
        percentile(&mut times, 99)
    };
    tokio::task::spawn_blocking(|| tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(probes))
        .await?
}
