//! Tests the subcommands with which an owner and a guest manage and watch a meshwork (a team of agents).

use anyhow::{Context, Result};
use conclave_tests::cluster::free_address;
use conclave_tests::mesh::{NEWEST_PROTOCOL, Window};
use serde_json::{Value, json};

use crate::mesh_cli::bridge_process::BridgeProcess;
use crate::mesh_cli::user::{User, assert_contains, start_cluster_with_account_owner, texts};

#[tokio::test]
async fn owner_and_guest_manage_a_meshwork_from_the_command_line() -> Result<()> {
    let (cluster, owner) = start_cluster_with_account_owner().await?;
    cli_send_and_read_neither_mark_an_agent_live_nor_confirm_messages(&owner).await?;
    commands_board_projects_and_status_each_show_the_team(&owner).await?;
    guest_works_until_the_owner_revokes_the_key(&owner).await?;
    revoked_invite_cannot_be_used(&owner).await?;
    person_talks_steers_and_cleans_up_under_their_own_name(&owner).await?;
    owner_sees_waiting_tasks_ends_a_hold_and_restores_the_team(&owner).await?;
    assert_eq!(cluster.panics(), Vec::<String>::new());
    Ok(())
}

#[tokio::test]
async fn mistyped_subcommand_exits_with_2_and_suggests_the_closest_name() -> Result<()> {
    // No request is sent, so the address needs no server.
    let user = User::new(&format!("http://{}", free_address()?), "")?;
    for (typed, meant) in [("bord", "board"), ("stauts", "status"), ("revoke-memebr", "revoke-member")] {
        let outcome = user.try_run(&[typed]).await?;
        assert_eq!(outcome.code, Some(2), "{outcome:?}");
        assert_contains(&outcome.stderr, &[&format!("'{meant}'")]);
    }
    assert_contains(&user.run(&["--version"]).await?, &[env!("CARGO_PKG_VERSION")]);
    for arguments in [&["serve", "no-agent"][..], &["serve", "a/b", "--hold", "3601"][..]] {
        assert_eq!(user.try_run(arguments).await?.code, Some(2), "{arguments:?}");
    }
    Ok(())
}

async fn cli_send_and_read_neither_mark_an_agent_live_nor_confirm_messages(owner: &User) -> Result<()> {
    owner.create_team("letters").await?;
    assert_contains(&owner.run(&["send", "letters", "alice:bob", "by hand"]).await?, &["to bob", "Offline"]);
    assert_contains(&owner.run(&["read", "letters", "bob"]).await?, &["alice -> bob", "by hand"]);
    assert_eq!(run_with_json_output(owner, &["read", "letters", "alice"]).await?[0]["text"], "by hand");
    assert_eq!(run_with_json_output(owner, &["status"]).await?["live"], json!([]));

    let heard = Window::of_agent(&owner.address, &owner.key, "letters", "bob").call("wait", json!({})).await?;
    assert_eq!(texts(&heard), ["by hand"]);
    assert_ne!(heard["messages"][0]["again"], true);
    assert_contains(
        &stderr_of_failing_command(owner, &["send", "letters", "alice:bobb", "text"]).await?,
        &["Did you mean bob?"],
    );
    Ok(())
}

async fn commands_board_projects_and_status_each_show_the_team(owner: &User) -> Result<()> {
    let alice = owner.create_team("shop").await?.with_header("conclave-client", "editor-of-alice");
    alice.call("add_task", json!({"title": "paint the door"})).await?;
    alice.call("done", json!({"report": "bought paint"})).await?;

    let board = owner.run(&["board", "shop"]).await?;
    assert_contains(&board, &["alice", "working", "bought paint", "bob", "offline", "t1", "paint the door"]);
    assert_eq!(run_with_json_output(owner, &["board", "shop"]).await?["tasks"][0]["state"], "open");
    assert_contains(&stderr_of_failing_command(owner, &["board", "shopp"]).await?, &["Did you mean shop?"]);
    for verb in ["projects", "list", "ls"] {
        assert_contains(&owner.run(&[verb]).await?, &["shop", "alice, bob"]);
    }
    let status = owner.run(&["status"]).await?;
    assert_contains(&status, &["olivia", &owner.address, env!("CARGO_PKG_VERSION"), "editor-of-alice"]);
    assert!(!status.contains(&owner.key), "status shows the key");
    Ok(())
}

async fn owner_sees_waiting_tasks_ends_a_hold_and_restores_the_team(owner: &User) -> Result<()> {
    let alice = owner.create_team("night").await?;
    owner.run(&["task", "add", "night", "build"]).await?;
    owner.run(&["task", "add", "night", "ship", "--waits-for", "1"]).await?;
    assert_contains(&owner.run(&["tasks", "night"]).await?, &["BLOCKED BY", "ship   t1"]);
    let circle = stderr_of_failing_command(owner, &["task", "edit", "night", "t1", "--waits-for", "t2"]).await?;
    assert_contains(&circle, &["t1 waits for t2, which waits for t1"]);

    assert_contains(&owner.run(&["hold", "night", "--limit", "1"]).await?, &["No messages are held", "0 of 1"]);
    alice.call("wait", json!({"seconds": 0})).await?;
    for text in ["noted", "noted again"] {
        alice.call("send", json!({"to": "bob", "text": text})).await?;
    }
    for verb in ["hold", "board"] {
        assert_contains(&owner.run(&[verb, "night"]).await?, &["1 so far", "hold night --allow"]);
    }
    assert_contains(&owner.run(&["hold", "night", "--allow"]).await?, &["No messages are held"]);

    owner.run(&["delete", "night", "--yes"]).await?;
    owner.run(&["restore", "night"]).await?;
    assert_contains(&owner.run(&["read", "night", "bob"]).await?, &["noted again"]);
    Ok(())
}

