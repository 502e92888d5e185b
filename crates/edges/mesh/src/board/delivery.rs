//! Decides what a call of `wait` returns, and when.
//!
//! Invariant: a client that passes `after` gets its oldest unconfirmed messages, however many answers were lost.

use std::time::Duration;

use super::{Board, Page};
use crate::records::{Inbox, Overtaken};
use crate::room::revision_of;

/// Maximum number of messages in one answer.
const WAIT_MESSAGES: usize = 20;
/// Pause before messages are given for the third time. It doubles with each further time, so that a model that never
/// confirms does not call `wait` in a tight loop.
const FIRST_PAUSE: Duration = Duration::from_secs(1);
/// Longest pause for a client that passes `after`, and has therefore probably lost the answers.
const MAX_PAUSE: Duration = Duration::from_secs(30);
/// Number of pauses after which a client without `after` is taken for one that never confirms. Until then, it may have
/// lost the answers to its first call.
const PAUSES_BEFORE_SKIPPING: u32 = 5;

/// The parts of a `wait` call that decide its answer.
pub(crate) struct Reader<'a> {
    pub agent: &'a str,
    pub window: &'a str,
    pub after: Option<u64>,
    /// The header `Conclave-Call`, which all attempts of one call share.
    pub call: Option<&'a str>,
    pub max_bytes: usize,
}

/// The answer that a `wait` call would get now.
pub(crate) struct Delivery {
    pub page: Page,
    /// Time after which the call ends even if nothing changes. `None` if there is nothing to tell.
    pub pause: Option<Duration>,
    /// The inbox to store if the call blocks.
    pub before: Inbox,
    /// The inbox to store if the call is answered.
    pub answered: Inbox,
    /// The value with which the next call confirms this answer.
    pub after: u64,
    /// True if the window waits for the first time, and the agent holds a task that another window has claimed.
    pub has_inherited_tasks: bool,
}

impl Delivery {
    pub fn is_due(&self) -> bool {
        self.pause == Some(Duration::ZERO)
    }
}

impl Board {
    pub fn delivery(&self, reader: &Reader<'_>) -> Delivery {
        let (before, position) = self.inbox_and_position_after_confirming(reader);
        let is_retry = reader.call.is_some() && reader.call == before.call.as_deref();
        let is_stale = |page: &Page| !is_retry && page.last_id().is_some_and(|id| id <= before.given_twice);
        let page_after = |id: u64| Page::of(self.deliverable_to(reader.agent, id), WAIT_MESSAGES, reader.max_bytes);
        let mut page = page_after(position);
        // A model that never passes `after` would otherwise never see more than its first page.
        if reader.after.is_none() && before.repeats >= PAUSES_BEFORE_SKIPPING && page.more && is_stale(&page) {
            let newer = page_after(before.given_twice);
            if !newer.letters.is_empty() {
                page = Page { skips: true, ..newer };
            }
        }
        let mut answered = Inbox { report: revision_of(self.reports.get(reader.agent)), ..before.clone() };
        let is_first = self.inboxes.get(reader.agent).is_none_or(|inbox| inbox.value.window != reader.window);
        let has_inherited_tasks = (is_first || is_retry)
            && self.held_tasks(reader.agent).any(|(_, task)| task.window.as_deref() != Some(reader.window));
        let Some(last) = page.last_id() else {
            // An agent that heard of several tasks at once may wait after finishing only one. Remind it of the others.
            let is_reminded = answered.report > before.report && self.is_free_for_open_task(reader.agent);
            if has_inherited_tasks {
                answered.call = reader.call.map(str::to_owned);
            }
            // Gemini CLI ends a run after five equal calls, so each empty answer has a higher `after`. All later
            // messages have ids above the revision of the call's record.
            let after = before.confirmed.max(revision_of(self.waits.get(reader.agent)));
            if self.is_holding() && after > before.confirmed {
                answered.overtaken = Some(Overtaken { confirmed: before.confirmed, after });
            }
            let pause = (is_reminded || has_inherited_tasks).then_some(Duration::ZERO);
            return Delivery { page, pause, before, answered, after, has_inherited_tasks };
        };
        if !is_retry {
            answered.given_twice = before.given_twice.max(before.given_once.min(last));
        }
        answered.given_once = before.given_once.max(last);
        answered.given = before.given.max(last);
        answered.call = reader.call.map(str::to_owned);
        if !is_retry && !page.skips {
            answered.repeats = if is_stale(&page) { before.repeats.saturating_add(1) } else { 0 };
        }
        let doubled = FIRST_PAUSE * 2_u32.saturating_pow(before.repeats);
        let pause = match reader.after {
            _ if !is_stale(&page) || position < before.confirmed && before.repeats == 0 => Duration::ZERO,
            Some(_) => doubled.min(MAX_PAUSE),
            None => doubled,
        };
        let after = if page.skips { before.confirmed } else { last };
        Delivery { page, pause: Some(pause), before, answered, after, has_inherited_tasks }
    }

    /// Returns the id after which the reader's next messages begin.
    pub fn position(&self, reader: &Reader<'_>) -> u64 {
        self.inbox_and_position_after_confirming(reader).1
    }

    /// Returns the reader's inbox with its `after` applied, and its position. A reader cannot confirm more than the
    /// agent was given.
    fn inbox_and_position_after_confirming(&self, reader: &Reader<'_>) -> (Inbox, u64) {
        let mut inbox = self.inboxes.get(reader.agent).map(|inbox| inbox.value.clone()).unwrap_or_default();
        if inbox.window != reader.window {
            let Inbox { confirmed, given, overtaken, .. } = inbox;
            let window = reader.window.to_owned();
            inbox = Inbox { window, confirmed, given, overtaken, inherited: confirmed, ..Inbox::default() };
        }
        let passed = reader.after.unwrap_or(0);
        let after = match inbox.overtaken {
            Some(range) if passed <= range.after && self.letter(passed).is_none() => passed.min(range.confirmed),
            _ => passed,
        };
        inbox.confirmed = inbox.confirmed.max(after.min(inbox.given));
        // A subagent shares its parent's window, so it may have confirmed messages that the parent has not seen.
        let position = if passed == 0 { inbox.confirmed } else { after.max(inbox.inherited).min(inbox.confirmed) };
        (inbox, position)
    }
}
