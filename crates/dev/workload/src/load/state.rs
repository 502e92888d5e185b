//! Actors that write and read a room's key-value state. [`watchers`] has the actors that watch it.
//!
//! A room has only four keys, so that writes often conflict. Actors overwrite two of the keys, add to a counter in the
//! third, and renew a lock in the fourth just as it expires. Every actor first waits until the cluster supports
//! key-value state, which a new or partly upgraded cluster does not.

pub mod records;
mod requests;
pub mod watchers;

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Context, Result};
use conclave_proto::v1::{DescribeStateRequest, ListEntryChangesRequest, StateLimits, UpdateStateLimitsRequest};
use tokio::time::{Instant, sleep_until, timeout};

use super::actor::{ANSWER_WITHIN, Actor, pace};
use super::reply::CallResult;
use crate::history::{Answer, EntryAction, EntryWrite, RetainedEntryChanges};
use crate::patience::eventually;
use requests::Route;

const SLOT_PREFIX: &str = "slots/";
const COUNTER: &str = "counter";
const LOCK: &str = "lock";
/// The keys that the general writer actors change. These actors also read the key `LOCK`, but never write it.
const WRITTEN_KEYS: [&str; 3] = ["slots/a", "slots/b", COUNTER];
/// Factor by which the writers of `WRITTEN_KEYS` act less often than other actors. It keeps the load on key-value state
/// light.
const SLOWDOWN: u32 = 2;
/// Time to live of the entry that serves as a lock, in ticks of the timer that paces the lock's holder. Other expiring
/// entries get a random time to live, which is at most as long.
const TTL_TURNS: u32 = 4;
/// The workload renews and reads the lock close to its expected expiry, to provoke races. This is the maximum distance
/// from the expiry, before or after it.
const RACE_WINDOW: Duration = Duration::from_millis(10);
/// Length of the history of state changes in half of the rooms. A room gets about one change per tick of the timer that
/// paces the clients. So a watcher that is disconnected for about this many ticks misses changes that are no longer
/// stored (a gap). The other rooms keep the default history length, so that the checker can usually read all their
/// changes.
const FEW_CHANGES: u64 = 8;
/// Percentage of puts and adds that set a time to live.
const TTL_PERCENT: usize = 25;
/// Percentage of acknowledged unary writes that are sent again with the same request id.
const REPEAT_PERCENT: usize = 10;
/// Size of the range of numbers that each actor writes as values. The range is larger than the number of operations in
/// a run, so the ranges of two actors never overlap.
const NUMBERS_PER_ACTOR: i64 = 1_000_000;

/// Writes and reads entries by unary calls. Writes have a request id.
pub async fn use_state_by_unary_calls(actor: Actor) {
    let mut writer = Writer::start(actor).await;
    while writer.actor.turn().await {
        let is_repeated = writer.actor.dice.roll(100) < REPEAT_PERCENT;
        writer.act(if is_repeated { Route::RepeatedCall } else { Route::Call }).await;
    }
}

/// Writes and reads key-value entries through a session stream instead of unary calls.
pub async fn access_state_through_sessions(actor: Actor) {
    let mut writer = Writer::start(actor).await;
    while let Some(attached) = writer.actor.attach().await {
        while writer.actor.turn().await && writer.act(Route::Session(&attached)).await {}
        attached.close().await;
    }
}

/// Takes a lock, which is a state entry with a time to live. Then repeatedly renews and reads the lock at about the
/// time when it expires. In every second room, the actor first shortens the room's history of changes, so that watchers
/// miss changes and get a `Gap`.
pub async fn keep_renewing_lock_near_expiry(mut actor: Actor) {
    wait_until_state_is_served(&mut actor).await;
    if !actor.room.is_multiple_of(2) {
        lower_change_history_limit(&mut actor).await;
    }
    let ttl_ms = (actor.pace.period() * TTL_TURNS).as_millis() as u64;
    let earliest = Duration::from_millis(ttl_ms).saturating_sub(RACE_WINDOW);
    let mut number = i64::from(actor.number) * NUMBERS_PER_ACTOR;
    // Set while this actor holds the lock: the revision of the lock's entry, and the time at which the actor sent the
    // request that wrote the entry.
    let mut held: Option<(u64, Instant)> = None;
    while actor.turn().await {
        number += 1;
        let if_revision = Some(held.map_or(0, |(revision, _)| revision));
        let write =
            EntryWrite { key: LOCK.to_owned(), action: EntryAction::Put(number), ttl_ms: Some(ttl_ms), if_revision };
        let mut near_expiry = || held.map(|(_, sent)| sent + earliest + actor.dice.time(2 * RACE_WINDOW));
        let (write_at, read_at) = (near_expiry(), near_expiry());
        let writing = async {
            if let Some(time) = write_at {
                sleep_until(time).await;
            }
            let sent = Instant::now();
            match requests::write(&actor, Route::Call, write, number).await {
                CallResult::Done((revision, _)) => Some((revision, sent)),
                CallResult::Refused | CallResult::Unknown => None,
            }
        };
        let reading = async {
            if let Some(time) = read_at {
                sleep_until(time).await;
                requests::get(&actor, Route::Call, LOCK).await;
            }
        };
        (held, ()) = tokio::join!(writing, reading);
    }
}

