//! Tests who may list, restore, purge and unlock.

use anyhow::Result;
use serde_json::{Value, json};

use crate::TestCluster;

#[tokio::test]
async fn caller_lists_only_what_it_could_read() -> Result<()> {
    let cluster = TestCluster::start().await?;
    for room in ["a-1", "a-2", "b-1"] {
        cluster.add_room(room).await?;
        cluster.put_and_discard(&format!("rooms/{room}/files/earlier"), "x").await?;
        cluster.discard(&format!("rooms/{room}")).await?;
    }
    cluster.add_room("a-1").await?;
    for path in ["own/a", "other/a"] {
        cluster.put_and_discard(&format!("rooms/a-1/files/{path}"), "x").await?;
    }
    cluster.must("POST rooms/a-1/documents/own/d:edit", json!({"root": "t", "edits": [{"insert": "x"}]})).await?;
    cluster.discard("rooms/a-1/documents/own/d").await?;
    crate::run_for(crate::MINUTE / 30).await;

    for (rooms, scopes, parent, expected) in [
        ("a-1", &["admin"][..], "a-1", &["a-1:own/d", "a-1:other/a", "a-1:own/a"][..]),
        ("a-1", &["files.read=own/*"], "a-1", &["a-1:own/a"]),
        ("a-1", &["sync=own/*", "rooms.read"], "a-1", &["a-1:own/d"]),
        ("a-1", &["state"], "a-1", &[]),
        ("a-*", &["rooms.read"], "-", &["a-1", "a-2"]),
        ("b-*", &["admin"], "-", &["b-1"]),
    ] {
        let mut listed = cluster.trash_for(&cluster.scoped_token("ada", rooms, scopes)?, parent).await?;
        if parent == "-" {
            listed.sort();
        }
        assert_eq!(listed, expected, "{rooms} {scopes:?}");
    }
    let one_room = cluster.scoped_token("ada", "a-1", &["admin", "purge"])?;
    for (line, body) in [("GET rooms/-/trash", Value::Null), ("POST rooms/a-1:undelete", json!({}))] {
        assert_eq!(cluster.verdict(&one_room, line, body).await?, "SCOPE_MISSING");
    }
    cluster.ask(&one_room, "POST rooms/a-1/trash:purge", json!({"filter": {}})).await?;
    assert_eq!(cluster.trash_of("a-1").await?, ["a-1"]);
    cluster.add_project("shop").await?;
    assert_eq!(cluster.trash_for(&cluster.owner_token("shop")?, "-").await?, [""; 0]);
    Ok(())
}

#[tokio::test]
async fn restoring_needs_write_access_and_erasing_needs_purge() -> Result<()> {
    let cluster = TestCluster::start().await?;
    cluster.add_room("lab").await?;
    cluster.put_and_discard("rooms/lab/files/own/a", "x").await?;
    cluster.put_and_discard("rooms/lab/files/other/a", "x").await?;
    cluster.must("PUT rooms/lab/files/own/b", json!("erase-me")).await?;
    let (restore, own) = ("POST rooms/lab/trash:restore", json!({"path": "own/a"}));
    for (scopes, line, body, expected) in [
        (&["files.read=*"][..], restore, json!({"filter": {}}), "SCOPE_MISSING"),
        (&["files=own/*"], restore, json!({"filter": {"path": "other/a"}}), "TRASH_ENTRY_NOT_FOUND"),
        (&["files=own/*"], restore, json!({"filter": own, "newPath": "other/b"}), "SCOPE_MISSING"),
        (&["admin"], "POST rooms/lab/trash:purge", json!({"filter": {}}), "SCOPE_MISSING"),
        (&["admin"], "DELETE rooms/lab/files/own/b?purge=true", Value::Null, "SCOPE_MISSING"),
        (&["admin"], "DELETE rooms/lab/documents/d?purge=true", Value::Null, "SCOPE_MISSING"),
        (&["admin"], "DELETE rooms/lab?purge=true", Value::Null, "SCOPE_MISSING"),
        (&["files", "purge"], "DELETE rooms/lab/files/own/b?purge=true", Value::Null, "OK"),
        (&["files=own/*", "files.read=*", "purge"], "POST rooms/-/trash:purge", json!({"filter": {}}), "OK"),
        (&["rooms.write"], "POST rooms/lab:lock", json!({}), "OK"),
        (&["admin"], "DELETE rooms/lab", Value::Null, "DELETION_LOCKED"),
        (&["admin", "purge"], "DELETE rooms/lab?purge=true", Value::Null, "DELETION_LOCKED"),
        (&["admin"], "POST rooms/lab:lock", json!({"unlock": true}), "SCOPE_MISSING"),
        (&["rooms.write", "purge"], "POST rooms/lab:lock", json!({"unlock": true}), "OK"),
        (&["rooms.write"], "DELETE rooms/lab", Value::Null, "OK"),
        (&["rooms.write"], "POST rooms/lab:undelete", json!({}), "OK"),
    ] {
        let token = cluster.scoped_token("ada", "l*", scopes)?;
        assert_eq!(cluster.verdict(&token, line, body).await?, expected, "{scopes:?} {line}");
    }
    assert_eq!(cluster.trash_of("lab").await?, ["lab:other/a"]);
    crate::run_for(crate::MINUTE / 30).await;
    assert!(!cluster.stores("erase-me"));
    Ok(())
}
