//! Receives one item. MeshAgent has no acknowledgements, so the edge leases the item and settles it for the client.
//!
//! | event | the item |
//! | --- | --- |
//! | the answer is written to the socket | is acknowledged |
//! | the socket ends first | is released to the next receiver |
//! | the gateway dies first | goes to the next receiver when its lease expires |

use std::collections::VecDeque;
use std::time::Duration;

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use conclave_client::{Client, Reply};
use conclave_edge::work::Work;
use conclave_proto::time::duration_of_ms;
use conclave_proto::v1::{
    AckDeliveriesRequest, Delivery, DeliveryId, ExtendLeasesRequest, NackDeliveriesRequest, ReceiveItemsRequest,
    ReceiveItemsResponse,
};
use conclave_types::limits::MAX_RECEIVE_WAIT_MS;
use serde_json::json;
use tokio::sync::{Mutex, Semaphore};
use tokio::time::{sleep, timeout};

use super::Arguments;
use super::large::{self, Reference};
use crate::call::Call;
use crate::connection::Connection;
use crate::content::Content;
use crate::error::{Code, Error, Result};
use crate::mail;
use crate::messaging::envelope;

/// Content type of an item that is a text, even if it reads like JSON.
pub const TEXT: &str = "text/plain";
/// Duration of a lease. It outlasts a failover, so that a delayed acknowledgement still counts.
const LEASE_MS: u64 = 15_000;
/// Maximum number of waiting receives of one connection. At 256, a host stops reading the session.
const MAX_WAITING: usize = 200;

/// Bounds the receives of one connection.
pub struct State {
    waiting: Semaphore,
    /// Held while a mail or a large item is in memory.
    file_turn: Mutex<()>,
    pub(super) send_turn: Mutex<()>,
    /// The items that the client is working on, with their queues. Asking a queue again ends one.
    jobs: parking_lot::Mutex<VecDeque<(String, Work)>>,
}

impl Default for State {
    fn default() -> State {
        State {
            waiting: Semaphore::new(MAX_WAITING),
            file_turn: Mutex::new(()),
            send_turn: Mutex::new(()),
            jobs: Default::default(),
        }
    }
}

impl State {
    fn begin_job(&self, queue: &str, work: Work) {
        let mut jobs = self.jobs.lock();
        jobs.push_front((queue.into(), work));
        jobs.truncate(MAX_WAITING);
    }

    fn end_job(&self, queue: &str) {
        let mut jobs = self.jobs.lock();
        if let Some(oldest) = jobs.iter().rposition(|(own, _)| own == queue) {
            jobs.remove(oldest);
        }
    }
}

pub async fn receive(call: &mut Call) -> Result<Content> {
    let arguments: Arguments = call.parse()?;
    let connection = &call.connection;
    let parent = arguments.queue(connection)?;
    let request = ReceiveItemsRequest {
        parent: parent.clone(),
        wait: (arguments.wait != Some(false)).then(|| duration_of_ms(MAX_RECEIVE_WAIT_MS)),
        lease: Some(duration_of_ms(LEASE_MS)),
        consumer: connection.id.clone(),
        create: arguments.create,
        ..Default::default()
    };
    connection.queues.end_job(&parent);
    let Some(delivery) = lease(connection, request).await? else { return Ok(Content::empty()) };
    if let Some(work) = connection.shared.working_rooms.begin(&connection.shared.edge, &connection.caller) {
        connection.queues.begin_job(&parent, work);
    }
    let deliveries = Vec::from_iter(delivery.id);
    let mail_file = mail::file_of(&delivery);
    let reference = Reference::of(&delivery);
    let answering = async {
        if mail_file.is_none() && reference.is_none() {
            return call.output.answer_and_flush(content_of(&delivery)).await;
        }
        let _turn = connection.queues.file_turn.lock().await;
        let whole = match &reference {
            Some(reference) => Box::pin(reference.read(connection)).await?.as_ref().map(content_of),
            None => Box::pin(mail::read(connection, mail_file.unwrap_or_default())).await?,
        };
        call.output.answer_and_flush(whole.unwrap_or_else(|| content_of(&delivery))).await
    };
    let written = tokio::select! {
        written = answering => written,
        never = keep_leased(connection, &parent, &deliveries) => match never {},
    };
    if written.is_ok() {
        let ack = AckDeliveriesRequest { parent, deliveries, ..Default::default() };
        if let Some(path) = mail_file {
            Box::pin(mail::remove(connection, path, ack)).await?;
        } else if reference.is_some() {
            Box::pin(large::remove(connection, &ack.parent, &[delivery])).await?;
        } else {
            connection.submit(ack).await.await?;
        }
    } else {
        tokio::spawn(release(connection.client.clone(), parent, deliveries));
    }
    written.map(|()| Content::empty())
}

