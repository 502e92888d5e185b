//! Serves an invocation. Its writes, its message and its audit row are one commit.

use std::sync::Arc;

use serde_json::{Value, json};

use crate::actions::Invocation;
use crate::error::{Error, Result};
use crate::json;
use crate::limits::MAX_NAME_BYTES;
use crate::logs::message_number;
use crate::visit::{Visit, job};

pub async fn invoke(visit: &Visit, action: String, mut request: Value) -> Result {
    visit.read(&job(|_, identity| identity.require_writer().map(Into::into))).await?;
    let agent = visit.touch_agent(json::name(&request, "agent")?).await?.map(|agent| agent.id);
    if action.len() > MAX_NAME_BYTES {
        return Err(Error::new(404, "action not found"));
    }
    let params = match request["params"].take() {
        Value::Null => json!({}),
        params if params.is_object() => params,
        _ => return Err(Error::invalid("params", "must be an object")),
    };
    let invocation = Arc::new(Invocation { action, params: Arc::new(params), agent });
    let result = commit(visit, &invocation).await;
    if let Err(refusal @ Error { status: ..500, .. }) = &result {
        let refusal = refusal.clone();
        let audit = job(move |draft, _| invocation.audit(draft, Some(&refusal)).map(Into::into));
        if let Err(error) = visit.change(&audit).await {
            tracing::debug!(room = &*visit.room.name, error = %error.body, "a refused invocation was not logged");
        }
    }
    result
}

async fn commit(visit: &Visit, invocation: &Arc<Invocation>) -> Result {
    let [first, second] = [invocation.clone(), invocation.clone()];
    let unaudited = job(move |draft, identity| first.apply(draft, identity));
    let audited = job(move |draft, identity| {
        let reply = second.apply(draft, identity)?;
        second.audit(draft, None).map(|_| reply)
    });
    // A trial run, so that an expression which runs into its limit holds up no other writer.
    visit.read(&unaudited).await?;
    let (mut reply, committed) = match visit.change(&audited).await {
        // A full room has no space for the audit row, but must allow the deletions that make space.
        Err(error) if error.is("room_full") && invocation.is_deletion() => visit.change(&unaudited).await?,
        changed => changed?,
    };
    // The planned number is too low if a message has just been posted through another API.
    if reply.get("seq").is_some()
        && let Some(posted) = committed.response.results.first()
        && let Some(number) = message_number(&visit.room, posted.revision).await
    {
        reply["seq"] = number.into();
    }
    Ok(reply)
}
