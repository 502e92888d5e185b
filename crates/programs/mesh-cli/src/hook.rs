//! Implements `hook`, the Stop hook of Claude Code. If the agent has unread messages, the hook keeps the model from
//! ending its turn, but only once.
//!
//! After any error, the hook lets the model end its turn, because a broken hook must not block the user's editor.

use std::io::{Read, Write};
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result};
use serde::Deserialize;
use serde_json::{Value, json};
use tokio::time::timeout;

use crate::api::Api;
use crate::login;
use crate::setup::journal::Journal;
use crate::workspace::{Machine, sharing};

/// Maximum number of bytes that the hook reads from Claude Code. This input contains the AI model's last message.
const MAX_INPUT_BYTES: u64 = 16 << 20;
/// Time limit for the gateway's answer. The hook runs whenever the model finishes a reply, so during an outage the user
/// waits this long after each reply.
const ANSWER_WITHIN: Duration = Duration::from_secs(5);

#[derive(Debug, clap::Args)]
pub(crate) struct HookArgs {}

/// The fields of the hook's input that matter here.
#[derive(Debug, Deserialize)]
struct StopEvent {
    /// Working directory of the editor's session. It may be inside or outside the agent's workspace folder.
    cwd: Option<PathBuf>,
    /// True if the agent is still working only because a Stop hook has already prevented it from stopping.
    #[serde(default)]
    stop_hook_active: bool,
}

pub(crate) async fn run(_args: HookArgs, address: Option<&str>) -> Result<()> {
    let _ = match decide(address).await {
        Ok(Some(decision)) => writeln!(std::io::stdout(), "{decision}"),
        Ok(None) => Ok(()),
        Err(error) => writeln!(std::io::stderr(), "cannot check for unread messages: {error:#}"),
    };
    Ok(())
}

/// Returns the Stop hook's output that keeps the AI agent working, or `None` if the agent may stop and wait for the
/// user.
async fn decide(address: Option<&str>) -> Result<Option<Value>> {
    let event: StopEvent = serde_json::from_reader(std::io::stdin().lock().take(MAX_INPUT_BYTES))
        .context("standard input is not the JSON of a Stop hook")?;
    if event.stop_hook_active {
        return Ok(None);
    }
    // Try the folder in which the editor started before the current folder. The configuration in the starting folder
    // determines which agent the editor runs as.
    let project = std::env::var_os("CLAUDE_PROJECT_DIR").map(PathBuf::from);
    let current = event.cwd.or_else(|| std::env::current_dir().ok());
    let mut folders = project.as_deref().into_iter().chain(current.as_deref().into_iter().flat_map(Path::ancestors));
    // Look up the workspace only in the journal, in which `setup` records its changes on this machine. A file in the
    // workspace folder may come from a cloned repository, and must not decide to which address the user's key is sent.
    let journal = Journal::load(&Machine::from_environment()?)?;
    let Some(workspace) = folders.find_map(|folder| journal.workspace(&folder.canonicalize().ok()?)) else {
        return Ok(None);
    };
    let slot = sharing::running_agent(workspace.slot()?)?;
    let recorded_address = workspace.editors.last().map(|editor| editor.address.as_str());
    let api = Api::new(&login::for_agent(address.or(recorded_address), &slot).await?)?;
    let path = format!("/meshworks/{}/agents/{}", slot.mesh, slot.agent);
    let agent = timeout(ANSWER_WITHIN, api.get(&path)).await.context("the gateway did not answer in time")??;
    Ok(block_decision_if_unread_messages(&agent))
}

fn block_decision_if_unread_messages(agent: &Value) -> Option<Value> {
    let unread = agent["unread"].as_u64().filter(|unread| *unread > 0)?;
    let noun = if unread == 1 { "message" } else { "messages" };
    let reason = format!("You have {unread} unread {noun} from your team. Call meshcode_wait before you stop.");
    Some(json!({"decision": "block", "reason": reason}))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hook_stops_an_agent_from_ending_its_turn_only_if_it_has_unread_messages() {
        assert_eq!(block_decision_if_unread_messages(&json!({"unread": 0})), None);
        assert_eq!(block_decision_if_unread_messages(&json!({})), None);
        let decision = block_decision_if_unread_messages(&json!({"unread": 2})).unwrap();
        assert_eq!(decision["decision"], "block");
        assert!(decision["reason"].as_str().unwrap().contains("2 unread messages"));
    }
}
