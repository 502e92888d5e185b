//! Keeps keys in a real keychain: GNOME Keyring, on a session bus of the test's own.

use std::process::Stdio;

use anyhow::{Context, Result, anyhow, ensure};
use conclave_tests::node::report_skipped;
use conclave_workload::patience::eventually;
use serde_json::json;
use tokio::io::AsyncWriteExt;
use tokio::process::Child;

use crate::mesh_cli::bridge_process::{BridgeProcess, OLD_PROTOCOL};
use crate::mesh_cli::user::{User, finish, start_cluster_with_account_owner};

const BUS: &str = "/usr/bin/dbus-daemon";
const SEND: &str = "/usr/bin/dbus-send";
const KEYRING: &str = "/usr/bin/gnome-keyring-daemon";
/// Configuration of a D-Bus session bus that starts no services by itself.
const BUS_CONFIGURATION: &str = r#"<busconfig><type>session</type><listen>unix:path=HOME/bus</listen>
<policy context="default"><allow send_destination="*"/><allow receive_sender="*"/><allow own="*"/></policy>
</busconfig>"#;

#[tokio::test]
async fn keys_from_login_and_join_are_kept_in_the_keychain_and_in_no_file() -> Result<()> {
    if ![BUS, SEND, KEYRING].iter().all(|program| std::path::Path::new(program).exists()) {
        let reason = anyhow!("there is no keychain (Debian: gnome-keyring, dbus-daemon, dbus-bin)");
        report_skipped("keys_from_login_and_join_are_kept_in_the_keychain_and_in_no_file", &reason);
        return Ok(());
    }
    let (_cluster, owner) = start_cluster_with_account_owner().await?;
    owner.create_team("kept").await?;
    let user = User::new(&owner.address, "")?;
    let _daemons = start_keychain(&user).await?;

    let login = finish(user.mesh(&["login"])?, &format!("{}\n", owner.key)).await?;
    ensure!(login.code == Some(0), "{login:?}");
    ensure!(user.run(&["projects"]).await?.contains("kept"));
    ensure!(key_kind_used_by_bridge(&user).await? == "owner");
    let mut grep = user.command("/usr/bin/grep");
    grep.args(["-rlF", &owner.key, "."]);
    let grep = finish(grep, "").await?;
    ensure!(grep.code == Some(1), "a file contains the key: {grep:?}");

    let invite = user.run(&["invite", "kept", "bob"]).await?;
    let url = invite.split_whitespace().find(|word| word.contains("/join/")).context("no URL of an invite")?;
    user.run(&["logout"]).await?;
    ensure!(user.try_run(&["projects"]).await?.code == Some(1), "the key still works after logout");
    user.run(&["join", url]).await?;
    ensure!(key_kind_used_by_bridge(&user).await? == "guest");

    // The owner has tried the invite on their own machine. The revoked key must not hide the account's key.
    user.run(&["login", &owner.key]).await?;
    let members: serde_json::Value = serde_json::from_str(&user.run(&["members", "kept", "-o", "json"]).await?)?;
    user.run(&["revoke-member", "kept", members[0]["display_name"].as_str().context("no guest")?]).await?;
    ensure!(user.run(&["board"]).await?.contains("alice"));
    ensure!(key_kind_used_by_bridge(&user).await? == "owner");
    Ok(())
}

/// Starts the bridge (local MCP server) of the agent bob without giving it a key. Returns the account kind, `owner` or
/// `guest`, of the key that the bridge finds.
async fn key_kind_used_by_bridge(user: &User) -> Result<serde_json::Value> {
    let mut bridge = BridgeProcess::of_bob(user, "kept", OLD_PROTOCOL).await?;
    let account = bridge.call("whoami", json!({})).await?["account"].take();
    bridge.close().await?;
    Ok(account)
}

/// Starts a D-Bus session bus and an unlocked keyring in the user's home. Both processes end when the result is
/// dropped.
async fn start_keychain(user: &User) -> Result<[Child; 2]> {
    let configuration = user.home().join("bus.xml");
    std::fs::write(&configuration, BUS_CONFIGURATION.replace("HOME", &user.home().to_string_lossy()))?;
    let mut bus = user.command(BUS);
    let bus = bus.arg("--nofork").arg("--config-file").arg(configuration).stderr(Stdio::null()).spawn()?;
    retry_dbus_call_until_answered(user, "org.freedesktop.DBus", "/", &["org.freedesktop.DBus.GetId"]).await?;

    let mut keyring = user.command(KEYRING);
    keyring.args(["--foreground", "--unlock", "--components=secrets"]);
    let mut keyring = keyring.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null()).spawn()?;
    keyring.stdin.take().context("no standard input")?.write_all(b"password").await?;
    let call = ["org.freedesktop.DBus.Properties.Get", "string:org.freedesktop.Secret.Collection", "string:Locked"];
    retry_dbus_call_until_answered(user, "org.freedesktop.secrets", "/org/freedesktop/secrets/aliases/default", &call)
        .await?;
    Ok([keyring, bus])
}

async fn retry_dbus_call_until_answered(user: &User, service: &str, path: &str, call: &[&str]) -> Result<()> {
    eventually(service, || async {
        let mut command = user.command(SEND);
        command.args(["--session", "--print-reply", &format!("--dest={service}"), path]).args(call);
        let outcome = finish(command, "").await?;
        ensure!(outcome.code == Some(0), "{outcome:?}");
        Ok(())
    })
    .await
}
