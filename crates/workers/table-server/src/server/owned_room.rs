//! Keeps a room's engine and its storage in step. After any failure, the caller must drop both.

use std::sync::Arc;
use std::time::Duration;

use conclave_edge::Outcome;
use conclave_edge::budget::Turn;
use conclave_proto::internal::v1::engine_input::Kind as Input;
use conclave_proto::internal::v1::engine_output::Kind as Output;
use conclave_proto::internal::v1::{DatabaseChange, DatabaseHead, EngineOutcome, TableCall, TableReply};
use conclave_proto::methods::Method;
use http::HeaderMap;
use prost::Message;
use tokio::time::{Instant, timeout, timeout_at};
use tracing::{debug, warn};

use super::caller::Caller;
use super::group::{Execution, Group};
use super::parking::{self, Parking};
use super::receipts::Receipts;
use super::{Engine, Failure, Tenure};
use crate::storage::{HEADS, Origin, RECEIPT_TTL, Storage};
use crate::unavailable;

/// Time between two requests for another room's slot.
const SLOT_REMINDER: Duration = Duration::from_millis(250);
/// Longest time of a call that keeps reporting progress. Its gateway waits no longer.
const MAX_RUN_TIME: Duration = RECEIPT_TTL;

pub(super) struct OwnedRoom {
    tenure: Arc<Tenure>,
    storage: Storage,
    receipts: Receipts,
    engine: Engine,
    /// The calls that have run, and wait for their commit.
    group: Group,
    snapshots_due: Vec<String>,
    has_garbage: bool,
    _slot: Turn,
}

enum Answer {
    /// The reply has passed the fence.
    Final(TableReply),
    Held(Execution),
}

impl OwnedRoom {
    /// Takes the room of `call` over, and starts its engine with the parked files.
    pub async fn take(tenure: &Arc<Tenure>, call: &TableCall, parking: &mut Parking) -> Result<OwnedRoom, Failure> {
        let storage = Storage::take(&tenure.edge, &tenure.id, call).await?;
        let now = Instant::now();
        let receipts =
            if Box::pin(storage.has_receipts()).await? { Receipts::inherited(now) } else { Receipts::none(now) };
        let slot = wait_for_slot(tenure, &call.project).await;
        let mut engine = Engine::start(&tenure.options).map_err(|error| {
            warn!(%error, "conclave-tables cannot be started");
            Failure::Repeat(unavailable(format!("conclave-tables cannot be started: {error}")))
        })?;
        let mut pages = storage.pages(HEADS);
        while let Some(entries) = pages.next().await? {
            for entry in entries {
                engine.send(Input::Head(DatabaseHead::decode(entry.value).map_err(Failure::damaged)?)).await?;
            }
        }
        debug!(room = call.room.as_str(), engine = engine.pid(), "table server has taken a room");
        let has_spools = parking.hand_over(engine.folder(), storage.replaced_fence())?;
        let mut room = OwnedRoom {
            tenure: tenure.clone(),
            storage,
            receipts,
            engine,
            group: Group::default(),
            snapshots_due: Vec::new(),
            has_garbage: true,
            _slot: slot,
        };
        if has_spools {
            Box::pin(room.run(Input::ResumeSpools(parking::SPOOLS.into()))).await?;
        }
        Ok(room)
    }

    /// Runs a call, and answers it now or in [`Self::settle`]. Returns the room unless it has failed.
    ///
    /// Every new reply or refusal passes the fence, in a commit or in a read that starts after the call has arrived.
    pub async fn answer(mut self, call: &TableCall, caller: Caller) -> Option<OwnedRoom> {
        match Box::pin(self.find_answer(call)).await {
            Ok(Answer::Final(reply)) => caller.reply(&reply),
            Ok(Answer::Held(execution)) => self.group.add(caller, execution),
            Err(mut failure) => {
                // The earlier calls are complete, whatever this one has done to the engine.
                if let Err(earlier) = Box::pin(self.settle()).await {
                    failure = earlier;
                } else if matches!(failure, Failure::Refused(_))
                    && let Err(error) = self.storage.confirm().await
                {
                    failure = error.into();
                }
                caller.fail(&failure);
                return None;
            }
        }
        if call.repeated {
            Box::pin(self.settle()).await.ok()?;
        }
        Some(self)
    }

    /// True if another call may run before [`Self::settle`]. It must not rename a database whose snapshot is due.
    pub fn can_defer_commit(&self) -> bool {
        self.group.is_open() && self.snapshots_due.is_empty()
    }

    /// Answers the calls that have run, once their changes are on a majority of disks.
    pub async fn settle(&mut self) -> Result<(), Failure> {
        self.group.settle(&self.storage, &mut self.receipts).await
    }

