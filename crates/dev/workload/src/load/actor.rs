//! A simulated client of the workload. It spaces out its actions, opens sessions, and records each request and its
//! outcome.

use std::sync::Arc;
use std::time::Duration;

use conclave_client::{Client, ClientError, Session, SessionOptions};
use tokio::sync::watch;
use tokio::time::{Instant, Interval, MissedTickBehavior};

use super::batch::Sizes;
use super::recorder::Recorder;
use super::reply::{CallResult, classify_client_error};
use crate::dice::Dice;
use crate::history::{Answer, Call, Outcome};

/// Timeout after which an operation's outcome is recorded as unknown. It is longer than an election or a restart, so
/// some operations get their reply after a failover. It is shorter than most injected outages, so other operations time
/// out.
pub const ANSWER_WITHIN: Duration = Duration::from_secs(15);
/// Time limit for resuming a session; the same as a call's timeout.
const RECONNECT_FOR: Duration = ANSWER_WITHIN;
/// Time limit for closing a session gracefully, after which it is dropped.
const CLOSE_WITHIN: Duration = Duration::from_secs(2);

pub struct Actor {
    pub number: u32,
    pub room: usize,
    /// Resource name of the room, `rooms/{room}`.
    pub name: String,
    pub client: Client,
    pub recorder: Arc<Recorder>,
    pub dice: Dice,
    pub sizes: Sizes,
    pub stopped: watch::Receiver<bool>,
    pub pace: Interval,
}

/// An open session, with the number that identifies it in the history.
pub struct Attached {
    pub session: Session,
    pub number: u32,
}

/// Returns the timer that paces an actor's requests. If the actor misses ticks while it waits for a reply, the timer
/// does not make up for them.
pub fn pace(every: Duration) -> Interval {
    let mut pace = tokio::time::interval_at(Instant::now() + every, every);
    pace.set_missed_tick_behavior(MissedTickBehavior::Delay);
    pace
}

impl Actor {
    /// Waits until the timer allows the actor's next action. Returns false if the run has stopped or the history is
    /// full.
    pub async fn turn(&mut self) -> bool {
        tokio::select! {
            _ = self.stopped.wait_for(|stopped| *stopped) => false,
            _ = self.pace.tick() => !self.recorder.is_full(),
        }
    }

    /// Waits for the end of the run.
    pub fn stopped(&self) -> impl Future<Output = ()> + Send + use<> {
        let mut stopped = self.stopped.clone();
        async move {
            // `wait_for` returns an error if the `Workload` was dropped, which also ends the run.
            let _ = stopped.wait_for(|stopped| *stopped).await;
        }
    }

    /// Opens a session, retrying on each tick of the actor's timer. Returns `None` when the run is over.
    pub async fn attach(&mut self) -> Option<Attached> {
        while self.turn().await {
            let options = SessionOptions { reconnect_for: RECONNECT_FOR, ..Default::default() };
            if let Ok(session) = Session::open_with(&self.client, &self.name, options).await {
                return Some(Attached { session, number: self.recorder.allocate_session_number() });
            }
        }
        None
    }

    /// Makes a request, through a session or as a unary call, and records its outcome in the history. Records the start
    /// of the request before it calls `send`.
    pub async fn ask<T, R>(
        &self,
        session: Option<u32>,
        call: Call,
        send: impl FnOnce() -> R,
        answer: impl FnOnce(&T) -> (u64, Answer),
    ) -> CallResult<T>
    where
        R: Future<Output = Result<T, ClientError>>,
    {
        let open = self.recorder.invoke(self.number, session, self.room, call);
        let (outcome, told) = match tokio::time::timeout(ANSWER_WITHIN, send()).await {
            Err(_late) => (Outcome::Unknown { why: "no answer in time".to_owned() }, CallResult::Unknown),
            Ok(Ok(response)) => {
                let (revision, answer) = answer(&response);
                (Outcome::Ok { revision, answer }, CallResult::Done(response))
            }
            Ok(Err(error)) => {
                let outcome = classify_client_error(&error);
                let told =
                    if matches!(outcome, Outcome::Unknown { .. }) { CallResult::Unknown } else { CallResult::Refused };
                (outcome, told)
            }
        };
        self.recorder.answer(open, outcome);
        told
    }
}

impl Attached {
    /// Closes the session gracefully, within a time limit.
    pub async fn close(self) {
        // Ignore a failure: if the close request does not reach the cluster, the session ends when its lease expires.
        let _ = tokio::time::timeout(CLOSE_WITHIN, self.session.close()).await;
    }
}
