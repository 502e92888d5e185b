//! Timers, which hide an entry, action or view before or after a moment.
//!
//! Nothing is written when a timer runs out. A timer that counts writes stores the value that the watched entry's
//! counter must reach, so a write costs the same however many timers watch it.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::draft::Draft;
use crate::error::{Error, Result};
use crate::json::{member, merge};
use crate::records::{TICKS, key};
use crate::time::Time;

const DAY: Duration = Duration::from_secs(24 * 60 * 60);
/// About 300 years.
const MAX_MS: f64 = 1e13;
/// The hosts' limit for a time to live.
const MAX_TTL: Duration = DAY.saturating_mul(366);

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Timer {
    /// The timer as the client wrote it.
    pub settings: Value,
    pub started_at: Time,
    pub end: End,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum End {
    At(Time),
    /// The key of a counter, and the value that it must reach.
    Count(String, u64),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Phase {
    Dormant,
    Live,
    Expired,
}

impl Timer {
    /// Starts the timer in the member `timer` of a request, if there is one.
    pub fn of(draft: &Draft, request: &Value) -> Result<Option<Timer>> {
        member(request, "timer").map(|settings| Timer::start(draft, settings)).transpose()
    }

    pub fn start(draft: &Draft, settings: &Value) -> Result<Timer> {
        let end = end_of(draft, settings)?;
        if let End::Count(counter, _) = &end
            && draft.get::<u64>(counter).is_none()
        {
            draft.put(counter, &0u64)?;
        }
        Ok(Timer { settings: settings.clone(), started_at: draft.now, end })
    }

    pub fn expires_at(&self) -> Option<Time> {
        match self.end {
            End::At(moment) => Some(moment),
            End::Count(..) => None,
        }
    }

    pub fn ticks_left(&self, draft: &Draft) -> Option<u64> {
        match &self.end {
            End::At(_) => None,
            End::Count(counter, end) => Some(end.saturating_sub(draft.count(counter))),
        }
    }

    /// Returns the time after which the hosts may remove the entry. It can be renewed for a day after it has expired.
    pub fn ttl(&self, now: Time) -> Option<Duration> {
        Some(self.expires_at()?.since(now) + DAY).filter(|ttl| self.deletes() && *ttl <= MAX_TTL)
    }

    fn deletes(&self) -> bool {
        self.settings["effect"] == "delete"
    }
}

pub fn phase(draft: &Draft, timer: Option<&Timer>) -> Phase {
    let Some(timer) = timer else { return Phase::Live };
    let has_ended =
        timer.expires_at().is_some_and(|moment| draft.has_passed(moment)) || timer.ticks_left(draft) == Some(0);
    match (timer.deletes(), has_ended) {
        (true, true) => Phase::Expired,
        (false, false) => Phase::Dormant,
        _ => Phase::Live,
    }
}

/// Counts one write of an entry.
pub fn tick(draft: &Draft, scope: &str, name: &str) -> Result<()> {
    let counter = key(TICKS, &format!("{scope}.{name}"));
    match draft.get::<u64>(&counter) {
        Some(count) => draft.put(&counter, &count.saturating_add(1)),
        None => Ok(()),
    }
}

/// Adds the members that describe a timer to a row of a reply.
pub fn add_columns(row: &mut Value, draft: &Draft, timer: Option<&Timer>) {
    let columns = json!({
        "timer_json": timer.map(|timer| timer.settings.to_string()),
        "timer_effect": timer.map(|timer| &timer.settings["effect"]),
        "timer_started_at": timer.map(|timer| timer.started_at.iso()),
        "timer_expires_at": timer.and_then(Timer::expires_at).map(Time::iso),
        "timer_ticks_left": timer.and_then(|timer| timer.ticks_left(draft)),
        "timer_tick_on": timer.map(|timer| &timer.settings["tick_on"]),
    });
    merge(row, columns);
}

/// Checks the settings, and returns the end of a timer that starts now.
pub fn end_of(draft: &Draft, settings: &Value) -> Result<End> {
    let invalid = |detail: &str| Error::new(400, "invalid_timer").with("detail", detail);
    if !matches!(settings["effect"].as_str(), Some("delete" | "enable")) {
        return Err(invalid("a timer is an object whose effect is \"delete\" or \"enable\""));
    }
    match ["ms", "at", "ticks"].map(|clock| member(settings, clock)) {
        [Some(ms), None, None] => {
            let ms = ms.as_f64().filter(|ms| *ms > 0.0 && *ms <= MAX_MS);
            let ms = ms.ok_or_else(|| invalid(&format!("timer.ms must be above 0 and at most {MAX_MS}")))?;
            Ok(End::At(draft.now.plus(Duration::from_millis(ms.ceil() as u64))))
        }
        [None, Some(at), None] => {
            let moment = at.as_str().and_then(Time::parse).or(at.as_i64().map(Time));
            moment.map(End::At).ok_or_else(|| invalid("timer.at must be a time such as 2030-01-31T12:00:00Z"))
        }
        [None, None, Some(ticks)] => {
            let ticks = ticks.as_f64().filter(|ticks| *ticks > 0.0 && ticks.fract() == 0.0);
            let ticks = ticks.ok_or_else(|| invalid("timer.ticks must be a whole number above 0"))?;
            let path = settings["tick_on"].as_str().filter(|path| !path.is_empty());
            let path = path.ok_or_else(|| invalid("timer.tick_on must name an entry, such as _shared.turn"))?;
            let counter = key(TICKS, path.strip_prefix("state.").unwrap_or(path));
            let end = draft.count(&counter).saturating_add(ticks as u64);
            Ok(End::Count(counter, end))
        }
        _ => Err(invalid("a timer needs exactly one of ms, at and ticks")),
    }
}
