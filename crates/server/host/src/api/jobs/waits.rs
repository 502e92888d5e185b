//! Handlers by which a job waits: for a time, a signal or a child.

use conclave_proto::methods::Scope;
use conclave_proto::time::{duration_of_ms, ms_of_duration};
use conclave_proto::v1;
use conclave_room::operation::{BeginJobWait, ParkJob, SendItems, SignalJob, SpawnJob};
use conclave_room::{Operation, Outcome, Signal};
use conclave_types::job::{CHILD_KEEP_RESULT_MS, MAX_OPEN_WAITS, MAX_RESULT_BYTES};
use conclave_types::limits::MAX_ITEM_TIME_MS;
use conclave_types::{JobAttempt, JobId, NameError, QueueName};

use crate::api::context::Context;
use crate::api::handler::{Admission, Admitted, Handler, write};
use crate::faults::Fault;
use crate::jobs::{check_name, encode};
use crate::scope::{self, Resource};

impl Handler for v1::BeginJobWaitRequest {
    type Target = JobId;

    async fn admit(self, ctx: &Context, job: JobId) -> Admission<Self> {
        check_name("step", &self.step)?;
        let signal = Some(self.signal).filter(|signal| !signal.is_empty());
        signal.iter().try_for_each(|signal| check_name("signal", signal))?;
        let timeout_ms = match self.timeout.map(|timeout| ms_of_duration(&timeout)) {
            None if signal.is_none() => return Err(Fault::field_invalid("timeout", "must be set, unless signal is")),
            None => None,
            Some(Some(ms)) if ms <= MAX_ITEM_TIME_MS => Some(ms),
            Some(_) => return Err(Fault::field_invalid("timeout", "must be 0 to 366 days")),
        };
        let attempt = JobAttempt { job, number: self.attempt };
        write(BeginJobWait { room: ctx.room, attempt, step: self.step, signal, timeout_ms }, |_, outcome| match outcome
        {
            Outcome::StepStored { number, revision } => {
                Ok(v1::BeginJobWaitResponse { step_number: number, revision: revision.0 })
            }
            other => Err(Self::fault(other)),
        })
    }
}

impl Handler for v1::SpawnJobRequest {
    type Target = JobId;

    async fn admit(self, ctx: &Context, job: JobId) -> Admission<Self> {
        check_name("step", &self.step)?;
        let queue: QueueName = self.queue.parse().map_err(|error| NameError { field: "queue", ..error })?;
        scope::check(&ctx.claims, Scope::QueuesSubmit, Resource::Queue(&queue))?;
        let mut child = self.item.ok_or_else(|| Fault::field_invalid("item", "must be set"))?;
        if !child.message_id.is_empty() {
            return Err(Fault::field_invalid(
                "item.message_id",
                "must be empty: `step` already makes the child unique",
            ));
        }
        child.files.clear();
        child.keep_result.get_or_insert(duration_of_ms(CHILD_KEEP_RESULT_MS));
        let send = v1::SendItemsRequest { items: vec![child], ..Default::default() };
        let Admitted::Write(Operation::SendItems(SendItems { queue, sender, mut items, mut options, .. }), _) =
            send.admit(ctx, queue).await.map_err(name_the_item)?
        else {
            return Err(Fault::internal("a child that is not one send"));
        };
        let operation = SpawnJob {
            room: ctx.room,
            attempt: JobAttempt { job, number: self.attempt },
            step: self.step,
            sees_error: ctx.claims.rights.may_read_queue(&queue),
            queue,
            sender,
            item: items.pop().unwrap_or_default(),
            options: options.pop().unwrap_or_default().1,
        };
        write(operation, |_, outcome| match outcome {
            Outcome::JobSpawned { child, revision } => {
                Ok(v1::SpawnJobResponse { child: child.to_string(), revision: revision.0 })
            }
            other => Err(Self::fault(other)),
        })
    }
}

/// Lets the error of a send name the field of SpawnJob.
fn name_the_item(mut fault: Fault) -> Fault {
    for text in fault.metadata.get_mut("field").into_iter().chain([&mut fault.message]) {
        *text = text.replace("items[0]", "item");
    }
    fault
}

impl Handler for v1::ParkJobRequest {
    type Target = JobId;

    async fn admit(self, ctx: &Context, job: JobId) -> Admission<Self> {
        if !(1..=MAX_OPEN_WAITS as usize).contains(&self.steps.len()) {
            return Err(Fault::field_invalid("steps", "must name 1 to 1,000 waits"));
        }
        self.steps.iter().try_for_each(|name| check_name("steps", name))?;
        let attempt = JobAttempt { job, number: self.attempt };
        write(ParkJob { room: ctx.room, attempt, steps: self.steps }, |_, outcome| match outcome {
            Outcome::JobParked { is_parked, revision } => {
                Ok(v1::ParkJobResponse { parked: is_parked, revision: revision.0 })
            }
            other => Err(Self::fault(other)),
        })
    }
}

impl Handler for v1::SignalJobRequest {
    type Target = JobId;

    async fn admit(self, ctx: &Context, job: JobId) -> Admission<Self> {
        check_name("signal", &self.signal)?;
        let value = encode("value", MAX_RESULT_BYTES, self.value.as_ref())?.unwrap_or_default();
        let operation = SignalJob {
            room: ctx.room,
            if_sender: !ctx.claims.rights.may_signal_queue(&job.queue),
            job,
            name: self.signal,
            signal: Signal { signaller: ctx.claims.participant.clone(), value },
            if_first: self.if_first,
        };
        write(operation, |_, outcome| match outcome {
            Outcome::RoomUpdated { revision } => Ok(v1::SignalJobResponse { revision: revision.0 }),
            other => Err(Self::fault(other)),
        })
    }
}
