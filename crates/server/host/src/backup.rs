//! Gives `conclave backup create` a snapshot of the shards that this host leads.
//!
//! All hosts pause the calls of workers before any host takes its snapshot. If a snapshot shows a job or an outbox event
//! as done, the work ended before the pause, and so is in the other snapshots too.

use std::sync::Arc;
use std::time::Duration;

use conclave_auth::{AccessibleRooms, Claims};
use conclave_cluster::proof;
use conclave_proto::internal::v1::backup_service_server::{BackupService, BackupServiceServer};
use conclave_proto::internal::v1::{BackupRecord, CopyShardsRequest, CopyShardsResponse, CopyStep};
use conclave_room::read;
use conclave_storage::{EngineError, EngineView, Family, KeyRange};
use conclave_telemetry::Figures;
use conclave_telemetry::metrics::BACKUP_TIME;
use conclave_types::ShardId;
use conclave_types::system::{HOLD_KEY, LAST_BACKUP_KEY, effects_room};
use futures::future::join_all;
use futures::{StreamExt, stream};
use tokio::sync::watch;
use tokio::time::{Instant, timeout, timeout_at};
use tonic::codegen::BoxStream;
use tonic::{Request, Response, Status, Streaming};

use crate::node::admin::Admin;
use crate::serving::Serving;
use crate::shard::Shard;
use crate::shard::leadership::LeaderState;

/// Longest pause: far more than the two round trips that it needs, and far less than the lease of a job.
const MAX_PAUSE: Duration = Duration::from_secs(2);
/// Size from which on a page takes no further record. Small pages keep other work from waiting.
const PAGE_BYTES: usize = 256 << 10;

/// The number of backups that pause the calls of workers.
#[derive(Default)]
pub struct Pauses(watch::Sender<usize>);

impl Pauses {
    /// Lets a call with system claims wait while a pause lasts.
    pub async fn wait(&self, claims: &Claims) {
        if claims.rooms == AccessibleRooms::System && *self.0.borrow() > 0 {
            let mut count = self.0.subscribe();
            let ended = async move { drop(count.wait_for(|count| *count == 0).await) };
            let _ = Box::pin(timeout(MAX_PAUSE, ended)).await;
        }
    }
}

pub fn service(admin: Admin) -> BackupServiceServer<Admin> {
    BackupServiceServer::new(admin)
}

/// Reports the time of the last good backup, if this host has a replica of the room that records it.
pub fn add_metrics(figures: &mut Figures, serving: &Serving) {
    if let Some(time_ms) = last_backup_ms(serving) {
        figures.set_milliseconds(&BACKUP_TIME, time_ms);
    }
}

pub fn last_backup_ms(serving: &Serving) -> Option<i64> {
    std::str::from_utf8(&effects_entry(serving, LAST_BACKUP_KEY)?).ok()?.parse().ok()
}

pub fn are_effects_held(serving: &Serving) -> bool {
    effects_entry(serving, HOLD_KEY).is_some()
}

fn effects_entry(serving: &Serving, key: &str) -> Option<bytes::Bytes> {
    let (project, name) = effects_room();
    let slot = conclave_placement::slot(&project, &name);
    let shard = serving.shard(conclave_placement::shard_of(slot, serving.shard_count().ok()?)).ok()?;
    let tables = shard.snapshot_tables();
    let room = read::find_room(&tables, shard.id(), slot, &project, &name).ok()??;
    let state = read::StateView::open(&tables, shard.id(), room).ok()??;
    Some(state.entry(&key.parse().ok()?).ok()??.value)
}

#[tonic::async_trait]
impl BackupService for Admin {
    type CopyShardsStream = BoxStream<CopyShardsResponse>;

    async fn copy_shards(
        &self,
        request: Request<Streaming<CopyShardsRequest>>,
    ) -> Result<Response<Self::CopyShardsStream>, Status> {
        proof::check(&self.token, request.metadata())?;
        let call = CopyCall { admin: self.clone(), requests: request.into_inner(), pause: None, snapshot: None };
        let responses = stream::try_unfold(call, |mut call| async move {
            Ok::<_, Status>(call.answer_next().await?.map(|response| (response, call)))
        });
        Ok(Response::new(Box::pin(responses.take_until(self.stopping.clone().cancelled_owned()))))
    }
}

struct CopyCall {
    admin: Admin,
    requests: Streaming<CopyShardsRequest>,
    pause: Option<Pause>,
    snapshot: Option<(Arc<dyn EngineView>, Vec<ShardId>)>,
}

