//! Runs the retry loop of one call: picks a host of the shard, waits between attempts, and decides when to give up.
//!
//! Unary calls, sessions and server streams all use this loop to reach a leader. [`crate::retry`] chooses the action
//! after a failure, and this module performs the action.

use std::ops::ControlFlow;
use std::time::Duration;

use conclave_proto::status::ApiError;
use conclave_types::ShardId;
use tonic::{Code, Status};
use tower::retry::budget::Budget;

use crate::core::Core;
use crate::retry::{self, Failure, Next, Refusal, Repeat};
use crate::routing::{LeaderHint, ShardHost};

/// Maximum number of consecutive "not leader" redirects that a call follows without waiting. A longer chain of
/// redirects suggests that the hosts name outdated leaders.
const MAX_HOPS: u32 = 3;
/// Range of the delay between attempts to find a leader. Replacing a silent leader takes a second or two, but a planned
/// leadership transfer takes only milliseconds. The delay is short so that it adds little to the pause that clients see
/// during a transfer. In a measurement while a host was drained, raising the upper bound to 100 ms increased the
/// longest pause from 99 to 132 ms.
const LEADER_WAIT_MS: std::ops::Range<u64> = 5..40;
/// Delay between attempts to find a leader when the gateway's retry budget is exhausted.
const BUDGET_EXHAUSTED_WAIT_MS: std::ops::Range<u64> = 250..500;
/// Upper limit on the retry delay that a host can request when it tells the gateway to go elsewhere, for example on
/// shutdown.
const MAX_GO_AWAY_WAIT: Duration = Duration::from_secs(1);

/// Time that a stream searches for a leader before it reports an error to the client. An election takes a second or
/// two.
pub const STREAM_RETRY_TIMEOUT: Duration = Duration::from_secs(10);
/// Timeout for one attempt to open a stream, so that a hung host cannot use up `STREAM_RETRY_TIMEOUT`. The timeout is
/// still generous, because giving up on an attempt can interrupt a session. The host may commit the abandoned attempt
/// to the Raft log after a retry has already succeeded. That ends the retry's stream, and the gateway must resume the
/// session again.
///
/// It does not apply to a leader that has announced itself. Such a leader is merely slow, or will be replaced.
const STREAM_ATTEMPT_TIMEOUT: Duration = Duration::from_secs(5);

/// One failed attempt.
#[derive(Debug)]
pub struct Failed {
    pub failure: Failure,
    /// The status that the host returned, if any.
    pub status: Option<Status>,
}

impl Failed {
    pub fn cut() -> Self {
        Failure::Cut.into()
    }

    /// Creates the failure for a host stream that ended with `status`, or whose connection broke if `status` is `None`.
    pub fn ended(status: Option<Status>) -> Self {
        match status {
            Some(status) => Failed { failure: Failure::Refused(Refusal::from(&status)), status: Some(status) },
            None => Failed::cut(),
        }
    }

    /// Creates a not-leader failure that names the new `leader`. Normally the former leader returns this failure. The
    /// gateway creates it here when the former leader does not respond.
    pub fn deposed(leader: &ShardHost, term: u64) -> Self {
        Failed::ended(Some(ApiError::not_leader(Some(&leader.address), term).into()))
    }
}

impl From<Failure> for Failed {
    fn from(failure: Failure) -> Self {
        Failed { failure, status: None }
    }
}

/// The reason why the retry loop gave up.
#[derive(Debug)]
pub enum Verdict {
    /// The host's status is returned to the caller.
    Pass(Status),
    /// The outcome is unknown: the call may have taken effect.
    Unknown,
    /// The loop ran out of time or retries, and no host had accepted the call.
    NoHostAnswered,
}

pub struct RetryLoop<'a> {
    core: &'a Core,
    shard: ShardId,
    asked: Option<ShardHost>,
    /// The shard's leader and term as the router knew them when the last attempt began. `None` if no leader was known
    /// to be serving requests.
    serving_before_attempt: Option<LeaderHint>,
    hops: u32,
    /// Deadline for retries, on the monotonic clock.
    give_up_at: Duration,
}

impl<'a> RetryLoop<'a> {
    /// Starts a retry loop that keeps retrying for at most `retry_timeout`.
    pub fn new(core: &'a Core, shard: ShardId, retry_timeout: Duration) -> Self {
        let serving_before_attempt = core.router.serving_leader_and_term(shard);
        let give_up_at = core.clock.monotonic() + retry_timeout;
        RetryLoop { core, shard, asked: None, serving_before_attempt, hops: 0, give_up_at }
    }

    /// Starts a retry loop whose first attempt was already made on the host `asked`.
    pub fn after(core: &'a Core, shard: ShardId, retry_timeout: Duration, asked: ShardHost) -> Self {
        RetryLoop { asked: Some(asked), ..RetryLoop::new(core, shard, retry_timeout) }
    }

