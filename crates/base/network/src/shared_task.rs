//! Runs futures that pass messages to each other in one Tokio task.
//!
//! A message on an HTTP/2 stream passes several futures: the one that writes it, hyper's future for the stream, and
//! that of the connection. As separate tasks, each step is a trip through the scheduler, often to another core,
//! although the connection's lock lets only one of them work at a time. In a shared task, a future that is woken
//! meanwhile runs in the same poll.
//!
//! Only the scheduling differs from separate tasks: a future that has joined goes on when the task's own future ends.

use std::cell::RefCell;
use std::collections::{BTreeMap, VecDeque};
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, Wake, Waker};

use futures::future::BoxFuture;
use parking_lot::Mutex;
use tokio::runtime::Handle;
use tokio::task::coop;

/// Number of polls of its futures after which a task lets others run, also if they use none of Tokio's budget.
const MAX_POLLS: usize = 128;
/// The number of the task's own future.
const OWN: u64 = 0;

thread_local! {
    /// The futures that want to join the shared task that this thread polls, if it polls one.
    static JOINING: RefCell<Option<Vec<BoxFuture<'static, ()>>>> = const { RefCell::new(None) };
}

/// Runs `own`, and beside it the futures that are passed to [`spawn_beside`] meanwhile.
///
/// Put this outside of task-local values that those futures must not see.
pub fn share_task<F: Future>(own: F) -> impl Future<Output = F::Output> {
    // Without the box, the task would have space for `own` twice.
    let mut own = Box::pin(own);
    let mut shared: Option<SharedTask> = None;
    std::future::poll_fn(move |cx| {
        // Most tasks serve a unary call, which nothing joins. They need no queue.
        if shared.is_none() {
            let joining = Joining::begin();
            let polled = own.as_mut().poll(cx);
            joining.take().into_iter().for_each(|future| shared.get_or_insert_with(SharedTask::new).add(future));
            if polled.is_ready() {
                return polled;
            }
        }
        shared.as_mut().map_or(Poll::Pending, |task| task.poll(own.as_mut(), cx))
    })
}

/// Runs `future` in the enclosing [shared task](share_task), or else in a task of its own.
pub fn spawn_beside(future: impl Future<Output = ()> + Send + 'static) {
    let future: BoxFuture<'static, ()> = Box::pin(future);
    let alone = JOINING.with_borrow_mut(|joining| match joining {
        Some(joining) => {
            joining.push(future);
            None
        }
        None => Some(future),
    });
    if let Some(future) = alone {
        tokio::spawn(future);
    }
}

/// Runs the futures of a connection in the shared task that opens it.
#[derive(Debug, Clone, Copy)]
pub struct Beside;

impl hyper::rt::Executor<BoxFuture<'static, ()>> for Beside {
    fn execute(&self, future: BoxFuture<'static, ()>) {
        spawn_beside(future);
    }
}

/// Runs the futures of a lazy channel in one new task. The first is the channel's worker, which starts all others.
#[derive(Default)]
pub(crate) struct OneTask {
    has_begun: AtomicBool,
}

impl hyper::rt::Executor<BoxFuture<'static, ()>> for OneTask {
    fn execute(&self, future: BoxFuture<'static, ()>) {
        if self.has_begun.swap(true, Ordering::Relaxed) {
            spawn_beside(future);
        } else {
            tokio::spawn(share_task(future));
        }
    }
}

struct SharedTask {
    queue: Arc<Mutex<Queue>>,
    own: Arc<Member>,
    others: BTreeMap<u64, (BoxFuture<'static, ()>, Arc<Member>)>,
    last_number: u64,
    /// Takes over the other futures when this task ends.
    runtime: Handle,
}

#[derive(Default)]
struct Queue {
    /// The numbers of the woken futures.
    woken: VecDeque<u64>,
    /// `None` while the task runs, or has been woken.
    task: Option<Waker>,
}

/// The waker of one future.
struct Member {
    number: u64,
    is_queued: AtomicBool,
    queue: Arc<Mutex<Queue>>,
}

impl Wake for Member {
    fn wake(self: Arc<Self>) {
        self.wake_by_ref();
    }

    fn wake_by_ref(self: &Arc<Self>) {
        if self.is_queued.swap(true, Ordering::AcqRel) {
            return;
        }
        let mut queue = self.queue.lock();
        queue.woken.push_back(self.number);
        let task = queue.task.take();
        drop(queue);
        if let Some(task) = task {
            task.wake();
        }
    }
}

impl Member {
    fn woken(number: u64, queue: &Arc<Mutex<Queue>>) -> Arc<Member> {
        let member = Arc::new(Member { number, is_queued: AtomicBool::new(false), queue: queue.clone() });
        member.wake_by_ref();
        member
    }

