//! Serves an MCP client's request: identifies the client's agent and window, and runs the requested tool. This module
//! keeps no state from one HTTP request to the next.

use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt;
use http::{HeaderMap, StatusCode};
use serde_json::{Map, Value};
use tokio::time::Instant;
use tracing::Instrument;

use crate::actor::{Actor, end_lease};
use crate::caller::Caller;
use crate::error::{Code, Error, Result};
use crate::instructions::{FOR_ACCOUNT, FOR_AGENT};
use crate::limits::AnswerSize;
use crate::names::{digest, shorten};
use crate::records::{Live, key};
use crate::shared::Shared;
use crate::tools::{self, Answer, Arguments};

/// Maximum size of an agent's role description within the instructions that the MCP server sends to the editor. The
/// description must be short, because editors truncate the instructions at 2 KB.
const INSTRUCTED_ROLE_BYTES: usize = 600;

/// The parts of an HTTP request that identify the caller, the agent that it acts as, and the editor window that sent
/// the request.
pub(crate) struct Opening {
    pub key: String,
    pub mesh: Option<String>,
    pub agent: Option<String>,
    /// Name of the window that sent the request; empty if the client gave none.
    pub window: String,
    /// The editor's name.
    pub client: String,
    /// Longest time that a tool call may block before the editor would give up on it.
    pub hold: Duration,
    pub size: AnswerSize,
    /// The client's trace context.
    pub trace: HeaderMap,
}

/// The ids by which a client can later cancel or repeat a tool call.
pub(crate) struct CallIds {
    /// The JSON-RPC id, as JSON.
    pub request: String,
    /// The header `Conclave-Call`.
    pub call: Option<String>,
}

#[derive(Clone)]
pub(crate) struct Session {
    caller: Arc<Caller>,
    /// The agent that the caller acts as. `None` if the caller uses an account's key without naming an agent.
    actor: Option<Arc<Actor>>,
    hold: Duration,
    trace: HeaderMap,
}

impl Session {
    pub async fn open(shared: Arc<Shared>, opening: Opening) -> Result<Session> {
        let Opening { key, mesh, agent, window, client, hold, size, trace } = opening;
        // If the call does not say which editor window it comes from, derive a window name from the caller's key. All
        // such calls with the same key then count as one window.
        let window = if window.is_empty() { digest(&[&key]) } else { window };
        let caller = Arc::new(Caller::authenticate(shared, key, mesh.as_deref()).await?);
        let Some(mesh) = mesh.or_else(|| caller.verified.room.clone().filter(|_| caller.is_guest())) else {
            return match agent {
                None => Ok(Session { caller, actor: None, hold, trace }),
                Some(_) => Err(Error::invalid("mesh", "is missing; the address needs ?mesh=M&agent=A")),
            };
        };
        // Derive the id of the editor window from both the caller's identity and the name that the window sent. So a
        // caller cannot pose as another caller's window by guessing that window's name.
        let member = caller.member.clone();
        let window = digest(&[&caller.name, member.as_deref().unwrap_or_default(), &window]);
        match Actor::new(caller.clone(), &mesh, agent.as_deref(), Some(Live { window, client, member })).await {
            Ok(actor) => Ok(Session { caller, actor: Some(Arc::new(Actor { size, ..actor })), hold, trace }),
            // Report an unknown meshwork or agent as `Forbidden`, because an MCP client takes the status 404 to mean
            // that its session has ended.
            Err(mut error) if matches!(error.code, Code::MeshworkUnknown | Code::AgentUnknown) => {
                error.code = Code::Forbidden;
                Err(error)
            }
            Err(error) => Err(error),
        }
    }

    pub fn is_guest(&self) -> bool {
        self.caller.is_guest()
    }

    /// Returns the instructions for the AI model, which tell the model its agent name, its role and how to work.
    pub fn instructions(&self) -> String {
        let Some(actor) = &self.actor else { return FOR_ACCOUNT.to_owned() };
        let Actor { meshwork, agent, .. } = &**actor;
        let role = meshwork.read(|board| Some(shorten(&board.agents.get(agent)?.value.role, INSTRUCTED_ROLE_BYTES)));
        let (meshwork, role) = (meshwork.name(), role.unwrap_or_default());
        format!("You are {agent} in the meshwork {meshwork}. Your role: {role}\n{FOR_AGENT}")
    }

