//! Turns an editor's description in `EDITORS` into edits of that editor's configuration files.

use std::path::Path;

use anyhow::{Context, Result};
use serde_json::{Value, json};

use super::{Approval, Credential, DIRECT_LIMIT_SECONDS, Editor, Forwarding};
use crate::Program;
use crate::login::KEY_VARIABLE;
use crate::setup::{Edit, FileEdits, Format, Request, files};
use crate::slot::Slot;
use crate::workspace::Machine;
use crate::workspace::sharing::AGENT_VARIABLE;

/// The variable in which `run` gives an editor without the bridge a window name, which survives reconnecting.
pub(crate) const WINDOW_VARIABLE: &str = "CONCLAVE_MESH_WINDOW";
/// The variables that the bridge needs to find its key and its agent.
const FORWARDED_VARIABLES: [&str; 4] = [KEY_VARIABLE, AGENT_VARIABLE, "DBUS_SESSION_BUS_ADDRESS", "XDG_RUNTIME_DIR"];
/// The tools that `--approve` leaves out, because they stop another window or delete an agent.
const UNAPPROVED_TOOLS: [&str; 2] = ["meshcode_take_over", "meshcode_remove_agent"];
/// The MCP tools that `--approve` lets the editor call without asking the user. The names are given without their
/// prefix.
const APPROVED_TOOLS: [&str; 27] = [
    "whoami",
    "wait",
    "send",
    "read",
    "status",
    "done",
    "tasks",
    "add_task",
    "claim_task",
    "remember",
    "recall",
    "forget",
    "scratchpad_get",
    "scratchpad_set",
    "create_meshwork",
    "add_agent",
    "edit_agent",
    "edit_memory",
    "link",
    "more",
    "edit_task",
    "scratchpad_delete",
    "files",
    "write_file",
    "delete_file",
    "documents",
    "edit_document",
];

/// Returns the edits that connect the editor of `request` to the agent.
pub(crate) fn edits(machine: &Machine, program: &Program, request: &Request) -> Result<Vec<FileEdits>> {
    let Request { editor, options, folder, .. } = request;
    let name = editor.entry_name(&request.slot);
    let mut entry =
        if options.http { http_mcp_server_entry(program, request)? } else { stdio_entry(machine, program, request)? };
    if let Some(limit) = &editor.limit {
        entry[limit.key] =
            json!(if options.http { DIRECT_LIMIT_SECONDS * limit.units_per_second } else { limit.value });
    }
    (editor.add_settings)(&mut entry);
    let mut files = Vec::new();
    let tools = APPROVED_TOOLS.iter().map(|tool| format!("meshcode_{tool}"));
    match editor.approval.as_ref().filter(|_| options.approve) {
        Some(Approval::Rules(file)) => {
            let rule = |tool: String| Edit::append(&["permissions", "allow"], json!(format!("mcp__{name}__{tool}")));
            files.push(FileEdits { path: folder.join(file), format: Format::Json, edits: tools.map(rule).collect() });
        }
        Some(Approval::ToolList) => entry["autoApprove"] = tools.collect(),
        Some(Approval::DefaultMode) => {
            entry["default_tools_approval_mode"] = json!("approve");
            entry["tools"] = Value::from_iter(UNAPPROVED_TOOLS.map(|tool| (tool, json!({"approval_mode": "prompt"}))));
        }
        Some(Approval::Trust) => {
            entry["trust"] = json!(true);
            entry["excludeTools"] = json!(UNAPPROVED_TOOLS);
        }
        None => {}
    }
    if let Some(file) = editor.hook_file.filter(|_| options.hook) {
        let hook = json!({"hooks": [{"type": "command", "command": shell_command(program, &["hook"])?}]});
        let edits = vec![Edit::append(&["hooks", "Stop"], hook)];
        files.push(FileEdits { path: folder.join(file), format: Format::Json, edits });
    }
    let edits = vec![Edit::set(&[editor.servers_key, &name], entry)];
    files.push(FileEdits { path: editor.file(machine, folder), format: editor.format, edits });
    Ok(files)
}

