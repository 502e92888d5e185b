//! Wakes the listeners of a channel after events were published: at once, or in rounds.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use tokio::time::{Instant, sleep_until};

use super::pacer::{self, Wake};
use super::{ChannelState, Member};

/// Wakes every listener, including those that wait for their turn in a round.
pub(super) fn all(members: &[Arc<Member>]) {
    mark_pending(members);
    wake_pending(members);
}

/// Wakes the listeners that had read all earlier events. In a channel without pacing, the others are awake already.
pub(super) fn idle(members: &[Arc<Member>]) {
    for member in members {
        if !member.pending.swap(true, Ordering::AcqRel) {
            member.wake.notify_one();
        }
    }
}

/// Makes newly published events of size `bytes` readable, and wakes the listeners when the channel's [`pacer`] says so.
pub(super) fn with_pacing(state: &Arc<ChannelState>, members: &[Arc<Member>], bytes: usize) {
    // Mark the listeners before asking the pacer, so that a round that is in progress sees the marks.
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
