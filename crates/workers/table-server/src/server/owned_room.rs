//! Keeps a room's engine and its storage in step. After any failure, the caller must drop both.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use conclave_edge::Outcome;
use conclave_edge::budget::Turn;
use conclave_proto::internal::v1::engine_input::Kind as Input;
use conclave_proto::internal::v1::engine_output::Kind as Output;
use conclave_proto::internal::v1::{DatabaseHead, EngineOutcome, TableCall, TableReply};
use conclave_proto::methods::Method;
use http::HeaderMap;
use prost::Message;
use tokio::time::{Instant, timeout};
use tracing::{debug, warn};

use super::receipts::Receipts;
use super::{Engine, Failure, Tenure, parking};
use crate::storage::{HEADS, RECEIPT_TTL, RECEIPTS, Storage};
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
    snapshots_due: Vec<String>,
    has_garbage: bool,
    _slot: Turn,
}

/// The result of a call in the engine.
struct Execution {
    reply: TableReply,
    /// True if the reply has passed the fence as a receipt.
    is_committed: bool,
}

impl OwnedRoom {
    /// Takes the room of `call` over, and starts its engine.
    pub async fn take(tenure: &Arc<Tenure>, call: &TableCall) -> Result<OwnedRoom, Failure> {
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
                engine.send(Input::Head(DatabaseHead::decode(entry.value).map_err(damaged)?)).await?;
            }
        }
        debug!(room = call.room.as_str(), engine = engine.pid(), "table server has taken a room");
        Ok(OwnedRoom {
            tenure: tenure.clone(),
            storage,
            receipts,
            engine,
            snapshots_due: Vec::new(),
            has_garbage: true,
            _slot: slot,
        })
    }

    /// Returns the reply to a call once its changes are on a majority of disks.
    ///
    /// Every new reply or refusal passes the fence, in a commit or in a read that starts after the call has arrived.
    pub async fn answer(&mut self, call: &TableCall) -> Result<TableReply, Failure> {
        // A method without a request id changes no database, so it has neither a receipt nor a commit.
        if Method::by_path(&call.method).is_some_and(|method| method.request_id_field.is_none()) {
            let storage = self.storage.clone();
            let (confirmed, execution) = tokio::join!(storage.confirm(), Box::pin(self.execute(call)));
            confirmed?;
            return Ok(execution?.reply);
        }
        if self.receipts.may_exist(&call.receipt)
            && let Some(receipt) = self.storage.entry(&format!("{RECEIPTS}{}", call.receipt)).await?
        {
            return TableReply::decode(receipt.value).map_err(damaged);
        }
        let execution = Box::pin(self.execute(call)).await;
        if matches!(execution, Ok(Execution { is_committed: false, .. }) | Err(Failure::Refused(_))) {
            self.storage.confirm().await?;
        }
        Ok(execution?.reply)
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
            self.has_garbage |= self.storage.commit(&outcome.changes, &mut self.engine, None).await?;
            operation.finish(Outcome::Ok);
        }
        if std::mem::take(&mut self.has_garbage) {
            self.storage.sweep().await?;
        }
        Ok(())
    }

    pub async fn park_spools(&mut self, folder: &Path) -> Result<(), Failure> {
        self.run(Input::ParkSpools(parking::PREFIX.into())).await?;
        parking::move_files(self.engine.folder(), folder)
    }

    pub async fn resume_spools(&mut self, folder: &Path) -> Result<(), Failure> {
        parking::move_files(folder, self.engine.folder())?;
        self.run(Input::ResumeSpools(parking::PREFIX.into())).await.map(drop)
    }

    async fn execute(&mut self, call: &TableCall) -> Result<Execution, Failure> {
        debug!(room = call.room.as_str(), method = call.method.as_str(), "a call goes to its engine");
        let mut outcome = self.run(Input::Call(call.clone())).await?;
        // Only the last step has the receipt, so that the next owner continues an interrupted call.
        while outcome.unfinished {
            self.has_garbage |= self.storage.commit(&outcome.changes, &mut self.engine, None).await?;
            outcome = self.run(Input::Call(call.clone())).await?;
        }
        let reply = outcome.reply.unwrap_or_default();
        if !outcome.changes.is_empty() {
            let receipt = Some((call.receipt.as_str(), &reply));
            self.has_garbage |= self.storage.commit(&outcome.changes, &mut self.engine, receipt).await?;
            self.receipts.add(&call.receipt, Instant::now());
        }
        self.snapshots_due = outcome.snapshots_due;
        Ok(Execution { reply, is_committed: !outcome.changes.is_empty() })
    }

    async fn run(&mut self, input: Input) -> Result<EngineOutcome, Failure> {
        let began = Instant::now();
        self.engine.send(input).await?;
        while began.elapsed() < MAX_RUN_TIME {
            match self.engine.receive().await? {
                Output::Load(head) => {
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

fn damaged(_: prost::DecodeError) -> Failure {
    Failure::Refused(unavailable("a stored entry of the room's databases is damaged"))
}
