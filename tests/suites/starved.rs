//! Tests hosts that have a tenth of a core each, and up to ten times the load that they can serve.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Result, ensure};
use conclave_client::ClientError;
use conclave_proto::v1::state_service_client::StateServiceClient;
use conclave_proto::v1::{ErrorReason, PutEntryRequest};
use conclave_tests::cluster::Cluster;
use conclave_tests::cpu_limit::CpuLimit;
use conclave_tests::neighbours::Tenant;
use conclave_tests::scale::small_or_full;
use conclave_tests::status::fetch_host_status;
use futures::future::try_join_all;
use tokio::sync::Semaphore;
use tokio::task::JoinSet;
use tokio::time::{Instant, interval};

const SECOND: Duration = Duration::from_secs(1);
const HOSTS: usize = 3;
const ROOMS: usize = 256;
/// Number of clients that measure a rate, each with one call in flight.
const CLIENTS: usize = 256;
/// Number of such clients that get the most out of the hosts, whose batches grow with the load.
const MANY_CLIENTS: usize = 2_048;
/// Lowest load that fills a gateway within the small form's time.
const MIN_OFFERED_PER_SECOND: f64 = 1_000.0;
/// Twice what a gateway takes. More would only pile up in this process, on a machine too slow to send them.
const MAX_UNANSWERED: usize = 8_192;
const DEADLINE: Duration = Duration::from_secs(30);
/// Every period of this length must have a successful write.
const PERIOD_SECONDS: u64 = 5;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn starved_hosts_keep_writing_refuse_the_excess_and_recover() -> Result<()> {
    let cluster = Cluster::start(HOSTS, small_or_full(32, 128)).await?;
    let tenant = Tenant::create(&cluster, "shop", ROOMS).await?;
    let (unlimited, terms) = (rate(&tenant, CLIENTS, SECOND).await?, sum_of_terms(&cluster).await?);

    let limit = CpuLimit::start((0..HOSTS).filter_map(|host| cluster.host_pid(host)), 0.1);
    let capacity = rate(&tenant, small_or_full(CLIENTS, MANY_CLIENTS), small_or_full(2, 20) * SECOND).await?;
    let seconds = small_or_full(10, 60);
    let calls =
        offer(&cluster, &tenant, MIN_OFFERED_PER_SECOND.max(10.0 * capacity), Duration::from_secs(seconds)).await?;
    drop(limit);

    let lifted = Instant::now();
    let answers = calls.join_all().await;
    let wanted = unlimited * small_or_full(0.3, 0.8);
    while rate(&tenant, CLIENTS, SECOND).await? < wanted && lifted.elapsed() < DEADLINE {}
    let recovery = lifted.elapsed();

    let in_time = answers.iter().flatten().map(Duration::as_secs).filter(|second| *second < seconds);
    let periods: Vec<u64> = in_time.map(|second| second / PERIOD_SECONDS).collect();
    let is_refusal =
        |error: &&ClientError| error.reason == Some(ErrorReason::Overloaded) && error.retry_after.is_some();
    let (refused, failed): (Vec<_>, Vec<_>) =
        answers.iter().filter_map(|answer| answer.as_ref().err()).partition(is_refusal);
    eprintln!(
        "{unlimited:.0} puts a second, and {capacity:.0} with the limit; of {} offered in {seconds} s, {} were written \
         meanwhile, {} refused and {} failed; {} new terms; recovered in {recovery:.1?}",
        answers.len(),
        periods.len(),
        refused.len(),
        failed.len(),
        sum_of_terms(&cluster).await? - terms,
    );
    ensure!(BTreeSet::from_iter(periods).len() as u64 == seconds / PERIOD_SECONDS, "the writes stopped for a while");
    ensure!(!refused.is_empty() && failed.is_empty(), "the excess was not refused: {:?}", failed.first());
    ensure!(recovery < small_or_full(DEADLINE, 10 * SECOND), "the rate did not come back");
    Ok(())
}

/// Returns the puts a second of clients that wait for their answers.
async fn rate(tenant: &Tenant, clients: usize, length: Duration) -> Result<f64> {
    let began = Instant::now();
    let clients = (0..clients).map(async |client| {
        let mut count = 0;
        while began.elapsed() < length {
            tenant.client.call_with_retries(put(client, String::new())).await?;
            count += 1;
        }
        anyhow::Ok(f64::from(count))
    });
    Ok(try_join_all(clients).await?.iter().sum::<f64>() / began.elapsed().as_secs_f64())
}

/// Starts puts at a fixed rate. Each ends with the time from the first put until its own answer.
async fn offer(
    cluster: &Cluster,
    tenant: &Tenant,
    per_second: f64,
    length: Duration,
) -> Result<JoinSet<Result<Duration, ClientError>>> {
    let connections = try_join_all((0..32).map(|_| cluster.connect(&tenant.key))).await?;
    let (began, mut ticks, mut calls) = (Instant::now(), interval(SECOND.div_f64(per_second)), JoinSet::new());
    let places = Arc::new(Semaphore::new(MAX_UNANSWERED));
    while began.elapsed() < length {
        ticks.tick().await;
        let place = places.clone().acquire_owned().await?;
        let number = calls.len();
        let mut request = tonic::Request::new(put(number, number.to_string()));
        request.set_timeout(DEADLINE);
        request.metadata_mut().insert("authorization", format!("Bearer {}", tenant.key).parse()?);
        let mut service = StateServiceClient::new(connections[number % connections.len()].channel());
        calls.spawn(async move {
            let _place = place;
            Ok(service.put_entry(request).await.map(|_| began.elapsed())?)
        });
    }
    Ok(calls)
}

fn put(number: usize, request_id: String) -> PutEntryRequest {
    let name = format!("rooms/r{}/state/key", number % ROOMS);
    PutEntryRequest { name, value: vec![0; 256].into(), request_id, ..Default::default() }
}

async fn sum_of_terms(cluster: &Cluster) -> Result<u64> {
    Ok(fetch_host_status(cluster, 0).await?.shards.iter().map(|shard| shard.term).sum())
}
