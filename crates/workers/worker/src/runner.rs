//! Runs the jobs of one queue. A job's lease makes this worker its only owner, and is extended while the job runs.

use std::sync::Arc;
use std::time::Duration;

use conclave_client::ClientError;
use conclave_edge::budget::Held;
use conclave_edge::{Outcome, Room, Transaction};
use conclave_proto::time::{duration_of_ms, timestamp_from_protobuf};
use conclave_proto::v1::commit_write::Kind as Write;
use conclave_proto::v1::{
    AckDeliveriesRequest, Delivery, DeliveryId, NackDeliveriesRequest, ReceiveItemsRequest, SendItemsRequest,
};
use conclave_types::limits::{MAX_BATCH_ITEMS, MAX_RECEIVE_WAIT_MS};
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};
use tracing::{Instrument, debug, warn};
use uuid::Uuid;

use crate::acks::{self, Ack};
use crate::distant::IsWanted;
use crate::leases::{self, Lease};
use crate::metrics::Instruments;
use crate::places::{Places, STALLED_AFTER};
use crate::queues::{self, EARLY, JOB_ROOMS};
use crate::retry::Retry;
use crate::turns::Turns;
use crate::worker::Handler;
use crate::{Attempt, Job, JobKind, Next};

/// Time for which a stopping worker lets its jobs run. It takes at most as long again to hand the rest back.
const STOP_GRACE: Duration = Duration::from_secs(2);
/// Attempt from which on failures are logged as warnings. Earlier ones are usual during an election.
const WARN_FROM_ATTEMPT: u32 = 5;

pub(crate) struct Runner {
    pub room: Room,
    pub kind: JobKind,
    pub handler: Handler,
    pub lease: Duration,
    pub instruments: Arc<Instruments>,
    pub turns: Arc<Turns>,
    pub is_wanted: Option<IsWanted>,
}

/// The way in which an attempt ended.
enum Ending {
    Success(Next),
    Failure(String),
    /// The worker stops, or has lost the lease.
    Interruption,
}

impl Runner {
    pub async fn run(self: Arc<Self>) {
        let (leases, added) = mpsc::channel(self.capacity());
        let (acks, waiting) = mpsc::channel(self.capacity());
        tokio::select! {
            () = self.run_jobs(&leases, &acks) => {}
            () = acks::send_batches(&self.room, self.queue(), waiting) => {}
            () = leases::keep(&self.room, self.queue(), self.lease, added) => {}
        }
    }

    async fn run_jobs(self: &Arc<Self>, leases: &mpsc::Sender<Lease>, acks: &mpsc::Sender<Ack>) {
        let (mut running, places) = (JoinSet::new(), Places::new(self.capacity()));
        let receiving = async {
            let mut retry = Retry::new(self.kind.name);
            loop {
                if let Err(error) = Box::pin(self.receive_jobs(&mut running, &places, leases, acks, &mut retry)).await {
                    retry.failed(&error).await;
                }
            }
        };
        tokio::select! {
            () = self.room.actor.edge.closing().cancelled() => {}
            _ = receiving => {}
        }
        // After the timeout, the leases of the remaining jobs run out by themselves.
        let _ = timeout(2 * STOP_GRACE, async { while running.join_next().await.is_some() {} }).await;
    }

    /// Starts jobs until a call fails. Takes only as many as it can start at once.
    async fn receive_jobs(
        self: &Arc<Self>,
        running: &mut JoinSet<()>,
        places: &Places,
        leases: &mpsc::Sender<Lease>,
        acks: &mpsc::Sender<Ack>,
        retry: &mut Retry,
    ) -> Result<(), ClientError> {
        queues::configure(&self.room, self.kind.name).await?;
        let client = self.room.actor.client()?;
        let capacity = self.capacity();
        loop {
            while running.try_join_next().is_some() {}
            let is_full = running.len() >= capacity;
            let wanted = if !is_full {
                (capacity - running.len()).min(MAX_BATCH_ITEMS)
            } else if timeout(STALLED_AFTER, running.join_next()).await.is_err() {
                places.count_up_to_first_with_place(&self.room, self.queue()).await?
            } else {
                0
            };
            if wanted == 0 {
                continue;
            }
            let request = ReceiveItemsRequest {
                parent: self.queue(),
                max_items: wanted as u32,
                wait: (!is_full).then(|| duration_of_ms(MAX_RECEIVE_WAIT_MS)),
                lease: self.lease.try_into().ok(),
                // Under one name, the queue would hand out the jobs of a dead worker only one after the other.
                consumer: Uuid::new_v4().to_string(),
                ..Default::default()
            };
            let mut passed = Vec::new();
            for delivery in client.call(request).await?.deliveries {
                let (id, share) = (delivery.id.unwrap_or_default(), places.share_of(&delivery.body));
                let Ok(place) = (if is_full { share.take(1) } else { Ok(share.charge(1)) }) else {
                    passed.push(id);
                    continue;
                };
                let (lost, loss) = watch::channel(());
                // The receiver lives as long as this loop.
                let _ = leases.send(Lease { id, lost }).await;
                running.spawn(self.clone().attempt(delivery, place, loss, acks.clone()));
            }
            if !passed.is_empty() {
                let release = NackDeliveriesRequest {
                    parent: self.queue(),
                    deliveries: passed,
                    release: true,
                    ..Default::default()
                };
                self.room.call(release).await?;
            }
            retry.succeeded();
        }
    }