async fn guest_works_until_the_owner_revokes_the_key(owner: &User) -> Result<()> {
    owner.create_team("party").await?;
    let invite = owner.run(&["invite", "party", "bob"]).await?;
    let url = invite.split_whitespace().find(|word| word.contains("/join/mc_inv_")).context("no URL of an invite")?;

    let mut guest = User::new(&owner.address, "")?;
    // Without a keychain, `join` without `--print-key` must fail before it uses up the invite.
    assert_contains(&stderr_of_failing_command(&guest, &["join", url]).await?, &["--print-key"]);
    let key = guest.run(&["join", url, "--display-name", "Gus", "--print-key"]).await?;
    stderr_of_failing_command(&guest, &["join", url, "--print-key"]).await?;
    guest.key = key.trim().to_owned();
    let remembered = std::fs::read_to_string(guest.home().join(".config/conclave/mesh.json"))?;
    assert!(remembered.contains("party") && !remembered.contains(&guest.key));

    assert_contains(&guest.run(&["status"]).await?, &["guest", "party/bob"]);
    guest.run(&["send", "party", "bob:alice", "hello"]).await?;
    stderr_of_failing_command(&guest, &["send", "party", "alice:bob", "forged"]).await?;
    stderr_of_failing_command(&guest, &["invite", "party", "alice"]).await?;

    let mut bob = BridgeProcess::of_bob(&guest, "party", NEWEST_PROTOCOL).await?;
    let wait = bob.begin_call("wait", json!({})).await?;
    owner.wait_until_bob_is_waiting("party").await?;
    assert_contains(&owner.run(&["members", "party"]).await?, &["Gus", "bob"]);
    let members = run_with_json_output(owner, &["members", "party"]).await?;
    owner.run(&["revoke-member", "party", members[0]["id"].as_str().context("no id of a member")?]).await?;

    assert_eq!(bob.answer(wait).await?["error"], "revoked");
    let refusal = bob.call("status", json!({})).await?;
    assert_eq!(refusal["error"], "unauthorized", "{refusal}");
    assert_contains(&stderr_of_failing_command(&guest, &["status"]).await?, &["a new invite"]);
    bob.close().await
}

async fn revoked_invite_cannot_be_used(owner: &User) -> Result<()> {
    owner.create_team("closed").await?;
    let invite = run_with_json_output(owner, &["invite", "closed", "bob"]).await?;
    owner.run(&["revoke-invite", invite["id"].as_str().context("no id of the invite")?]).await?;
    assert_eq!(run_with_json_output(owner, &["invites", "closed"]).await?[0]["state"], "revoked");
    let secret = invite["invite"].as_str().context("no invite")?;
    let error = stderr_of_failing_command(&User::new(&owner.address, "")?, &["join", secret, "--print-key"]).await?;
    assert_contains(&error, &["revoked"]);
    Ok(())
}

async fn person_talks_steers_and_cleans_up_under_their_own_name(owner: &User) -> Result<()> {
    let alice = owner.create_team("desk").await?;
    alice.call("send", json!({"to": "@owner", "text": "which port?"})).await?;
    alice.call("edit_document", json!({"path": "plan", "new": "first draft"})).await?;
    let picture: Vec<u8> = (0..=u8::MAX).cycle().take(100_000).collect();
    std::fs::write(owner.home().join("up"), &picture)?;
    for (line, expected) in [
        ("board desk", "Unread messages for you: 1"),
        ("inbox desk", "which port?"),
        ("inbox desk", "no unread messages"),
        ("send desk alice 8080", "to alice"),
        ("read desk", "@olivia -> alice"),
        ("task add desk paint the door --detail green", "t1"),
        ("task assign desk t1 bob", "bob"),
        ("task cancel desk t1", "cancelled_by  @olivia"),
        ("tasks desk --state failed", "paint the door"),
        ("task reopen desk t1", "green"),
        ("memory desk bob style tabs", "Wrote"),
        ("memory desk bob", "tabs"),
        ("scratchpad desk a/b&c round", "Wrote"),
        ("scratchpad desk a/b&c", "round"),
        ("scratchpad desk a/b&c --delete", "Deleted"),
        ("people desk --add max --role reviews", "@max"),
        ("files desk logo.png --put up", "Shared"),
        ("files desk logo.png --save down", ""),
        ("documents desk plan", "first draft"),
        ("remove-agent desk bob --yes", "Removed"),
    ] {
        assert_contains(&owner.run(&Vec::from_iter(line.split(' '))).await?, &[expected]);
    }
    assert!(std::fs::read(owner.home().join("down"))? == picture);
    assert_contains(&stderr_of_failing_command(owner, &["delete", "desk"]).await?, &["--yes"]);
    owner.run(&["delete", "desk", "--yes"]).await?;
    assert!(!owner.run(&["projects"]).await?.contains("desk"));
    Ok(())
}

async fn run_with_json_output(user: &User, arguments: &[&str]) -> Result<Value> {
    Ok(serde_json::from_str(&user.run(&[arguments, &["--output", "json"][..]].concat()).await?)?)
}

/// Runs a subcommand that must fail with exit code 1, and returns its standard error.
async fn stderr_of_failing_command(user: &User, arguments: &[&str]) -> Result<String> {
    let outcome = user.try_run(arguments).await?;
    assert_eq!(outcome.code, Some(1), "{}: {outcome:?}", arguments[0]);
    Ok(outcome.stderr)
}