/// Reads all server entries of the editor's file for the workspace `folder`. A missing file has none.
pub(crate) fn read_server_entries(machine: &Machine, editor: &Editor, folder: &Path) -> Result<Value> {
    let path = editor.file(machine, folder);
    let read = || editor.format.read(&files::read(&path)?.unwrap_or_default());
    Ok(read().map_err(|error| files::unusable(&path, &error))?[editor.servers_key].clone())
}

/// Reads the agent's MCP server entry, which `setup` writes, from the editor's configuration file.
pub(crate) fn read(machine: &Machine, editor: &Editor, folder: &Path, slot: &Slot) -> Result<Option<Value>> {
    Ok(read_server_entries(machine, editor, folder)?.get(editor.entry_name(slot)).cloned())
}

/// Returns the `hold` setting of an editor's MCP server entry, if it has one: the maximum duration of a `wait` call, in
/// seconds.
pub(crate) fn hold_seconds(editor: &Editor, entry: &Value) -> Option<u64> {
    if let Some(hold) = url_parameter(editor, entry, "hold") {
        return hold.parse().ok();
    }
    let words = command_words(entry).into_iter().flat_map(|word| word.split('='));
    words.skip_while(|word| *word != "--hold").nth(1)?.parse().ok()
}

/// Returns the agent to which an entry connects, or `None` for the entry of another MCP server.
pub(crate) fn agent_of(editor: &Editor, entry: &Value) -> Option<Slot> {
    if let Some(mesh) = url_parameter(editor, entry, "mesh") {
        return Slot::new(&mesh, &url_parameter(editor, entry, "agent")?).ok();
    }
    let words = command_words(entry);
    let is_bridge = words.iter().any(|word| word.starts_with("--hold") || word.contains("conclave"));
    words.into_iter().skip_while(|word| *word != "serve").find_map(|word| word.parse().ok()).filter(|_| is_bridge)
}

/// Returns the program that an entry starts, followed by its arguments.
pub(crate) fn command_words(entry: &Value) -> Vec<&str> {
    let parts = [&entry["command"], &entry["args"]];
    let values = parts.into_iter().flat_map(|part| part.as_array().map_or(std::slice::from_ref(part), Vec::as_slice));
    values.filter_map(Value::as_str).collect()
}

fn url_parameter(editor: &Editor, entry: &Value, name: &str) -> Option<String> {
    let (_, query) = entry[editor.http.as_ref()?.url_key].as_str()?.split_once('?')?;
    Some(form_urlencoded::parse(query.as_bytes()).find(|(key, _)| key == name)?.1.into_owned())
}

/// True if an entry lacks settings that the editor needs, as an entry from an earlier version does.
pub(crate) fn is_outdated(editor: &Editor, entry: &Value) -> bool {
    let text = entry.to_string();
    let lacks_size = editor.answer_bytes.is_some() && !text.replace('-', "_").contains("answer_bytes");
    let names_window = ["command", "headersHelper"].iter().any(|key| entry.get(*key).is_some());
    let lacks_variables =
        entry.get("env_vars").is_some() && !FORWARDED_VARIABLES.iter().all(|name| text.contains(name));
    lacks_size || lacks_variables || !(names_window || text.contains("Conclave-Window"))
}

/// Quotes and joins words into a shell command. Editors run such commands as hooks, or to obtain HTTP headers.
pub(crate) fn quote_and_join_shell_words(words: &[&str]) -> String {
    let is_plain = |character: char| character.is_ascii_alphanumeric() || "/._-:".contains(character);
    let quote = |word: &&str| match *word {
        word if !word.is_empty() && word.chars().all(is_plain) => word.to_owned(),
        // Both cmd and Git Bash understand double quotes. No escaping is needed, because a Windows path cannot contain
        // a double quote.
        word if cfg!(windows) => format!("\"{word}\""),
        word => format!("'{}'", word.replace('\'', r"'\''")),
    };
    words.iter().map(quote).collect::<Vec<_>>().join(" ")
}

