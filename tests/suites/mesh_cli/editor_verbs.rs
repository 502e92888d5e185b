//! Tests the subcommands that start an editor, check its setup or are called by it: `run`, `doctor`, `hook` and
//! `headers`.

use std::os::unix::fs::PermissionsExt;

use anyhow::{Context, Result};
use conclave_tests::cluster::binary;
use conclave_tests::mesh::{NEWEST_PROTOCOL, Window};
use serde_json::{Value, json};

use crate::mesh_cli::bridge_process::{BridgeProcess, EDITOR_NAME};
use crate::mesh_cli::user::{User, assert_contains, finish, start_cluster_with_account_owner};

#[tokio::test]
async fn run_doctor_hook_and_headers_subcommands_each_work_with_an_editor() -> Result<()> {
    let (cluster, owner) = start_cluster_with_account_owner().await?;
    let new_machine = || User::new(&owner.address, &owner.key);
    run_command_starts_the_editor_unless_the_agent_is_live(&new_machine()?).await?;
    two_agents_share_a_checkout_and_each_bridge_acts_as_its_own(&new_machine()?).await?;
    doctor_reports_a_broken_file_and_a_wrong_key(new_machine()?).await?;
    hook_blocks_only_the_first_stop_with_unread_messages_and_never_blocks_on_errors(new_machine()?).await?;
    headers_command_prints_one_stable_window_id_per_editor_process(&owner).await?;
    assert_eq!(cluster.panics(), Vec::<String>::new());
    Ok(())
}

async fn run_command_starts_the_editor_unless_the_agent_is_live(user: &User) -> Result<()> {
    user.create_team("launch").await?;
    let editor = user.programs().join("claude");
    std::fs::write(&editor, "#!/bin/sh\n{ pwd; echo \"$@\"; } > \"$HOME/started\"\n")?;
    std::fs::set_permissions(&editor, std::fs::Permissions::from_mode(0o755))?;
    let started = user.home().join("started");
    let run = ["run", "bob", "--mesh", "launch"];

    let mut bob = BridgeProcess::of_bob(user, "launch", NEWEST_PROTOCOL).await?;
    assert_eq!(bob.call("status", json!({})).await?["ok"], true);
    let refused = user.try_run(&run).await?;
    assert_eq!(refused.code, Some(1), "{refused:?}");
    assert_contains(&refused.stderr, &[EDITOR_NAME, "--take-over"]);
    assert!(!started.exists());
    bob.close().await?;

    user.run(&run).await?;
    assert_contains(&std::fs::read_to_string(started)?, &["/conclave/launch-bob\n", "--mcp-config"]);
    assert_contains(&std::fs::read_to_string(user.home().join("conclave/launch-bob/.mcp.json"))?, &["launch/bob"]);
    Ok(())
}

async fn two_agents_share_a_checkout_and_each_bridge_acts_as_its_own(user: &User) -> Result<()> {
    let editor = user.programs().join("claude");
    std::fs::write(&editor, "#!/bin/sh\npwd; echo \"$@\"; echo \"$CONCLAVE_MESH_AGENT\"\n")?;
    std::fs::set_permissions(&editor, std::fs::Permissions::from_mode(0o755))?;
    for (agent, role) in [("alice", "plans"), ("bob", "builds"), ("bob", "tests")] {
        user.run(&["go", agent, "--mesh", "pair", "--dir", "checkout", "--role", role, "--yes"]).await?;
    }
    for (agent, role) in [("alice", "plans"), ("bob", "tests")] {
        let started = user.run(&["run", agent, "--", "--continue"]).await?;
        assert_contains(&started, &["/checkout\n", "meshcode_wait", "--continue"]);
        assert_contains(&std::fs::read_to_string(user.home().join("checkout/.mcp.json"))?, &["pair/alice"]);
        let mut command = user.mesh(&["serve", "pair/alice"])?;
        command.env("CONCLAVE_MESH_AGENT", started.lines().last().context("no output")?);
        let mut bridge = BridgeProcess::start(command, NEWEST_PROTOCOL).await?;
        let me = bridge.call("whoami", json!({})).await?;
        assert!(me["agent"] == agent && me["role"] == role, "{me}");
        bridge.close().await?;
    }
    user.run(&["setup", "pair", "bob", "--remove"]).await?;
    assert!(user.home().join("checkout/.mcp.json").exists());
    Ok(())
}

