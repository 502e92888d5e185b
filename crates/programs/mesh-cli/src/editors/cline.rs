//! Starts the program `cline` as only one agent.
//!
//! Cline has one list of MCP servers for the whole machine, and connects to all of them. `run` therefore gives each
//! window a copy of that list without the entries of the other agents.

use std::path::PathBuf;
use std::process::Command;

use anyhow::{Context, Result};
use serde_json::{Value, json};

use super::entry;
use crate::setup::{Request, files};
use crate::slot::Slot;
use crate::workspace::Machine;

pub(crate) const SETTINGS_VARIABLE: &str = "CLINE_MCP_SETTINGS_PATH";
/// Names the user's own file to a `setup` that runs inside such a window, which would otherwise edit the copy.
pub(crate) const ORIGINAL_SETTINGS_VARIABLE: &str = "CONCLAVE_CLINE_SETTINGS";

pub(super) fn prepare(machine: &Machine, request: &Request, command: &mut Command) -> Result<()> {
    let Request { editor, slot, folder, options, .. } = request;
    let mut servers = entry::read_server_entries(machine, editor, folder)?;
    if let Value::Object(servers) = &mut servers {
        servers.retain(|_, server| entry::agent_of(editor, server).is_none_or(|agent| agent == *slot));
    }
    let path = copy_path(machine, slot);
    files::write_private(&path, &format!("{:#}\n", json!({editor.servers_key: servers})))
        .with_context(|| format!("cannot write {}; check the permissions of its folder", path.display()))?;
    command.env(SETTINGS_VARIABLE, path).env(ORIGINAL_SETTINGS_VARIABLE, &machine.cline_settings);
    // Cline's shared background server would use the list of the window that started it.
    command.env("CLINE_SESSION_BACKEND_MODE", "local");
    // The program approves either all tools or none. Its default is all, including the shell.
    if !options.approve {
        command.args(["--auto-approve", "false"]);
    }
    Ok(())
}

/// The copy lies outside the workspace, because the entries of the user's other servers can hold secrets.
pub(crate) fn copy_path(machine: &Machine, slot: &Slot) -> PathBuf {
    machine.journal.with_file_name(format!("cline.{}.{}.json", slot.mesh, slot.agent))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::setup::Options;
    use crate::setup::tests::{Home, read, write};

    #[test]
    fn window_gets_its_own_agent_and_the_users_servers_and_removal_deletes_the_copy() {
        let home = Home::new();
        write(&home.machine.cline_settings, r#"{"mcpServers": {"mine": {"command": "x", "args": ["serve", "a/b"]}}}"#);
        let before = home.snapshot();
        let [backend, frontend, direct] =
            ["backend", "frontend", "direct"].map(|agent| home.request_for_agent_workspace("cline", agent));
        let direct = Request { options: Options { http: true, ..Options::default() }, ..direct };
        let requests = [backend, frontend, direct];
        requests.iter().for_each(|request| drop(home.install(request).unwrap()));

        let mut command = Command::new("cline");
        prepare(&home.machine, &requests[1], &mut command).unwrap();
        let (_, path) = command.get_envs().find(|(name, _)| *name == SETTINGS_VARIABLE).unwrap();
        let copy: Value = serde_json::from_str(&read(path.unwrap().as_ref())).unwrap();
        assert_eq!(Vec::from_iter(copy["mcpServers"].as_object().unwrap().keys()), ["mesh-shop-frontend", "mine"]);
        #[cfg(unix)]
        assert_eq!(std::os::unix::fs::MetadataExt::mode(&std::fs::metadata(path.unwrap()).unwrap()) & 0o777, 0o600);

        requests.iter().for_each(|request| drop(home.remove(request).unwrap()));
        assert_eq!(home.snapshot(), before);
    }
}
