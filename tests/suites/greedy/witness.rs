//! Uses the cluster as another project does.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use conclave_client::{Client, EventStream, Session, UpdateKind};
use conclave_proto::time::{duration_of_ms, timestamp};
use conclave_proto::v1::*;
use conclave_tests::web::Web;
use tokio::time::timeout;

use crate::access::fixture::{Fixture, now};
use crate::access::request;

/// Time for all checks. It allows for a slow machine, and is less than any timeout that would end the greedy clients.
const WITHIN: Duration = Duration::from_secs(20);
const TIMER_MS: u64 = 200;

pub struct Witness {
    address: String,
    key: String,
    /// Was opened before any greedy client.
    old_watch: EventStream<WatchEntriesRequest>,
    room: String,
}

impl Witness {
    pub async fn start(fixture: &Fixture, number: usize) -> Result<Witness> {
        let client = fixture.user(&fixture.other_key).await?;
        let room = format!("rooms/witness-{number}");
        client.create_room(request!(CreateRoomRequest { name: &room })).await?;
        let old_watch = client.watch_entries(request!(WatchEntriesRequest { parent: &room })).await?;
        Ok(Witness { address: fixture.cluster.address(), key: fixture.other_key.clone(), old_watch, room })
    }

    /// Fails unless new connections, calls, watches, sessions, timers and jobs all work.
    pub async fn check(&mut self) -> Result<()> {
        let room = self.room.clone();
        let queue = &format!("{room}/queues/q");
        let mut step = "a connection";
        let checks = async {
            let client = Client::connect(&self.address, &self.key).await?;
            step = "calls and watches";
            Box::pin(self.write_and_watch(&client)).await?;
            step = "HTTP";
            Web::new(&self.address, &self.key).get(&format!("/v1/{room}")).await?;
            step = "a delayed job";
            let item = request!(NewItem { delay: duration_of_ms(TIMER_MS), keep_result: duration_of_ms(60_000) });
            client.send_items(request!(SendItemsRequest { parent: queue, items: [item] })).await?;
            work(&client, queue).await?;
            step = "a schedule";
            let timing = schedule_settings::Timing::Time(timestamp(now()?.plus_ms(1_000)));
            let settings = request!(ScheduleSettings { queue: "q", timing: timing });
            let name = format!("{room}/schedules/a");
            client.call(request!(CreateScheduleRequest { name: name, settings: settings })).await?;
            work(&client, queue).await
        };
        let checked = timeout(WITHIN, Box::pin(checks)).await;
        checked.context(step)?.context(step)
    }

    async fn write_and_watch(&mut self, client: &Client) -> Result<()> {
        let room = &self.room;
        let mut new_watch = client.watch_entries(request!(WatchEntriesRequest { parent: room })).await?;
        let put = request!(PutEntryRequest { name: format!("{room}/state/a"), value: vec![1; 200 << 10] });
        client.put_entry(put.clone()).await?;
        let revision = Session::open(client, room).await?.put_entry(put).await?.revision;
        for watch in [&mut self.old_watch, &mut new_watch] {
            while watch.cursor() < revision {
                let update = watch.next().await.context("the watch has ended")??;
                ensure!(!matches!(update.kind, UpdateKind::Gap(_)), "the watch has a gap");
            }
        }
        Ok(())
    }
}

/// Waits for one item, and acknowledges it.
async fn work(client: &Client, queue: &str) -> Result<()> {
    let receive = request!(ReceiveItemsRequest { parent: queue, wait: duration_of_ms(60_000) });
    let delivery = client.receive_items(receive).await?.deliveries.pop().and_then(|delivery| delivery.id);
    let deliveries = [delivery.context("no item")?];
    client.ack_deliveries(request!(AckDeliveriesRequest { parent: queue, deliveries: deliveries })).await?;
    Ok(())
}
