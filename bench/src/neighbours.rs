//! Measures the small puts of a quiet project, alone and beside a busy project with each kind of load.

use std::time::Duration;

use anyhow::Result;
use conclave_tests::cluster::Cluster;
use conclave_tests::neighbours::{LARGE_BYTES, Load, Tenant, percentile};
use tokio::time::{Instant, sleep};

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

/// Uses a new cluster, so that no load inherits the RocksDB compactions of another.
async fn measure(load: Load, clients: usize, config: &str) -> Result<[Row; 2]> {
    let cluster = Cluster::start(HOSTS, DEFAULT_SHARDS).await?;
    let quiet = Tenant::create(&cluster, "quiet", ROOMS).await?;
    let busy = Tenant::create(&cluster, "busy", ROOMS).await?;
    let alone = probe_p99(&cluster, &quiet).await?;
    let value = incompressible_bytes(1, if load == Load::Uploads { 4 * LARGE_BYTES } else { LARGE_BYTES });
    let work = async { Ok((Instant::now(), probe_p99(&cluster, &quiet).await?)) };
    let ((began, beside), requests) = busy.keep_busy(&cluster, (load, clients, value), work).await?;
    let ratio = Row::new("quiet project: p99, beside to alone", config, beside.div_duration_f64(alone), "x");
    Ok([
        ratio.detail(format!("{alone:.1?} alone, {beside:.1?} beside")).target(Target::AtMost(3.0)),
        Row::new("busy project", config, requests.len() as f64 / began.elapsed().as_secs_f64(), "op/s"),
    ])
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
