//! Runs clients against a model of a host, in virtual time.

use std::sync::Arc;
use std::time::Duration;

use conclave_types::NodeUuid;
use parking_lot::Mutex;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, sleep_until};

use super::*;

const MS: Duration = Duration::from_millis(1);
const LARGE: usize = 64 << 10;
const RUN: Duration = Duration::from_secs(10);

fn flow(project: &str, room: usize) -> Flow {
    Flow { host: None, project: project.parse().unwrap(), room: Some(format!("r{room}").parse().unwrap()) }
}

/// Serves requests in order of arrival, at 2 ms for `LARGE` bytes, and answers each after a further `latency`.
#[derive(Clone)]
struct Host {
    admission: Arc<Admission>,
    busy_until: Arc<Mutex<Instant>>,
    latency: Duration,
}

impl Host {
    fn new(latency: Duration) -> Self {
        Host { admission: Arc::default(), busy_until: Arc::new(Mutex::new(Instant::now())), latency }
    }

    /// Runs clients with one room each. Returns the sorted durations of the calls that ended within `RUN`.
    async fn load(&self, project: &str, clients: usize, request_bytes: usize, answer_bytes: usize) -> Vec<Duration> {
        let end = Instant::now() + RUN;
        let clients = (0..clients).map(|room| {
            let (host, flow) = (self.clone(), flow(project, room));
            async move {
                let mut times = Vec::new();
                loop {
                    let began = Instant::now();
                    let ticket = host.admission.admit(&flow, request_bytes).await;
                    sleep_until(host.schedule(request_bytes + answer_bytes)).await;
                    ticket.finish(Answer { bytes: answer_bytes, has_written: true });
                    if Instant::now() > end {
                        return times;
                    }
                    times.push(began.elapsed());
                }
            }
        });
        let mut times = clients.collect::<JoinSet<_>>().join_all().await.concat();
        times.sort();
        times
    }

    fn schedule(&self, bytes: usize) -> Instant {
        let mut busy_until = self.busy_until.lock();
        *busy_until = Instant::now().max(*busy_until) + 2 * MS * bytes as u32 / LARGE as u32;
        *busy_until + self.latency
    }
}

#[tokio::test(start_paused = true)]
async fn quiet_project_stays_fast_and_the_busy_one_keeps_the_host_busy() {
    for (latency, request_bytes, answer_bytes) in [(MS, LARGE, 0), (MS, 0, LARGE), (40 * MS, LARGE, 0)] {
        let host = Host::new(latency);
        let (quiet, busy) =
            tokio::join!(host.load("quiet", 1, 256, 0), host.load("busy", 500, request_bytes, answer_bytes));
        let p99 = quiet[quiet.len() * 99 / 100];
        assert!(p99 < 30 * MS + 4 * latency, "{p99:?} at {latency:?}; in order of arrival it would be 1 s");
        assert!(busy.len() > 4_500, "{} of 5,000 calls at {latency:?}", busy.len());
    }
}

#[tokio::test(start_paused = true)]
async fn project_that_is_alone_gets_the_whole_host_and_no_room_starves() {
    let times = Host::new(MS).load("only", 500, LARGE, 0).await;
    assert!(times.len() > 4_990 && times[times.len() - 1] < 1_100 * MS, "{}, {:?}", times.len(), times.last());
}

#[tokio::test(start_paused = true)]
async fn busy_projects_get_equal_parts_whatever_their_numbers_of_clients() {
    let host = Host::new(MS);
    let (few, many) = tokio::join!(host.load("few", 20, LARGE, 0), host.load("many", 500, LARGE, 0));
    assert!(few.len().abs_diff(many.len()) < 500, "{} and {}", few.len(), many.len());
}