fn stdio_entry(machine: &Machine, program: &Program, request: &Request) -> Result<Value> {
    let Request { editor, slot, address, .. } = request;
    let mut arguments = program.first_arguments.clone();
    arguments.extend(["serve".to_owned(), slot.to_string()]);
    arguments.extend(["--hold".to_owned(), editor.hold_seconds.to_string(), "--address".to_owned(), address.clone()]);
    if let Some(bytes) = editor.answer_bytes {
        arguments.extend(["--answer-bytes".to_owned(), bytes.to_string()]);
    }
    let mut entry = json!({"command": path_text(&program.path)?, "args": arguments});
    if let Some(entry_type) = editor.stdio_type {
        entry["type"] = json!(entry_type);
    }
    match editor.forwarding {
        Forwarding::Implicit => {}
        Forwarding::ByName => entry["env_vars"] = json!(FORWARDED_VARIABLES),
        Forwarding::SecretsByReference => {
            for name in [KEY_VARIABLE, AGENT_VARIABLE] {
                entry["env"][name] = json!(format!("${name}"));
            }
        }
    }
    // An editor passes few of its environment variables on to the MCP servers that it starts, so `CONCLAVE_TLS_CA` may
    // not reach the server. Set that variable in the server's configuration entry.
    if let Some(file) = machine.tls_ca.as_ref().filter(|_| address.starts_with("https://")) {
        entry["env"]["CONCLAVE_TLS_CA"] = json!(path_text(file)?);
    }
    let proxy = &machine.proxy;
    if proxy.applies_to(address) {
        // An editor's file is often committed, so it must not hold the proxy's password.
        if !proxy.has_credentials() {
            entry["env"]["HTTPS_PROXY"] = json!(proxy.url);
        } else if let Some(Value::Array(names)) = entry.get_mut("env_vars") {
            names.extend(["HTTPS_PROXY", "https_proxy"].map(Value::from));
        }
        if !proxy.exceptions.is_empty() {
            entry["env"]["NO_PROXY"] = json!(proxy.exceptions);
        }
    }
    Ok(entry)
}

fn http_mcp_server_entry(program: &Program, request: &Request) -> Result<Value> {
    let Request { editor, slot, address, .. } = request;
    let http = editor.http.as_ref().with_context(|| format!("{} speaks only stdio; leave out --http", editor.title))?;
    let mut entry = match http.credential {
        Credential::HelperCommand => {
            json!({"headersHelper": shell_command(program, &["headers", &slot.to_string(), "--address", address])?})
        }
        Credential::HeaderWithVariable(opening) => json!({"headers": {
            "Authorization": format!("Bearer {opening}{KEY_VARIABLE}}}"),
            // The fixed start keeps the header valid if the editor was started without `run`.
            "Conclave-Window": format!("run-{opening}{WINDOW_VARIABLE}}}"),
        }}),
        Credential::VariableName => {
            json!({"bearer_token_env_var": KEY_VARIABLE, "env_http_headers": {"Conclave-Window": WINDOW_VARIABLE}})
        }
    };
    let mut url =
        format!("{address}/mcp?mesh={}&agent={}&hold={}", slot.mesh, slot.agent, editor.hold(request.options));
    url.extend(editor.answer_bytes.map(|bytes| format!("&answer_bytes={bytes}")));
    entry[http.url_key] = json!(url);
    if let Some(entry_type) = http.entry_type {
        entry["type"] = json!(entry_type);
    }
    Ok(entry)
}

fn shell_command(program: &Program, arguments: &[&str]) -> Result<String> {
    let mut words = vec![path_text(&program.path)?];
    words.extend(program.first_arguments.iter().map(String::as_str));
    words.extend_from_slice(arguments);
    Ok(quote_and_join_shell_words(&words))
}

fn path_text(path: &Path) -> Result<&str> {
    path.to_str().with_context(|| format!("an editor's file cannot name {}; use a path in UTF-8", path.display()))
}
