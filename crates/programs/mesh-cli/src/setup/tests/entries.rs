//! Tests the configuration files and MCP server entries that `setup` writes for each editor.

use serde_json::{Value, json};

use super::{Home, read};
use crate::setup::{Options, Request, parts};
use crate::workspace::Workspace;

const ADDRESS: &str = "http://127.0.0.1:7400";

fn with_options(home: &Home, editor: &str, options: Options) -> Request {
    let request = Request { options, ..home.request(editor) };
    home.install(&request).unwrap();
    request
}

#[cfg(target_os = "linux")]
#[test]
fn each_editors_config_file_gets_the_bridge_command_with_that_editors_timeouts() {
    let shared = "/mcpServers/mesh-shop-backend";
    let variables = ["CONCLAVE_MESH_KEY", "CONCLAVE_MESH_AGENT", "DBUS_SESSION_BUS_ADDRESS", "XDG_RUNTIME_DIR"];
    let codex = json!({
        "env_vars": variables,
        "omit_tools_from": ["code_mode", "deferred"],
        "required": true,
        "startup_timeout_sec": 60,
        "tool_timeout_sec": 3600,
    });
    let variables = json!({"CONCLAVE_MESH_KEY": "$CONCLAVE_MESH_KEY", "CONCLAVE_MESH_AGENT": "$CONCLAVE_MESH_AGENT"});
    let gemini = json!({"timeout": 3_600_000, "env": variables});
    for (editor, file, pointer, hold, mut expected) in [
        ("claude-code", "my project/.mcp.json", "/mcpServers/mesh", "3600", json!({"timeout": 3_700_000})),
        ("cursor", "my project/.cursor/mcp.json", "/mcpServers/mesh", "50", json!({})),
        ("cline", ".cline/data/settings/cline_mcp_settings.json", shared, "3590", json!({"timeout": 3600})),
        ("vscode", "my project/.vscode/mcp.json", "/servers/mesh", "50", json!({"type": "stdio"})),
        ("windsurf", "my project/.devin/mcp_config.json", "/mcpServers/mesh", "50", json!({})),
        ("windsurf-legacy", ".codeium/windsurf/mcp_config.json", shared, "50", json!({})),
        ("codex", "my project/.codex/config.toml", "/mcp_servers/mesh", "3590", codex),
        ("gemini", "my project/.gemini/settings.json", "/mcpServers/mesh", "3590", gemini),
        ("claude-desktop", ".config/Claude/claude_desktop_config.json", shared, "50", json!({})),
    ] {
        let home = Home::new();
        let request = with_options(&home, editor, Options::default());
        expected["command"] = json!(home.program.path);
        let mut arguments = vec!["mesh", "serve", "shop/backend", "--hold", hold, "--address", ADDRESS];
        match editor {
            "cline" => arguments.extend(["--answer-bytes", "2200"]),
            "codex" | "gemini" => arguments.extend(["--answer-bytes", "12000"]),
            _ => {}
        }
        expected["args"] = json!(arguments);
        let document = request.editor.format.read(&read(&home.machine.home.join(file))).unwrap();
        assert_eq!(document.pointer(pointer), Some(&expected), "{editor}");
    }
}

#[test]
fn opencode_gets_its_command_as_one_list_and_its_own_form_of_variables() {
    let mut home = Home::new();
    home.machine.tls_ca = Some("/etc/ca.pem".into());
    let address = "https://127.0.0.1:7400";
    let request = Request { address: address.to_owned(), ..home.request("opencode") };
    home.install(&request).unwrap();
    let mut command = vec![home.program.path.to_str().unwrap(), "mesh", "serve", "shop/backend", "--hold", "3590"];
    command.extend(["--address", address, "--answer-bytes", "12000"]);
    let environment = json!({"CONCLAVE_TLS_CA": "/etc/ca.pem"});
    let expected = json!({"type": "local", "command": command, "environment": environment, "timeout": 3_600_000});
    let file: Value = serde_json::from_str(&read(&home.project.join("opencode.json"))).unwrap();
    assert_eq!(file["mcp"]["mesh"], expected);

    let direct = home.entry(&with_options(&home, "opencode", Options { http: true, ..Options::default() })).unwrap();
    assert_eq!(direct["type"], "remote");
    assert_eq!(direct["headers"]["Authorization"], "Bearer {env:CONCLAVE_MESH_KEY}");
}