async fn doctor_reports_a_broken_file_and_a_wrong_key(mut user: User) -> Result<()> {
    user.create_team("clinic").await?;
    user.run(&["setup", "clinic", "bob", "--editor", "cursor", "--yes"]).await?;
    assert_contains(&user.run(&["doctor"]).await?, &["olivia", "clinic"]);

    let file = user.home().join("conclave/clinic-bob/.cursor/mcp.json");
    let healthy = std::fs::read(&file)?;
    std::fs::write(&file, "{ broken")?;
    let outcome = user.try_run(&["doctor"]).await?;
    assert_eq!(outcome.code, Some(1), "{outcome:?}");
    assert_contains(&format!("{outcome:?}"), &["mcp.json"]);

    std::fs::write(&file, healthy)?;
    user.key = "mc_wrong".to_owned();
    let outcome = user.try_run(&["doctor"]).await?;
    assert_eq!(outcome.code, Some(1), "{outcome:?}");
    Ok(())
}

async fn hook_blocks_only_the_first_stop_with_unread_messages_and_never_blocks_on_errors(mut user: User) -> Result<()> {
    let alice = user.create_team("hooked").await?;
    user.run(&["setup", "hooked", "bob", "--editor", "claude-code", "--yes"]).await?;
    let below_workspace = user.home().join("conclave/hooked-bob/src");
    std::fs::create_dir(&below_workspace)?;
    let first_stop = json!({"hook_event_name": "Stop", "cwd": below_workspace, "stop_hook_active": false}).to_string();
    assert_eq!(hook(&user, &first_stop).await?, "");

    alice.call("send", json!({"to": "bob", "text": "one more thing"})).await?;
    let decision: Value = serde_json::from_str(&hook(&user, &first_stop).await?)?;
    assert_eq!(decision["decision"], "block");
    assert_contains(&decision["reason"].to_string(), &["1 unread message", "meshcode_wait"]);

    let second_stop = json!({"cwd": below_workspace, "stop_hook_active": true}).to_string();
    let outside = json!({"cwd": user.home()}).to_string();
    for input in [second_stop.as_str(), outside.as_str(), "not JSON"] {
        assert_eq!(hook(&user, input).await?, "", "{input}");
    }
    user.key = "mc_wrong".to_owned();
    assert_eq!(hook(&user, &first_stop).await?, "");
    Ok(())
}

/// Runs the `hook` command (Claude Code's Stop hook), asserts that it exits with 0, and returns its standard output.
async fn hook(user: &User, input: &str) -> Result<String> {
    let outcome = finish(user.mesh(&["hook"])?, input).await?;
    assert_eq!(outcome.code, Some(0), "{outcome:?}");
    Ok(outcome.stdout)
}

async fn headers_command_prints_one_stable_window_id_per_editor_process(user: &User) -> Result<()> {
    user.create_team("direct").await?;
    // `mesh headers` assumes that the editor is its nearest ancestor process that is not a shell. Normally that is this
    // test process. To simulate a second editor, start a shell through a symbolic link whose name is not that of a
    // shell.
    let second_editor = user.programs().join("second-editor");
    std::os::unix::fs::symlink("/bin/sh", &second_editor)?;
    let mut answers = Vec::new();
    for parent in ["/bin/sh".into(), "/bin/sh".into(), second_editor] {
        let mut command = user.command(parent);
        // The trailing `exit` keeps the shell from replacing itself with `mesh headers`, so the shell remains that
        // command's parent process.
        command.args(["-c", "\"$0\" mesh headers direct/bob; exit $?"]).arg(binary()?);
        let outcome = finish(command, "").await?;
        assert_eq!(outcome.code, Some(0), "{}", outcome.stderr);
        answers.push(serde_json::from_str::<Value>(&outcome.stdout)?);
    }
    assert_eq!(answers[0]["Conclave-Window"], answers[1]["Conclave-Window"]);
    assert_ne!(answers[0]["Conclave-Window"], answers[2]["Conclave-Window"]);

    let header = |name: &str| answers[0][name].as_str().with_context(|| format!("no header {name}"));
    let window = Window::of_agent(&user.address, "", "direct", "bob")
        .with_header("authorization", header("Authorization")?)
        .with_header("conclave-window", header("Conclave-Window")?)
        .with_header("conclave-client", header("Conclave-Client")?);
    window.call("status", json!({})).await?;
    assert_contains(&user.bob("direct").await?["client"].to_string(), &["claude-code on "]);
    Ok(())
}
