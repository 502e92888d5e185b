//! Actors that transfer amounts between accounts, and an actor that lists the accounts meanwhile.
//!
//! An account is a key-value entry whose value is the account's balance. A missing entry counts as the balance 0.

use std::time::Duration;

use conclave_proto::v1::ListEntriesRequest;
use tokio::time::{sleep, timeout};

use super::requests::{commit_by_unary_call, commit_in_session};
use super::{ROOM_NAME, is_below_commit_limit, wait_for_next_action};
use crate::history::{Commit, CommitReply, CommitWrite, Entry, Listing};
use crate::load::actor::{ANSWER_WITHIN, Actor};
use crate::load::state::{records, wait_until_state_is_served};

const ACCOUNT_PREFIX: &str = "accounts/";
const ACCOUNTS: usize = 6;
const MAX_AMOUNT: usize = 100;
/// Percentage of transfers that reuse the balances from the actor's previous listing of the accounts. Those balances
/// may be outdated, so the conditions of these commits often fail.
const OLD_LISTING_PERCENT: usize = 25;
/// Maximum random delay between an actor's timer tick and the moment when it lists the accounts. A money transfer that
/// another actor starts at the same tick takes about this long.
const MAX_LISTING_DELAY: Duration = Duration::from_millis(20);

pub async fn make_transfers_with_unary_calls(mut actor: Actor) {
    wait_until_state_is_served(&mut actor).await;
    let mut accounts = Vec::new();
    while wait_for_next_action(&mut actor).await {
        let transfer = next_transfer(&mut actor, &mut accounts).await;
        commit_by_unary_call(&mut actor, transfer).await;
    }
}

pub async fn transfer_in_session(mut actor: Actor) {
    wait_until_state_is_served(&mut actor).await;
    let mut accounts = Vec::new();
    while is_below_commit_limit(&actor)
        && let Some(attached) = actor.attach().await
    {
        while wait_for_next_action(&mut actor).await {
            let transfer = next_transfer(&mut actor, &mut accounts).await;
            if matches!(commit_in_session(&actor, &attached, transfer).await, CommitReply::Unknown { .. }) {
                break;
            }
        }
        attached.close().await;
    }
}

pub async fn list_accounts_during_transfers(mut actor: Actor) {
    wait_until_state_is_served(&mut actor).await;
    while wait_for_next_action(&mut actor).await {
        sleep(actor.dice.time(MAX_LISTING_DELAY)).await;
        list_accounts(&actor).await;
    }
}

/// Builds a commit that transfers an amount between two accounts, on the condition that both are unchanged. Usually
/// reads `accounts` afresh first, but sometimes keeps the outdated values.
///
/// The commit as a whole has the condition that the first account's revision is unchanged. The same condition for the
/// second account is attached to the last of the commit's three writes. If only the second condition fails, the room
/// has to undo the first two writes.
async fn next_transfer(actor: &mut Actor, accounts: &mut Vec<Entry>) -> Commit {
    if actor.dice.roll(100) >= OLD_LISTING_PERCENT
        && let Some(listed) = list_accounts(actor).await
    {
        *accounts = listed;
    }
    let first = actor.dice.roll(ACCOUNTS);
    let second = (first + 1 + actor.dice.roll(ACCOUNTS - 1)) % ACCOUNTS;
    let amount = 1 + actor.dice.roll(MAX_AMOUNT) as i64;
    let (from, from_balance, from_revision) = account(accounts, first);
    let (to, to_balance, to_revision) = account(accounts, second);
    let writes = vec![
        CommitWrite::Put { key: from.clone(), value: from_balance - amount, if_revision: None },
        CommitWrite::PostMessage,
        CommitWrite::Put { key: to, value: to_balance + amount, if_revision: Some(to_revision) },
    ];
    Commit { conditions: vec![(from, from_revision)], writes, ..Commit::default() }
}

/// Returns the key, the balance and the revision of an account.
fn account(accounts: &[Entry], index: usize) -> (String, i64, u64) {
    let key = format!("{ACCOUNT_PREFIX}{index}");
    let entry = accounts.iter().find(|entry| entry.key == key);
    (key, entry.and_then(|entry| entry.value).unwrap_or(0), entry.map_or(0, |entry| entry.revision))
}

/// Lists the accounts and records the listing. Returns `None` if the call fails.
async fn list_accounts(actor: &Actor) -> Option<Vec<Entry>> {
    let acknowledged = actor
        .recorder
        .with_commit_history(|history| history.commits.iter().rev().find_map(Commit::acknowledged_revisions));
    let prefix = ACCOUNT_PREFIX.to_owned();
    let request = ListEntriesRequest { parent: ROOM_NAME.to_owned(), prefix: prefix.clone(), ..Default::default() };
    let page = timeout(ANSWER_WITHIN, actor.client.list_entries(request)).await.ok()?.ok()?;
    let entries: Vec<Entry> = page.entries.iter().map(records::entry).collect();
    let acknowledged_before = acknowledged.map_or(0, |(_, last)| last);
    let listing = Listing { prefix, acknowledged_before, revision: page.revision, entries: entries.clone() };
    actor.recorder.with_commit_history(|history| history.listings.push(listing));
    Some(entries)
}