#[test]
fn http_entries_contain_the_url_and_an_environment_variable_instead_of_the_key() {
    let url = |hold: u32| format!("{ADDRESS}/mcp?mesh=shop&agent=backend&hold={hold}");
    let sized = |bytes: u32| format!("{}&answer_bytes={bytes}", url(110));
    let headers = json!({
        "Authorization": "Bearer ${env:CONCLAVE_MESH_KEY}",
        "Conclave-Window": "run-${env:CONCLAVE_MESH_WINDOW}",
    });
    let codex = json!({
        "url": sized(12_000),
        "bearer_token_env_var": "CONCLAVE_MESH_KEY",
        "env_http_headers": {"Conclave-Window": "CONCLAVE_MESH_WINDOW"},
        "omit_tools_from": ["code_mode", "deferred"],
        "required": true,
        "startup_timeout_sec": 60,
        "tool_timeout_sec": 120,
    });
    let options = Options { http: true, ..Options::default() };
    let home = Home::new();
    for (editor, expected) in [
        ("cursor", json!({"url": url(50), "headers": headers})),
        ("cline", json!({"type": "streamableHttp", "url": sized(2_200), "headers": headers, "timeout": 120})),
        ("vscode", json!({"type": "http", "url": url(50), "headers": headers})),
        ("windsurf", json!({"url": url(50), "headers": headers})),
        ("windsurf-legacy", json!({"serverUrl": url(50), "headers": headers})),
        ("codex", codex),
    ] {
        assert_eq!(home.entry(&with_options(&home, editor, options)), Some(expected), "{editor}");
    }
    let error = home.install(&Request { options, ..home.request("claude-desktop") }).unwrap_err();
    assert!(error.to_string().contains("leave out --http"), "{error}");
}

#[cfg(unix)]
#[test]
fn helper_and_hook_commands_quote_a_program_path_with_spaces_and_quotes() {
    let mut home = Home::new();
    home.program.path = "/opt/Ann's \"best\" $tools/conclave".into();
    let request = with_options(&home, "claude-code", Options { http: true, hook: true, approve: false });
    let words = |command: &Value| {
        let script = format!("printf '%s|' {}", command.as_str().unwrap());
        String::from_utf8(std::process::Command::new("sh").args(["-c", &script]).output().unwrap().stdout).unwrap()
    };
    let program = home.program.path.display();
    let entry = home.entry(&request).unwrap();
    assert_eq!(entry["type"], "http");
    assert_eq!(words(&entry["headersHelper"]), format!("{program}|mesh|headers|shop/backend|--address|{ADDRESS}|"));
    let settings: Value = serde_json::from_str(&read(&home.project.join(".claude/settings.json"))).unwrap();
    assert_eq!(words(&settings["hooks"]["Stop"][0]["hooks"][0]["command"]), format!("{program}|mesh|hook|"));
}

#[test]
fn approve_flag_auto_approves_every_tool_except_take_over_and_remove_agent() {
    let home = Home::new();
    let options = Options { approve: true, ..Options::default() };
    with_options(&home, "claude-code", options);
    let settings: Value = serde_json::from_str(&read(&home.project.join(".claude/settings.json"))).unwrap();
    let cline = home.entry(&with_options(&home, "cline", options)).unwrap();
    for (list, wait) in
        [(&settings["permissions"]["allow"], "mcp__mesh__meshcode_wait"), (&cline["autoApprove"], "meshcode_wait")]
    {
        assert_eq!(list.as_array().unwrap().len(), 27);
        assert!(list.as_array().unwrap().contains(&json!(wait)) && !list.to_string().contains("take_over"));
    }
    let codex = home.entry(&with_options(&home, "codex", options)).unwrap();
    assert_eq!(codex["default_tools_approval_mode"], "approve");
    assert_eq!(codex["tools"]["meshcode_take_over"]["approval_mode"], "prompt");

    with_options(&home, "claude-code", Options::default());
    assert!(!home.project.join(".claude").exists());
}