    /// Runs a tool. The arguments must already match the tool's schema. Dropping the future cancels only the tool
    /// `wait`; any other tool runs to its end.
    pub async fn call(self, tool: &'static str, arguments: Map<String, Value>, ids: CallIds) -> Result<Answer> {
        let operation = self.caller.shared.edge.operation(tool, &self.trace);
        let usage = self.caller.usage.clone();
        let answer = self.run(tool, Arguments::new(arguments), ids).instrument(operation.span()).await;
        if let Some(error) = answer.as_ref().err().filter(|error| error.status() == StatusCode::FORBIDDEN) {
            usage.denied(&format!("mesh.{tool}"), "", &error.message);
        }
        operation.finish(answer.as_ref().map_or_else(Error::status, |_| StatusCode::OK));
        answer
    }

    async fn run(self, tool: &'static str, arguments: Arguments, ids: CallIds) -> Result<Answer> {
        let Some(actor) = self.actor else {
            return run_in_own_task(
                async move { tools::call_tool_without_agent(&self.caller, tool, &arguments).await },
            )
            .await;
        };
        let began = Instant::now();
        let answer = if tool == "wait" {
            let (after, seconds) = (arguments.number("after"), arguments.number("seconds"));
            drop(arguments);
            let duration = seconds.map_or(self.hold, |seconds| self.hold.min(Duration::from_secs(seconds)));
            tools::wait(&actor, after, duration, ids).await
        } else {
            let actor = actor.clone();
            run_in_own_task(async move { tools::call_as_agent(&actor, tool, &arguments, ids.call.as_deref()).await })
                .await
        };
        let error = answer.as_ref().err().map(|error| error.code);
        actor.meshwork.mirror.calls.add(&actor.agent, tool, error, began.elapsed());
        answer
    }

    /// Cancels this editor window's pending `wait` call if its JSON-RPC id is `request`. The call may be running at
    /// another gateway.
    pub async fn cancel(&self, request: &str) -> Result<()> {
        let Some(actor) = &self.actor else { return Ok(()) };
        let cancelled = actor.meshwork.change_board(|board, transaction| {
            let wait = board.waits.get(&actor.agent);
            if let Some(wait) =
                wait.filter(|wait| wait.value.window == actor.window_id() && wait.value.request == request)
            {
                transaction.require(&key::wait(&actor.agent), wait.revision);
                transaction.delete(&key::wait(&actor.agent));
            }
            Ok(())
        });
        cancelled.await
    }

    /// Renews the lease that entitles this editor window to act as the agent. Does nothing if the window does not hold
    /// that lease.
    pub async fn keep_alive(&self) -> Result<()> {
        let Some(actor) = &self.actor else { return Ok(()) };
        let renewed = actor.meshwork.change_board(|board, transaction| match actor.lease_held_by_this_editor(board) {
            Some(_) => actor.guard(board, transaction),
            None => Ok(()),
        });
        renewed.await
    }

    /// Releases the lease that lets this editor window act as the agent, so that another window can take it. Does
    /// nothing if this window does not hold the lease.
    pub async fn close(&self) -> Result<()> {
        let Some(actor) = &self.actor else { return Ok(()) };
        let closed = actor.meshwork.change_board(|board, transaction| {
            if let Some(lease) = actor.lease_held_by_this_editor(board) {
                end_lease(&actor.agent, lease, transaction);
            }
            Ok(())
        });
        closed.await
    }
}

/// Runs a tool call in a task of its own, so that the call continues even if its client stops reading the response. A
/// paused call would keep holding locks that other agents need.
fn run_in_own_task(
    call: impl Future<Output = Result<Answer>> + Send + 'static,
) -> impl Future<Output = Result<Answer>> {
    tokio::spawn(call.in_current_span())
        .map(|ended| ended.unwrap_or_else(|_| Err(Error::unavailable("the call was interrupted"))))
}