/// Leases the next item. A request with `wait` is repeated until an item arrives.
async fn lease(connection: &Connection, request: ReceiveItemsRequest) -> Result<Option<Delivery>> {
    let _waiting = request.wait.map(|_| connection.queues.waiting.try_acquire()).transpose().map_err(|_| {
        let text = format!("at most {MAX_WAITING} receives of a connection may wait: use another connection");
        Error::new(Code::InvalidState, text)
    })?;
    while !connection.closed.is_cancelled() {
        let mut reply = connection.submit(request.clone()).await;
        let Some(response) = connection.closed.run_until_cancelled(&mut reply).await else {
            tokio::spawn(release_late_item(connection.client.clone(), request.parent, reply));
            break;
        };
        let delivery = response?.deliveries.pop();
        if delivery.is_some() || request.wait.is_none() {
            return Ok(delivery);
        }
    }
    Err(Error::disconnected())
}

/// Extends the lease while the answer waits for a slow client.
async fn keep_leased(connection: &Connection, queue: &str, deliveries: &[DeliveryId]) -> ! {
    loop {
        sleep(Duration::from_millis(LEASE_MS / 3)).await;
        let lease = Some(duration_of_ms(LEASE_MS));
        let request =
            ExtendLeasesRequest { parent: queue.into(), deliveries: deliveries.into(), lease, ..Default::default() };
        // The reply is not awaited, because a slow client also holds up its session's replies.
        drop(connection.submit(request).await);
    }
}

/// Releases an item that arrives between the end of the socket and the end of the session.
async fn release_late_item(client: Client, queue: String, reply: Reply<ReceiveItemsResponse>) {
    if let Ok(Ok(mut response)) = timeout(Duration::from_millis(LEASE_MS), reply).await
        && let Some(delivery) = response.deliveries.pop()
    {
        release(client, queue, Vec::from_iter(delivery.id)).await;
    }
}

async fn release(client: Client, parent: String, deliveries: Vec<DeliveryId>) {
    let request = NackDeliveriesRequest { parent, deliveries, release: true, ..Default::default() };
    if let Err(error) = client.nack_deliveries(request).await {
        tracing::debug!(%error, "item was not released, and returns when its lease expires");
    }
}

/// Converts an item of any sender. The SDKs accept only JSON objects and texts.
fn content_of(Delivery { body, content_type, .. }: &Delivery) -> Content {
    match (envelope::object(body).filter(|_| content_type != TEXT), str::from_utf8(body)) {
        (Some(object), _) => Content::json(object),
        (None, Ok(text)) => Content::text(text),
        (None, Err(_)) => Content::json(json!({"base64": BASE64_STANDARD.encode(body)})),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_body_becomes_an_object_or_a_text() {
        let convert = |body: &'static [u8], content_type: &str| {
            content_of(&Delivery { body: body.into(), content_type: content_type.into(), ..Default::default() })
        };
        assert_eq!(convert(b"{}", ""), Content::json(json!({})));
        assert_eq!(convert(b"{}", TEXT), Content::text("{}"));
        assert_eq!(convert(b"[1]", envelope::JSON), Content::text("[1]"));
        assert_eq!(convert(b"\xff", ""), Content::json(json!({"base64": "/w=="})));
    }
}
