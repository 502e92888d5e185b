//! Wakes the listeners of a channel after events were published: either all at once, or a few at a time (a round).

use std::sync::Arc;
use std::sync::atomic::Ordering;

use tokio::time::{Instant, sleep_until};

use super::pacer::{self, Wake};
use super::{ChannelState, Member};

/// Wakes every listener at once, including the listeners whose wake-up was delayed to form larger batches.
pub(super) fn all(members: &[Arc<Member>]) {
    mark_pending(members);
    wake_pending(members);
}

/// Wakes the listeners that had read all earlier events. Use it only for a channel that never delays wake-ups: there,
/// listeners with unread events have been woken already.
pub(super) fn idle(members: &[Arc<Member>]) {
    for member in members {
        if !member.pending.swap(true, Ordering::AcqRel) {
            member.wake.notify_one();
        }
    }
}

/// Makes newly published events of size `bytes` readable, and wakes the listeners when the channel's [`pacer`] says so.
pub(super) fn wake_with_pacing(state: &Arc<ChannelState>, members: &[Arc<Member>], bytes: usize) {
    // Mark the listeners as having pending events before asking the pacer when to wake them. If listeners are already
    // being woken a few at a time, the pacer starts nothing new, so the running task must see the marks.
    mark_pending(members);
    let decision = state.ring.lock().pacer.published(Instant::now(), bytes);
    match decision {
        Wake::AllNow => wake_pending(members),
        Wake::InRound { steps } => drop(tokio::spawn(wake_in_rounds(state.clone(), steps))),
        Wake::Nobody => {}
    }
}

/// Wakes the listeners in rounds, until the channel is no longer busy. The first round has `steps` steps.
async fn wake_in_rounds(state: Arc<ChannelState>, mut steps: u32) {
    loop {
        let (begun, members) = (Instant::now(), state.members.read().clone());
        for step in 1..=steps {
            let woken_after = |step| members.len() * step as usize / steps as usize;
            wake_pending(&members[woken_after(step - 1)..woken_after(step)]);
            sleep_until(begun + pacer::STEP * step).await;
        }
        let decision = state.ring.lock().pacer.round_ended(Instant::now());
        match decision {
            Wake::AllNow => return wake_pending(&state.members.read()),
            Wake::InRound { steps: next } => steps = next,
            Wake::Nobody => return,
        }
    }
}

fn mark_pending(members: &[Arc<Member>]) {
    members.iter().for_each(|member| member.pending.store(true, Ordering::SeqCst));
}

fn wake_pending(members: &[Arc<Member>]) {
    members.iter().filter(|member| member.pending.load(Ordering::SeqCst)).for_each(|member| member.wake.notify_one());
}
