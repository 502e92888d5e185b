//! Does to a job what crashes and lost acknowledgements do, for tests.

use std::future::poll_fn;
use std::task::Poll;

use conclave_client::ClientError;

use crate::{Attempt, Handler, Next};

/// Drops the handler at its first await, and then at ever later ones that `later` chooses, until it ends. Then runs it
/// again, and returns the results of both complete runs.
pub async fn disturb(handler: Handler, attempt: Attempt, later: fn(u64) -> u64) -> [Result<Next, ClientError>; 2] {
    let mut limit = 1;
    loop {
        let mut work = handler(attempt.clone());
        let mut polls = 0;
        let interrupted = poll_fn(|context| {
            polls += 1;
            if polls > limit { Poll::Ready(None) } else { work.as_mut().poll(context).map(Some) }
        });
        if let Some(first) = interrupted.await {
            return [first, handler(attempt).await];
        }
        limit = later(limit);
    }
}