impl CopyCall {
    async fn answer_next(&mut self) -> Result<Option<CopyShardsResponse>, Status> {
        let request = match &self.pause {
            Some(pause) => timeout_at(pause.end, self.requests.message()).await.map_err(|_| pause_ran_out())?,
            None => self.requests.message().await,
        };
        let Some(request) = request? else { return Ok(None) };
        let mut response = CopyShardsResponse::default();
        match (request.step(), self.pause.take(), self.snapshot.clone()) {
            (CopyStep::Pause, None, None) => {
                self.pause = Some(Pause::begin(&self.admin.serving, &request.cluster_uuid)?);
            }
            (CopyStep::Snapshot, Some(pause), None) => {
                let (view, shards) = pause.snapshot(&self.admin).await?;
                response.shards = shards.iter().map(|shard| shard.0.into()).collect();
                self.snapshot = Some((view, shards));
            }
            (CopyStep::Read, None, Some((view, shards))) => {
                let shard = shards.into_iter().find(|shard| u32::from(shard.0) == request.shard);
                let shard = shard.ok_or_else(|| Status::invalid_argument("the snapshot lacks this shard"))?;
                let page = tokio::task::spawn_blocking(move || read_page(&*view, shard, &request.after_key)).await;
                let page = page.map_err(|error| Status::internal(error.to_string()))?;
                response.records = page.map_err(|error| Status::internal(error.to_string()))?;
            }
            _ => return Err(Status::invalid_argument("the steps are pause, snapshot and read, in this order")),
        }
        Ok(Some(response))
    }
}

/// A pause, which lasts until it is dropped.
struct Pause {
    serving: Arc<Serving>,
    end: Instant,
    led: Vec<(Arc<Shard>, Arc<LeaderState>)>,
}

impl Pause {
    fn begin(serving: &Arc<Serving>, cluster: &[u8]) -> Result<Pause, Status> {
        if serving.table.borrow().as_ref().is_none_or(|table| table.cluster.0 != cluster) {
            return Err(Status::unavailable("this host does not belong to that cluster"));
        }
        let end = Instant::now() + MAX_PAUSE;
        serving.backup_pauses.0.send_modify(|count| *count += 1);
        let shards: Vec<_> = serving.shards.read().values().cloned().collect();
        let led = shards.into_iter().filter_map(|shard| Some((shard.clone(), shard.leading().ok()?))).collect();
        Ok(Pause { serving: serving.clone(), end, led })
    }

    /// Leaves out a shard that another host has led meanwhile, because that host may not have paused.
    async fn snapshot(self, admin: &Admin) -> Result<(Arc<dyn EngineView>, Vec<ShardId>), Status> {
        let mut barriers = Vec::new();
        for (shard, _) in &self.led {
            barriers.push(shard.read_barrier());
        }
        let passed = timeout_at(self.end, join_all(barriers)).await.map_err(|_| pause_ran_out())?;
        let view = admin.engine.clone().snapshot();
        if Instant::now() >= self.end {
            return Err(pause_ran_out());
        }
        let is_current = |shard: &Shard, then: &LeaderState| {
            shard.is_held() && shard.leading().is_ok_and(|now| now.term == then.term)
        };
        let led =
            self.led.iter().zip(passed).filter(|((shard, then), passed)| passed.is_ok() && is_current(shard, then));
        Ok((view, led.map(|((shard, _), _)| shard.id()).collect()))
    }
}

impl Drop for Pause {
    fn drop(&mut self) {
        self.serving.backup_pauses.0.send_modify(|count| *count -= 1);
    }
}

fn pause_ran_out() -> Status {
    Status::aborted("the pause ran out before the snapshot")
}

fn read_page(view: &dyn EngineView, shard: ShardId, after: &[u8]) -> Result<Vec<BackupRecord>, EngineError> {
    let keys = conclave_room::backup::shard_range(shard);
    let from = [after, &[0]].concat().clamp(keys.start, keys.end.clone());
    let mut records = Vec::new();
    let mut bytes = 0;
    for pair in view.scan_once(Family::State, KeyRange { from, to: keys.end }) {
        let (key, value) = pair?;
        bytes += key.len() + value.len();
        records.push(BackupRecord { key, value });
        if bytes >= PAGE_BYTES {
            break;
        }
    }
    Ok(records)
}
