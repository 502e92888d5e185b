//! Streams the log and the changes of a meshwork to consoles, as server-sent events or over a WebSocket.
//!
//! The last event of each batch has a room revision as its `id`. To resume after that revision, a reconnecting client
//! passes it in the query parameter `after` or in the header `Last-Event-ID`.

mod snapshot;
pub(crate) mod socket;
mod visibility;

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use conclave_client::{EventStream, Update, UpdateKind};
use conclave_edge::budget::{Charge, Footprint};
use conclave_proto::v1::{ErrorReason, Topic, WatchRoomRequest};
use http::Response;
use http::request::Parts;
use serde_json::json;
use tokio::sync::OwnedSemaphorePermit;
use tokio::time::{Instant, Interval, MissedTickBehavior, interval};

use super::number_in_query;
use crate::caller::{Caller, Membership};
use crate::error::{Code, Error, Result};
use crate::limits::MAX_EVENT_STREAMS;
use crate::meshwork::Meshwork;
use crate::tools::fields;
use crate::web::{self, Body};
use snapshot::Snapshot;
use visibility::NamedEvent;

/// The HTTP/2 window of a stream that the edge reads from its gateway.
const STREAM_WINDOW_BYTES: usize = 1 << 20;
/// Time between two checks of the caller's key. A revocation must end streams within two seconds.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// Idle time after which the gateway sends an empty batch, so that proxies do not close the stream.
const KEEP_ALIVE_INTERVAL: Duration = Duration::from_secs(15);

#[derive(Clone, Copy)]
enum Start {
    After(u64),
    /// This number of revisions before the present, with the records as they were then.
    Recent(u64),
}

#[derive(Default)]
struct Batch {
    /// The revision after which a client can resume, or 0.
    revision: u64,
    events: Vec<NamedEvent>,
}

struct Feed {
    caller: Arc<Caller>,
    meshwork: Meshwork,
    greeting: Option<NamedEvent>,
    snapshot: Snapshot,
    stream: EventStream<WatchRoomRequest>,
    /// Counts what `stream` may buffer while the client has not taken the last batch.
    backlog: Charge,
    checks: Interval,
    _permits: (OwnedSemaphorePermit, conclave_edge::budget::Held),
}

pub(super) async fn open(caller: Arc<Caller>, name: &str, request: &Parts) -> Result<Response<Body>> {
    let feed = Feed::open(caller, name, Start::of(request)?).await?;
    Ok(web::event_stream(futures::stream::unfold(feed, |mut feed| async {
        let batch = Box::pin(feed.next()).await.ok()?;
        Some((Bytes::from(batch.to_server_sent_events()), feed))
    })))
}

impl Start {
    fn of(request: &Parts) -> Result<Start> {
        let resumed = request.headers.get("last-event-id").and_then(|id| id.to_str().ok()?.parse().ok());
        Ok(match (resumed.or(number_in_query(&request.uri, "after")?), number_in_query(&request.uri, "recent")?) {
            (None, Some(revisions)) => Start::Recent(revisions),
            (after, _) => Start::After(after.unwrap_or(0)),
        })
    }
}

impl Feed {
    async fn open(caller: Arc<Caller>, name: &str, start: Start) -> Result<Box<Feed>> {
        let (meshwork, membership) = caller.open_as_member(name).await?;
        let too_many = format!("a meshwork has at most {MAX_EVENT_STREAMS} event streams at one gateway; close one");
        let feeds = if caller.is_spectator { &meshwork.mirror.spectator_feeds } else { &meshwork.mirror.feeds };
        let feed = feeds.clone().try_acquire_owned().map_err(|_| Error::new(Code::LimitReached, too_many))?;
        let _permits = (feed, caller.begin_waiting()?);
        let (after_revision, greeting, snapshot) = match start {
            Start::After(revision) => (revision, None, Snapshot::default()),
            Start::Recent(revisions) => {
                let revision = recent_revision(&caller, &meshwork, revisions).await?;
                let you = Some(caller.name_in(&meshwork, &membership)?).filter(|name| !name.is_empty());
                let owner = meshwork.identity()?.owner;
                let data = json!({"revision": revision, "owner": owner, "membership": membership.kind(), "you": you});
                (revision, Some(("start", json!(fields(data)))), Snapshot::at(revision))
            }
        };
        let stream = watch(&caller, &meshwork, after_revision).await?;
        let stream =
            stream.ok_or_else(|| Error::invalid("after", "is not a revision of this meshwork; start again with 0"))?;
        let mut checks = interval(CHECK_INTERVAL);
        checks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let backlog = Footprint::current().waiting();
        Ok(Box::new(Feed { caller, meshwork, greeting, snapshot, stream, backlog, checks, _permits }))
    }