    async fn attempt(
        self: Arc<Self>,
        delivery: Delivery,
        _place: Held,
        mut loss: watch::Receiver<()>,
        acks: mpsc::Sender<Ack>,
    ) {
        let edge = &self.room.actor.edge;
        let id = delivery.id.unwrap_or_default();
        let _running = self.instruments.count_running();
        let operation = edge.operation(self.kind.name, &Default::default());
        let stopped = async {
            edge.closing().cancelled().await;
            sleep(STOP_GRACE).await;
        };
        let ending = tokio::select! {
            ending = self.call_handler(&delivery, id.attempt).instrument(operation.span()) => ending,
            _ = loss.changed() => Ending::Interruption,
            () = stopped => Ending::Interruption,
        };
        operation.finish(match &ending {
            Ending::Success(_) => Outcome::Ok,
            Ending::Failure(reason) => {
                self.log_failure(id, reason);
                Outcome::Failed
            }
            Ending::Interruption => Outcome::Cancelled,
        });
        let settled = match ending {
            Ending::Success(Next::Done) => acks::acknowledge(&acks, id).await,
            ending => {
                settlement(&self.room, self.kind.name, id, ending, &self.turns).commit(&self.room).await.map(drop)
            }
        };
        if let Err(error) = settled {
            self.log_failure(id, &error.to_string());
        }
    }

    async fn call_handler(&self, delivery: &Delivery, number: u32) -> Ending {
        let Ok(job) = serde_json::from_slice::<Job>(&delivery.body) else {
            return Ending::Failure("this version cannot read the job".into());
        };
        if delivery.headers.contains_key(EARLY) {
            let check = self.is_wanted.map(|is_wanted| is_wanted(self.room.actor.edge.clone(), job.clone()));
            let is_outdated = matches!(futures::future::OptionFuture::from(check).await, Some(Ok(false)));
            return Ending::Success(if is_outdated { Next::Done } else { Next::Job(job) });
        }
        if number == 1 {
            let sent_ms = delivery.send_time.as_ref().and_then(timestamp_from_protobuf).map_or(0, |time| time.0);
            let delay_ms = self.room.actor.edge.now_ms().saturating_sub(job.due_ms.max(sent_ms));
            self.instruments.delay.record_duration(Duration::from_millis(delay_ms));
        }
        let attempt = Attempt { edge: self.room.actor.edge.clone(), job, number };
        match timeout(self.kind.timeout, (self.handler)(attempt)).await {
            Ok(Ok(next)) => Ending::Success(next),
            // The jobs of a deleted project end. A first attempt may only have missed the project's creation.
            Ok(Err(error)) if number > 1 && error.reason == Some(conclave_proto::v1::ErrorReason::ProjectNotFound) => {
                Ending::Success(Next::Done)
            }
            Ok(Err(error)) => Ending::Failure(error.to_string()),
            Err(_) => Ending::Failure("the job did not end in time".into()),
        }
    }

    fn log_failure(&self, DeliveryId { item, attempt }: DeliveryId, reason: &str) {
        let kind = self.kind.name;
        if attempt >= WARN_FROM_ATTEMPT {
            warn!(kind, item, attempt, reason, "job keeps failing, and will be retried");
        } else {
            debug!(kind, item, attempt, reason, "job failed, and will be retried");
        }
    }

    fn capacity(&self) -> usize {
        self.kind.concurrency.div_ceil(JOB_ROOMS).max(1)
    }

    fn queue(&self) -> String {
        queues::name(&self.room, self.kind.name)
    }
}

/// Returns the commit that ends an attempt. It has no effect if the lease was lost.
fn settlement(room: &Room, kind: &str, id: DeliveryId, ending: Ending, turns: &Turns) -> Transaction {
    let parent = queues::name(room, kind);
    let deliveries = vec![id];
    let mut transaction = Transaction::default();
    transaction.writes.push(if matches!(ending, Ending::Success(Next::Done | Next::Job(_))) {
        Write::AckDeliveries(AckDeliveriesRequest { parent, deliveries, ..Default::default() })
    } else {
        let release = !matches!(ending, Ending::Failure(_));
        let delay = if let Ending::Success(Next::Later(delay)) = ending {
            Some(duration_of_ms(delay.as_millis() as u64))
        } else {
            None
        };
        Write::NackDeliveries(NackDeliveriesRequest { parent, deliveries, release, delay, ..Default::default() })
    });
    if let Ending::Success(Next::Job(job)) = ending {
        let items = vec![queues::item(&job, room.actor.edge.now_ms(), turns)];
        let send = SendItemsRequest { parent: queues::name(room, &job.kind), items, ..Default::default() };
        transaction.writes.push(Write::SendItems(send));
    }
    transaction
}
