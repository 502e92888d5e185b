//! Serves `WatchRooms`. Each host reports that its part of the listing may have changed, and the gateway lists again.
//!
//! A host also reports when a stream to it opens and when it becomes a leader, so no failure hides a change.

use std::convert::Infallible;
use std::time::Duration;

use bytes::Bytes;
use conclave_proto::internal::v1::WatchLedRoomsRequest;
use conclave_proto::methods::Call as _;
use conclave_proto::v1::{ListRoomsRequest, RoomOrder, WatchRoomsRequest, WatchRoomsResponse};
use conclave_types::limits::MAX_PAGE_BYTES;
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use prost::Message;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep, timeout_at};
use tonic::Status;

use super::ordered::{self, RETRY_PAUSE, is_final};
use crate::calls::Client;
use crate::frames::{Run, framed};
use crate::routing::ShardHost;
use crate::stream::upstream::Upstream;
use crate::unary::{Call, malformed};
use crate::wire;
use crate::worker_pools::hosts;

const PATH: &str = "/conclave.internal.v1.DirectoryService/WatchLedRooms";
/// Minimum pause between two listings.
const PAUSE: Duration = Duration::from_millis(500);
/// A slow listing is followed by a pause that is this many times as long, up to `MAX_PAUSE`.
const PAUSE_FACTOR: u32 = 4;
const MAX_PAUSE: Duration = Duration::from_secs(5);

pub async fn watch_rooms(call: &Call<'_>, request: Run, client: &mut Client) -> Result<(), Status> {
    let request = WatchRoomsRequest::decode(request.single()).map_err(|_| malformed("not a WatchRoomsRequest"))?;
    let WatchRoomsRequest { parent, page_size, name_prefix, name_contains, annotations, order, return_partial_success } =
        request;
    let listing = ListRoomsRequest {
        parent,
        page_size,
        name_prefix,
        name_contains,
        annotations,
        order: if order == 0 { RoomOrder::Name.into() } else { order },
        return_partial_success,
        ..Default::default()
    };
    let size = super::check(&listing)?;
    let account = call.core.metering.connect(call.caller, WatchRoomsRequest::METHOD.name, "")?;
    // The deadline is that of the whole stream, and must not prolong the search for a leader.
    let call = &Call { deadline: None, onward: call.onward.clone(), ..*call };
    let changed = Notify::new();
    let send_states = async {
        let (mut sent, mut idle_at) = (None, Instant::now());
        loop {
            let began = Instant::now();
            let state = first_rooms(call, listing.clone(), size).await?;
            let took = began.elapsed();
            let encoded = framed(&state);
            let digest = Some(conclave_auth::digest(&[&encoded[..]]));
            if digest != sent || began >= idle_at {
                account.sent(encoded.len());
                client.send_framed(encoded).await?;
                (sent, idle_at) = (digest, Instant::now() + call.core.options.max_stream_idle);
            }
            drop(state);
            sleep((took * PAUSE_FACTOR).clamp(PAUSE, MAX_PAUSE)).await;
            let _ = timeout_at(idle_at, changed.notified()).await;
        }
    };
    let watched = framed(&WatchLedRoomsRequest { name_prefix: listing.name_prefix.clone() });
    tokio::select! {
        biased;
        ended = send_states => ended,
        refusal = follow_hosts(call, watched, &changed) => Err(refusal),
    }
}

/// Reads pages until it has `size` rooms, because filters can leave a page short.
async fn first_rooms(
    call: &Call<'_>,
    mut listing: ListRoomsRequest,
    size: usize,
) -> Result<WatchRoomsResponse, Status> {
    let mut state = WatchRoomsResponse::default();
    loop {
        let wanted = size - state.rooms.len();
        listing.page_size = wanted as u32;
        let page = ordered::list(call, &listing, wanted).await?;
        if !state.rooms.is_empty() && state.encoded_len() + page.encoded_len() > MAX_PAGE_BYTES {
            return Ok(state);
        }
        state.rooms.extend(page.rooms);
        state.next_page_token = page.next_page_token;
        state.unreachable.extend(page.unreachable);
        state.unreachable.sort_unstable();
        state.unreachable.dedup();
        if state.rooms.len() == size || state.next_page_token.is_empty() {
            return Ok(state);
        }
        listing.page_token.clone_from(&state.next_page_token);
    }
}

/// Keeps a stream open to each host of the shard map. Returns only if a host refuses the request.
async fn follow_hosts(call: &Call<'_>, request: Bytes, changed: &Notify) -> Status {
    let router = &call.core.router;
    loop {
        let mut map = router.map().unwrap_or_default();
        let followed = hosts(&map);
        let mut streams: FuturesUnordered<_> =
            followed.values().map(|host| follow_host(call, host, &request, changed)).collect();
        while hosts(&map) == followed {
            tokio::select! {
                biased;
                Some(refusal) = streams.next() => return refusal,
                () = router.wait_for_newer_map(Some(map.revision)) => map = router.map().unwrap_or_default(),
            }
        }
    }
}

async fn follow_host(call: &Call<'_>, host: &ShardHost, request: &Bytes, changed: &Notify) -> Status {
    loop {
        match read_reports(call, host, request.clone(), changed).await {
            Err(Some(status)) if is_final(&status) => return status,
            Err(_) => sleep(RETRY_PAUSE).await,
        }
    }
}

async fn read_reports(
    call: &Call<'_>,
    host: &ShardHost,
    request: Bytes,
    changed: &Notify,
) -> Result<Infallible, Option<Status>> {
    let request = call.onward.request(PATH, None, wire::single(request));
    let (response, guard) = call.core.stream_pool.call(&host.address, request).await.map_err(|_| None)?;
    if let refusal @ Some(_) = wire::status_of(response.headers()) {
        return Err(refusal);
    }
    let mut reports = Upstream::new(host.clone(), response.into_body(), guard, &call.caller.footprint);
    loop {
        reports.read().await?;
        changed.notify_one();
    }
}