    pub fn remaining(&self) -> Duration {
        self.give_up_at.saturating_sub(self.core.clock.monotonic())
    }

    /// Returns the host to which the next attempt of the call goes. Fails if no host of the shard is known.
    pub fn target(&mut self) -> Result<ShardHost, Verdict> {
        self.serving_before_attempt = self.core.router.serving_leader_and_term(self.shard);
        if self.asked.is_none() {
            self.asked = self.core.router.first(self.shard);
        }
        self.asked.clone().ok_or(Verdict::NoHostAnswered)
    }

    /// Records that the host of the last attempt served the call as leader.
    pub fn succeeded(&self) {
        if let Some(host) = &self.asked {
            self.core.router.confirm(self.shard, host.node);
        }
    }

    /// Opens a stream by trying one host after another until one accepts. When reopening, `failed` is the failure that
    /// ended the previous stream.
    pub async fn open<T, F>(
        &mut self,
        mut failed: Option<Failed>,
        attempt: impl Fn(ShardHost) -> F,
    ) -> Result<T, Status>
    where
        F: Future<Output = Result<T, Failed>>,
    {
        loop {
            if let Some(failed) = failed.take()
                && let ControlFlow::Break(verdict) = self.failed(failed, Repeat::Idempotent).await
            {
                return Err(status_after_giving_up(verdict));
            }
            let host = self.target().map_err(|_| Status::from(ApiError::no_leader()))?;
            let node = host.node;
            let attempt = async {
                tokio::select! {
                    biased;
                    opened = attempt(host) => opened,
                    // Stop waiting for a hung host as soon as another host becomes leader.
                    (leader, term) = self.core.router.wait_for_other_leader(self.shard, node) => {
                        Err(Failed::deposed(&leader, term))
                    }
                }
            };
            let is_leader = self.serving_before_attempt.is_some_and(|leader| leader.node == node);
            let limit = if is_leader { STREAM_RETRY_TIMEOUT } else { STREAM_ATTEMPT_TIMEOUT };
            match tokio::time::timeout(limit.min(self.remaining()), attempt).await {
                Ok(Ok(opened)) => return Ok(opened),
                Ok(Err(error)) => failed = Some(error),
                Err(_late) => failed = Some(Failed::cut()),
            }
        }
    }

    /// Handles a failed attempt: chooses the host to try next, and waits first if this kind of failure calls for a
    /// delay. Returns `Break` if the call must not be retried.
    pub async fn failed(&mut self, failed: Failed, repeat: Repeat) -> ControlFlow<Verdict> {
        let next = retry::next(&failed.failure, repeat);
        // A host's ordinary refusal, such as NOT_FOUND, is an answer and not a failed attempt.
        if !matches!(next, Next::Pass) {
            self.core.instruments.attempts_failed.add(1);
        }
        tracing::debug!(shard = self.shard.0, failure = ?failed.failure, ?next, "attempt failed");
        let (router, shard) = (&self.core.router, self.shard);
        let final_verdict = || match &failed.failure {
            Failure::Refused(refusal) if refusal.is_from_another_cluster() => Verdict::NoHostAnswered,
            // The host has named the leader by its address, which tenants must not learn.
            Failure::Refused(Refusal { leader: Some(named), .. }) => {
                let leader = router.find_shard_host_by_address_or_uuid(shard, &named.name);
                let node = leader.map(|leader| leader.node.to_string());
                Verdict::Pass(ApiError::not_leader(node.as_deref(), named.term).into())
            }
            _ => failed.status.clone().map_or(Verdict::NoHostAnswered, Verdict::Pass),
        };
        match next {
            Next::Pass => return ControlFlow::Break(final_verdict()),
            Next::Unknown => return ControlFlow::Break(Verdict::Unknown),
            Next::Follow => {
                self.hops += 1;
                match self.leader_named_in_redirect(&failed.failure).filter(|_| self.hops <= MAX_HOPS) {
                    Some(leader) => self.asked = Some(leader),
                    None => {
                        self.hops = 0;
                        self.wait_for_leader(self.leader_retry_delay()).await;
                    }
                }
            }
            Next::WaitForLeader => {
                // The host that reported no leader may have just started and not know the leader yet. If the gateway's
                // own routing data names a leader, try that leader without waiting.
                if let Some(leader) = self.ready_leader_unless_just_tried() {
                    self.asked = Some(leader);
                    return self.continue_unless_timed_out(final_verdict);
                }
                self.hops = 0;
                let asked_for = retry_after(&failed.failure).unwrap_or_default().min(MAX_GO_AWAY_WAIT);
                self.wait_for_leader(self.leader_retry_delay().max(asked_for)).await;
            }
            Next::AwaitTable => {
                let known = self.core.router.map().map(|map| map.revision);
                let pause = self.leader_retry_delay();
                // If no newer shard map arrives in time, retry anyway. If that attempt is rejected too, the loop waits
                // here again.
                let _ = tokio::time::timeout(pause, self.core.router.wait_for_newer_map(known)).await;
                self.asked = None;
            }
            Next::ProbeAnother => {
                if let Some(host) = &self.asked {
                    self.core.router.suspect(self.shard, host.node);
                }
                let spent = !self.core.retries.withdraw();
                self.select_next_host();
                let all_suspect = self.asked.as_ref().is_none_or(|host| self.core.router.is_suspect(host.node));
                if (spent || all_suspect) && self.wait_for_leader_announcement(self.leader_retry_delay()).await {
                    self.asked = self.core.router.first(self.shard);
                }
            }
            Next::After(delay) => {
                if delay >= self.remaining() || !self.core.retries.withdraw() {
                    return ControlFlow::Break(final_verdict());
                }
                self.wait(delay).await;
            }
        }
        self.continue_unless_timed_out(final_verdict)
    }

