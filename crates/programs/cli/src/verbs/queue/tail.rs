//! Implements `queue tail --ack`: receives items as they arrive, prints them and acknowledges them.
//!
//! Without `--limit`, the command reads items from a ConsumeItems stream. With `--limit`, the command makes
//! ReceiveItems calls instead. A stream would prefetch more than `--limit` items, and each extra item would use up a
//! delivery attempt without being printed.

use std::pin::pin;

use anyhow::{Context, Result};
use conclave_client::{Client, UpdateKind};
use conclave_proto::time::duration_of_ms;
use conclave_proto::v1;
use conclave_proto::v1::event::Kind;
use conclave_types::limits::{MAX_BATCH_ITEMS, MAX_RECEIVE_WAIT_MS};

use super::{items, name, settle};
use crate::flags::{Output, TailArgs};
use crate::roles::shutdown_signal;
use crate::verbs::events::RECONNECT_FOR;
use crate::verbs::print;

pub async fn run(client: &Client, output: Output, tail: &TailArgs) -> Result<()> {
    let parent = name(&tail.target);
    let mut stop = pin!(shutdown_signal());
    let ack = async |printed: &[v1::Delivery]| settle::ack_printed_deliveries(client, &parent, printed).await;
    // React to SIGTERM and SIGINT only while waiting for items. This way, items that were printed are always
    // acknowledged before the command exits.
    if let Some(max) = tail.max {
        let next = async |left| {
            let request = receive_request(tail, left)?;
            tokio::select! {
                stopped = &mut stop => stopped.map(|()| None),
                received = client.receive_items(request) => Ok(Some(received?.deliveries)),
            }
        };
        return follow(output, max, next, ack).await;
    }
    let mut stream = client.consume_items(consume_request(tail)?).await?.reconnecting(RECONNECT_FOR);
    let next = async |_| {
        let update = tokio::select! {
            stopped = &mut stop => return stopped.map(|()| None),
            update = stream.next() => update.transpose()?,
        };
        update.map(|update| deliveries(update.kind)).transpose()
    };
    follow(output, u64::MAX, next, ack).await
}

fn consume_request(tail: &TailArgs) -> Result<v1::ConsumeItemsRequest> {
    Ok(v1::ConsumeItemsRequest {
        parent: name(&tail.target),
        consumer: consumer(tail),
        window: tail.window,
        lease: tail.lease.map(TryInto::try_into).transpose()?,
    })
}

/// Builds a receive request for at most `left` items.
fn receive_request(tail: &TailArgs, left: u64) -> Result<v1::ReceiveItemsRequest> {
    let most = tail.window.min(MAX_BATCH_ITEMS as u32);
    Ok(v1::ReceiveItemsRequest {
        parent: name(&tail.target),
        max_items: u32::try_from(left).map_or(most, |left| left.min(most)),
        wait: Some(duration_of_ms(MAX_RECEIVE_WAIT_MS)),
        lease: tail.lease.map(TryInto::try_into).transpose()?,
        consumer: consumer(tail),
        ..Default::default()
    })
}

fn consumer(tail: &TailArgs) -> String {
    tail.consumer.as_ref().map(ToString::to_string).unwrap_or_default()
}

/// Fetches deliveries by calling `next`, prints them and acknowledges them. Stops after `max` deliveries, or when
/// `next` returns `None`. The argument of `next` is the number of deliveries still to print.
async fn follow(
    output: Output,
    max: u64,
    mut next: impl AsyncFnMut(u64) -> Result<Option<Vec<v1::Delivery>>>,
    mut ack: impl AsyncFnMut(&[v1::Delivery]) -> Result<()>,
) -> Result<()> {
    if output == Output::Table {
        print::line(&items::column_headings_for_tail_ack())?;
    }
    let mut left = max;
    while left > 0 {
        let Some(deliveries) = next(left).await? else { break };
        for delivery in &deliveries {
            print::line(&items::format_tail_delivery(output, delivery))?;
        }
        left = left.saturating_sub(deliveries.len() as u64);
        ack(&deliveries).await?;
    }
    Ok(())
}

/// Extracts the deliveries from one response of the stream.
fn deliveries(kind: UpdateKind) -> Result<Vec<v1::Delivery>> {
    let events = match kind {
        UpdateKind::Events(batch) => batch.events().context("the deliveries cannot be read")?,
        UpdateKind::Gap(_) | UpdateKind::Live(_) => Vec::new(),
    };
    let delivery = |event: v1::Event| match event.kind {
        Some(Kind::Delivery(delivery)) => Some(delivery),
        // Ignore events that are not deliveries. A newer server may send kinds of events that this client does not
        // know.
        _ => None,
    };
    Ok(events.into_iter().filter_map(delivery).collect())
}

#[cfg(test)]
mod tests;