    /// Replaces long logs by snapshots, but not before `snapshots_from`, and removes garbage.
    pub async fn tidy(&mut self, snapshots_from: Instant) -> Result<(), Failure> {
        while Instant::now() >= snapshots_from
            && let Some(key) = self.snapshots_due.pop()
        {
            let operation = self.tenure.edge.operation("snapshot", &HeaderMap::new());
            let outcome = self.run(Input::Snapshot(key)).await?;
            if outcome.changes.is_empty() {
                return Err(Failure::Refused(unavailable("the engine cannot write a snapshot; is tables.cache full?")));
            }
            Box::pin(self.commit_step(&outcome.changes, Origin::Snapshot)).await?;
            operation.finish(Outcome::Ok);
        }
        if std::mem::take(&mut self.has_garbage) {
            self.storage.sweep().await?;
        }
        Ok(())
    }

    /// Ends the engine of a settled room, and keeps its files.
    pub async fn park(mut self, parking: &mut Parking) {
        if self.run(Input::ParkSpools(parking::SPOOLS.into())).await.is_ok() {
            parking.keep(self.engine.folder(), &self.tenure.options.cache, self.storage.fence());
        }
    }

    async fn find_answer(&mut self, call: &TableCall) -> Result<Answer, Failure> {
        if call.repeated || self.group.has_receipt(&call.receipt) {
            Box::pin(self.settle()).await?;
        }
        // A method without a request id changes no database, so it has neither a receipt nor a commit.
        let only_reads = Method::by_path(&call.method).is_some_and(|method| method.request_id_field.is_none());
        if only_reads && self.group.deadline().is_none() {
            let storage = self.storage.clone();
            let (confirmed, execution) = tokio::join!(storage.confirm(), Box::pin(self.execute(call)));
            confirmed?;
            return Ok(match execution? {
                Execution { reply, change: None } => Answer::Final(reply),
                execution => Answer::Held(execution),
            });
        }
        if !only_reads
            && self.receipts.may_exist(&call.receipt)
            && let Some(reply) = self.storage.receipt(&call.receipt).await?
        {
            return Ok(Answer::Final(reply));
        }
        Box::pin(self.execute(call)).await.map(Answer::Held)
    }

    async fn execute(&mut self, call: &TableCall) -> Result<Execution, Failure> {
        debug!(room = call.room.as_str(), method = call.method.as_str(), "a call goes to its engine");
        let mut outcome = self.run(Input::Call(call.clone())).await?;
        // Only the last step has the receipt, so that the next owner continues an interrupted call.
        while outcome.unfinished {
            Box::pin(self.commit_step(&outcome.changes, Origin::Step(call))).await?;
            outcome = self.run(Input::Call(call.clone())).await?;
        }
        let reply = outcome.reply.unwrap_or_default();
        self.snapshots_due = outcome.snapshots_due;
        if outcome.changes.is_empty() {
            return Ok(Execution { reply, change: None });
        }
        if !self.group.writes().has_space_for(&outcome.changes, &reply) {
            Box::pin(self.settle()).await?;
        }
        let writes = self.storage.prepare(&outcome.changes, &mut self.engine, Origin::End(call, &reply)).await?;
        self.has_garbage |= writes.leaves_garbage;
        Ok(Execution { reply, change: Some((call.receipt.clone(), writes)) })
    }

    /// Commits changes that have no receipt, after those of the group.
    async fn commit_step(&mut self, changes: &[DatabaseChange], origin: Origin<'_>) -> Result<(), Failure> {
        self.settle().await?;
        let writes = self.storage.prepare(changes, &mut self.engine, origin).await?;
        self.has_garbage |= writes.leaves_garbage;
        self.storage.commit(writes).await.map(drop)
    }

    async fn run(&mut self, input: Input) -> Result<EngineOutcome, Failure> {
        let began = Instant::now();
        self.engine.send(input).await?;
        while began.elapsed() < MAX_RUN_TIME {
            match Box::pin(self.receive()).await? {
                Output::Load(head) => {
                    // The head may count records of the group.
                    Box::pin(self.settle()).await?;
                    let operation = self.tenure.edge.operation("load", &HeaderMap::new());
                    Box::pin(self.storage.load(&head, &mut self.engine)).await?;
                    operation.finish(Outcome::Ok);
                }
                Output::Progress(_) => {}
                Output::Outcome(outcome) => return Ok(outcome),
            }
        }
        Err(Failure::limit("time", format!("the call ran longer than {MAX_RUN_TIME:?}; split the work")))
    }

    /// Settles the group if the engine takes long, so that a slow call does not delay earlier ones.
    async fn receive(&mut self) -> Result<Output, Failure> {
        let mut receiving = std::pin::pin!(self.engine.receive());
        if let Some(deadline) = self.group.deadline() {
            match timeout_at(deadline, &mut receiving).await {
                Ok(output) => return output,
                Err(_) => Box::pin(self.group.settle(&self.storage, &mut self.receipts)).await?,
            }
        }
        receiving.await
    }
}

async fn wait_for_slot(tenure: &Tenure, project: &str) -> Turn {
    let mut acquiring = std::pin::pin!(tenure.slots.take(project));
    loop {
        if tenure.slots.is_full() {
            tenure.slot_wanted.notify_one();
        }
        if let Ok(slot) = timeout(SLOT_REMINDER, &mut acquiring).await {
            return slot;
        }
    }
}