    fn continue_unless_timed_out(&self, final_verdict: impl FnOnce() -> Verdict) -> ControlFlow<Verdict> {
        if self.remaining().is_zero() { ControlFlow::Break(final_verdict()) } else { ControlFlow::Continue(()) }
    }

    /// Returns the shard's leader if the router knows that this leader is serving. Returns `None` if the last attempt
    /// already went to that leader. Also returns `None` once the call has switched hosts `MAX_HOPS` times in a row,
    /// because the router's information may be stale.
    fn ready_leader_unless_just_tried(&mut self) -> Option<ShardHost> {
        let asked = self.asked.as_ref()?.node;
        let leader = self.core.router.serving(self.shard).filter(|leader| leader.node != asked)?;
        self.hops += 1;
        (self.hops <= MAX_HOPS).then_some(leader)
    }

    /// Returns the leader that a host named when it rejected the call, and records that leader in the router. Returns
    /// `None` if the named leader has no replica in the current shard map, was just tried, or is suspected to be down.
    fn leader_named_in_redirect(&self, failure: &Failure) -> Option<ShardHost> {
        let Failure::Refused(Refusal { leader: Some(named), .. }) = failure else { return None };
        let leader = self.core.router.find_shard_host_by_address_or_uuid(self.shard, &named.name)?;
        self.core.router.hear(self.shard, LeaderHint { node: leader.node, term: named.term });
        let asked = self.asked.as_ref().is_some_and(|asked| asked.node == leader.node);
        (!asked && !self.core.router.is_suspect(leader.node)).then_some(leader)
    }

    fn select_next_host(&mut self) {
        self.asked = match &self.asked {
            Some(host) => self.core.router.after(self.shard, host.node),
            None => self.core.router.first(self.shard),
        };
    }

    /// Returns the delay before the next attempt to find a leader. When the retry budget is exhausted, the call waits
    /// longer instead of failing. A single election can exhaust the budget, and must not cause errors for all clients.
    fn leader_retry_delay(&self) -> Duration {
        let range = if self.core.retries.withdraw() { LEADER_WAIT_MS } else { BUDGET_EXHAUSTED_WAIT_MS };
        self.core.jitter.random_duration_in_ms_range(range)
    }

    /// Waits up to `most` for a new leader to announce itself, and selects that leader for the next attempt. On
    /// timeout, selects the shard's next replica.
    async fn wait_for_leader(&mut self, most: Duration) {
        if self.wait_for_leader_announcement(most).await {
            self.asked = self.core.router.first(self.shard);
        } else {
            self.select_next_host();
        }
    }

    /// Waits until a leader announces that it serves the shard, and returns true. An announcement that arrived since
    /// the last attempt began counts too. Returns false if none arrives within `most`.
    async fn wait_for_leader_announcement(&self, most: Duration) -> bool {
        // First check whether a leader has already announced that it is serving. A new leader may refuse the attempt
        // just before it is ready, and its announcement can reach the gateway before that refusal does.
        let serving = self.core.router.serving_leader_and_term(self.shard);
        if serving.is_some() && serving != self.serving_before_attempt {
            return true;
        }
        tokio::select! {
            () = self.core.router.wait_for_new_serving_leader(self.shard) => true,
            () = self.wait(most) => false,
        }
    }

    async fn wait(&self, duration: Duration) {
        tokio::time::sleep(duration.min(self.remaining())).await;
    }
}

/// Returns the status for the client when no host accepts its stream.
fn status_after_giving_up(verdict: Verdict) -> Status {
    match verdict {
        Verdict::Pass(status) if status.code() != Code::Ok => status,
        Verdict::Pass(_) | Verdict::Unknown | Verdict::NoHostAnswered => ApiError::no_leader().into(),
    }
}

