//! Sends a gateway's calls to the table server of their room, and repeats them until one server has answered.
//!
//! Repeating is safe, because a server stores a receipt in the commit of each write.

mod peers;

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use conclave_client::{ClientError, UpdateKind};
use conclave_edge::{Edge, ServiceContext, refusal};
use conclave_proto::google::rpc;
use conclave_proto::internal::v1::{RestoreDatabase, TableCall, TableReply};
use conclave_proto::methods::Call;
use conclave_proto::status::ApiError;
use conclave_proto::v1::{DescribeStateRequest, ErrorReason, GetRoomRequest, RestoreTrashRequest, WatchEntriesRequest};
use conclave_types::limits::MAX_REQUEST_ID_BYTES;
use futures::future::BoxFuture;
use peers::Peers;
use prost::Message;
use sha2::{Digest, Sha256};
use tokio::time::{Instant, sleep, timeout};
use uuid::Uuid;

use crate::{entry_gone, storage, unavailable};

/// Time after a call's first failure during which it is repeated. It covers a server's default lease and an election.
const RETRY_FOR: Duration = Duration::from_secs(45);
const RETRY_PAUSE: Duration = Duration::from_millis(100);
/// Longest wait for an answer. No attempt may start after an earlier attempt's receipt has expired.
const CALL_TIMEOUT: Duration = storage::RECEIPT_TTL;
/// Time that calls get to finish when the gateway stops.
const CLOSING_GRACE: Duration = Duration::from_secs(2);
const NO_SERVER: &str = "no table server is running: start `conclave tables`, with the program conclave-tables beside \
                         it. Under `cargo xtask dev`, wait until it says that conclave-tables is built";

/// A gateway's way to the table servers. Clones share everything.
#[derive(Clone)]
pub struct Router(Arc<Peers>);

impl Router {
    pub fn new(edge: Edge) -> Router {
        Router(Peers::start(edge))
    }

    /// Runs a call in the engine of the room that field 1 names. The caller must have checked the scope.
    pub async fn call<R: Call>(&self, ctx: &ServiceContext, request: R) -> Result<R::Response, ClientError> {
        R::Response::decode(self.reply(ctx, request).await?.response).map_err(malformed)
    }

    /// Like [`Router::call`], but returns the table server's whole reply.
    pub(crate) async fn reply<R: Call>(&self, ctx: &ServiceContext, request: R) -> Result<TableReply, ClientError> {
        let call = TableCall {
            method: R::METHOD.path.into(),
            receipt: receipt(ctx, R::METHOD.path, request.resource(), request.request_id())?,
            request: request.encode_to_vec().into(),
            room_uid: room_uid(ctx, request.resource()).await?,
            ..Default::default()
        };
        self.send(ctx, request.resource(), call).await
    }

    /// Brings back an entry of the trash, which lies in the system room `holder`.
    pub(crate) async fn restore(
        &self,
        ctx: &ServiceContext,
        holder: &str,
        request: RestoreDatabase,
    ) -> Result<(), ClientError> {
        let room = request.entry.as_ref().map_or("", |entry| &entry.room);
        let room_uid = room_uid(ctx, room).await?;
        // In a room that has taken the name meanwhile, the same revision is another entry.
        if storage::room(&ctx.edge, ctx.project(), &room_uid).path() != holder {
            return Err(entry_gone());
        }
        let method = RestoreTrashRequest::METHOD.path;
        let call = TableCall {
            method: method.into(),
            receipt: receipt(ctx, method, room, "")?,
            request: request.encode_to_vec().into(),
            room_uid,
            ..Default::default()
        };
        self.send(ctx, room, call).await.map(drop)
    }

    /// Returns a position for [`Router::changed`]. Take it before the call whose result may become outdated.
    pub async fn revision(&self, ctx: &ServiceContext, resource: &str) -> Result<u64, ClientError> {
        let room = storage::room(&ctx.edge, ctx.project(), &room_uid(ctx, resource).await?);
        match room.actor.call(DescribeStateRequest { parent: room.path(), ..Default::default() }).await {
            Err(error) if error.reason == Some(ErrorReason::RoomNotFound) => Ok(0),
            state => state.map(|state| state.revision),
        }
    }

