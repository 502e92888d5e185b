//! A worker that runs each job from its top, and parks at the first open wait. It sometimes drops or nacks a job.
//!
//! | job | course |
//! | --- | --- |
//! | parent | Spawns both children, takes its signals, closes the held child, and awaits both. |
//! | napping child | Sleeps. With an even number, it is then rejected. |
//! | held child | Waits until its parent closes it, so without that parent only a cancellation ends it. |

use conclave_client::ClientError;
use conclave_proto::time::duration_of_ms;
use conclave_proto::v1::job_step::{Kind, State};
use conclave_proto::v1::*;

use super::{QUEUE, SIGNAL, close, item, job_name, queue_name};
use crate::history::{Conclusion, EndedWait, Spawn, WaitEnd};
use crate::load::actor::Actor;
use crate::load::files::call;
use crate::load::jobs::{commit_request, consume_request, number};

const NAPPING: &str = "napping";
const HELD: &str = "held";
/// Longest time of a sleep or a timeout, in a worker's turns. Timeouts then often race with signals.
const LONGEST_WAIT: u32 = 5;

pub async fn work(mut actor: Actor) {
    while actor.turn().await {
        let _ = consume(&mut actor, true).await;
    }
}

pub async fn consume(actor: &mut Actor, is_unreliable: bool) -> Result<(), ClientError> {
    let mut stream = actor.client.stream(consume_request(actor, QUEUE, is_unreliable)).await?;
    while let Some(response) = stream.message().await? {
        for PoolDelivery { room, delivery, .. } in response.deliveries {
            let Delivery { id, body, .. } = delivery.unwrap_or_default();
            let id = id.unwrap_or_default();
            let name = job_name(&room, id.item);
            let spawn = String::from_utf8_lossy(&body)
                .split_once(' ')
                .map(|(parent, wait)| Spawn { parent: parent.into(), wait: wait.into() });
            actor.recorder.with_waiting_job(&name, |job| job.spawn.clone_from(&spawn));
            let mut attempt = Attempt { actor, is_unreliable, name, room, id, steps: Vec::new() };
            let _ = Box::pin(attempt.run(spawn)).await;
        }
    }
    Ok(())
}

/// Ends an attempt before its commit: the job was parked or given up, or a call has failed.
struct Interrupted;

impl From<ClientError> for Interrupted {
    fn from(_: ClientError) -> Interrupted {
        Interrupted
    }
}

struct Attempt<'a> {
    actor: &'a mut Actor,
    is_unreliable: bool,
    name: String,
    room: String,
    id: DeliveryId,
    /// The job's waits, as last read.
    steps: Vec<JobStep>,
}

