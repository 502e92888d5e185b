//! Measures the two edges for plain HTTP clients: parc's waits and invocations, and puts through `/v1`.

mod invocations;
mod puts;
mod room;
mod waits;

use std::time::Duration;

use anyhow::Result;
use conclave_tests::cluster::Cluster;

use crate::bench::{Bench, HOSTS, SHARDS, measurement_duration_from_env};
use crate::flags::parse_numbers;
use crate::report::Row;
use crate::usage::raise_open_files_limit;

/// Default length of each measurement. It equals the longest wait, so each wait is renewed once per measurement.
const DEFAULT_SECONDS: u32 = 25;
/// Number of file descriptors that a process needs in addition to those of the waits.
const SPARE_FILES: u64 = 1_024;

pub async fn run(arguments: &[String]) -> Result<Vec<Row>> {
    let mut seconds = measurement_duration_from_env()?.map_or(DEFAULT_SECONDS, |length| length.as_secs() as u32);
    let (mut waits, mut entries) = (1_000, 10_000);
    parse_numbers(arguments, &mut [("--waits", &mut waits), ("--entries", &mut entries), ("--seconds", &mut seconds)])?;
    let length = Duration::from_secs(seconds.into());
    raise_open_files_limit(u64::from(waits) + SPARE_FILES)?;
    let cluster = Cluster::start_with(HOSTS, SHARDS, &[("CONCLAVE_GATEWAY_PARC_ANYONE_CREATES", "true")]).await?;
    cluster.wait_for_latest_feature_level().await?;
    let bench = Bench::on(cluster).await?;

    let mut rows = waits::run(&bench, waits, length).await?;
    rows.extend(invocations::run(&bench, entries, length).await?);
    rows.extend(puts::run(&bench, length).await?);
    Ok(rows)
}
