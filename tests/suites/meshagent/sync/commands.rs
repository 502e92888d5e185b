//! The commands that check, search and list, on data of any protocol.

use anyhow::{Context, Result, ensure};
use conclave_tests::cluster::binary;
use serde_json::{Value, json};
use tokio::process::Command;

use super::{board, schema, schema_with_title};
use crate::meshagent::fixture::Fixture;

pub async fn validate_and_grep(fixture: &Fixture) -> Result<()> {
    let create = json!({"path": "tree", "schema": schema(), "json": board("Milk")});
    fixture.join("alice").await?.invoke("sync", "create", create).await?;
    let patch = json!([{"op": "add", "path": "/board", "value": board("Milk")["board"]}]);
    run(fixture, &format!("room sync patch lab maps {patch}"), 0).await?;
    for kind in ["string", "number"] {
        std::fs::write(fixture.cluster.folder().join(kind), schema_with_title(kind).to_string())?;
    }
    ensure!(run(fixture, "room sync validate lab tree", 0).await? == json!([]));
    run(fixture, "room sync validate lab maps", 1).await?;
    run(fixture, "room sync validate lab tree --root typo", 1).await?;
    let (pointer, problem) = ("/board/cards/0/card/title", r#"`title` of `card` must be number, not "Milk""#);
    ensure!(run(fixture, &format!("room sync show lab maps {pointer}"), 0).await?["contents"] == "Milk");
    run(fixture, &format!("room sync show lab tree {pointer}"), 1).await?;
    for document in ["tree", "maps"] {
        for (verb, rest, status, expected) in [
            ("validate", "--schema string", 0, json!([])),
            ("validate", "--schema number", 1, json!([{"pointer": pointer, "problem": problem}])),
            ("grep", "-i ^mi.k", 0, json!([{"pointer": pointer, "value": "Milk"}])),
            ("grep", "-F Mi.k", 1, json!([])),
        ] {
            let printed = run(fixture, &format!("room sync {verb} lab {document} {rest}"), status).await?;
            ensure!(printed == expected, "{verb} {document} {rest}: {printed}");
        }
    }
    Ok(())
}

pub async fn lists(fixture: &Fixture) -> Result<()> {
    run(fixture, "rooms create lab-2 --annotation tier=gold", 0).await?;
    for kind in ["chat", "note", "chat"] {
        run(fixture, &format!("room messaging post lab-2 --type {kind} --text hello"), 0).await?;
    }
    for (command, field, expected) in [
        ("rooms list --prefix la --annotation tier", "annotations", json!([{"tier": "gold"}])),
        ("rooms list --contains none", "name", json!([])),
        ("room messaging history lab-2 --type chat", "number", json!([3, 1])),
        ("room messaging history lab-2 --oldest-first --after 1 --limit 1", "type", json!(["note"])),
    ] {
        let printed = run(fixture, command, 0).await?;
        let column: Value = printed.as_array().context("no list")?.iter().map(|row| row[field].clone()).collect();
        ensure!(column == expected, "{command}: {printed}");
    }
    Ok(())
}

/// Runs a command that must end with `status`, and returns the JSON that it printed.
async fn run(fixture: &Fixture, line: &str, status: i32) -> Result<Value> {
    let mut command = Command::new(binary()?);
    command.args(line.split(' ')).args(["--output", "json", "--address", &fixture.cluster.address()]);
    command.env_clear().env("CONCLAVE_TOKEN", &fixture.key).current_dir(fixture.cluster.folder());
    let output = command.output().await?;
    ensure!(output.status.code() == Some(status), "{line}: {output:?}");
    Ok(serde_json::from_slice(&output.stdout).unwrap_or_default())
}
