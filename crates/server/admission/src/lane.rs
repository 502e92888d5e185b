//! Queues the requests for one host, and decides which one goes next.
//!
//! ```text
//! enqueue ──► waiting ──► in flight ──► overdue ──► stalled
//!                └────────────┴────────────┴───────────┴──► removed
//! ```
//!
//! Invariant: a project with nothing in flight has nothing waiting after [`Lane::dispatch`].

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use conclave_types::{ProjectId, RoomName};
use tokio::sync::oneshot;
use tokio::time::Instant;

use crate::shares::{Backlog, Share, Shares};
use crate::slow_host::AnswerPace;
use crate::window::{LARGE_BYTES, PLACE_BYTES, SMALL_PLACES, Tenancy, Window};
use crate::{Answer, Flow};

/// Fixed cost of a request. Replicating this many bytes takes about as much CPU as a small write in its own log entry.
const REQUEST_BYTES: usize = 4 << 10;
/// Number of waiting projects among which a request that fits is sought, so that small ones pass another's bulk.
const PROJECTS_TRIED: usize = 8;
/// Time after which a request stops counting as in flight. It probably waits for an election or a stalled client.
const OVERDUE_AFTER: Duration = Duration::from_secs(1);
/// Time after which a request does not even count against a [slow host](crate::slow_host).
const STALLED_AFTER: Duration = Duration::from_secs(15);
/// Weight of the earlier answers, against 1 for the newest, in a project's average size of answers.
const EARLIER_ANSWERS: usize = 3;

pub struct Lane {
    window: Window,
    projects: Shares<ProjectId, Project>,
    requests: BTreeMap<u64, Request>,
    in_flight: usize,
    /// The places that the small requests in flight take.
    places: usize,
    pace: AnswerPace,
    /// Number of requests that are in flight or overdue.
    unanswered: usize,
}

#[derive(Default)]
struct Project {
    /// The ids of each room's waiting requests. Ids rise in order of arrival.
    rooms: Shares<Option<RoomName>, BTreeSet<u64>>,
    /// Average size of recent answers. Each request is charged for it, because a small read can have a large answer.
    answer_bytes: usize,
}

struct Request {
    flow: Flow,
    cost: usize,
    /// Zero unless the request is in flight, and was small when it was admitted.
    places: usize,
    /// Time of arrival while the request waits, and time of admission afterwards.
    since: Instant,
    state: State,
}

enum State {
    /// Dropping the sender wakes the request.
    Waiting(Option<oneshot::Sender<()>>),
    InFlight,
    Overdue,
    Stalled,
}

impl Lane {
    pub fn new(now: Instant) -> Self {
        Lane {
            window: Window::new(now),
            projects: Shares::default(),
            requests: BTreeMap::new(),
            in_flight: 0,
            places: 0,
            pace: AnswerPace::new(now),
            unanswered: 0,
        }
    }

    pub fn in_flight(&self) -> usize {
        self.in_flight
    }

    pub fn flow(&self, id: u64) -> Option<&Flow> {
        Some(&self.requests.get(&id)?.flow)
    }

    /// Returns the expected size of an answer to the flow's project.
    pub fn answer_bytes(&self, flow: &Flow) -> usize {
        self.projects.get(&flow.project).map_or(0, |project| project.backlog.answer_bytes)
    }

    pub fn count_waiting(&self) -> usize {
        self.requests.values().filter(|request| matches!(request.state, State::Waiting(_))).count()
    }

    /// Returns the time at which the oldest waiting request of a room arrived.
    pub fn waiting_since(&self, flow: &Flow) -> Option<Instant> {
        let room = self.projects.get(&flow.project)?.backlog.rooms.get(&flow.room)?;
        Some(self.requests.get(room.backlog.first()?)?.since)
    }

    /// Admits a request at once if none waits and the lane has space for any room. Queues it otherwise.
    pub fn enqueue(&mut self, id: u64, flow: &Flow, bytes: usize, tenancy: Tenancy, now: Instant) {
        let cost = REQUEST_BYTES + bytes;
        if self.projects.first().is_none() && self.pace.allows_more(self.unanswered, now) {
            let cost = cost + self.answer_bytes(flow);
            let places = places_of(cost);
            if (places > 0 && self.places < SMALL_PLACES)
                || self.in_flight < part_for_busy_rooms(self.window.bytes(tenancy, now))
            {
                self.requests
                    .insert(id, Request { flow: flow.clone(), cost, places, since: now, state: State::InFlight });
                self.unanswered += 1;
                self.places += places;
                return self.account(flow, cost.cast_signed(), |_| {});
            }
        }
        self.requests
            .insert(id, Request { flow: flow.clone(), cost, places: 0, since: now, state: State::Waiting(None) });
        self.account(flow, 0, |waiting| _ = waiting.insert(id));
    }

    /// Returns a channel that closes when the request is admitted, or `None` if it is admitted already.
    pub fn watch(&mut self, id: u64) -> Option<oneshot::Receiver<()>> {
        let State::Waiting(wake) = &mut self.requests.get_mut(&id)?.state else { return None };
        let (tx, rx) = oneshot::channel();
        *wake = Some(tx);
        Some(rx)
    }

    /// Admits waiting requests while the window has space.
    pub fn dispatch(&mut self, tenancy: Tenancy, now: Instant) {
        while let Some((id, answer_bytes)) = self.next(tenancy, now) {
            let request = self.requests.get_mut(&id).expect("a waiting id has a request");
            request.cost += answer_bytes;
            request.places = places_of(request.cost);
            self.places += request.places;
            request.since = now;
            request.state = State::InFlight;
            self.unanswered += 1;
            let (flow, cost) = (request.flow.clone(), request.cost);
            self.account(&flow, cost.cast_signed(), |waiting| _ = waiting.remove(&id));
        }
    }

