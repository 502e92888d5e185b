//! Acknowledges a queue's finished jobs in batches. The jobs that end during one call share the next.

use conclave_client::ClientError;
use conclave_edge::Room;
use conclave_proto::v1::{AckDeliveriesRequest, DeliveryId};
use conclave_types::limits::MAX_BATCH_ITEMS;
use tokio::sync::{mpsc, oneshot};

/// A delivery that waits for the next batch.
pub(crate) struct Ack {
    id: DeliveryId,
    reply: oneshot::Sender<Result<(), ClientError>>,
}

/// Acknowledges a delivery with the next batch. If its lease was lost, this has no effect, also on the others.
pub(crate) async fn acknowledge(acks: &mpsc::Sender<Ack>, id: DeliveryId) -> Result<(), ClientError> {
    let (reply, result) = oneshot::channel();
    // The channel closes only when the worker stops. The lease then runs out, and the job is repeated.
    let _ = acks.send(Ack { id, reply }).await;
    result.await.unwrap_or(Ok(()))
}

/// Sends the acks that arrive at `waiting`, until that channel is closed.
pub(crate) async fn send_batches(room: &Room, queue: String, mut waiting: mpsc::Receiver<Ack>) {
    let mut batch = Vec::new();
    while waiting.recv_many(&mut batch, MAX_BATCH_ITEMS).await > 0 {
        let deliveries = batch.iter().map(|ack| ack.id).collect();
        let request = AckDeliveriesRequest { parent: queue.clone(), deliveries, ..Default::default() };
        let result = Box::pin(room.call(request)).await.map(drop);
        for ack in batch.drain(..) {
            let _ = ack.reply.send(result.clone());
        }
    }
}
