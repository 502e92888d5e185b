//! The load of a chat application: many streamed answers, and a pool over many idle rooms.

mod idle;
mod streams;

use std::ops::Range;

use anyhow::{Result, ensure};
use conclave_client::Client;
use conclave_proto::v1::CreateRoomRequest;
use futures::{StreamExt, TryStreamExt, stream};

use crate::bench::Bench;
use crate::report::Row;

/// Number of calls in flight while rooms are prepared.
const PREPARING: usize = 128;

pub async fn run(groups: &[String]) -> Result<Vec<Row>> {
    ensure!(groups.iter().all(|group| group == "streams" || group == "idle"), "there are only `streams` and `idle`");
    let is_chosen = |group: &str| groups.is_empty() || groups.contains(&group.to_owned());
    let bench = Bench::start().await?;
    bench.cluster.wait_for_latest_feature_level().await?;
    let mut rows = Vec::new();
    if is_chosen("streams") {
        rows.extend(streams::run(&bench).await?);
    }
    if is_chosen("idle") {
        rows.extend(idle::run(&bench).await?);
    }
    Ok(rows)
}

async fn create_rooms(client: &Client, prefix: &str, numbers: Range<u32>) -> Result<Vec<String>> {
    let create = async |number| {
        let name = format!("rooms/{prefix}-{number}");
        client.call(CreateRoomRequest { name: name.clone(), ..Default::default() }).await?;
        Ok(name)
    };
    stream::iter(numbers).map(create).buffer_unordered(PREPARING).try_collect().await
}
