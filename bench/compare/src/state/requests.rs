//! Measures put, compare-and-set and get. Each client has its own keys and keeps one request in flight.

use anyhow::{Context, Result, ensure};
use conclave_bench::load::Tally;
use conclave_bench::probe::{Probe, Round};
use futures::future::try_join_all;
use tokio::task::JoinSet;
use tokio::time::Instant;

use super::client::{Client, Connected, Site};
use super::work::{VALUE_BYTES, next_value, tally_starting_after_warm_up};

/// Number of keys that each client of the put workload writes in rotation. The keys of all clients together must fit
/// into the default limit of a room, which is 100,000 entries.
const PUT_KEYS_PER_CLIENT: usize = 100;

pub async fn put(site: &impl Site, clients: usize) -> Result<Round> {
    round(site.connect(&format!("put-{clients}"), clients).await?, put_repeatedly).await
}

pub async fn compare_and_set(site: &impl Site, clients: usize) -> Result<Round> {
    round(connect_and_create_keys(site, "cas", clients).await?, compare_and_set_repeatedly).await
}

pub async fn get(site: &impl Site, clients: usize) -> Result<Round> {
    round(connect_and_create_keys(site, "get", clients).await?, get_repeatedly).await
}

/// Connects the clients, and lets each create the entry that it will use.
async fn connect_and_create_keys<S: Site>(site: &S, key_space: &str, count: usize) -> Result<Connected<S::Client>> {
    let connected = site.connect(key_space, count).await?;
    let clients = connected.clients.iter().enumerate();
    try_join_all(clients.map(|(index, client)| async move { client.put(&key_for_client(index), next_value()).await }))
        .await?;
    Ok(connected)
}

fn key_for_client(client_index: usize) -> String {
    format!("client-{client_index}")
}

/// Measures one round. `load` gets a client, the client's key and a tally, and sends requests until the round is over.
async fn round<C, F>(connected: Connected<C>, load: impl Fn(C, String, Tally) -> F) -> Result<Round>
where
    F: Future<Output = Result<Tally>> + Send + 'static,
{
    let mut tally = tally_starting_after_warm_up()?;
    let clients = connected.clients.into_iter().enumerate();
    let mut tasks: JoinSet<_> =
        clients.map(|(index, client)| load(client, key_for_client(index), tally.clone())).collect();
    let used = Probe::measure_resources_during_round(&[], connected.processes, 0, &tally).await?;
    while let Some(ended) = tasks.join_next().await {
        tally.add(&ended??);
    }
    Ok(Round { latency_us: tally.latency_us, used })
}

async fn put_repeatedly(client: impl Client, prefix: String, mut tally: Tally) -> Result<Tally> {
    let mut number = 0;
    while Instant::now() < tally.span.until {
        let begun = Instant::now();
        client.put(&format!("{prefix}/{number}"), next_value()).await?;
        tally.done(begun, Instant::now());
        number = (number + 1) % PUT_KEYS_PER_CLIENT;
    }
    Ok(tally)
}

/// Makes each write conditional on the revision that the previous write returned.
async fn compare_and_set_repeatedly(client: impl Client, key: String, mut tally: Tally) -> Result<Tally> {
    let mut revision = client.get(&key).await?.revision;
    while Instant::now() < tally.span.until {
        let begun = Instant::now();
        let written = client.put_if(&key, next_value(), revision).await?;
        revision = written.context("a condition failed, although the key has only one writer")?;
        tally.done(begun, Instant::now());
    }
    Ok(tally)
}

async fn get_repeatedly(client: impl Client, key: String, mut tally: Tally) -> Result<Tally> {
    while Instant::now() < tally.span.until {
        let begun = Instant::now();
        let entry = client.get(&key).await?;
        ensure!(entry.value.len() == VALUE_BYTES, "a get returned a value of {} bytes", entry.value.len());
        tally.done(begun, Instant::now());
    }
    Ok(tally)
}
