//! Measures the cluster's CPU while a worker waits, without and with many rooms that have an empty queue.

use std::time::Duration;

use anyhow::Result;
use conclave_proto::v1::{ConsumePoolRequest, CreateQueueRequest, GetPoolRequest};
use futures::{StreamExt, TryStreamExt, stream};
use tokio::time::{Instant, sleep};

use super::{PREPARING, create_rooms};
use crate::bench::Bench;
use crate::report::Row;
use crate::usage::Usage;

const ROOMS: u32 = 100_000;
/// Time to come to rest, and also the time of a measurement.
const PERIOD: Duration = Duration::from_secs(20);

pub async fn run(bench: &Bench) -> Result<Vec<Row>> {
    let (client, mut rows) = (bench.clients("bench", 1).await?.remove(0), Vec::new());
    for count in [0, ROOMS] {
        let (name, config) = (format!("pools/of-{count}"), format!("{count} idle rooms"));
        let create =
            |room| client.call(CreateQueueRequest { name: format!("{room}/queues/of-{count}"), ..Default::default() });
        let rooms = stream::iter(create_rooms(&client, "idle", 0..count).await?);
        rooms.map(create).buffer_unordered(PREPARING).map_ok(drop).try_collect::<()>().await?;
        let began = Instant::now();
        client.call(GetPoolRequest { name: name.clone(), ..Default::default() }).await?;
        rows.push(Row::new("first use of a pool", &config, began.elapsed().as_secs_f64(), "s"));

        let _worker = client.stream(ConsumePoolRequest { name, ..Default::default() }).await?;
        sleep(PERIOD).await;
        let usage = Usage::read(&bench.processes(None)?)?;
        sleep(PERIOD).await;
        let seconds: f64 = usage.since()?.iter().map(|(_, seconds)| seconds).sum();
        rows.push(Row::new(
            "CPU with a waiting worker",
            &config,
            100.0 * seconds / PERIOD.as_secs_f64(),
            "% of a core",
        ));
    }
    Ok(rows)
}
