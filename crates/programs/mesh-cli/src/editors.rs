//! The table of supported editors: where each editor stores its MCP server configuration, which settings Conclave's
//! entry there needs, and how the editor is started.

pub(crate) mod cline;
pub(crate) mod entry;

use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result};
use serde_json::{Value, json};

use crate::setup::{Format, Options, Request};
use crate::slot::Slot;
use crate::workspace::Machine;

#[derive(Debug)]
pub(crate) struct Editor {
    /// The name by which `--editor` selects this editor.
    pub name: &'static str,
    aliases: &'static [&'static str],
    /// The editor's name as shown in messages to the user.
    pub title: &'static str,
    location: Location,
    pub format: Format,
    /// The key under which the editor's configuration file lists its MCP servers, as a JSON object or a TOML table.
    pub servers_key: &'static str,
    /// Value of `type` in the editor's configuration of an MCP server that uses stdio, if the editor needs that field.
    stdio_type: Option<&'static str>,
    forwarding: Forwarding,
    /// Adds the further settings that this editor's entry needs.
    add_settings: fn(&mut Value),
    /// Size of the lists and texts in an answer, for an editor that cuts long results without telling the server.
    answer_bytes: Option<u32>,
    /// `None` if the editor speaks only stdio.
    http: Option<Http>,
    /// Seconds after which the server answers a `wait` call even without messages, so that the editor's own timeout
    /// does not abort the call.
    hold_seconds: u64,
    /// Seconds after which the editor ends a tool call, if the server's entry in the editor's configuration sets no
    /// time limit.
    pub default_limit_seconds: u64,
    pub limit: Option<Limit>,
    pub approval: Option<Approval>,
    /// Workspace file that configures the editor's stop hook, a command that runs whenever the AI agent finishes a
    /// response.
    pub hook_file: Option<&'static str>,
    /// Programs with arguments that start the editor in the current folder. The first that is installed is used.
    pub commands: &'static [&'static [&'static str]],
    /// `None` unless the first of `commands` runs in the terminal, as one process for each start.
    pub first_prompt: Option<FirstPrompt>,
    /// Keeps the first of `commands` from connecting to the other agents in a file for the whole machine.
    pub isolate: Option<Isolate>,
    /// A step that the user must take after `setup`.
    pub advice: Option<&'static str>,
}

type Isolate = fn(&Machine, &Request, &mut Command) -> Result<()>;