    /// Returns the next events, or an empty batch as a keep-alive. An error ends the stream.
    async fn next(&mut self) -> Result<Batch> {
        self.backlog.set(0);
        let batch = self.wait_for_batch().await?;
        self.backlog.set(STREAM_WINDOW_BYTES);
        Ok(batch)
    }

    async fn wait_for_batch(&mut self) -> Result<Batch> {
        if let Some(entries) = self.snapshot.next_page(&self.meshwork.room).await? {
            self.caller.check_key().await?;
            let records = visibility::records("record", &entries, &self.caller.membership(&self.meshwork)?);
            return Ok(Batch { revision: 0, events: self.greeting.take().into_iter().chain(records).collect() });
        }
        let began = Instant::now();
        loop {
            tokio::select! {
                biased;
                () = self.caller.shared.edge.closing().cancelled() => {
                    return Err(Error::unavailable("the gateway is stopping"));
                }
                _ = self.checks.tick() => {
                    self.caller.check_key().await?;
                    self.caller.membership(&self.meshwork)?;
                    if began.elapsed() >= KEEP_ALIVE_INTERVAL {
                        return Ok(Batch::default());
                    }
                }
                update = self.stream.next() => {
                    let update = update.ok_or_else(|| Error::unavailable("the room's stream has ended"))??;
                    let batch = Batch::of(update, &self.caller.membership(&self.meshwork)?)?;
                    if !batch.events.is_empty() {
                        return Ok(batch);
                    }
                }
            }
        }
    }
}

/// Returns `None` if the room never had the revision.
async fn watch(
    caller: &Caller,
    meshwork: &Meshwork,
    after_revision: u64,
) -> Result<Option<EventStream<WatchRoomRequest>>> {
    let topics = vec![Topic::Messages.into(), Topic::State.into()];
    let request = WatchRoomRequest { name: meshwork.room.path(), after_revision, topics };
    match caller.access.client()?.watch_room(request).await {
        Err(error) if error.reason == Some(ErrorReason::CursorAhead) => Ok(None),
        stream => Ok(Some(stream?)),
    }
}

/// Returns the revision that lies `distance` before the present. The revisions of a room jump when it is restored,
/// forked or created again. If that revision was skipped, bisects for the end of the jump.
async fn recent_revision(caller: &Caller, meshwork: &Meshwork, distance: u64) -> Result<u64> {
    let mut known = meshwork.mirror.revision().max(1);
    let mut candidate = known.saturating_sub(distance).max(1);
    let mut skipped = candidate - 1;
    while candidate < known {
        match watch(caller, meshwork, candidate).await? {
            Some(_) => known = candidate,
            None => skipped = candidate,
        }
        candidate = skipped + (known - skipped).div_ceil(2);
    }
    Ok(known)
}

impl Batch {
    fn of(update: Update, reader: &Membership) -> Result<Batch> {
        let events = match update.kind {
            UpdateKind::Live(_) => vec![("live", json!({"revision": update.revision}))],
            UpdateKind::Gap(gap) => vec![("gap", json!({"from": gap.from_revision, "to": gap.to_revision}))],
            UpdateKind::Events(batch) => {
                let events = batch.events().map_err(|_| Error::unavailable("the room sent a damaged event"))?;
                events.iter().flat_map(|event| visibility::convert(event, reader)).collect()
            }
        };
        Ok(Batch { revision: update.revision, events })
    }

    fn to_server_sent_events(&self) -> String {
        let Some(last) = self.events.len().checked_sub(1) else { return ":\n\n".into() };
        let lines = self.events.iter().enumerate().map(|(index, (name, data))| {
            let id =
                if index == last && self.revision > 0 { format!("id: {}\n", self.revision) } else { String::new() };
            format!("event: {name}\n{id}data: {data}\n\n")
        });
        lines.collect()
    }
}
