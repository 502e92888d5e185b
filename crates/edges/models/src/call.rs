//! One run of a model, from its admission to its record. It is recorded once: at its end, or when it is dropped.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use conclave_edge::work::Work;
use futures::future::join_all;
use tokio::task::JoinHandle;
use tokio::time::timeout;

use crate::budget::Reservation;
use crate::counts::Counts;
use crate::estimate::Forecast;
use crate::exchange::{Exchange, Prompt};
use crate::failure::Failure;
use crate::meter::Meter;
use crate::names::Names;
use crate::object::Object;
use crate::owners;

/// Time for which the end of an answer waits for its writes, so that the client's next call sees them.
const WRITES_TIMEOUT: Duration = Duration::from_secs(2);

pub struct Call {
    pub meter: Meter,
    /// False while the provider has not got the request, and after it has refused it.
    pub is_billed: bool,
    exchange: Arc<Exchange>,
    /// `None` once the call is recorded.
    reservation: Option<Reservation>,
    /// The ids that the request has named, or that are recorded already.
    known_ids: BTreeSet<String>,
    writes: Vec<JoinHandle<Option<()>>>,
    _work: Option<Work>,
}

impl Call {
    /// Checks no budget.
    pub fn new(exchange: &Arc<Exchange>, prompt: Prompt) -> Call {
        Call {
            meter: Meter::new(prompt.model, prompt.forecast),
            is_billed: false,
            exchange: exchange.clone(),
            reservation: Some(Reservation::new(exchange)),
            known_ids: prompt.ids,
            writes: Vec::new(),
            _work: exchange.shared.working_rooms.begin(&exchange.shared.edge, &exchange.caller),
        }
    }

    /// Reserves the forecast in the caller's budgets.
    pub async fn reserve(&mut self) -> Result<(), Failure> {
        let Forecast { input_tokens, max_output_tokens, .. } = self.meter.forecast;
        let Some(reservation) = &mut self.reservation else { return Ok(()) };
        Box::pin(reservation.hold(&self.exchange, input_tokens + max_output_tokens)).await
    }

    /// Reads an event, or a whole JSON answer.
    pub fn observe(&mut self, event: &Object<'_>) {
        self.meter.observe(event);
        if self.exchange.endpoint.is_realtime() {
            return;
        }
        let ids = Names::of(event).unwrap_or_default().ids.into_iter();
        let new: Vec<String> = ids.filter(|id| self.known_ids.insert(id.clone())).collect();
        if !new.is_empty() {
            let Exchange { shared, caller, .. } = &*self.exchange;
            self.writes.extend(shared.ledger.spawn(owners::record(shared.edge.clone(), caller.project.clone(), new)));
        }
    }

    pub async fn close(&mut self) {
        self.record();
        let _ = timeout(WRITES_TIMEOUT, join_all(std::mem::take(&mut self.writes))).await;
    }

    fn record(&mut self) {
        let Some(reservation) = self.reservation.take() else { return };
        let Exchange { shared, caller, room, endpoint, .. } = &*self.exchange;
        let totals = if self.is_billed { self.meter.totals() } else { Default::default() };
        let tokens = match totals.values().map(Counts::tokens).fold(0, u64::saturating_add) {
            // Audio and images may have a price without any tokens.
            0 if self.is_billed && !self.meter.forecast.is_text => self.meter.forecast.max_output_tokens,
            tokens => tokens,
        };
        self.writes.extend(reservation.settle(&self.exchange, tokens));
        for (model, counts) in totals {
            let model = format!("{}/{}", endpoint.api.name(), if model.is_empty() { "unknown" } else { &model });
            shared.ledger.add(&caller.project, [room, &caller.name, &model], &counts);
        }
    }
}

impl Drop for Call {
    fn drop(&mut self) {
        self.record();
    }
}