#[test]
fn entry_for_an_https_address_names_the_ca_file() {
    let mut home = Home::new();
    home.machine.tls_ca = Some("/etc/ca.pem".into());
    let request = Request { address: "https://127.0.0.1:7400".to_owned(), ..home.request("cursor") };
    home.install(&request).unwrap();
    assert_eq!(home.entry(&request).unwrap()["env"], json!({"CONCLAVE_TLS_CA": "/etc/ca.pem"}));
}

#[test]
fn only_the_agents_own_workspace_gets_instructions() {
    let home = Home::new();
    let own = home.request_for_agent_workspace("codex", "tester");
    home.install(&own).unwrap();
    home.install(&home.request("codex")).unwrap();
    for name in ["AGENTS.md", "CLAUDE.md"] {
        let text = read(&own.folder.join(name));
        assert!(text.lines().count() == 1 && text.contains("`tester`") && text.contains("meshcode_whoami"), "{text}");
        assert!(!home.project.join(name).exists());
    }
    let workspace = Workspace::read(&own.folder).unwrap().unwrap();
    assert_eq!(workspace.slot.to_string(), "shop/tester");
    assert_eq!(workspace.editor.as_deref(), Some("codex"));
}

#[test]
fn only_a_terminal_editor_with_the_bridge_can_share_another_agents_workspace() {
    let home = Home::new();
    home.install(&home.request("cursor")).unwrap();
    let other = Request { folder: home.project.clone(), ..home.request_for_agent_workspace("codex", "tester") };
    home.install(&other).unwrap();
    let workspace = Workspace::read(&home.project).unwrap().unwrap();
    assert_eq!((workspace.slot.agent.as_str(), workspace.editor.as_deref()), ("backend", Some("cursor")));

    let direct = Request { options: Options { http: true, ..Options::default() }, ..other };
    let graphical = Request { folder: home.project.clone(), ..home.request_for_agent_workspace("vscode", "tester") };
    for request in [direct, graphical] {
        assert!(home.install(&request).unwrap_err().to_string().contains("is the workspace of shop/backend"));
    }
}

#[test]
fn plan_writes_no_file_and_reports_whether_all_its_changes_are_additions_to_the_workspace() {
    let home = Home::new();
    super::write(&home.file(&home.request("cursor")), "{}");
    let before = home.snapshot();
    for (editor, only_adds) in [("codex", true), ("cursor", false), ("cline", false)] {
        let plan = parts::install(&home.machine, &home.program, &home.request(editor)).unwrap();
        assert_eq!(plan.only_adds_files_to_folder(&home.project), only_adds, "{editor}");
    }
    assert_eq!(home.snapshot(), before);
}

#[test]
fn entry_names_the_proxy_unless_its_url_holds_a_password() {
    for (url, expected) in [
        ("http://proxy.test:3128", json!({"HTTPS_PROXY": "http://proxy.test:3128", "NO_PROXY": "inside.test"})),
        ("http://ada:pw@proxy.test:3128", json!({"NO_PROXY": "inside.test"})),
    ] {
        for editor in ["cursor", "codex"] {
            let mut home = Home::new();
            home.machine.proxy = crate::proxy::ProxySettings { url: url.into(), exceptions: "inside.test".into() };
            let request = Request { address: "https://gateway.test".to_owned(), ..home.request(editor) };
            assert!(!home.install(&request).unwrap().contains("ada:pw"));
            assert_eq!(home.entry(&request).unwrap()["env"], expected);
        }
    }
}
