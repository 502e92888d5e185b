//! A worker of the pool. It sometimes drops its stream, forgets a job, or gives one up and then still writes.

use conclave_client::ClientError;
use conclave_proto::time::duration_of_ms;
use conclave_proto::v1::commit_write::Kind;
use conclave_proto::v1::*;

use super::{QUEUE, job_id, job_name, name_in};
use crate::history::StreamPart;
use crate::load::actor::Actor;
use crate::load::files::call;

const PIECES: u32 = 3;
const LEASE_MS: u64 = 3_000;

pub async fn work(mut actor: Actor) {
    while actor.turn().await {
        let _ = consume(&mut actor, true).await;
    }
}

pub async fn consume(actor: &mut Actor, is_unreliable: bool) -> Result<(), ClientError> {
    let mut stream = actor.client.stream(consume_request(actor, QUEUE, is_unreliable)).await?;
    while let Some(response) = stream.message().await?.filter(|_| !is_unreliable || actor.dice.roll(20) > 0) {
        for PoolDelivery { room, delivery, .. } in response.deliveries {
            let id = delivery.and_then(|delivery| delivery.id).unwrap_or_default();
            let (attempt, mine) = (Attempt { name: job_name(&room, id.item), room, id }, (id.attempt, actor.number));
            if !actor.recorder.with_job(&attempt.name, |job| job.deliveries.contains(&mine)) {
                actor.recorder.with_job(&attempt.name, |job| job.deliveries.push(mine));
                let _ = attempt.run(actor, is_unreliable).await;
            }
        }
    }
    Ok(())
}

pub fn consume_request(actor: &Actor, queue: &str, is_unreliable: bool) -> ConsumePoolRequest {
    ConsumePoolRequest {
        name: format!("pools/{queue}"),
        rooms: "pooled-*".into(),
        consumer: format!("worker-{}", actor.number),
        window: 2,
        lease: Some(duration_of_ms(if is_unreliable { LEASE_MS } else { 5 * LEASE_MS })),
        held_only: false,
    }
}

/// Returns the commit that ends a job with its attempt as the result, and raises the job's counter.
pub fn commit_request(room: &str, queue: &str, id: DeliveryId) -> CommitRequest {
    let (name, attempt) = (format!("rooms/{room}/jobs/{queue}-{}", id.item), id.attempt);
    let result = Some(JobValue { data: attempt.to_string().into(), ..Default::default() });
    let writes = [
        Kind::AddToEntry(AddToEntryRequest { name: name_in("state", &name), delta: 1, ..Default::default() }),
        Kind::UpdateJob(UpdateJobRequest { name, attempt, result, ..Default::default() }),
        Kind::AckDeliveries(AckDeliveriesRequest {
            parent: format!("rooms/{room}/queues/{queue}"),
            deliveries: vec![id],
            ..Default::default()
        }),
    ];
    let writes = writes.map(|kind| CommitWrite { kind: Some(kind) }).into();
    CommitRequest { parent: format!("rooms/{room}"), writes, ..Default::default() }
}

struct Attempt {
    name: String,
    room: String,
    id: DeliveryId,
}

impl Attempt {
    async fn run(&self, actor: &mut Actor, is_unreliable: bool) -> Result<(), ClientError> {
        for piece in 0..PIECES {
            let restart = piece == 0 && actor.dice.roll(2) == 0;
            self.append(actor, piece, restart).await?;
            if is_unreliable && actor.turn().await {
                match actor.dice.roll(30) {
                    0 => return Ok(()),
                    1..3 => return self.give_up(actor).await,
                    _ => {}
                }
            }
        }
        self.commit(actor).await
    }

    async fn append(&self, actor: &Actor, piece: u32, restart: bool) -> Result<(), ClientError> {
        let text = format!("{}.{piece};", self.id.attempt);
        let request = AppendToStreamRequest {
            name: name_in("streams", &self.name),
            data: text.clone().into(),
            writer: Some(JobAttempt { job: job_id(&self.name), attempt: self.id.attempt }),
            restart,
            request_id: format!("{} {text}", self.name),
            ..Default::default()
        };
        let AppendToStreamResponse { start_offset: start, end_offset: end, .. } =
            match call(actor, request.clone()).await {
                Err(error) if error.is_transient() => call(actor, request).await?,
                answer => answer?,
            };
        actor.recorder.with_job(&self.name, |job| job.appends.push(StreamPart { start, end, text, state: None }));
        Ok(())
    }

    async fn give_up(&self, actor: &Actor) -> Result<(), ClientError> {
        call(actor, NackDeliveriesRequest { parent: self.queue(), deliveries: vec![self.id], ..Default::default() })
            .await?;
        self.append(actor, PIECES, false).await?;
        actor.recorder.with_job(&self.name, |job| job.late_appends.push(self.id.attempt));
        Ok(())
    }

    async fn commit(&self, actor: &Actor) -> Result<(), ClientError> {
        call(actor, commit_request(&self.room, QUEUE, self.id)).await?;
        actor.recorder.with_job(&self.name, |job| job.commits.push(self.id.attempt));
        Ok(())
    }

    fn queue(&self) -> String {
        format!("rooms/{}/queues/{QUEUE}", self.room)
    }
}