impl Attempt<'_> {
    async fn run(&mut self, spawn: Option<Spawn>) -> Result<(), Interrupted> {
        self.read_steps().await?;
        match spawn.as_ref().map(|spawn| spawn.wait.as_str()) {
            None => {
                self.spawn(NAPPING).await?;
                let held = self.spawn(HELD).await?;
                self.take_signals().await?;
                close(self.actor, &held).await?;
                self.await_end(HELD).await?;
                self.await_end(NAPPING).await?;
            }
            Some(NAPPING) => {
                let time = self.short_time();
                self.wait("nap", "", Some(time)).await?;
                if self.id.item.is_multiple_of(2) {
                    return self.nack(NackDeliveriesRequest { reject: true, ..Default::default() }).await;
                }
            }
            Some(_) => self.wait("release", SIGNAL, None).await.map(drop)?,
        }
        self.commit().await
    }

    /// Returns the child's resource name.
    async fn spawn(&mut self, wait: &str) -> Result<String, Interrupted> {
        let child = match self.step(wait).map(|step| step.child.clone()) {
            // A repeated spawn must find its first child.
            Some(child) if self.actor.dice.roll(4) > 0 => child,
            _ => {
                let request = SpawnJobRequest {
                    name: self.name.clone(),
                    attempt: self.id.attempt,
                    step: wait.into(),
                    queue: QUEUE.into(),
                    item: Some(item(&format!("{} {wait}", self.name))),
                    ..Default::default()
                };
                call(self.actor, request).await?.child
            }
        };
        let child = format!("rooms/{}/jobs/{child}", self.room);
        let spawn = Spawn { parent: self.name.clone(), wait: wait.into() };
        self.actor.recorder.with_waiting_job(&child, |job| job.spawn = Some(spawn));
        Ok(child)
    }

    async fn take_signals(&mut self) -> Result<(), Interrupted> {
        for index in 0_u32.. {
            let timeout = index.is_multiple_of(2).then(|| self.short_time());
            if self.wait(&format!("signal-{index}"), SIGNAL, timeout).await? == WaitEnd::Signal(None) {
                break;
            }
        }
        Ok(())
    }

    async fn wait(&mut self, wait: &str, signal: &str, timeout_ms: Option<u64>) -> Result<WaitEnd, Interrupted> {
        // A repeated beginning must take no second signal.
        if self.step(wait).is_none() || self.actor.dice.roll(8) == 0 {
            let request = BeginJobWaitRequest {
                name: self.name.clone(),
                attempt: self.id.attempt,
                step: wait.into(),
                signal: signal.into(),
                timeout: timeout_ms.map(duration_of_ms),
                ..Default::default()
            };
            call(self.actor, request).await?;
        }
        self.await_end(wait).await
    }

    async fn await_end(&mut self, wait: &str) -> Result<WaitEnd, Interrupted> {
        loop {
            if let Some(end) = self.step(wait).and_then(end_of) {
                return Ok(end);
            }
            self.maybe_give_up().await?;
            let (name, attempt) = (self.name.clone(), self.id.attempt);
            let request = ParkJobRequest { name, attempt, steps: vec![wait.into()], ..Default::default() };
            if call(self.actor, request).await?.parked {
                self.actor.recorder.with_waiting_job(&self.name, |job| job.parkings += 1);
                return Err(Interrupted);
            }
            self.read_steps().await?;
        }
    }

    async fn maybe_give_up(&mut self) -> Result<(), Interrupted> {
        match self.is_unreliable.then(|| self.actor.dice.roll(40)) {
            Some(0) => Err(Interrupted),
            Some(roll @ 1..3) => self.nack(NackDeliveriesRequest { spare: roll == 1, ..Default::default() }).await,
            _ => Ok(()),
        }
    }

    async fn read_steps(&mut self) -> Result<(), Interrupted> {
        let request = ListJobStepsRequest { parent: self.name.clone(), ..Default::default() };
        self.steps = call(self.actor, request).await?.steps;
        let ended =
            |step: &JobStep| Some(EndedWait { number: step.number, name: step.name.clone(), end: end_of(step)? });
        self.actor.recorder.with_waiting_job(&self.name, |job| job.waits.extend(self.steps.iter().filter_map(ended)));
        Ok(())
    }

    async fn nack(&self, how: NackDeliveriesRequest) -> Result<(), Interrupted> {
        call(self.actor, NackDeliveriesRequest { parent: queue_name(&self.room), deliveries: vec![self.id], ..how })
            .await?;
        Err(Interrupted)
    }

    async fn commit(&self) -> Result<(), Interrupted> {
        call(self.actor, commit_request(&self.room, QUEUE, self.id)).await?;
        Ok(())
    }

    fn step(&self, name: &str) -> Option<&JobStep> {
        self.steps.iter().find(|step| step.name == name)
    }

    /// Returns a random time in milliseconds.
    fn short_time(&mut self) -> u64 {
        self.actor.dice.time(self.actor.pace.period() * LONGEST_WAIT).as_millis() as u64
    }
}

fn end_of(step: &JobStep) -> Option<WaitEnd> {
    let value = step.value.as_ref().and_then(|value| number(&value.data));
    Some(match (step.kind(), step.state()) {
        (_, State::Open | State::Unspecified) => return None,
        (_, State::TimedOut) => WaitEnd::TimedOut,
        (_, State::Failed) => WaitEnd::Child(Conclusion::Failed, None),
        (_, State::Cancelled) => WaitEnd::Child(Conclusion::Cancelled, None),
        (Kind::Child, State::Complete) => WaitEnd::Child(Conclusion::Complete, value),
        (Kind::Signal, State::Complete) => WaitEnd::Signal(value),
        (_, State::Complete) => WaitEnd::Slept,
    })
}
