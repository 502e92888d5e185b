//! Serves `PoolService`. A worker's stream has one [`link`] to each host, and its window stays here as [`credit`].

mod credit;
mod link;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use conclave_auth::AccessibleRooms;
use conclave_auth::meter::Account;
use conclave_proto::internal::v1::{DrawItemsRequest, SurveyPoolResponse};
use conclave_proto::methods::Call as _;
use conclave_proto::status::{ApiError, reason_of};
use conclave_proto::unreachable;
use conclave_proto::v1::{ConsumePoolRequest, ConsumePoolResponse, ErrorReason, GetPoolRequest, GetPoolResponse};
use conclave_types::limits::DEFAULT_WINDOW;
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use http::HeaderMap;
use prost::Message;
use tokio::time::{Instant, sleep, sleep_until, timeout};
use tonic::body::Body;
use tonic::{Code, Status};

use self::credit::Credit;
use self::link::{Links, News};
use crate::auth::Caller;
use crate::calls::{Client, client_gone};
use crate::collect::{MAX_STREAM_REQUEST_BYTES, collect};
use crate::core::Core;
use crate::frames::{Run, framed};
use crate::metering::note_failure;
use crate::routing::{ShardHost, ShardMap};
use crate::unary::{Call, malformed};

const SURVEY_PATH: &str = "/conclave.internal.v1.HostPoolService/SurveyPool";
/// Longer than any election takes.
const SURVEY_TIMEOUT: Duration = Duration::from_secs(10);
const RETRY_PAUSE: Duration = Duration::from_millis(200);
/// Time for which a new stream waits to learn from every host what its worker holds.
const START_TIME: Duration = Duration::from_secs(1);
/// Limit on a request, which is kept for as long as its stream lasts.
const MAX_REQUEST_BYTES: usize = 4 << 10;

pub async fn consume(core: Arc<Core>, caller: Caller, headers: HeaderMap, body: Body, mut client: Client) {
    let (parts, method) = (client.parts.clone(), ConsumePoolRequest::METHOD.name);
    let work = async {
        let start: ConsumePoolRequest = decode(&collect(body, MAX_STREAM_REQUEST_BYTES, &caller.footprint).await?)?;
        crate::room_lives::check(&core, &caller).await?;
        let account = core.metering.connect(&caller, method, &start.name)?;
        let onward = caller.onward(&headers).with_stream_id(core.jitter.number());
        let table_revision = core.router.map().map_or(0, |map| map.revision);
        let first = DrawItemsRequest { start: Some(start.clone()), table_revision, ..Default::default() };
        let links = Links::new(core.clone(), onward, caller.footprint.clone(), framed(&first));
        let ended = deliver(&core, &start, links, &*account, &mut client).await;
        ended.inspect_err(|status| note_failure(&*account, method, &start.name, status))
    };
    let status = tokio::select! {
        biased;
        () = parts.closed() => client_gone(),
        () = core.closing.cancelled() => ApiError::draining().into(),
        error = caller.wait_for_end_of_access() => error.into(),
        ended = work => ended.err().unwrap_or_else(|| Status::ok("")),
    };
    client.end(status).await;
}

/// While the client does not read, this waits, and so grants nothing.
async fn deliver(
    core: &Core,
    start: &ConsumePoolRequest,
    mut links: Links,
    account: &dyn Account,
    client: &mut Client,
) -> Result<(), Status> {
    let mut credit = Credit::new(if start.window == 0 { DEFAULT_WINDOW } else { start.window });
    let (started, mut revision, mut last_sent) = (Instant::now() + START_TIME, None, None);
    let mut gathers_until = None;
    loop {
        let is_starting = Instant::now() < started;
        let idle_at = last_sent.unwrap_or(started) + core.options.max_stream_idle;
        let deliveries = tokio::select! {
            biased;
            () = core.router.wait_for_newer_map(revision) => {
                let map = core.router.map().ok_or_else(ApiError::no_leader)?;
                let hosts = hosts(&map);
                revision = Some(map.revision);
                credit.set_hosts(hosts.keys());
                links.set_hosts(hosts);
                None
            }
            () = sleep_until(idle_at) => Some(Vec::new()),
            (host, news) = links.next() => match news {
                News::Response(response) => {
                    response.report.into_iter().for_each(|report| credit.report(&host, report));
                    Some(response.deliveries).filter(|deliveries| !deliveries.is_empty() || last_sent.is_none())
                }
                News::Lost(Some(status)) if is_final(&status) => return Err(status),
                // Only a worker that is alive calls again.
                News::Lost(Some(status)) if reason_of(&status) == Some(ErrorReason::ConditionFailed) => {
                    return Err(ApiError::new(ErrorReason::Draining, "a lease of this worker has ended: call again").into());
                }
                News::Lost(_) => {
                    credit.lose(&host);
                    None
                }
            },
            () = sleep_until(started), if is_starting => None,
            () = sleep_until(gathers_until.unwrap_or(started)), if gathers_until.is_some() => None,
        };
        if let Some(deliveries) = deliveries {
            let response = ConsumePoolResponse { deliveries, unreachable: unreachable::names(core.outages.down()) };
            account.sent(response.encoded_len());
            client.send(response).await?;
            last_sent = Some(Instant::now());
        }
        gathers_until = None;
        if !start.held_only && (credit.has_heard_all() || Instant::now() >= started) {
            credit
                .grant()
                .into_iter()
                .for_each(|(host, items)| links.grant(&host, items, credit.allows_suspect(&host)));
            gathers_until = credit.gathers_until();
        } else if credit.has_heard_all() {
            return last_sent.map(drop).ok_or_else(|| ApiError::no_leader().into());
        }
    }
}

