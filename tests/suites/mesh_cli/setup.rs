//! Tests `setup` for every editor, on a configuration that already has comments and another server.

use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};
use conclave_tests::cluster::binary;
use serde_json::json;

use crate::mesh_cli::bridge_process::{BridgeProcess, OLD_PROTOCOL};
use crate::mesh_cli::user::{User, start_cluster_with_account_owner};

const JSON_CONFIGURATION: &str = r#"// The user's first comment.
{
    "SERVERS": {
        /* The user's second comment. */
        "other": {"command": "other-server", "args": ["--quiet"]} // The user's third comment.
    },
    "alphabeticallyFirst": true
}
"#;
const TOML_CONFIGURATION: &str = r#"# The user's first comment.
model   = "some-model"

# The user's second comment.
[mcp_servers.other]
command = "other-server"
args = [ "--quiet" ] # The user's third comment.
"#;
/// Text fragments of the sample JSON and TOML configurations that `setup` must preserve, in this order.
const KEPT: [&str; 5] = ["first comment.", "second comment.", "other-server", "--quiet", "third comment."];

const DESKTOP_FILE: &str = if cfg!(target_os = "macos") {
    "Library/Application Support/Claude/claude_desktop_config.json"
} else {
    ".config/Claude/claude_desktop_config.json"
};
/// Each editor's name, its configuration file, and the `hold` parameter expected in that file (the maximum duration of
/// a `wait` call, in seconds). Paths are relative to the home folder. The folder `code` is the workspace.
const EDITORS: [(&str, &str, &str); 9] = [
    ("claude-code", "code/.mcp.json", "3600"),
    ("cursor", "code/.cursor/mcp.json", "50"),
    ("cline", ".cline/data/settings/cline_mcp_settings.json", "3590"),
    ("vscode", "code/.vscode/mcp.json", "50"),
    ("windsurf", "code/.devin/mcp_config.json", "50"),
    ("codex", "code/.codex/config.toml", "3590"),
    ("gemini", "code/.gemini/settings.json", "3590"),
    ("opencode", "code/opencode.json", "3590"),
    ("claude-desktop", DESKTOP_FILE, "50"),
];

#[tokio::test]
#[expect(clippy::print_stdout, reason = "the table is the result that a reader of the test's output looks for")]
async fn setup_keeps_other_config_entries_and_remove_restores_the_original_file_for_every_editor() -> Result<()> {
    let (_cluster, owner) = start_cluster_with_account_owner().await?;
    let mut table = vec![format!("{:<15} {:<45} {:<5} result", "editor", "file", "hold")];
    let mut failures = 0;
    for (editor, file, hold) in EDITORS {
        let result = match check_editor_setup_and_removal(&owner, editor, file, hold).await {
            Ok(()) => "diff shown, entries and comments kept, bridge works, bytes restored".to_owned(),
            Err(error) => {
                failures += 1;
                format!("FAILED: {error:#}")
            }
        };
        table.push(format!("{editor:<15} {file:<45} {hold:<5} {result}"));
    }
    println!("{}", table.join("\n"));
    assert_eq!(failures, 0, "see the table above");

    file_that_does_not_parse_is_left_alone(&owner).await
}

async fn check_editor_setup_and_removal(owner: &User, editor: &str, file: &str, hold: &str) -> Result<()> {
    let mesh = format!("team-{editor}");
    owner.create_team(&mesh).await?;
    let user = User::new(&owner.address, &owner.key)?;
    let original = match editor {
        "codex" => TOML_CONFIGURATION.to_owned(),
        "vscode" => JSON_CONFIGURATION.replace("SERVERS", "servers"),
        "opencode" => JSON_CONFIGURATION.replace("SERVERS", "mcp"),
        _ => JSON_CONFIGURATION.replace("SERVERS", "mcpServers"),
    };
    let path = write_file(&user, file, &original)?;
    let setup = ["setup", &mesh, "bob", "--editor", editor, "--dir", "code", "--yes"];

    let shown = user.run(&setup).await?;
    let slot = format!("{mesh}/bob");
    ensure!(shown.lines().any(|line| line.starts_with('+') && line.contains("\"serve\"")), "no diff in:\n{shown}");
    let written = std::fs::read_to_string(&path)?;
    let positions: Option<Vec<usize>> = KEPT.iter().map(|part| written.find(part)).collect();
    ensure!(positions.is_some_and(|positions| positions.is_sorted()), "a part was lost or moved:\n{written}");
    ensure!(!written.contains(&user.key) && !shown.contains(&user.key), "the key was written or shown");
    let backup = std::fs::read_to_string(format!("{}.before-conclave", path.display())).context("no backup")?;
    ensure!(backup == original, "the backup differs:\n{backup}");
    user.run(&setup).await?;
    ensure!(std::fs::read_to_string(&path)? == written, "a second setup changed the file");

    let (program, arguments) = parse_bridge_command(&written)?;
    ensure!(Path::new(&program).canonicalize()? == binary()?.canonicalize()?, "the program is {program}");
    ensure!(arguments[..7] == ["mesh", "serve", &slot, "--hold", hold, "--address", &user.address], "{arguments:?}");
    let mut command = user.command(program);
    command.args(arguments).env_remove("CONCLAVE_MESH_ADDRESS");
    let mut bridge = BridgeProcess::start(command, OLD_PROTOCOL).await?;
    let me = bridge.call("whoami", json!({})).await?;
    ensure!(me["meshwork"] == mesh && me["agent"] == "bob", "{me}");
    bridge.close().await?;

    user.run(&[&setup[..], &["--remove"][..]].concat()).await?;
    let restored = std::fs::read_to_string(&path)?;
    ensure!(restored == original, "--remove left:\n{restored}");
    Ok(())
}

async fn file_that_does_not_parse_is_left_alone(owner: &User) -> Result<()> {
    owner.create_team("broken").await?;
    let broken = r#"{"mcpServers": {"other": "#;
    let path = write_file(owner, "code/.cursor/mcp.json", broken)?;
    let outcome = owner.try_run(&["setup", "broken", "bob", "--editor", "cursor", "--dir", "code", "--yes"]).await?;
    assert!(outcome.code == Some(1) && outcome.stderr.contains("mcp.json"), "{outcome:?}");
    assert_eq!(std::fs::read_to_string(path)?, broken);
    Ok(())
}

/// Writes `file` under the user's home folder and returns its path. Also creates the workspace folder `code` there.
fn write_file(user: &User, file: &str, content: &str) -> Result<PathBuf> {
    let path = user.home().join(file);
    std::fs::create_dir_all(user.home().join("code"))?;
    std::fs::create_dir_all(path.parent().context("no folder")?)?;
    std::fs::write(&path, content)?;
    Ok(path)
}

/// Extracts the command that starts the MCP bridge from an editor's configuration file, and returns its program and
/// arguments. The same text search works for JSON and TOML, because both write strings and lists alike.
fn parse_bridge_command(configuration: &str) -> Result<(String, Vec<String>)> {
    let serve = configuration.find("\"serve\"").context("no entry of the bridge")?;
    let start = configuration[..serve].rfind('[').context("no list of arguments")?;
    let end = serve + configuration[serve..].find(']').context("no list of arguments")?;
    let quoted = |text: &str| -> Vec<String> { text.split('"').skip(1).step_by(2).map(str::to_owned).collect() };
    let program = quoted(configuration).into_iter().find(|text| text.starts_with('/')).context("no program")?;
    // opencode has the program in the same list.
    let arguments = quoted(&configuration[start..end]).into_iter().filter(|word| *word != program).collect();
    Ok((program, arguments))
}
