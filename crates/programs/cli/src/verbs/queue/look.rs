//! Read-only commands that inspect queues and their items.

use anyhow::{Context, Result};
use conclave_client::Client;
use conclave_proto::v1;
use conclave_types::RoomName;
use conclave_types::limits::MAX_PAGE_SIZE;
use tokio::time::{MissedTickBehavior, interval};

use super::{describe, items, name};
use crate::flags::{ItemStateToPeek, Output, PeekArgs, QueueArgs, StatsArgs};
use crate::roles::shutdown_signal;
use crate::verbs::{print, rooms};

pub fn item_state(state: ItemStateToPeek) -> v1::ItemState {
    match state {
        ItemStateToPeek::Ready => v1::ItemState::Ready,
        ItemStateToPeek::Leased => v1::ItemState::Leased,
        ItemStateToPeek::Delayed => v1::ItemState::Delayed,
        ItemStateToPeek::Grouped => v1::ItemState::Grouped,
    }
}

pub async fn peek(client: &Client, output: Output, peek: &PeekArgs) -> Result<()> {
    let state = item_state(peek.state);
    let mut seen = Vec::new();
    let mut page_token = String::new();
    loop {
        let left = peek.max - seen.len() as u32;
        let page_size = left.min(MAX_PAGE_SIZE);
        let (parent, state) = (name(&peek.target), state.into());
        let request = v1::ListItemsRequest { parent, state, page_size, page_token, ..Default::default() };
        let page = client.list_items(request).await?;
        seen.extend(page.items.into_iter().take(left as usize));
        page_token = page.next_page_token;
        if page_token.is_empty() || seen.len() >= peek.max as usize {
            return print::text(&items::items(output, &seen)?);
        }
    }
}

pub async fn get_item(client: &Client, output: Output, target: &QueueArgs, item: u64) -> Result<()> {
    let request = v1::GetItemRequest { parent: name(target), item, ..Default::default() };
    let item = client.get_item(request).await?.item.context("the answer has no item")?;
    print::text(&items::item(output, &item)?)
}

pub async fn size(client: &Client, output: Output, target: &QueueArgs) -> Result<()> {
    print::text(&describe::sizes(output, &[read(client, target).await?])?)
}

pub async fn get(client: &Client, output: Output, target: &QueueArgs) -> Result<()> {
    print::text(&describe::settings(output, &read(client, target).await?)?)
}

async fn read(client: &Client, target: &QueueArgs) -> Result<v1::Queue> {
    let request = v1::GetQueueRequest { name: name(target), ..Default::default() };
    client.get_queue(request).await?.queue.context("the answer has no queue")
}

pub async fn list(client: &Client, output: Output, room: &RoomName) -> Result<()> {
    let request = v1::ListQueuesRequest { parent: rooms::name(room), ..Default::default() };
    let queues = client.list_all(request, |page| page.queues).await?;
    print::text(&describe::sizes(output, &queues)?)
}

pub async fn stats(client: &Client, output: Output, stats: &StatsArgs) -> Result<()> {
    if stats.watch {
        return tokio::select! {
            watched = watch_stats(client, output, stats) => watched,
            stop = shutdown_signal() => stop,
        };
    }
    let response = read_stats(client, &stats.target).await?;
    print::text(&match output {
        Output::Json => print::document(&describe::queue_stats_to_json(&response))?,
        Output::Table => describe::stats(&response),
    })
}

/// Prints the statistics at each interval, as one JSON object per line or as a block of text.
async fn watch_stats(client: &Client, output: Output, stats: &StatsArgs) -> Result<()> {
    let mut ticks = interval(stats.interval);
    // If a request takes longer than the interval, do not follow it with a burst of requests for the missed ticks.
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        ticks.tick().await;
        let response = read_stats(client, &stats.target).await?;
        print::line(&match output {
            Output::Json => describe::queue_stats_to_json(&response).to_string(),
            Output::Table => describe::stats(&response),
        })?;
    }
}

async fn read_stats(client: &Client, target: &QueueArgs) -> Result<v1::GetQueueStatsResponse> {
    Ok(client.get_queue_stats(v1::GetQueueStatsRequest { name: name(target), ..Default::default() }).await?)
}