#[tokio::test(start_paused = true)]
async fn unanswered_requests_hold_up_no_other_project_room_or_host_and_become_overdue() {
    let admission = Arc::<Admission>::default();
    drop(admission.enter(&flow("b", 0), 0));
    let mut stalled: Vec<_> = (0..1_000).map(|_| admission.enter(&flow("a", 0), 0)).collect();
    for other in [flow("b", 0), flow("a", 1), Flow { host: Some(NodeUuid([1; 16])), ..flow("a", 0) }] {
        assert!(!admission.enter(&other, 0).is_waiting(), "{other:?}");
    }
    let began = Instant::now();
    stalled.iter_mut().find(|ticket| ticket.is_waiting()).unwrap().turn().await;
    assert_eq!(began.elapsed().as_secs(), 1);
    assert!(!admission.is_congested(&flow("a", 0)));
    sleep(5_000 * MS).await;
    assert!(admission.is_congested(&flow("a", 0)) && !admission.is_congested(&flow("a", 1)));
    sleep(5_000 * MS).await;
    assert!(!admission.is_congested(&flow("a", 0)), "the project is alone again");
    drop(stalled);
    drop(admission.enter(&flow("b", 0), 0));
    assert!(!admission.enter(&flow("a", 0), 0).is_waiting());
}

#[tokio::test(start_paused = true)]
async fn refusal_of_a_congested_room_is_held_back_but_comes_before_the_deadline() {
    for (time_left, delay) in [(None, 2_000), (Some(60_000 * MS), 2_000), (Some(1_000 * MS), 500)] {
        let admission = Arc::<Admission>::default();
        drop(admission.enter(&flow("b", 0), 0));
        let _stalled: Vec<_> = (0..1_000).map(|_| admission.enter(&flow("a", 0), 0)).collect();
        assert!(admission.enter_unless_congested(&flow("a", 0), 0, time_left).await.is_some());
        sleep(5_000 * MS).await;
        let began = Instant::now();
        assert!(admission.enter_unless_congested(&flow("b", 0), 0, time_left).await.is_some());
        assert!(admission.enter_unless_congested(&flow("a", 0), 0, time_left).await.is_none());
        assert_eq!((began.elapsed(), admission.refused.count()), (delay * MS, 1));
    }
}

#[tokio::test(start_paused = true)]
async fn backlog_pauses_only_after_a_large_slow_request_beside_another_project() {
    for (neighbour, bytes, took, pause) in
        [("b", LARGE, 8, 6), ("b", LARGE, 60, 60), ("b", LARGE, 5, 0), ("b", 0, 60, 0), ("a", 32 * LARGE, 60, 0)]
    {
        let admission = Arc::<Admission>::default();
        drop(admission.enter(&flow(neighbour, 0), 0));
        let mut tickets: Vec<_> = (0..100).map(|room| admission.enter(&flow("a", room), bytes)).collect();
        sleep(took * MS).await;
        tickets.remove(0).finish(Answer::default());
        let answered = Instant::now();
        tickets.iter_mut().find(|ticket| ticket.is_waiting()).unwrap().turn().await;
        assert_eq!(answered.elapsed(), pause * MS, "{bytes} B in {took} ms beside {neighbour}");
    }
}

#[tokio::test(start_paused = true)]
async fn only_room_of_the_only_project_never_waits() {
    let admission = Arc::<Admission>::default();
    let tickets: Vec<_> = (0..1_000).map(|_| admission.enter(&flow("a", 0), LARGE)).collect();
    assert!(!tickets.iter().any(Ticket::is_waiting));
}

#[tokio::test(start_paused = true)]
async fn batch_of_a_session_counts_until_its_last_prompt_reply() {
    let admission = Arc::<Admission>::default();
    drop(admission.enter(&flow("b", 0), 0));
    let is_full = || admission.enter(&flow("a", 0), 0).is_waiting();
    let mut session = SessionTickets::new(admission.clone(), flow("a", 0));
    session.add(10, Some(1));
    session.enter();
    session.add(4 * LARGE, Some(2));
    session.add(10, None);
    session.start();
    session.add(10, None);
    session.enter();
    assert!(!session.is_waiting(), "a ping passes");
    session.record_reply(1, Answer::default());
    assert!(is_full());
    session.record_reply(2, Answer::default());
    assert!(!is_full());
}

