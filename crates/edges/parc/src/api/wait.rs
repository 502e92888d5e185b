//! Holds a request until its condition is true.

use std::time::Duration;

use serde_json::{Value, json};
use tokio::time::{Instant, timeout_at};

use super::context::{self, SECTIONS, Selection};
use super::request::Query;
use crate::error::{Error, Result};
use crate::expression::Expression;
use crate::identity::authenticate;
use crate::json::{add_present, is_truthy};
use crate::limits::{MAX_JOB_STEPS, MAX_WAIT};
use crate::live::Watcher;
use crate::meter::{Meter, expression_limit};
use crate::presence::{ACTIVE, Presence};
use crate::reader::Reader;
use crate::snapshot::Snapshot;
use crate::time::Time;
use crate::visit::{ActingAgent, Job, Lane, Visit, job};

const WAITING: &str = "waiting";

enum End {
    Triggered(Value),
    /// Holds the error of the last evaluation, or null.
    TimedOut(Value),
}

pub async fn wait(visit: &Visit, query: &Query, token: Option<&str>) -> Result {
    let started = Instant::now();
    let _permit = visit.shared.edge.acquire_wait_permit(&visit.room.actor.project, &visit.room.name)?;
    let agent = visit.touch_agent(query.text("agent").map(str::to_owned)).await?;
    let agent = agent.as_ref();
    let condition = condition_of(query)?;
    let selection = Selection::of(query)?;
    let (end, snapshot) = watch(visit, agent, condition, started + timeout_of(query)).await?;

    let sections = query.words("include").filter(|words| *words != ["context"]);
    let outcome = match end {
        End::Triggered(value) => {
            json!({"triggered": true, "condition": condition, "value": sections.as_ref().map(|_| value)})
        }
        End::TimedOut(error) => {
            let elapsed_ms = started.elapsed().as_millis() as u64;
            json!({"triggered": false, "timeout": true, "elapsed_ms": elapsed_ms, "error": error})
        }
    };
    let content = Box::pin(async {
        let Some(sections) = sections else {
            let context = context::build(visit, snapshot, agent, selection).await?;
            return Ok(Value::from_iter([("context", context)]));
        };
        visit.run(snapshot, &read_sections(agent, sections), Lane::Read).await?.result
    });
    // An operator may have revoked the token during the wait.
    let (mut reply, _) = tokio::try_join!(content, Box::pin(authenticate(&visit.shared.edge, token)))?;
    add_present(&mut reply, outcome);
    Ok(reply)
}

/// Returns the way in which the wait ended, and the snapshot on which it did.
async fn watch(
    visit: &Visit,
    agent: Option<&ActingAgent>,
    condition: &str,
    deadline: Instant,
) -> Result<(End, Snapshot)> {
    let closing = visit.shared.edge.closing();
    let evaluate = evaluation(agent, condition);
    let watcher = Watcher::new(&visit.mirror);
    let mut status = Status { visit, agent, is_waiting: false };
    let mut snapshot = visit.mirror.snapshot();
    let end = loop {
        let run = visit.run(snapshot.clone(), &evaluate, Lane::Read).await?;
        snapshot = run.newer.unwrap_or(snapshot);
        let error = match run.result {
            Ok(value) if is_truthy(&value) => break End::Triggered(value),
            Ok(_) => Value::Null,
            // A missing key may still appear. An expression that is too costly would only burn time at each change.
            Err(mut error) if error.is("cel_error") && error.body["detail"] != expression_limit() => {
                error.body["detail"].take()
            }
            Err(error) => return Err(error),
        };
        if Instant::now() >= deadline || closing.is_cancelled() {
            snapshot = visit.mirror.snapshot();
            break End::TimedOut(error);
        }
        status.show_waiting(condition, deadline);
        let until_timer =
            run.reads.deadline.map_or(MAX_WAIT, |moment| moment.since(Time::now(&visit.shared.edge)).min(MAX_WAIT));
        let alarm = async {
            let _ = timeout_at(deadline.min(Instant::now() + until_timer), closing.cancelled()).await;
        };
        // A parked wait keeps no old records alive.
        let position = snapshot.position;
        drop(snapshot);
        snapshot = watcher.next(position, run.reads, alarm).await;
    };
    if let Some((agent, presence)) = agent.zip(status.show_active()) {
        // The read mark stays as the condition saw it.
        let seen = snapshot.marks.get(&agent.id).map_or(0, |mark| mark.seen);
        snapshot.marks.insert_mut(agent.id.clone(), Presence { seen, ..presence });
    }
    Ok((end, snapshot))
}

/// Shows an agent as waiting, until the wait ends or the client leaves.
struct Status<'a> {
    visit: &'a Visit,
    agent: Option<&'a ActingAgent>,
    is_waiting: bool,
}

impl Status<'_> {
    fn show_waiting(&mut self, condition: &str, deadline: Instant) {
        if let Some(agent) = self.agent.filter(|_| !self.is_waiting) {
            let now = Time::now(&self.visit.shared.edge);
            let wait = (condition.to_owned(), now.plus(deadline - Instant::now()));
            self.visit.mark(agent, |presence| presence.set_status(now, WAITING, Some(wait)));
            self.is_waiting = true;
        }
    }

    fn show_active(&mut self) -> Option<Presence> {
        self.is_waiting = false;
        self.visit.mark(self.agent?, |presence| presence.set_status(Time::now(&self.visit.shared.edge), ACTIVE, None))
    }
}

impl Drop for Status<'_> {
    fn drop(&mut self) {
        if self.is_waiting {
            self.show_active();
        }
    }
}

fn evaluation(agent: Option<&ActingAgent>, condition: &str) -> Job {
    let agent = agent.map(|agent| agent.id.clone());
    let condition = condition.to_owned();
    job(move |draft, identity| {
        let value = Reader::of(draft, identity).acting_as(agent.clone()).evaluate(&condition);
        value.map_err(|detail| Error::cel(detail).with("expression", condition.as_str()))
    })
}

/// Reads sections as expressions see them. `state.SCOPE` gives that scope's entries as `state`.
fn read_sections(agent: Option<&ActingAgent>, sections: Vec<String>) -> Job {
    let agent = agent.map(|agent| agent.id.clone());
    job(move |draft, identity| {
        let reader = Reader::of(draft, identity).acting_as(agent.clone());
        let mut reply = json!({});
        for section in &sections {
            if let Some(scope) = section.strip_prefix("state.") {
                reply["state"] = reader.json(&["state", scope]).unwrap_or_else(|| json!({}));
            } else if SECTIONS.contains(&section.as_str()) {
                reply[section] = reader.json(&[section]).into();
            }
        }
        Ok(reply)
    })
}

fn condition_of(query: &Query) -> Result<&str> {
    let text =
        query.text("condition").ok_or_else(|| Error::new(400, "condition parameter is required (CEL expression)"))?;
    let invalid = |detail: String| Error::new(400, "invalid_cel").with("expression", text).with("detail", detail);
    Expression::compile(text, &Meter::new(MAX_JOB_STEPS)).map(|_| text).map_err(invalid)
}

/// The protocol treats a timeout that is not a number as 0.
fn timeout_of(query: &Query) -> Duration {
    let parse = |text: &str| Duration::from_millis(text.trim().parse::<f64>().unwrap_or(0.0) as u64);
    query.text("timeout").map_or(MAX_WAIT, parse).min(MAX_WAIT)
}
