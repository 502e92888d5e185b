//! Lets concurrent reads share one confirmation of leadership.
//!
//! A confirmation is valid for a read only if it starts after the read has arrived. At most one confirmation runs at a
//! time. All reads that arrive meanwhile share the next one.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use futures::FutureExt;
use futures::future::{BoxFuture, Shared, WeakShared};
use parking_lot::Mutex;

use super::ReadBarrierError;

type Confirmation = BoxFuture<'static, Result<(), ReadBarrierError>>;

#[derive(Default)]
pub(crate) struct SharedReadBarrier {
    newest: Mutex<Option<Round>>,
}

struct Round {
    has_started: Arc<AtomicBool>,
    /// The pending confirmation of leadership. The reference is weak, so the confirmation is dropped once no read waits
    /// for it.
    confirmation: WeakShared<Confirmation>,
}

impl SharedReadBarrier {
    /// Waits for a confirmation of leadership that starts after this call. Shares a confirmation that is scheduled but
    /// has not started yet. If there is none, calls `confirm` to create one.
    pub fn wait<F>(&self, confirm: impl FnOnce() -> F) -> Shared<Confirmation>
    where
        F: Future<Output = Result<(), ReadBarrierError>> + Send + 'static,
    {
        let mut newest = self.newest.lock();
        let running = match newest.as_ref().and_then(|round| Some((round, round.confirmation.upgrade()?))) {
            Some((round, planned)) if !round.has_started.load(Ordering::SeqCst) => return planned,
            other => other.map(|(_, running)| running),
        };
        let has_started = Arc::new(AtomicBool::new(false));
        let (starts, confirm) = (has_started.clone(), confirm());
        let confirmation = async move {
            // If the previous leadership confirmation is still running, wait for it. Awaiting its shared future also
            // polls it, so it finishes even if the reads that started it are no longer polled.
            let previous = match running.filter(|running| running.peek().is_none()) {
                Some(running) => running.await,
                None => Ok(()),
            };
            starts.store(true, Ordering::SeqCst);
            // If the previous check of the leadership found no quorum, fail the reads that wait for this check with the
            // same error. Checking again would only double the time until they fail.
            if previous == Err(ReadBarrierError::NoQuorum) { previous } else { confirm.await }
        };
        let confirmation = confirmation.boxed().shared();
        *newest = confirmation.downgrade().map(|confirmation| Round { has_started, confirmation });
        confirmation
    }
}

#[cfg(test)]
mod tests {
    use tokio::sync::oneshot;

    use super::*;

    type Answer = oneshot::Sender<Result<(), ReadBarrierError>>;

    /// Starts a read and returns its future. If the read scheduled a new leadership confirmation, also returns the
    /// sender with which the test completes that confirmation.
    fn read(barrier: &SharedReadBarrier) -> (Shared<Confirmation>, Option<Answer>) {
        let mut answer = None;
        let read = barrier.wait(|| {
            let (sender, receiver) = oneshot::channel();
            answer = Some(sender);
            receiver.map(Result::unwrap)
        });
        assert_eq!(read.clone().now_or_never(), None);
        (read, answer)
    }

    #[test]
    fn reads_that_arrive_during_a_confirmation_share_the_next_one() {
        let barrier = SharedReadBarrier::default();
        let ((first, first_answer), (second, second_answer)) = (read(&barrier), read(&barrier));
        let (third, third_answer) = read(&barrier);
        assert!(third_answer.is_none());
        first_answer.unwrap().send(Ok(())).unwrap();
        assert_eq!(second.clone().now_or_never(), None, "the first confirmation started before this read");
        let (_, fourth_answer) = read(&barrier);
        assert!(fourth_answer.is_some(), "the second confirmation has started");
        second_answer.unwrap().send(Ok(())).unwrap();
        assert_eq!([first, second, third].map(FutureExt::now_or_never), [const { Some(Ok(())) }; 3]);
    }

    #[test]
    fn waiting_reads_fail_at_once_if_the_leadership_check_in_progress_finds_no_quorum() {
        let barrier = SharedReadBarrier::default();
        let ((first, answer), (second, _unused)) = (read(&barrier), read(&barrier));
        answer.unwrap().send(Err(ReadBarrierError::NoQuorum)).unwrap();
        assert_eq!(second.now_or_never(), Some(Err(ReadBarrierError::NoQuorum)));
        let (later, answer) = read(&barrier);
        answer.unwrap().send(Ok(())).unwrap();
        assert_eq!(later.now_or_never(), Some(Ok(())), "a finished confirmation does not affect later reads");
        drop(first);
    }

    #[test]
    fn leadership_confirmation_is_cancelled_when_the_last_waiting_read_is_dropped() {
        let barrier = SharedReadBarrier::default();
        let (only, answer) = read(&barrier);
        drop(only);
        assert!(answer.unwrap().is_closed());
    }
}