    fn poll<F: Future + ?Sized>(self: &Arc<Self>, future: Pin<&mut F>) -> Poll<F::Output> {
        self.is_queued.swap(false, Ordering::AcqRel);
        future.poll(&mut Context::from_waker(&Waker::from(self.clone())))
    }
}

impl SharedTask {
    fn new() -> SharedTask {
        let queue = Arc::default();
        let own = Member::woken(OWN, &queue);
        SharedTask { own, queue, others: BTreeMap::new(), last_number: OWN, runtime: Handle::current() }
    }

    fn poll<F: Future>(&mut self, mut own: Pin<&mut F>, cx: &mut Context<'_>) -> Poll<F::Output> {
        for _ in 0..MAX_POLLS {
            let Some(number) = self.next_woken(cx) else { return Poll::Pending };
            let joining = Joining::begin();
            let polled = self.poll_one(number, own.as_mut());
            joining.take().into_iter().for_each(|future| self.add(future));
            if polled.is_ready() {
                return polled;
            }
            if !coop::has_budget_remaining() {
                break;
            }
        }
        // Unlike a wake, this also lets the runtime read its sockets first.
        let _ = pin!(tokio::task::yield_now()).poll(cx);
        Poll::Pending
    }

    fn next_woken(&self, cx: &Context<'_>) -> Option<u64> {
        let mut queue = self.queue.lock();
        let number = queue.woken.pop_front();
        queue.task = number.is_none().then(|| cx.waker().clone());
        number
    }

    fn poll_one<F: Future>(&mut self, number: u64, own: Pin<&mut F>) -> Poll<F::Output> {
        if number == OWN {
            return self.own.poll(own);
        }
        if self.others.get_mut(&number).is_some_and(|(future, member)| member.poll(future.as_mut()).is_ready()) {
            self.others.remove(&number);
        }
        Poll::Pending
    }

    fn add(&mut self, future: BoxFuture<'static, ()>) {
        self.last_number += 1;
        self.others.insert(self.last_number, (future, Member::woken(self.last_number, &self.queue)));
    }
}

impl Drop for SharedTask {
    fn drop(&mut self) {
        for (future, _) in std::mem::take(&mut self.others).into_values() {
            self.runtime.spawn(future);
        }
    }
}

/// Collects the futures that join during one poll. Holds those of an enclosing shared task meanwhile.
struct Joining(Option<Vec<BoxFuture<'static, ()>>>);

impl Joining {
    fn begin() -> Joining {
        Joining(JOINING.replace(Some(Vec::new())))
    }

    fn take(self) -> Vec<BoxFuture<'static, ()>> {
        JOINING.take().unwrap_or_default()
    }
}

impl Drop for Joining {
    fn drop(&mut self) {
        drop(JOINING.replace(self.0.take()));
    }
}

#[cfg(test)]
mod tests {
    use tokio::sync::{mpsc, oneshot};

    use super::*;

    /// Returns the sender and the receiver of a future that returns each number.
    fn echo() -> (mpsc::Sender<u32>, mpsc::Receiver<u32>) {
        let ((questions, mut asked), (answer, answers)) = (mpsc::channel(1), mpsc::channel(1));
        spawn_beside(async move {
            while let Some(number) = asked.recv().await {
                answer.send(number).await.unwrap();
            }
        });
        (questions, answers)
    }

    #[tokio::test]
    async fn message_and_its_answer_take_one_poll_of_the_task() {
        let task = pin!(share_task(async {
            let (questions, mut answers) = echo();
            questions.send(7).await.unwrap();
            answers.recv().await
        }));
        assert_eq!(task.poll(&mut Context::from_waker(Waker::noop())), Poll::Ready(Some(7)));
    }

    #[tokio::test]
    async fn future_goes_on_when_the_task_ends_or_is_aborted_and_also_runs_without_one() {
        let (sender, of_aborted) = oneshot::channel();
        let aborted = tokio::spawn(share_task(async {
            sender.send(echo()).unwrap();
            std::future::pending::<()>().await;
        }));
        let of_aborted = of_aborted.await.unwrap();
        aborted.abort();
        assert!(aborted.await.unwrap_err().is_cancelled());
        for (questions, mut answers) in [of_aborted, share_task(async { echo() }).await, echo()] {
            questions.send(7).await.unwrap();
            assert_eq!(answers.recv().await, Some(7));
        }
    }

    #[tokio::test]
    async fn future_that_always_wakes_itself_starves_neither_its_task_nor_another() {
        let task = share_task(async {
            spawn_beside(std::future::poll_fn(|cx| {
                cx.waker().wake_by_ref();
                Poll::Pending
            }));
            tokio::spawn(async { 7 }).await.unwrap()
        });
        assert_eq!(task.await, 7);
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn no_wake_from_another_thread_is_lost() {
        let task = share_task(async {
            let (questions, mut answers) = echo();
            let asker = tokio::spawn(async move {
                for number in 0..20_000 {
                    questions.send(number).await.unwrap();
                    assert_eq!(answers.recv().await, Some(number));
                }
            });
            asker.await.unwrap();
        });
        task.await;
    }
}