fn retry_after(failure: &Failure) -> Option<Duration> {
    match failure {
        Failure::Refused(refusal) => refusal.retry_after,
        Failure::NotSent | Failure::Cut => None,
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use conclave_types::NodeUuid;
    use futures::FutureExt;

    use super::*;
    use crate::GatewayOptions;
    use crate::routing::ShardMap;
    use crate::testing::ManualClock;

    const SHARD: ShardId = ShardId(0);

    fn host(number: u8) -> ShardHost {
        ShardHost { node: NodeUuid([number; 16]), address: format!("127.0.0.1:{number}").into() }
    }

    fn refused(leader: Option<&ShardHost>) -> Failed {
        Failed::ended(Some(ApiError::not_leader(leader.map(|leader| &*leader.address), 5).into()))
    }

    #[tokio::test]
    async fn call_goes_to_the_known_leader_without_delay_up_to_max_hops_times_and_then_waits() {
        let core = Core::new(GatewayOptions::default(), Arc::new(ManualClock::default()));
        core.router.replace_map(ShardMap { revision: 1, shards: vec![(1..=3).map(host).collect()] });
        core.router.learn(SHARD, LeaderHint { node: host(3).node, term: 5 });
        let mut retry_loop = RetryLoop::after(&core, SHARD, STREAM_RETRY_TIMEOUT, host(1));
        for _ in 0..MAX_HOPS {
            retry_loop.asked = Some(host(1));
            let next = retry_loop.failed(refused(None), Repeat::Idempotent).now_or_never();
            assert!(matches!(next, Some(ControlFlow::Continue(()))), "without a wait");
            assert_eq!(retry_loop.target().unwrap(), host(3));
        }
        retry_loop.asked = Some(host(1));
        assert!(
            retry_loop.failed(refused(None), Repeat::Idempotent).now_or_never().is_none(),
            "what is known may be old"
        );
    }

    #[tokio::test]
    async fn call_that_gives_up_names_the_leader_by_its_node_id_and_never_by_its_address() {
        let core = Core::new(GatewayOptions::default(), Arc::new(ManualClock::default()));
        core.router.replace_map(ShardMap { revision: 1, shards: vec![(1..=3).map(host).collect()] });
        for (leader, expected) in [(host(3), Some(host(3).node.to_string())), (host(4), None)] {
            let mut retry_loop = RetryLoop::after(&core, SHARD, Duration::ZERO, host(1));
            let ended = retry_loop.failed(refused(Some(&leader)), Repeat::Idempotent).await;
            let ControlFlow::Break(Verdict::Pass(status)) = ended else { panic!("{ended:?}") };
            assert_eq!(conclave_proto::status::metadata_of(&status).remove("leader"), expected);
        }
    }

    #[tokio::test]
    async fn call_waiting_for_a_new_leader_retries_as_soon_as_the_leader_is_ready() {
        let core = Core::new(GatewayOptions::default(), Arc::new(ManualClock::default()));
        core.router.replace_map(ShardMap { revision: 1, shards: vec![(1..=3).map(host).collect()] });
        // Exhaust the retry budget, so that the retry loop uses its long delay between attempts.
        while core.retries.withdraw() {}
        let mut retry_loop = RetryLoop::after(&core, SHARD, STREAM_RETRY_TIMEOUT, host(1));
        assert!(retry_loop.failed(refused(Some(&host(3))), Repeat::Idempotent).await.is_continue());
        assert_eq!(retry_loop.target().unwrap(), host(3));
        let mut waiting = Box::pin(retry_loop.failed(refused(None), Repeat::Idempotent));
        assert!(waiting.as_mut().now_or_never().is_none());
        core.router.learn(SHARD, LeaderHint { node: host(3).node, term: 5 });
        assert!(waiting.now_or_never().is_some_and(|next| next.is_continue()), "the wait is over");
        assert_eq!(retry_loop.target().unwrap(), host(3));
    }

    #[tokio::test]
    async fn refused_call_is_retried_at_once_if_a_leader_announced_itself_during_the_attempt() {
        let core = Core::new(GatewayOptions::default(), Arc::new(ManualClock::default()));
        core.router.replace_map(ShardMap { revision: 1, shards: vec![(1..=3).map(host).collect()] });
        let mut retry_loop = RetryLoop::after(&core, SHARD, STREAM_RETRY_TIMEOUT, host(3));
        core.router.learn(SHARD, LeaderHint { node: host(3).node, term: 5 });
        let next = retry_loop.failed(refused(None), Repeat::Idempotent).now_or_never();
        assert!(matches!(next, Some(ControlFlow::Continue(()))), "without a wait");
        assert_eq!(retry_loop.target().unwrap(), host(3));
        let next = retry_loop.failed(refused(None), Repeat::Idempotent).now_or_never();
        assert!(next.is_none(), "an announcement saves only one wait");
    }
}