    /// Adds to the cost of a request in flight.
    pub fn charge(&mut self, id: u64, cost: usize) {
        if let Some(request @ Request { state: State::InFlight, .. }) = self.requests.get_mut(&id) {
            request.cost += cost;
            if request.places > 0 {
                request.places += cost / PLACE_BYTES;
                self.places += cost / PLACE_BYTES;
            }
            let flow = request.flow.clone();
            self.account(&flow, cost.cast_signed(), |_| {});
        }
    }

    /// Returns the time for which an answered request should go on counting as in flight, while others wait.
    pub fn pause_after(&self, id: u64, now: Instant) -> Option<Duration> {
        let request = self.requests.get(&id)?;
        self.projects.get(&request.flow.project)?.backlog.rooms.first()?;
        self.window.pause_after(request.cost, now - request.since, now)
    }

    /// Removes a request in any state. Only an answered request says something about the host's speed.
    pub fn remove(&mut self, id: u64, answer: Option<Answer>, now: Instant) {
        let Some(Request { flow, cost, places, since, state }) = self.requests.remove(&id) else { return };
        self.places -= places;
        self.unanswered -= usize::from(matches!(state, State::InFlight | State::Overdue));
        let counted = if matches!(state, State::InFlight) { cost } else { 0 };
        self.account(&flow, -counted.cast_signed(), |waiting| _ = waiting.remove(&id));
        let Some(answer) = answer else { return };
        self.pace.record(now - since, now);
        self.window.record_finished(cost, now);
        if answer.has_written {
            self.window.record_write(now - since, now);
        }
        self.projects.update(&flow.project, |project| {
            let average = &mut project.backlog.answer_bytes;
            *average = (*average * EARLIER_ANSWERS + answer.bytes) / (EARLIER_ANSWERS + 1);
        });
    }

    /// Stops counting overdue requests, and forgets idle projects and rooms.
    pub fn sweep(&mut self, now: Instant) {
        let mut overdue = Vec::new();
        for request in self.requests.values_mut() {
            if matches!(request.state, State::InFlight) && now - request.since >= OVERDUE_AFTER {
                request.state = State::Overdue;
                self.places -= std::mem::take(&mut request.places);
                overdue.push((request.flow.clone(), request.cost));
            } else if matches!(request.state, State::Overdue) && now - request.since >= STALLED_AFTER {
                request.state = State::Stalled;
                self.unanswered -= 1;
            }
        }
        for (flow, cost) in overdue {
            self.account(&flow, -cost.cast_signed(), |_| {});
        }
        self.projects.forget_idle(|project| project.rooms.forget_idle(|_| {}));
    }

    /// Returns the request to admit now, if any, and the expected size of its answer.
    fn next(&self, tenancy: Tenancy, now: Instant) -> Option<(u64, usize)> {
        self.projects.in_order().take(PROJECTS_TRIED).enumerate().find_map(|(rank, project)| {
            let (_, room) = project.backlog.rooms.first()?;
            if project.in_flight > 0 && !self.pace.allows_more(self.unanswered, now) {
                return None;
            }
            let (id, answer_bytes) = (*room.backlog.first()?, project.backlog.answer_bytes);
            // A further third is for rooms with nothing in flight, like the last quarter of the window.
            let places = if room.in_flight == 0 { SMALL_PLACES / 3 * 4 } else { SMALL_PLACES };
            let has_place = self.places < places && places_of(self.requests[&id].cost + answer_bytes) > 0;
            let fits = has_place || (rank == 0 && self.fits_window(project, room.in_flight, tenancy, now));
            fits.then_some((id, answer_bytes))
        })
    }

    fn fits_window(&self, project: &Share<Project>, room_in_flight: usize, tenancy: Tenancy, now: Instant) -> bool {
        let has_competitor = tenancy == Tenancy::Shared || project.backlog.rooms.count() > 1;
        let window = self.window.bytes(tenancy, now);
        let window = if room_in_flight == 0 { window } else { part_for_busy_rooms(window) };
        !has_competitor || self.in_flight < window || project.in_flight * self.projects.count() < window
    }

    /// Adds `cost` to what the lane, the project and the room have in flight, and changes the room's waiting requests.
    fn account(&mut self, flow: &Flow, cost: isize, change: impl FnOnce(&mut BTreeSet<u64>)) {
        self.in_flight = self.in_flight.saturating_add_signed(cost);
        self.projects.update(&flow.project, |project| {
            project.in_flight = project.in_flight.saturating_add_signed(cost);
            project.backlog.rooms.update(&flow.room, |room| {
                room.in_flight = room.in_flight.saturating_add_signed(cost);
                change(&mut room.backlog);
            });
        });
    }
}

/// Returns the number of places that a request of `cost` takes, which is zero for a large one.
fn places_of(cost: usize) -> usize {
    let bytes = cost - REQUEST_BYTES;
    if bytes > LARGE_BYTES { 0 } else { bytes.div_ceil(PLACE_BYTES).max(1) }
}

/// The last quarter is for rooms with nothing in flight, so that a stalled shard cannot fill the window.
fn part_for_busy_rooms(window: usize) -> usize {
    window / 4 * 3
}

impl Backlog for Project {
    fn is_empty(&self) -> bool {
        self.rooms.first().is_none()
    }
}

impl Backlog for BTreeSet<u64> {
    fn is_empty(&self) -> bool {
        BTreeSet::is_empty(self)
    }
}