/// Asks all hosts, until their answers cover each shard of the pool once.
pub async fn survey(call: &Call<'_>, request: Run) -> Result<GetPoolResponse, Status> {
    let asked: GetPoolRequest = decode(&request)?;
    let call = Call { path: SURVEY_PATH, onward: call.onward.clone(), ..*call };
    let attempts = async {
        loop {
            match try_survey(&call, &asked, &request).await? {
                Some(sum) => return Ok(sum),
                None => sleep(RETRY_PAUSE).await,
            }
        }
    };
    timeout(SURVEY_TIMEOUT, attempts).await.map_err(|_| call.core.outages.refusal())?
}

async fn try_survey(call: &Call<'_>, asked: &GetPoolRequest, request: &Run) -> Result<Option<GetPoolResponse>, Status> {
    let Some(map) = call.core.router.map() else { return Ok(None) };
    let hosts = hosts(&map);
    let mut answers: FuturesUnordered<_> =
        hosts.values().map(|host| call.attempt(host, request.bytes().clone())).collect();
    let mut sum = GetPoolResponse { total: Some(Default::default()), ..Default::default() };
    let mut counted = BTreeSet::new();
    let mut missing = shards_of_pool(call, asked, &map);
    loop {
        let down = if asked.return_partial_success { call.core.outages.down() } else { Vec::new() };
        if missing.iter().all(|shard| down.binary_search(shard).is_ok()) {
            return Ok(Some(GetPoolResponse { unreachable: unreachable::names(missing), ..sum }));
        }
        // While a silent host is awaited, its shards may come to count as down.
        let Ok(answer) = timeout(RETRY_PAUSE, answers.next()).await else { continue };
        let part = match answer {
            Some(Ok(answer)) => SurveyPoolResponse::decode(answer.message()).unwrap_or_default(),
            Some(Err(failed)) => failed.status.filter(is_final).map_or(Ok(Default::default()), Err)?,
            None => return Ok(None),
        };
        if !part.shards.into_iter().all(|shard| counted.insert(shard)) {
            return Ok(None);
        }
        missing.retain(|shard| !counted.contains(&u32::from(*shard)));
        sum.include(part.pool.unwrap_or_default());
    }
}

/// The pool of one room needs only that room's shard.
fn shards_of_pool(call: &Call<'_>, asked: &GetPoolRequest, map: &ShardMap) -> Vec<u16> {
    let rooms = if asked.rooms.is_empty() { Some(call.caller.claims.rooms.clone()) } else { asked.rooms.parse().ok() };
    let only = match rooms {
        Some(AccessibleRooms::One(room)) => call.core.router.shard_of(call.caller.project(), &room),
        _ => None,
    };
    only.map_or_else(|| (0..map.shards.len() as u16).collect(), |shard| vec![shard.0])
}

fn decode<R: Message + Default>(request: &Run) -> Result<R, Status> {
    match request.single() {
        bytes if bytes.len() > MAX_REQUEST_BYTES => {
            Err(ApiError::too_large("request", MAX_REQUEST_BYTES, bytes.len()).into())
        }
        bytes => R::decode(bytes).map_err(|_| malformed("the request is not that of a pool")),
    }
}

pub fn hosts(map: &ShardMap) -> BTreeMap<Arc<str>, ShardHost> {
    map.shards.iter().flatten().map(|host| (host.address.clone(), host.clone())).collect()
}

/// True if the request is at fault, and not the host.
fn is_final(status: &Status) -> bool {
    matches!(status.code(), Code::InvalidArgument | Code::PermissionDenied)
        || matches!(reason_of(status), Some(ErrorReason::RecordLimit | ErrorReason::TokenRevoked))
}
