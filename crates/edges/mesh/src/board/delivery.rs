//! Decides what a call of `wait` returns, and when.
//!
//! Invariant: a client that passes `after` gets its oldest unconfirmed messages, however many answers were lost.

use std::time::Duration;

use super::{Board, Page};
use crate::records::Inbox;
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
}

impl Delivery {
    pub fn is_due(&self) -> bool {
        self.pause == Some(Duration::ZERO)
    }

    /// Returns the value with which the next call confirms this answer.
    pub fn after(&self) -> u64 {
        self.page.last_id().filter(|_| !self.page.skips).unwrap_or(self.before.confirmed)
    }
}

impl Board {
    pub fn delivery(&self, reader: &Reader<'_>) -> Delivery {
        let before = self.inbox_after_confirming(reader);
        let is_retry = reader.call.is_some() && reader.call == before.call.as_deref();
        let is_stale = |page: &Page| !is_retry && page.last_id().is_some_and(|id| id <= before.given_twice);
        let page_after = |id: u64| Page::of(self.letters_for(reader.agent, id), WAIT_MESSAGES, reader.max_bytes);
        let mut page = page_after(before.confirmed);
        // A model that never passes `after` would otherwise never see more than its first page.
        if reader.after.is_none() && before.repeats >= PAUSES_BEFORE_SKIPPING && page.more && is_stale(&page) {
            let newer = page_after(before.given_twice);
            if !newer.letters.is_empty() {
                page = Page { skips: true, ..newer };
            }
        }
        let mut answered = Inbox { report: revision_of(self.reports.get(reader.agent)), ..before.clone() };
        let Some(last) = page.last_id() else {
            // An agent that heard of several tasks at once may wait after finishing only one. Remind it of the others.
            let is_reminded = answered.report > before.report && self.is_free_for_open_task(reader.agent);
            return Delivery { page, pause: is_reminded.then_some(Duration::ZERO), before, answered };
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
            _ if !is_stale(&page) => Duration::ZERO,
            Some(_) => doubled.min(MAX_PAUSE),
            None => doubled,
        };
        Delivery { page, pause: Some(pause), before, answered }
    }

    /// Returns the reader's inbox with its `after` applied. A reader cannot confirm more than the agent was given.
    fn inbox_after_confirming(&self, reader: &Reader<'_>) -> Inbox {
        let mut inbox = self.inboxes.get(reader.agent).map(|inbox| inbox.value.clone()).unwrap_or_default();
        if inbox.window != reader.window {
            let window = reader.window.to_owned();
            inbox = Inbox { window, confirmed: inbox.confirmed, given: inbox.given, ..Inbox::default() };
        }
        inbox.confirmed = inbox.confirmed.max(reader.after.unwrap_or(0).min(inbox.given));
        inbox
    }
}