    /// Waits until a database of the room may have changed after the position `seen`, but no longer than `wait`.
    pub async fn changed(
        &self,
        ctx: &ServiceContext,
        resource: &str,
        seen: u64,
        wait: Duration,
    ) -> Result<(), ClientError> {
        let _permit = ctx.edge.acquire_wait_permit(ctx.project(), ctx.claims.participant.as_str())?;
        let room = storage::room(&ctx.edge, ctx.project(), &room_uid(ctx, resource).await?);
        let watching = async {
            let request = WatchEntriesRequest {
                parent: room.path(),
                after_revision: seen,
                prefix: storage::HEADS.into(),
                ..Default::default()
            };
            let mut updates = room.actor.client()?.watch_entries(request).await?;
            while updates.next().await.transpose()?.is_some_and(|update| matches!(update.kind, UpdateKind::Live(_))) {}
            Ok::<(), ClientError>(())
        };
        match ctx.edge.closing().run_until_cancelled(timeout(wait, Box::pin(watching))).await {
            Some(Ok(result)) => result,
            _ => Ok(()),
        }
    }

    fn send<'a>(
        &'a self,
        ctx: &'a ServiceContext,
        resource: &'a str,
        call: TableCall,
    ) -> BoxFuture<'a, Result<TableReply, ClientError>> {
        Box::pin(async move {
            let call = TableCall {
                project: ctx.project().into(),
                room: room_name(resource).into(),
                participant: ctx.claims.participant.as_str().into(),
                scopes: table_scopes(ctx),
                feature_level: ctx.feature_level.0,
                ..call
            };
            let closed = async {
                ctx.edge.closing().cancelled().await;
                sleep(CLOSING_GRACE).await;
            };
            let reply = tokio::select! {
                reply = Box::pin(self.deliver(call)) => TableReply::decode(reply?).map_err(malformed)?,
                _ = timeout(CALL_TIMEOUT, closed) => return Err(outcome_unknown("the gateway stopped waiting")),
            };
            if reply.error.is_empty() {
                return Ok(reply);
            }
            Err(rpc::Status::decode(reply.error).map_err(malformed)?.into())
        })
    }

    async fn deliver(&self, mut call: TableCall) -> Result<Bytes, ClientError> {
        let mut first_failure: Option<Instant> = None;
        loop {
            let chosen = self.0.choose(&call.room_uid).await;
            let failure = match chosen {
                Some(peer) => match self.0.call(&peer, call.encode_to_vec().into()).await {
                    Ok(reply) => return Ok(reply),
                    Err(error) => {
                        call.repeated |= error.reason != Some(ErrorReason::ToolkitNotFound);
                        error.message
                    }
                },
                None if !call.repeated => return Err(unavailable(NO_SERVER)),
                None => NO_SERVER.to_owned(),
            };
            if first_failure.get_or_insert_with(Instant::now).elapsed() > RETRY_FOR {
                return Err(outcome_unknown(&failure));
            }
            sleep(RETRY_PAUSE).await;
        }
    }
}

/// Returns the name under which the result of a write is stored.
fn receipt(ctx: &ServiceContext, method: &str, resource: &str, request_id: &str) -> Result<String, ClientError> {
    match request_id.len() {
        0 => Ok(Uuid::new_v4().simple().to_string()),
        1..=MAX_REQUEST_ID_BYTES => {
            let parts = [ctx.claims.participant.as_str(), method, resource, request_id];
            Ok(hex::encode(&Sha256::digest(parts.join("\0"))[..16]))
        }
        bytes => Err(refusal(ApiError::too_large("request_id", MAX_REQUEST_ID_BYTES, bytes))),
    }
}

/// Returns only the scopes that an engine checks, because an older engine may not know the others.
fn table_scopes(ctx: &ServiceContext) -> Vec<String> {
    let conclave_auth::Rights { admin, sql, tables, memory, .. } = ctx.claims.rights.clone();
    conclave_auth::Rights { admin, sql, tables, memory, ..Default::default() }.to_scopes()
}

fn room_name(resource: &str) -> &str {
    resource.strip_prefix("rooms/").and_then(|rest| rest.split('/').next()).unwrap_or_default()
}

/// Asks for each call, so that a room that is deleted and created again never shows its former data.
async fn room_uid(ctx: &ServiceContext, resource: &str) -> Result<String, ClientError> {
    let request = GetRoomRequest { name: format!("rooms/{}", room_name(resource)), ..Default::default() };
    Ok(ctx.actor().call(request).await?.room.unwrap_or_default().uid)
}

fn outcome_unknown(cause: &str) -> ClientError {
    let message = format!("the call may or may not have taken effect; repeat it with the same request_id: {cause}");
    refusal(ApiError::new(ErrorReason::OutcomeUnknown, message))
}

fn malformed(_: prost::DecodeError) -> ClientError {
    refusal(ApiError::internal("a table server's reply"))
}