/// Lists all key-value entries, and records that listing in the test's history. Then reads and returns the room's
/// stored changes to entries. Used at the end of a run, after all other key-value operations.
pub async fn read_back(actor: &Actor) -> Result<RetainedEntryChanges> {
    eventually("the entries", || async {
        let listed = requests::list(actor, Route::Call, "").await;
        anyhow::ensure!(matches!(listed, CallResult::Done(_)), "the listing failed: {listed:?}");
        Ok(())
    })
    .await?;
    eventually("the changes of entries", || kept_changes(actor)).await
}

async fn kept_changes(actor: &Actor) -> Result<RetainedEntryChanges> {
    let mut request = ListEntryChangesRequest { parent: actor.name.clone(), page_size: 1_000, ..Default::default() };
    let mut page = actor.client.list_entry_changes(request.clone()).await?;
    let mut kept = RetainedEntryChanges { after_revision: page.kept_after_revision, changes: Vec::new() };
    loop {
        for event in &page.events {
            kept.changes.push(records::change(event).with_context(|| format!("not a change: {event:?}"))?);
        }
        if page.next_page_token.is_empty() {
            return Ok(kept);
        }
        request.page_token = page.next_page_token;
        page = actor.client.list_entry_changes(request.clone()).await?;
    }
}

/// Waits until the cluster has answered a unary request for key-value state, or until the run is over. Before then, a
/// workload client must not send state requests in a session: an old host that does not support state would end the
/// session.
pub async fn wait_until_state_is_served(actor: &mut Actor) {
    while actor.turn().await {
        let request = DescribeStateRequest { parent: actor.name.clone(), ..Default::default() };
        if matches!(timeout(ANSWER_WITHIN, actor.client.describe_state(request)).await, Ok(Ok(_))) {
            return;
        }
    }
}

async fn lower_change_history_limit(actor: &mut Actor) {
    while actor.turn().await {
        let limits = Some(StateLimits { max_changes: FEW_CHANGES, ..Default::default() });
        let request = UpdateStateLimitsRequest { parent: actor.name.clone(), limits, ..Default::default() };
        if matches!(timeout(ANSWER_WITHIN, actor.client.update_state_limits(request)).await, Ok(Ok(_))) {
            return;
        }
    }
}

/// A workload client that makes one random write or read of key-value state on each timer tick.
struct Writer {
    actor: Actor,
    /// Counter from which the writer takes a new value for each put or add.
    number: i64,
    /// The revision at which this writer last saw each entry. The writer uses these revisions in its conditional
    /// writes.
    seen: BTreeMap<String, u64>,
    max_ttl_ms: usize,
}

impl Writer {
    async fn start(mut actor: Actor) -> Writer {
        wait_until_state_is_served(&mut actor).await;
        let period = actor.pace.period();
        actor.pace = pace(period * SLOWDOWN);
        let number = i64::from(actor.number) * NUMBERS_PER_ACTOR;
        Writer { actor, number, seen: BTreeMap::new(), max_ttl_ms: (period * TTL_TURNS).as_millis() as usize }
    }

    /// Makes one request. Returns false if its outcome is unknown.
    async fn act(&mut self, route: Route<'_>) -> bool {
        let key = *self.actor.dice.pick(&WRITTEN_KEYS);
        let result = match self.actor.dice.roll(10) {
            0 | 1 => requests::get(&self.actor, route, key).await,
            2 => {
                let prefix = *self.actor.dice.pick(&["", "", SLOT_PREFIX]);
                requests::list(&self.actor, route, prefix).await
            }
            _ => {
                let write = self.next_write(key);
                requests::write(&self.actor, route, write, self.number).await
            }
        };
        match &result {
            CallResult::Done((_, Answer::Entries { entries })) => {
                self.seen.extend(entries.iter().map(|entry| (entry.key.clone(), entry.revision)));
            }
            CallResult::Done((revision, Answer::Done | Answer::Added { .. })) => {
                self.seen.insert(key.to_owned(), *revision);
            }
            _ => {}
        }
        result.has_known_outcome()
    }

    fn next_write(&mut self, key: &str) -> EntryWrite {
        self.number += 1;
        let dice = &mut self.actor.dice;
        let action = match dice.roll(6) {
            0 => EntryAction::Delete,
            _ if key == COUNTER => EntryAction::Add(self.number),
            _ => EntryAction::Put(self.number),
        };
        let has_ttl = action != EntryAction::Delete && dice.roll(100) < TTL_PERCENT;
        let ttl_ms = has_ttl.then(|| 1 + dice.roll(self.max_ttl_ms) as u64);
        let if_revision = match dice.roll(6) {
            0 => Some(0),
            1 | 2 => self.seen.get(key).copied(),
            _ => None,
        };
        EntryWrite { key: key.to_owned(), action, ttl_ms, if_revision }
    }
}
