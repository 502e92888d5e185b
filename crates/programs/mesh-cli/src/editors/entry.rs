//! Turns an editor's description in `EDITORS` into edits of that editor's configuration files.

use std::path::Path;

use anyhow::{Context, Result};
use serde_json::{Value, json};

use super::{Approval, Credential, Editor};
use crate::Program;
use crate::login::KEY_VARIABLE;
use crate::setup::{Edit, FileEdits, Format, Request, files};
use crate::slot::Slot;
use crate::workspace::Machine;

/// The MCP tools that `--approve` lets the editor call without asking the user. The names are given without their
/// prefix. `take_over` is left out, because it stops another window from acting as the agent.
const APPROVED_TOOLS: [&str; 19] = [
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
];

/// Returns the edits that connect the editor of `request` to the agent.
pub(crate) fn edits(machine: &Machine, program: &Program, request: &Request) -> Result<Vec<FileEdits>> {
    let Request { editor, options, folder, .. } = request;
    let name = editor.entry_name(&request.slot);
    let mut entry =
        if options.http { http_mcp_server_entry(program, request)? } else { stdio_entry(machine, program, request)? };
    if let Some(limit) = &editor.limit {
        entry[limit.key] = json!(limit.value);
    }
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
            entry["tools"] = json!({"meshcode_take_over": {"approval_mode": "prompt"}});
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
    if let Some(url) = editor.http.as_ref().and_then(|http| entry[http.url_key].as_str()) {
        let mut pairs = form_urlencoded::parse(url.split_once('?')?.1.as_bytes());
        return pairs.find(|(name, _)| name == "hold")?.1.parse().ok();
    }
    let words: Vec<&str> = entry["args"].as_array()?.iter().filter_map(Value::as_str).collect();
    words.iter().flat_map(|word| word.split('=')).skip_while(|word| *word != "--hold").nth(1)?.parse().ok()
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
    let mut entry = json!({"command": path_text(&program.path)?, "args": arguments});
    if let Some(entry_type) = editor.stdio_type {
        entry["type"] = json!(entry_type);
    }
    if let Some(key) = editor.forwarded_variables_key {
        entry[key] = json!([KEY_VARIABLE]);
    }
    // An editor passes few of its environment variables on to the MCP servers that it starts, so `CONCLAVE_TLS_CA` may
    // not reach the server. Set that variable in the server's configuration entry.
    if let Some(file) = machine.tls_ca.as_ref().filter(|_| address.starts_with("https://")) {
        entry["env"] = json!({"CONCLAVE_TLS_CA": path_text(file)?});
    }
    let proxy = &machine.proxy;
    if proxy.applies_to(address) {
        // An editor's file is often committed, so it must not hold the proxy's password.
        if !proxy.has_credentials() {
            entry["env"]["HTTPS_PROXY"] = json!(proxy.url);
        } else if let Some(key) = editor.forwarded_variables_key {
            entry[key] = json!([KEY_VARIABLE, "HTTPS_PROXY", "https_proxy"]);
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
        Credential::HeaderWithVariable => {
            json!({"headers": {"Authorization": format!("Bearer ${{env:{KEY_VARIABLE}}}")}})
        }
        Credential::VariableName => json!({"bearer_token_env_var": KEY_VARIABLE}),
    };
    let url = format!("{address}/mcp?mesh={}&agent={}&hold={}", slot.mesh, slot.agent, editor.hold_seconds);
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
