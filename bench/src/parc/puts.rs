//! Compares the rate of puts by HTTP with that of unary gRPC puts.

use std::time::Duration;

use anyhow::Result;
use bytes::Bytes;
use conclave_proto::v1::PutEntryRequest;
use conclave_tests::web::Web;
use futures::future::try_join_all;
use serde_json::json;
use tokio::time::Instant;

use crate::bench::{Bench, ROUNDS};
use crate::ratio::{Ratios, median};
use crate::report::{Row, Target};

/// Number of clients. Each has a connection and a key of its own, and one put in flight.
const CLIENTS: usize = 32;
const VALUE_BYTES: usize = 256;
const MIN_RATIO: f64 = 0.7;

/// Puts by both protocols in turn, for `length` with each.
pub async fn run(bench: &Bench, length: Duration) -> Result<Vec<Row>> {
    let grpc = bench.clients("puts", CLIENTS).await?;
    let token = bench.cluster.token("bench").await?;
    let http: Vec<Web> = (0..CLIENTS).map(|_| Web::new(&bench.cluster.address(), &token)).collect();
    let text = "x".repeat(VALUE_BYTES);
    let (body, value) = (json!({"text": text}), Bytes::from(text));
    let by_grpc = async |client: usize| {
        let name = format!("rooms/puts/state/k{client}");
        grpc[client].put_entry(PutEntryRequest { name, value: value.clone(), ..Default::default() }).await?;
        anyhow::Ok(())
    };
    let by_http = async |client: usize| {
        http[client].call("PUT", &format!("/v1/rooms/puts/state/k{client}"), &body).await.map(drop)
    };

    let (mut grpc_rates, mut http_rates) = (Vec::new(), Vec::new());
    for _ in 0..ROUNDS {
        grpc_rates.push(measure_rate(&by_grpc, length / ROUNDS as u32).await?);
        http_rates.push(measure_rate(&by_http, length / ROUNDS as u32).await?);
    }
    let ratios = Ratios::of(http_rates.clone(), grpc_rates.clone());
    let config = format!("clients={CLIENTS} bytes={VALUE_BYTES}");
    Ok(vec![
        Row::new("puts by unary gRPC", &config, median(grpc_rates), "op/s"),
        Row::new("puts by HTTP", &config, median(http_rates), "op/s"),
        Row::new("puts by HTTP over puts by gRPC", &config, ratios.median(), "x")
            .detail(ratios.each())
            .target(Target::AtLeast(MIN_RATIO)),
    ])
}

/// Returns the puts per second of all clients together.
async fn measure_rate(put: &impl AsyncFn(usize) -> Result<()>, length: Duration) -> Result<f64> {
    // The first put of a client opens its connection.
    try_join_all((0..CLIENTS).map(|client| async move { put(client).await })).await?;
    let begun = Instant::now();
    let counts = try_join_all((0..CLIENTS).map(|client| async move {
        let mut count = 0.0;
        while begun.elapsed() < length {
            put(client).await?;
            count += 1.0;
        }
        anyhow::Ok(count)
    }));
    Ok(counts.await?.iter().sum::<f64>() / begun.elapsed().as_secs_f64())
}
