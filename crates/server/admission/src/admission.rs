//! Hands out tickets, and keeps one lane for each host, so that a slow host delays only its own requests.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use conclave_telemetry::figures::Figure;
use conclave_telemetry::instruments::{Counter, Histogram};
use conclave_telemetry::metrics::{ADMISSION_IN_FLIGHT, ADMISSION_REFUSED, ADMISSION_WAIT, ADMISSION_WAITING};
use conclave_telemetry::{Figures, Source};
use conclave_types::{NodeUuid, ProjectId, RoomName};
use parking_lot::Mutex;
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep, timeout, timeout_at};

use crate::fan_out::{Debt, Deliveries, MIN_CHARGED_BATCHES};
use crate::lane::Lane;
use crate::window::{LARGE_BYTES, Tenancy};

/// Time for which the process counts as shared after consecutive requests from different projects.
const SHARED_FOR: Duration = Duration::from_secs(10);
const SWEEP_INTERVAL: Duration = Duration::from_millis(250);
/// Wait of a room's oldest request from which further calls to that room are refused.
const LONGEST_WAIT: Duration = Duration::from_secs(5);
/// Time for which that refusal is held back. Many clients retry at once, and reading their requests delays everyone.
const REFUSAL_DELAY: Duration = Duration::from_secs(2);
/// Longest wait of a call without a deadline.
const TURN_WITHIN: Duration = Duration::from_secs(15);

/// The requests of one room to one host, which are admitted in order of arrival.
#[derive(Debug, Clone)]
pub struct Flow {
    /// `None` in the host itself.
    pub host: Option<NodeUuid>,
    pub project: ProjectId,
    /// `None` for requests about the whole project.
    pub room: Option<RoomName>,
}

/// The properties of an answer from which the window and later costs are estimated.
#[derive(Debug, Clone, Copy, Default)]
pub struct Answer {
    pub bytes: usize,
    /// True if the request went through the log.
    pub has_written: bool,
}

/// The queues of one gateway or host. Arriving, waiting and ending requests drive it.
pub struct Admission {
    state: Mutex<State>,
    waits: Histogram,
    /// Counts the refused calls. The owner of the queues adds its own refusals.
    pub refused: Counter,
}

#[derive(Default)]
struct State {
    lanes: BTreeMap<Option<NodeUuid>, Lane>,
    debts: BTreeMap<ProjectId, Debt>,
    last_id: u64,
    /// The project and time of the last request.
    last_request: Option<(ProjectId, Instant)>,
    shared_until: Option<Instant>,
    next_sweep: Option<Instant>,
}

/// A request's position in the queue, and then its part of the window. Dropping the ticket frees either.
pub struct Ticket {
    admission: Arc<Admission>,
    host: Option<NodeUuid>,
    id: u64,
    is_large: bool,
    wait: Option<Wait>,
    answer: Option<Answer>,
}

struct Wait {
    admitted: oneshot::Receiver<()>,
    since: Instant,
    next_sweep: Instant,
}

impl Default for Admission {
    fn default() -> Self {
        Admission { state: Mutex::default(), waits: Histogram::new(&ADMISSION_WAIT), refused: Counter::default() }
    }
}

impl Admission {
    /// Queues a request of `bytes`.
    pub fn enter(self: &Arc<Self>, flow: &Flow, bytes: usize) -> Ticket {
        let now = Instant::now();
        let mut state = self.state.lock();
        state.sweep_if_due(now);
        state.note_request(flow, now);
        state.last_id += 1;
        let id = state.last_id;
        let tenancy = state.tenancy(now);
        let lane = state.change_lane(flow.host, now, |lane| lane.enqueue(id, flow, bytes, tenancy, now));
        let is_large = bytes + lane.answer_bytes(flow) > LARGE_BYTES;
        let wait = lane.watch(id).map(|admitted| Wait { admitted, since: now, next_sweep: now + SWEEP_INTERVAL });
        Ticket { admission: self.clone(), host: flow.host, id, is_large, wait, answer: None }
    }

    /// Queues a request of `bytes`, and waits for its turn.
    pub async fn admit(self: &Arc<Self>, flow: &Flow, bytes: usize) -> Ticket {
        let mut ticket = self.enter(flow, bytes);
        ticket.turn().await;
        ticket
    }

    /// Like [`Self::enter`], but returns `None` if the request would wait too long. The refusal is held back, for at
    /// most half of the caller's `time_left`.
    pub async fn enter_unless_congested(
        self: &Arc<Self>,
        flow: &Flow,
        bytes: usize,
        time_left: Option<Duration>,
    ) -> Option<Ticket> {
        let ticket = self.enter(flow, bytes);
        if !(ticket.is_waiting() && self.is_congested(flow)) {
            return Some(ticket);
        }
        drop(ticket);
        self.refused.add(1);
        sleep(time_left.map_or(REFUSAL_DELAY, |left| REFUSAL_DELAY.min(left / 2))).await;
        None
    }

    /// Charges the flow's project for a round of deliveries, and returns the time that the round should at least take.
    /// A project that is alone pays nothing.
    pub fn charge(&self, flow: &Flow, deliveries: Deliveries) -> Duration {
        if deliveries.batches < MIN_CHARGED_BATCHES {
            return Duration::ZERO;
        }
        let now = Instant::now();
        let mut state = self.state.lock();
        // The writes may come through another gateway.
        state.note_request(flow, now);
        if state.tenancy(now) == Tenancy::Alone {
            return Duration::ZERO;
        }
        state.debts.entry(flow.project.clone()).or_insert_with(|| Debt::new(now)).add(&flow.room, deliveries, now)
    }

