//! Tests that a fork or export lacks a room's secrets only if its caller has asked for that.

use anyhow::{Result, ensure};
use serde_json::{Value, json};

use crate::{PROJECT, TestCluster, until};

/// Returns a cluster whose room `lab` has a secret, a token that may not read it, and one that may.
async fn lab_with_secret() -> Result<(TestCluster, String, String)> {
    let cluster = TestCluster::start().await?;
    cluster.add_room("lab").await?;
    cluster.must("PUT rooms/lab/secrets/a", json!({"text": "hidden"})).await?;
    let (admin, owner) = (cluster.scoped_token("ada", "*", &["admin"])?, cluster.owner_token(PROJECT)?);
    Ok((cluster, admin, owner))
}

impl TestCluster {
    /// Returns the number of the secrets in a fork, or the reason of the refusal.
    async fn secrets_of_fork(&self, token: &str, room: &str, request: Value) -> Result<Value> {
        let (status, mut answer) = self.ask(token, &format!("POST rooms/{room}/imports"), request).await?;
        if status != 200 {
            return Ok(answer["reason"].take());
        }
        self.count_secrets(room).await
    }

    /// The same for a room that is imported from an export of `lab`.
    async fn secrets_of_export(&self, token: &str, room: &str, mut request: Value) -> Result<Value> {
        let mut frames = Vec::new();
        while request["pageToken"] != "" {
            let (status, mut page) = self.ask(token, "POST rooms/lab:export", request.clone()).await?;
            if status != 200 {
                ensure!(frames.is_empty(), "the refusal came after a frame");
                return Ok(page["reason"].take());
            }
            frames.push(page["data"].take());
            request["pageToken"] = page["nextPageToken"].take();
        }
        let import = self.must(&format!("POST rooms/{room}/imports"), json!({})).await?;
        for data in frames {
            let line = format!("POST {}:write", import["roomImport"]["name"].as_str().unwrap());
            self.must(&line, json!({"data": data})).await?;
        }
        self.count_secrets(room).await
    }

    async fn count_secrets(&self, room: &str) -> Result<Value> {
        let listed = until("the copy", async || self.get(&format!("rooms/{room}/secrets")).await).await?;
        Ok(listed["secrets"].as_array().unwrap().len().into())
    }
}

#[tokio::test]
async fn fork_of_a_live_or_deleted_room_copies_its_secrets_or_needs_the_choice() -> Result<()> {
    let (cluster, admin, owner) = lab_with_secret().await?;
    let mut trash_id = json!("");
    for source in ["live", "deleted"] {
        let fork = |without: bool| json!({"source": "rooms/lab", "sourceTrashId": trash_id, "withoutSecrets": without});
        assert_eq!(cluster.secrets_of_fork(&admin, "refused", fork(false)).await?, "ROOM_HAS_SECRETS", "{source}");
        assert_eq!(cluster.secrets_of_fork(&admin, &format!("{source}-plain"), fork(true)).await?, 0);
        assert_eq!(cluster.secrets_of_fork(&owner, &format!("{source}-chosen"), fork(true)).await?, 0);
        assert_eq!(cluster.secrets_of_fork(&owner, &format!("{source}-whole"), fork(false)).await?, 1);
        if source == "live" {
            trash_id = cluster.must("DELETE rooms/lab", Value::Null).await?["trashId"].take();
        }
    }
    assert_eq!(cluster.get("rooms/refused/imports").await?["roomImports"], json!([]));
    assert_eq!(cluster.secrets_of_fork(&admin, "again", json!({"source": "rooms/live-plain"})).await?, 0);
    assert_eq!(cluster.secrets_of_fork(&admin, "archive", json!({"withoutSecrets": true})).await?, "FIELD_INVALID");
    Ok(())
}

#[tokio::test]
async fn export_of_a_room_with_secrets_needs_the_choice() -> Result<()> {
    let (cluster, admin, owner) = lab_with_secret().await?;
    for (token, room, request, expected) in [
        (&admin, "a", json!({}), json!("ROOM_HAS_SECRETS")),
        (&owner, "b", json!({}), json!("ROOM_HAS_SECRETS")),
        (&admin, "c", json!({"secrets": true}), json!("SCOPE_MISSING")),
        (&owner, "d", json!({"secrets": true, "withoutSecrets": true}), json!("FIELD_INVALID")),
        (&admin, "e", json!({"withoutSecrets": true}), json!(0)),
        (&owner, "f", json!({"secrets": true}), json!(1)),
    ] {
        assert_eq!(cluster.secrets_of_export(token, room, request).await?, expected, "{room}");
    }
    Ok(())
}

/// The first check misses a secret that is stored just after it, and hosts below feature level 5 cannot make it.
#[tokio::test]
async fn export_that_has_passed_the_first_check_is_refused_at_the_secrets() -> Result<()> {
    let (cluster, admin, _) = lab_with_secret().await?;
    // The files fill the first frame.
    for number in 0..14 {
        cluster.must(&format!("PUT rooms/lab/files/{number}"), json!("x".repeat(200_000))).await?;
    }
    let first = cluster.ask(&admin, "POST rooms/lab:export", json!({"withoutSecrets": true})).await?.1;
    let request = json!({"pageToken": first["nextPageToken"]});
    assert_eq!(cluster.secrets_of_export(&admin, "copy", request).await?, "ROOM_HAS_SECRETS");
    Ok(())
}
