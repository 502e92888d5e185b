//! Wakes the listeners of a channel after events were published: either all at once, or a few at a time. One pass that
//! wakes them a few at a time is called a round.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use tokio::time::{Instant, sleep_until};

use super::pacer::{self, Wake};
use super::{ChannelState, Member};

/// Wakes every listener at once, including the listeners whose wake-up was delayed to form larger batches.
pub(super) fn all(members: &[Arc<Member>]) {
    mark_members_as_pending(members);
    wake_listeners_with_pending_events(members);
}

/// Wakes only the listeners that had read all earlier events. The others have been woken already, or will be by a
/// round that is under way.
pub(super) fn idle(members: &[Arc<Member>]) {
    for member in members {
        if !member.pending.swap(true, Ordering::AcqRel) {
            member.wake.notify_one();
        }
    }
}

/// Marks the listeners as having new events to read. The channel's [`pacer`] then decides whether to wake them all at
/// once or a few at a time. `bytes` is the size of the new events.
pub(super) fn wake_listeners_now_or_gradually(state: &Arc<ChannelState>, members: &[Arc<Member>], bytes: usize) {
    // Mark the listeners as having pending events before asking the rate limiter (`pacer`) when to wake them. An
    // earlier task may still be waking the listeners a few at a time. In that case no new task starts, and the earlier
    // task must see the marks.
    mark_members_as_pending(members);
    let decision = state.ring.lock().pacer.published(Instant::now(), bytes);
    match decision {
        Wake::AllNow => wake_listeners_with_pending_events(members),
        Wake::InRound { steps } => drop(tokio::spawn(wake_listeners_gradually(state.clone(), steps))),
        Wake::Nobody => {}
    }
}

/// Wakes the listeners in rounds, until the channel is no longer busy. A round goes through all listeners, waking an
/// equal share of them in each step and pausing between steps. The first round has `steps` steps.
async fn wake_listeners_gradually(state: Arc<ChannelState>, mut steps: u32) {
    loop {
        let (begun, members) = (Instant::now(), state.members.read().clone());
        for step in 1..=steps {
            let woken_after = |step| members.len() * step as usize / steps as usize;
            wake_listeners_with_pending_events(&members[woken_after(step - 1)..woken_after(step)]);
            sleep_until(begun + pacer::STEP * step).await;
        }
        let decision = state.ring.lock().pacer.finish_wake_up_round(Instant::now());
        match decision {
            Wake::AllNow => return wake_listeners_with_pending_events(&state.members.read()),
            Wake::InRound { steps: next } => steps = next,
            Wake::Nobody => return,
        }
    }
}

fn mark_members_as_pending(members: &[Arc<Member>]) {
    members.iter().for_each(|member| member.pending.store(true, Ordering::SeqCst));
}

fn wake_listeners_with_pending_events(members: &[Arc<Member>]) {
    members.iter().filter(|member| member.pending.load(Ordering::SeqCst)).for_each(|member| member.wake.notify_one());
}