    pub fn tenancy(&self) -> Tenancy {
        self.state.lock().tenancy(Instant::now())
    }

    /// True if a further request would wait too long. Never true for a project that is alone.
    pub(crate) fn is_congested(&self, flow: &Flow) -> bool {
        let now = Instant::now();
        let state = self.state.lock();
        let oldest = || state.lanes.get(&flow.host)?.waiting_since(flow);
        state.tenancy(now) == Tenancy::Shared && oldest().is_some_and(|since| now - since >= LONGEST_WAIT)
    }
}

impl Source for Admission {
    fn read(&self, figures: &mut Figures) {
        let state = self.state.lock();
        let sum = |of: fn(&Lane) -> usize| state.lanes.values().map(of).sum::<usize>() as u64;
        figures.set(&ADMISSION_WAITING, sum(Lane::count_waiting));
        figures.set(&ADMISSION_IN_FLIGHT, sum(Lane::in_flight));
        figures.set(&ADMISSION_REFUSED, self.refused.count());
        figures.put(&ADMISSION_WAIT, &[], Figure::HistogramData(self.waits.spread()));
    }
}

impl Ticket {
    /// True if the request was not admitted at once, until [`Self::turn`] has returned.
    pub fn is_waiting(&self) -> bool {
        self.wait.is_some()
    }

    /// True if the request and its expected answer together exceed [`LARGE_BYTES`].
    pub fn is_large(&self) -> bool {
        self.is_large
    }

    /// Waits until the request is admitted. Dropping the future keeps the request's position.
    pub async fn turn(&mut self) {
        let Some(wait) = &mut self.wait else { return };
        while timeout_at(wait.next_sweep, &mut wait.admitted).await.is_err() {
            let now = Instant::now();
            wait.next_sweep = now + SWEEP_INTERVAL;
            self.admission.state.lock().sweep_if_due(now);
        }
        self.admission.waits.record_duration(wait.since.elapsed());
        self.wait = None;
    }

    /// Like [`Self::turn`], but returns false if the call must be refused, because half of its `time_left` has passed.
    pub async fn turn_in_time(&mut self, time_left: Option<Duration>) -> bool {
        if self.is_waiting() && timeout(time_left.map_or(TURN_WITHIN, |left| left / 2), self.turn()).await.is_err() {
            self.admission.refused.add(1);
        }
        !self.is_waiting()
    }

    /// Frees the ticket of a request that was answered. That waits for a pause if the request was large and slow, or
    /// if it wrote to a room whose deliveries are not paid yet.
    pub fn finish(mut self, answer: Answer) {
        self.answer = Some(answer);
        let pause = self.admission.state.lock().pause_after(self.host, self.id, answer, Instant::now());
        if let Some(pause) = pause {
            tokio::spawn(async move {
                sleep(pause).await;
                drop(self);
            });
        }
    }

    /// Adds to the cost of an admitted request.
    pub(crate) fn charge(&self, bytes: usize) {
        self.admission.state.lock().change_lane(self.host, Instant::now(), |lane| lane.charge(self.id, bytes));
    }
}

impl Drop for Ticket {
    fn drop(&mut self) {
        let now = Instant::now();
        self.admission.state.lock().change_lane(self.host, now, |lane| lane.remove(self.id, self.answer, now));
    }
}

impl State {
    fn change_lane(&mut self, host: Option<NodeUuid>, now: Instant, change: impl FnOnce(&mut Lane)) -> &mut Lane {
        let tenancy = self.tenancy(now);
        let lane = self.lanes.entry(host).or_insert_with(|| Lane::new(now));
        change(lane);
        lane.dispatch(tenancy, now);
        lane
    }

    fn pause_after(&self, host: Option<NodeUuid>, id: u64, answer: Answer, now: Instant) -> Option<Duration> {
        let lane = self.lanes.get(&host).filter(|_| self.tenancy(now) == Tenancy::Shared)?;
        let written = lane.flow(id).filter(|_| answer.has_written);
        let for_deliveries = written.and_then(|flow| self.debts.get(&flow.project)?.pause_after_write(&flow.room, now));
        lane.pause_after(id, now).max(for_deliveries)
    }

    /// Tenancy spans all lanes, because the followers of one host's shards are on the other hosts.
    fn tenancy(&self, now: Instant) -> Tenancy {
        if self.shared_until.is_some_and(|until| now < until) { Tenancy::Shared } else { Tenancy::Alone }
    }

    fn note_request(&mut self, flow: &Flow, now: Instant) {
        // Workers poll system rooms all the time, so no project would ever be alone.
        if flow.room.as_ref().is_some_and(RoomName::is_system) {
            return;
        }
        if let Some((project, time)) = self.last_request.replace((flow.project.clone(), now))
            && project != flow.project
        {
            self.shared_until = Some(time + SHARED_FOR);
        }
    }

    fn sweep_if_due(&mut self, now: Instant) {
        if self.next_sweep.is_some_and(|due| now < due) {
            return;
        }
        self.next_sweep = Some(now + SWEEP_INTERVAL);
        let tenancy = self.tenancy(now);
        self.debts.retain(|_, debt| !debt.is_paid(now));
        for lane in self.lanes.values_mut() {
            lane.sweep(now);
            lane.dispatch(tenancy, now);
        }
    }
}
