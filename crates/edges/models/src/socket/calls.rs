//! Assigns the events of a WebSocket to its calls, of which several can be in progress.

use std::sync::Arc;

use super::session_models::SessionModels;
use crate::call::Call;

use crate::exchange::Exchange;
use crate::failure::Failure;
use crate::object::Object;

const MAX_CALLS: usize = 64;

/// The calls in progress, oldest first.
pub struct Calls {
    exchange: Arc<Exchange>,
    models: SessionModels,
    open: Vec<Open>,
}

struct Open {
    /// The `stream_id` of the request.
    lane: Option<String>,
    /// The response's id, once the provider has begun it.
    id: Option<String>,
    call: Call,
}

impl Calls {
    pub fn new(exchange: Arc<Exchange>, model: String) -> Calls {
        Calls { exchange, models: SessionModels { voice: model, transcription: None }, open: Vec::new() }
    }

    pub fn is_empty(&self) -> bool {
        self.open.is_empty()
    }

    /// Adds a call that the client has asked for.
    pub fn add(&mut self, mut call: Call, request: &Object<'_>) -> Result<(), Failure> {
        if self.open.len() >= MAX_CALLS {
            return Err(Failure::invalid(format!("a socket may have {MAX_CALLS} open responses: wait for their ends")));
        }
        call.is_billed = true;
        self.open.push(Open { lane: request.text("stream_id"), id: None, call });
        Ok(())
    }

    /// Fails if the provider begins a response for which no budget is left.
    pub async fn observe(&mut self, event: &Object<'_>) -> Result<(), Failure> {
        let kind = event.text("type").unwrap_or_default();
        self.models.observe(event);
        let lane = event.text("stream_id");
        let id = event.text("response_id").or_else(|| event.object("response")?.text("id"));
        let is_in_lane = |open: &Open| lane.is_none() || open.lane == lane;
        let waiting = self.open.iter().position(|open| open.id.is_none() && is_in_lane(open));
        let running =
            self.open.iter().rposition(|open| open.id.is_some() && is_in_lane(open) && (id.is_none() || open.id == id));
        let has_usage =
            event.is_set("usage") || event.object("response").is_some_and(|response| response.is_set("usage"));
        let found = match kind.as_str() {
            "error" => {
                self.refuse(waiting).await;
                return Ok(());
            }
            "response.created" => waiting,
            _ if kind.starts_with("response.") => running.or(waiting),
            _ => None,
        };
        let mut admission = Ok(());
        let index = match found {
            Some(index) => index,
            // The Realtime API answers and transcribes speech without a request.
            None if kind == "response.created" || has_usage => {
                let mut call = Call::new(&self.exchange, self.models.prompt_of(event));
                admission = call.reserve().await;
                self.add(call, event)?;
                self.open.len() - 1
            }
            None => return Ok(()),
        };
        let open = &mut self.open[index];
        open.id.get_or_insert(id.unwrap_or_default());
        open.call.observe(event);
        if open.call.meter.has_ended {
            self.open.remove(index).call.close().await;
        }
        admission
    }

    /// Drops a request that has got an error before it began. If the error was another's, the response is counted anew.
    async fn refuse(&mut self, waiting: Option<usize>) {
        let Some(index) = waiting else { return };
        let mut refused = self.open.remove(index).call;
        refused.is_billed = false;
        refused.close().await;
    }
}
