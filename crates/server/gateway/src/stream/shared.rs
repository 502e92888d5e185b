//! Reads one live stream from a host for a whole audience, and wakes its watchers in rounds that their project pays for.
//!
//! The stream belongs to no watcher, so it outlives the one that opened it. It is never reopened: after any trouble,
//! each watcher resumes with its own credential.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use conclave_admission::{Deliveries, Flow, MIN_CHARGED_BATCHES};
use conclave_types::ShardId;
use futures::FutureExt;
use tokio::time::{Instant, sleep_until};
use tonic::Status;

use super::audience::{Audience, Dismissal};
use super::element::Element;
use super::upstream::Upstream;
use crate::core::Core;
use crate::frames::framed;
use crate::retry_loop::Failed;

/// Size of a round's events from which joining more would save nothing, so that the round is not slowed.
const FULL_ROUND_BYTES: usize = 128 << 10;
/// Length of a round for each watcher, and its limit, unless the project owes more. Hosts use the same.
const TIME_PER_WATCHER: Duration = Duration::from_micros(200);
const FREE_ROUND: Duration = Duration::from_millis(20);

pub struct SharedStream {
    pub core: Arc<Core>,
    pub audience: Arc<Audience>,
    pub shard: ShardId,
    pub flow: Flow,
    pub upstream: Upstream,
}

/// Reason to stop reading.
enum Stop {
    /// A gap, after which events are not in order of revision; or no watcher is left.
    Unusable,
    Ended(Option<Status>),
}

impl SharedStream {
    /// Runs until the stream ends, or no watcher shares it.
    pub async fn run(mut self) {
        let (core, shard, host) = (self.core.clone(), self.shard, self.upstream.host.node);
        let stop = tokio::select! {
            biased;
            Err(stop) = self.serve_rounds() => stop,
            (leader, term) = core.router.wait_for_other_leader(shard, host) => {
                Stop::Ended(Failed::deposed(&leader, term).status)
            }
        };
        self.audience.dismiss_all(&match stop {
            Stop::Unusable => Dismissal::Behind,
            Stop::Ended(status) => Dismissal::Ended { revision: self.audience.revision(), status },
        });
    }

    async fn serve_rounds(&mut self) -> Result<Infallible, Stop> {
        let mut busy_until = Instant::now();
        loop {
            let mut elements = Vec::new();
            let read = self.read_round(&mut elements).await;
            self.publish(elements);
            let (bytes, wakers, began) = (read?, self.audience.wakers(), Instant::now());
            let batches = wakers.len() as u32;
            let owed = self.core.admission.charge(&self.flow, Deliveries { batches, bytes: bytes * wakers.len() });
            let length = owed.max(FREE_ROUND.min(TIME_PER_WATCHER * batches));
            let is_slowed = began < busy_until && bytes < FULL_ROUND_BYTES;
            for (woken, waker) in (1..).zip(wakers) {
                waker.notify_one();
                let due = began + length * woken / batches;
                if is_slowed && woken.is_multiple_of(MIN_CHARGED_BATCHES) && Instant::now() < due {
                    sleep_until(due).await;
                }
            }
            busy_until = Instant::now() + length;
        }
    }

    /// Joins the batches between two marks. While all watchers share, only the last mark is of use.
    fn publish(&self, elements: Vec<Element>) {
        let publish_batches =
            |batches| Element::join(batches).for_each(|joined| self.audience.publish(joined.revision, framed(&joined)));
        let (needs_all_marks, count) = (self.audience.has_watcher_alone(), elements.len());
        let mut batches = Vec::new();
        for (number, element) in (1..).zip(elements) {
            match element.mark() {
                None => batches.push(element),
                Some(mark) if needs_all_marks || number == count => {
                    publish_batches(std::mem::take(&mut batches));
                    self.audience.publish_mark(mark);
                }
                Some(_) => {}
            }
        }
        publish_batches(batches);
    }

    /// Waits for a batch, and adds it and those that have arrived with it to `elements`. Returns their size.
    async fn read_round(&mut self, elements: &mut Vec<Element>) -> Result<usize, Stop> {
        let mut bytes = 0;
        while bytes < FULL_ROUND_BYTES {
            if self.audience.count_sharing() == 0 {
                return Err(Stop::Unusable);
            }
            let read = if elements.is_empty() {
                tokio::select! {
                    biased;
                    read = self.upstream.read(), if self.audience.is_hungry() => read,
                    () = self.audience.demand_changed.notified() => continue,
                }
            } else {
                let Some(read) = self.upstream.read().now_or_never() else { break };
                read
            };
            for element in read.map_err(Stop::Ended)?.iter().flat_map(Element::all_of) {
                if element.mark().is_none() {
                    bytes += element.batch.as_ref().ok_or(Stop::Unusable)?.len();
                }
                elements.push(element);
            }
        }
        Ok(bytes)
    }
}