#[derive(Debug)]
enum Location {
    /// A path relative to the agent's workspace folder.
    Workspace(&'static str),
    /// One file for the whole machine, which the editor reads in every workspace.
    Machine(fn(&Machine) -> PathBuf),
}

/// The way in which environment variables get from the editor to the bridge.
#[derive(Debug)]
enum Forwarding {
    /// The editor decides by itself.
    Implicit,
    /// The entry lists their names in `env_vars`.
    ByName,
    /// The editor holds back what looks like a secret, unless the entry's `env` refers to it as `$NAME`.
    SecretsByReference,
}

/// The position of the first prompt among an editor's arguments.
#[derive(Debug, Clone, Copy)]
pub(crate) enum FirstPrompt {
    /// Before all flags, because some flags take every word that follows.
    First,
    /// After the user's words, which may begin with a subcommand.
    Last,
    Flag(&'static str),
}

#[derive(Debug)]
struct Http {
    entry_type: Option<&'static str>,
    url_key: &'static str,
    credential: Credential,
    /// Replaces [`Editor::commands`] if only some of the editor's programs can obtain the key.
    commands: Option<&'static [&'static [&'static str]]>,
}

/// The way in which an editor obtains the user's key. None of these ways writes the key to the editor's configuration
/// file.
#[derive(Debug)]
enum Credential {
    /// The editor's setting `headersHelper` names a command that prints the HTTP headers, which include the key.
    HelperCommand,
    /// The key is in an environment variable. The editor's `headers` setting refers to that variable with this
    /// opening, the name and `}`.
    HeaderWithVariable(&'static str),
    /// The editor's setting `bearer_token_env_var` names the environment variable that holds the key.
    VariableName,
}

/// An editor's timeout setting for tool calls. The setting belongs to the MCP server's entry in the editor's
/// configuration.
#[derive(Debug)]
pub(crate) struct Limit {
    pub key: &'static str,
    pub value: u64,
    pub units_per_second: u64,
}

/// The editor setting that approves tools in advance, so that the editor does not ask the user at each call.
#[derive(Debug)]
pub(crate) enum Approval {
    /// The tools are approved by rules under `permissions.allow` in a settings file. The string is the file's path,
    /// relative to the workspace.
    Rules(&'static str),
    /// The approved tools are listed in the `autoApprove` field of the editor's configuration entry for the MCP server.
    ToolList,
    /// The entry's `default_tools_approval_mode`.
    DefaultMode,
    /// The entry's `trust`, which covers all tools. The tools that must not be approved are therefore hidden.
    Trust,
}

/// Time limit for a call without the bridge. Some editors do not notice a dead gateway before that limit ends the call.
const DIRECT_LIMIT_SECONDS: u64 = 120;
const DIRECT_HOLD_SECONDS: u64 = DIRECT_LIMIT_SECONDS - 10;
/// Size of answers for an editor that cuts results at 40,000 bytes. A result can be three times as large as its answer.
const WITHIN_40_KB: Option<u32> = Some(12_000);

const CLAUDE_SETTINGS: &str = ".claude/settings.json";
const PLAIN_HTTP: Http =
    Http { entry_type: None, url_key: "url", credential: Credential::HeaderWithVariable("${env:"), commands: None };

/// The values that most editors share. Where an editor documents no time limit, 60 seconds are assumed.
const COMMON: Editor = Editor {
    name: "",
    aliases: &[],
    title: "",
    location: Location::Workspace(""),
    format: Format::Json,
    servers_key: "mcpServers",
    stdio_type: None,
    forwarding: Forwarding::Implicit,
    add_settings: |_| {},
    answer_bytes: None,
    http: Some(PLAIN_HTTP),
    hold_seconds: 50,
    default_limit_seconds: 60,
    limit: None,
    approval: None,
    hook_file: None,
    commands: &[],
    first_prompt: None,
    isolate: None,
    advice: None,
};

pub(crate) static EDITORS: [Editor; 10] = [
    Editor {
        name: "claude-code",
        aliases: &["claude", "claudecode"],
        title: "Claude Code",
        location: Location::Workspace(".mcp.json"),
        http: Some(Http { entry_type: Some("http"), credential: Credential::HelperCommand, ..PLAIN_HTTP }),
        hold_seconds: 3600,
        default_limit_seconds: 86_400,
        limit: Some(Limit { key: "timeout", value: 3_700_000, units_per_second: 1000 }),
        approval: Some(Approval::Rules(CLAUDE_SETTINGS)),
        hook_file: Some(CLAUDE_SETTINGS),
        commands: &[&["claude", "--mcp-config", ".mcp.json"]],
        first_prompt: Some(FirstPrompt::First),
        ..COMMON
    },
    Editor {
        name: "cursor",
        title: "Cursor",
        location: Location::Workspace(".cursor/mcp.json"),
        commands: &[&["cursor", "."]],
        ..COMMON
    },
    Editor {
        name: "cline",
        title: "Cline",
        location: Location::Machine(|machine| machine.cline_settings.clone()),
        // Cline cuts results at 8,000 characters.
        answer_bytes: Some(2_200),
        // Only the extension expands variables; the program `cline` does not.
        http: Some(Http { entry_type: Some("streamableHttp"), commands: Some(&[&["code", "."]]), ..PLAIN_HTTP }),
        hold_seconds: 3590,
        limit: Some(Limit { key: "timeout", value: 3600, units_per_second: 1 }),
        approval: Some(Approval::ToolList),
        commands: &[&["cline"], &["code", "."]],
        first_prompt: Some(FirstPrompt::Flag("-i")),
        isolate: Some(cline::prepare),
        advice: Some("With --approve, the program `cline` runs every tool without asking, also the shell."),
        ..COMMON
    },
    Editor {
        name: "vscode",
        aliases: &["code", "vs-code", "visual-studio-code", "copilot"],
        title: "VS Code",
        location: Location::Workspace(".vscode/mcp.json"),
        servers_key: "servers",
        stdio_type: Some("stdio"),
        http: Some(Http { entry_type: Some("http"), ..PLAIN_HTTP }),
        commands: &[&["code", "."]],
        ..COMMON
    },
    Editor {
        name: "windsurf",
        aliases: &["devin", "devin-desktop"],
        title: "Windsurf",
        location: Location::Workspace(".devin/mcp_config.json"),
        commands: &[&["windsurf", "."]],
        advice: Some("A Windsurf from before June 2026 does not read this file; it needs `--editor windsurf-legacy`."),
        ..COMMON
    },
    Editor {
        name: "windsurf-legacy",
        title: "Windsurf (before June 2026)",
        location: Location::Machine(|machine| machine.home.join(".codeium/windsurf/mcp_config.json")),
        http: Some(Http { url_key: "serverUrl", ..PLAIN_HTTP }),
        commands: &[&["windsurf", "."]],
        ..COMMON
    },
    Editor {
        name: "codex",
        aliases: &["codex-cli"],
        title: "Codex",
        location: Location::Workspace(".codex/config.toml"),
        format: Format::Toml,
        servers_key: "mcp_servers",
        forwarding: Forwarding::ByName,
        add_settings: add_codex_settings,
        answer_bytes: WITHIN_40_KB,
        http: Some(Http { credential: Credential::VariableName, ..PLAIN_HTTP }),
        hold_seconds: 3590,
        default_limit_seconds: 120,
        limit: Some(Limit { key: "tool_timeout_sec", value: 3600, units_per_second: 1 }),
        approval: Some(Approval::DefaultMode),
        // The shared background server would lack this terminal's variables, and keep acting after it is closed.
        commands: &[&["codex", "--no-daemon"]],
        first_prompt: Some(FirstPrompt::Last),
        advice: Some("Codex reads this file only in a project that you trust, so trust the folder when Codex asks."),
        ..COMMON
    },
    Editor {
        name: "gemini",
        aliases: &["gemini-cli"],
        title: "Gemini CLI",
        location: Location::Workspace(".gemini/settings.json"),
        forwarding: Forwarding::SecretsByReference,
        answer_bytes: WITHIN_40_KB,
        http: Some(Http { url_key: "httpUrl", credential: Credential::HeaderWithVariable("${"), ..PLAIN_HTTP }),
        hold_seconds: 3590,
        default_limit_seconds: 600,
        limit: Some(Limit { key: "timeout", value: 3_600_000, units_per_second: 1000 }),
        approval: Some(Approval::Trust),
        commands: &[&["gemini"]],
        first_prompt: Some(FirstPrompt::Flag("--prompt-interactive")),
        advice: Some("Gemini CLI reads this file only in a folder that you trust, so trust the folder when it asks."),
        ..COMMON
    },
    Editor {
        name: "opencode",
        aliases: &["open-code"],
        title: "opencode",
        location: Location::Workspace("opencode.json"),
        servers_key: "mcp",
        stdio_type: Some("local"),
        add_settings: convert_to_opencode_entry,
        answer_bytes: WITHIN_40_KB,
        http: Some(Http {
            entry_type: Some("remote"),
            credential: Credential::HeaderWithVariable("{env:"),
            ..PLAIN_HTTP
        }),
        hold_seconds: 3590,
        limit: Some(Limit { key: "timeout", value: 3_600_000, units_per_second: 1000 }),
        commands: &[&["opencode"]],
        first_prompt: Some(FirstPrompt::Flag("--prompt")),
        advice: Some(
            "opencode runs every tool without asking, also the shell, unless its setting `permission` differs.",
        ),
        ..COMMON
    },
    Editor {
        name: "claude-desktop",
        aliases: &["desktop", "claudedesktop"],
        title: "Claude Desktop",
        location: Location::Machine(|machine| machine.application_settings.join("Claude/claude_desktop_config.json")),
        http: None,
        commands: if cfg!(target_os = "macos") { &[&["open", "-a", "Claude"]] } else { &[&["claude-desktop"]] },
        advice: Some("Claude Desktop reads this file when it starts, so quit Claude Desktop if it is running."),
        ..COMMON
    },
];

/// Editor programs to look for, in this order, when the user names no editor. Each is a name or alias in `EDITORS`.
const DETECTED_PROGRAMS: [&str; 8] = ["claude", "cursor", "code", "windsurf", "codex", "gemini", "cline", "opencode"];

/// Finds an editor by its name or an alias.
pub(crate) fn parse(name: &str) -> Result<&'static Editor> {
    let wanted = name.trim().to_lowercase().replace([' ', '_'], "-");
    let found = EDITORS.iter().find(|editor| editor.name == wanted || editor.aliases.contains(&wanted.as_str()));
    found.with_context(|| format!("there is no editor `{name}`; use one of {}", names()))
}

/// Chooses the editor. Takes the first of these that is available: `flag`, the editor that an environment variable
/// names, the editor last used in the workspace (`last`), and the first installed editor.
pub(crate) fn choose(machine: &Machine, flag: Option<&'static Editor>, last: Option<&str>) -> Result<&'static Editor> {
    if let Some(editor) = flag {
        return Ok(editor);
    }
    if let Some((variable, value)) = &machine.editor_variable {
        return parse(value).with_context(|| format!("{variable} cannot be used"));
    }
    let installed = DETECTED_PROGRAMS.into_iter().find(|name| machine.find_program(name, &machine.home).is_some());
    parse(last.or(installed).with_context(|| {
        format!("none of {} is in PATH; name the editor with --editor: {}", DETECTED_PROGRAMS.join(", "), names())
    })?)
}

fn add_codex_settings(entry: &mut Value) {
    // In a script, a wait would return to the model every few seconds.
    entry["omit_tools_from"] = json!(["code_mode", "deferred"]);
    // Codex waits only a second for an optional server, and then sends the first prompt without its tools.
    entry["required"] = json!(true);
    // The keychain may ask the user for a password first.
    entry["startup_timeout_sec"] = json!(60);
}

/// opencode takes the program and its arguments as one list, and has its own name for `env`.
fn convert_to_opencode_entry(entry: &mut Value) {
    let words = json!(entry::command_words(entry));
    let Value::Object(fields) = entry else { return };
    if fields.remove("args").is_some() {
        fields.insert("command".into(), words);
    } else {
        // Otherwise a refused key starts an OAuth login.
        fields.insert("oauth".into(), json!(false));
    }
    if let Some(variables) = fields.remove("env") {
        fields.insert("environment".into(), variables);
    }
}

fn names() -> String {
    EDITORS.iter().map(|editor| editor.name).collect::<Vec<_>>().join(", ")
}

impl Editor {
    /// Returns the longest duration of a `wait` call, in seconds.
    pub(crate) fn hold(&self, options: Options) -> u64 {
        if options.http { self.hold_seconds.min(DIRECT_HOLD_SECONDS) } else { self.hold_seconds }
    }

    pub(crate) fn commands_for(&self, options: Options) -> &'static [&'static [&'static str]] {
        self.http.as_ref().filter(|_| options.http).and_then(|http| http.commands).unwrap_or(self.commands)
    }

    /// Returns the path of the file that configures the editor's MCP servers for the workspace `folder`.
    pub(crate) fn file(&self, machine: &Machine, folder: &Path) -> PathBuf {
        match self.location {
            Location::Workspace(path) => folder.join(path),
            Location::Machine(path) => path(machine),
        }
    }

    /// Returns true if all windows of the editor on this machine read the same configuration file.
    pub(crate) fn has_machine_wide_config_file(&self) -> bool {
        matches!(self.location, Location::Machine(_))
    }

    /// True if each window is a process in a terminal, which reads the files of its workspace.
    pub(crate) fn runs_only_in_terminal(&self) -> bool {
        self.first_prompt.is_some() && !self.has_machine_wide_config_file()
    }

    /// Names the windows that get all agents of a file for the whole machine.
    pub(crate) fn windows_that_share_the_file(&self) -> String {
        let exception = self.isolate.map(|_| format!(", except a `{}` that `run` starts,", self.name));
        format!("every window of {}{}", self.title, exception.unwrap_or_default())
    }

    pub(crate) fn entry_name(&self, slot: &Slot) -> String {
        if self.has_machine_wide_config_file() {
            format!("mesh-{}-{}", slot.mesh, slot.agent)
        } else {
            "mesh".to_owned()
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn aliases_and_other_spellings_name_the_same_editor() {
        for (text, name) in [("Claude Code", "claude-code"), ("code", "vscode"), ("claude_desktop", "claude-desktop")] {
            assert_eq!(parse(text).unwrap().name, name);
        }
        assert!(DETECTED_PROGRAMS.iter().all(|program| parse(program).unwrap().commands[0][0] == *program));
        assert!(parse("emacs").unwrap_err().to_string().contains("claude-code, cursor"));
    }

    #[cfg(unix)]
    #[test]
    fn every_terminal_editor_is_found_if_it_is_the_only_one() {
        for editor in EDITORS.iter().filter(|editor| editor.first_prompt.is_some()) {
            let mut home = crate::setup::tests::Home::new();
            home.create_empty_executable(&format!("bin/{}", editor.commands[0][0]));
            home.machine.search_path = Some(home.machine.home.join("bin").into());
            assert_eq!(choose(&home.machine, None, None).unwrap().name, editor.name);
        }
    }

    #[test]
    fn editor_is_chosen_by_flag_then_by_environment_variable_then_by_last_use() {
        let home = tempfile::tempdir().unwrap();
        let mut machine = Machine::with_home(home.path());
        assert!(choose(&machine, None, None).unwrap_err().to_string().contains("--editor"));
        assert_eq!(choose(&machine, None, Some("codex")).unwrap().name, "codex");
        machine.editor_variable = Some(("MESHCODE_EDITOR", "cursor".to_owned()));
        assert_eq!(choose(&machine, None, Some("codex")).unwrap().name, "cursor");
        assert_eq!(choose(&machine, parse("cline").ok(), Some("codex")).unwrap().name, "cline");
    }
}
