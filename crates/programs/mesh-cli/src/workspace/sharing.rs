//! Lets several agents work in one folder.
//!
//! The editors' files in a folder name its first agent. `run` starts each further agent, a *companion*, with a variable
//! that tells the bridge and the hook to act as the companion instead.

use anyhow::{Context, Result};

use crate::setup::Request;
use crate::setup::journal::WorkspaceRecord;
use crate::slot::Slot;

/// Holds `FIRST=COMPANION`, each as `MESH/AGENT`. It names both, so that it leaves the editor's other bridges alone.
pub(crate) const AGENT_VARIABLE: &str = "CONCLAVE_MESH_AGENT";

/// Returns the agent that this process acts as, given the agent that the editor's file names.
pub(crate) fn running_agent(configured: Slot) -> Result<Slot> {
    let value = std::env::var(AGENT_VARIABLE).unwrap_or_default();
    match value.strip_prefix(&format!("{configured}=")) {
        Some(companion) => companion.parse::<Slot>().context(AGENT_VARIABLE),
        None => Ok(configured),
    }
}

/// True if the requested agent can be a companion in the workspace. That takes an editor whose process belongs to one
/// terminal, and a bridge to the same gateway.
pub(crate) fn is_possible(record: &WorkspaceRecord, request: &Request) -> bool {
    request.editor.runs_only_in_terminal()
        && !request.options.http
        && record.editor(request.editor.name).is_none_or(|editor| !editor.options.http)
        && record.editors.last().is_some_and(|editor| editor.address == request.address)
}