#[tokio::test(start_paused = true)]
async fn slow_host_stays_busy_with_calls_that_meet_their_deadline_and_the_excess_is_refused() {
    for rooms in [1, 1_000] {
        let (host, deadline, began) = (Host::new(MS), 20_000 * MS, Instant::now());
        let mut calls = JoinSet::new();
        // The host serves 20 calls a second, and gets 200.
        for number in 0..20_000 {
            sleep(5 * MS).await;
            let host = host.clone();
            calls.spawn(async move {
                let (sent, mut ticket) = (Instant::now(), host.admission.enter(&flow("a", number % rooms), 0));
                ticket.turn_in_time(Some(deadline)).await.then_some(())?;
                sleep_until(host.schedule(25 * LARGE)).await;
                ticket.finish(Answer { bytes: 0, has_written: true });
                (sent > began + 40_000 * MS).then(|| sent.elapsed())
            });
        }
        let served: Vec<_> = calls.join_all().await.into_iter().flatten().collect();
        let longest = served.iter().max();
        assert!(served.len() > 1_000 && longest < Some(&deadline), "{} within {longest:?}", served.len());
        assert!(host.admission.refused.count() > 17_000);
    }
}

#[tokio::test(start_paused = true)]
async fn rooms_of_a_project_share_one_budget_for_batches_unless_the_project_is_alone() {
    let admission = Admission::default();
    let round_ms = |flow, batches| admission.charge(&flow, Deliveries { batches, bytes: 0 }).as_millis();
    assert_eq!(round_ms(flow("a", 0), 1_000), 0);
    assert_eq!([round_ms(flow("b", 0), 1_000), round_ms(flow("b", 1), 1_000)], [200, 400]);
    assert_eq!([round_ms(flow("a", 0), 100), round_ms(flow("b", 2), 9)], [20, 0]);
    assert_eq!(round_ms(flow("b", 0), 1_000_000), 1_000);
}

#[tokio::test(start_paused = true)]
async fn delivered_bytes_slow_only_the_writes_of_their_room() {
    for (room, has_written, pause) in [(0, true, 80), (0, false, 0), (1, true, 0)] {
        let admission = Arc::<Admission>::default();
        drop(admission.enter(&flow("b", 0), 0));
        let mut tickets: Vec<_> = (0..100).map(|_| admission.enter(&flow("a", room), 0)).collect();
        admission.charge(&flow("a", 0), Deliveries { batches: 1_000, bytes: 10_000 << 10 });
        tickets.remove(0).finish(Answer { bytes: 0, has_written });
        let answered = Instant::now();
        tickets.iter_mut().find(|ticket| ticket.is_waiting()).unwrap().turn().await;
        assert_eq!(answered.elapsed(), pause * MS, "room {room}, write: {has_written}");
    }
}

#[tokio::test(start_paused = true)]
async fn two_projects_keep_many_requests_in_flight_to_a_distant_host() {
    let host = Host::new(800 * MS);
    let (one, other) = tokio::join!(host.load("a", 100, 256, 0), host.load("b", 100, 256, 0));
    assert!(one.len().min(other.len()) > 300, "{} and {}", one.len(), other.len());
}

#[tokio::test(start_paused = true)]
async fn smallest_window_admits_64_small_requests_beside_the_bulk_of_another_project() {
    for (bytes, admitted) in [(0, 64), (2 << 10, 64), (LARGE_BYTES, 8), (LARGE_BYTES + 1, 1)] {
        let admission = Arc::<Admission>::default();
        drop(admission.enter(&flow("b", 0), 0));
        let _bulk: Vec<_> = (0..100).map(|room| admission.enter(&flow("a", room), LARGE)).collect();
        let tickets: Vec<_> = (0..100).map(|_| admission.enter(&flow("b", 0), bytes)).collect();
        assert_eq!(tickets.iter().filter(|ticket| !ticket.is_waiting()).count(), admitted, "{bytes} B");
    }
}

#[tokio::test(start_paused = true)]
async fn request_is_large_by_its_own_size_or_by_the_answers_of_its_project() {
    let admission = Arc::<Admission>::default();
    let is_large = |project, bytes| admission.enter(&flow(project, 0), bytes).is_large();
    assert_eq!([is_large("a", LARGE_BYTES), is_large("a", LARGE_BYTES + 1)], [false, true]);
    admission.enter(&flow("a", 0), 0).finish(Answer { bytes: 1 << 20, has_written: false });
    assert_eq!([is_large("a", 0), is_large("b", 0)], [true, false]);
}
