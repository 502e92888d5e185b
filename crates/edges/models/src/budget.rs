//! Holds the calls at all gateways to the budgets of their project, room and participant.
//!
//! A call under a budget adds its forecast to the counters before it starts, and corrects them at its end. Concurrent
//! calls thus see each other. A call without a budget waits for no write.

use conclave_proto::status::ApiError;
use futures::future::try_join_all;
use http::StatusCode;
use tokio::task::JoinHandle;

use crate::exchange::{Exchange, OPERATION};
use crate::failure::Failure;
use crate::ledger::{self, SPENT};

/// Keeps a wrong report from overflowing a counter.
const MAX_TOKENS: u64 = 1 << 40;

/// The counters of one call, for the day and the month in which it began.
pub struct Reservation {
    /// Each key, with the limit and its error if there is one.
    counters: Vec<(String, Option<(u64, ApiError)>)>,
    /// The amount that was added to every counter.
    held: Option<i64>,
}

impl Reservation {
    pub fn new(exchange: &Exchange) -> Reservation {
        let day = ledger::today(&exchange.shared.edge);
        let counters = exchange.account.budgets().into_iter().flat_map(|budget| {
            let subject = budget.subject;
            [
                (format!("{SPENT}{day}/{subject}"), budget.per_day),
                (format!("{SPENT}{day:.7}/{subject}"), budget.per_month),
            ]
        });
        Reservation { counters: counters.collect(), held: None }
    }

    /// Fails if a budget is used up, or would be avoided. The reservation must be settled even then.
    pub async fn hold(&mut self, exchange: &Exchange, tokens: u64) -> Result<(), Failure> {
        exchange.require_room_under_budget().await?;
        let room = ledger::room(&exchange.shared.edge, &exchange.caller.project);
        let limited = Vec::from_iter(self.counters.iter().filter(|(_, limit)| limit.is_some()));
        if limited.is_empty() {
            return Ok(());
        }
        // Reading first keeps a caller without a budget from occupying that of its project.
        let spent = try_join_all(limited.iter().map(|(key, _)| room.get::<i64>(key))).await?;
        for ((_, limit), spent) in limited.into_iter().zip(spent) {
            check(exchange, limit.as_ref(), spent.map_or(0, |spent| spent.value))?;
        }
        let tokens = tokens.min(MAX_TOKENS) as i64;
        let committed = Box::pin(ledger::spending(&self.amounts(tokens)).commit(&room)).await?.unwrap_or_default();
        self.held = Some(tokens);
        let mut sums = self.counters.iter().zip(committed.response.results);
        sums.try_for_each(|((_, limit), result)| check(exchange, limit.as_ref(), result.sum.unwrap_or(0) - tokens))
    }

    /// Replaces the forecast with the tokens that were used. Returns the write, if a budget depends on it.
    pub fn settle(self, exchange: &Exchange, tokens: u64) -> Option<JoinHandle<Option<()>>> {
        let Exchange { shared, caller, .. } = exchange;
        let change = tokens.min(MAX_TOKENS) as i64 - self.held.unwrap_or(0);
        let amounts = (change != 0).then(|| self.amounts(change))?;
        if self.held.is_none() {
            shared.ledger.spend(&caller.project, amounts);
            return None;
        }
        shared.ledger.spawn(ledger::store_spent(ledger::room(&shared.edge, &caller.project), amounts))
    }

    fn amounts(&self, amount: i64) -> Vec<(String, i64)> {
        self.counters.iter().map(|(key, _)| (key.clone(), amount)).collect()
    }
}

fn check(exchange: &Exchange, limit: Option<&(u64, ApiError)>, spent: i64) -> Result<(), Failure> {
    let Some((_, error)) = limit.filter(|(limit, _)| spent.max(0) as u64 >= *limit) else { return Ok(()) };
    exchange.account.refused(OPERATION, error);
    let message = format!("{}; calls in progress count with their limit on output until they end", error.message);
    Err(Failure::new(StatusCode::TOO_MANY_REQUESTS, message))
}
