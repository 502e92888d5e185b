//! Tests of the trash for rooms, documents and files.

mod access;
mod bounds;
mod model;

use anyhow::Result;
use conclave_proto::v1::{ConsumePoolRequest, ErrorReason, FollowMessagesRequest};
use serde_json::{Value, json};
use tokio::time::timeout;

use crate::{DAY, MINUTE, PROJECT, TestCluster, advance, run_for, until};

impl TestCluster {
    /// Deletes something, and returns the id of its entry.
    async fn discard(&self, path: &str) -> Result<String> {
        Ok(self.must(&format!("DELETE {path}"), Value::Null).await?["trashId"].as_str().unwrap().into())
    }

    async fn put_and_discard(&self, path: &str, content: &str) -> Result<String> {
        self.must(&format!("PUT {path}"), json!(content)).await?;
        self.discard(path).await
    }

    /// Lists the trash in pages of seven, as `room` or `room:path`.
    async fn trash_for(&self, credential: &str, room: &str) -> Result<Vec<String>> {
        let (mut names, mut token) = (Vec::new(), String::new());
        loop {
            let line = format!("GET rooms/{room}/trash?pageSize=7&pageToken={token}");
            let (status, page) = self.ask(credential, &line, Value::Null).await?;
            anyhow::ensure!(status == 200, "{line}: {page}");
            names.extend(page["entries"].as_array().unwrap().iter().map(|entry| {
                let name = format!("{}:{}", entry["room"].as_str().unwrap(), entry["path"].as_str().unwrap());
                name.trim_start_matches("rooms/").trim_end_matches(':').to_owned()
            }));
            token = page["nextPageToken"].as_str().unwrap().into();
            if token.is_empty() {
                return Ok(names);
            }
        }
    }

    async fn trash_of(&self, room: &str) -> Result<Vec<String>> {
        self.trash_for(&self.owner_token(PROJECT)?, room).await
    }

    /// Returns `OK`, or the reason of the error.
    async fn verdict(&self, credential: &str, line: &str, body: Value) -> Result<String> {
        let (status, answer) = self.ask(credential, line, body).await?;
        Ok(if status == 200 { "OK".into() } else { answer["reason"].as_str().unwrap_or("?").into() })
    }

    async fn verdict_of_owner(&self, line: &str, body: Value) -> Result<String> {
        self.verdict(&self.owner_token(PROJECT)?, line, body).await
    }

    async fn wait_until_erased(&self, text: &str) -> Result<()> {
        until("the removal", async || {
            anyhow::ensure!(!self.stores(text));
            Ok(())
        })
        .await
    }

    pub(super) async fn limit_trash(&self, max_bytes: u64) -> Result<()> {
        self.must("PATCH projects/default", json!({"settings": {"trashMaxBytes": max_bytes}})).await?;
        run_for(MINUTE / 30).await;
        Ok(())
    }
}

#[tokio::test]
async fn folder_of_many_deletions_comes_back_with_one_call_and_others_stay() -> Result<()> {
    let cluster = TestCluster::start().await?;
    cluster.add_room("lab").await?;
    cluster.put_and_discard("rooms/lab/files/dir/earlier", "x").await?;
    let first = cluster.put_and_discard("rooms/lab/files/dir/0", "outdated").await?;
    cluster.put_and_discard("rooms/lab/files/beside", "x").await?;
    let mut last = String::new();
    for number in 0..150 {
        last = cluster.put_and_discard(&format!("rooms/lab/files/dir/{number}"), &number.to_string()).await?;
    }
    cluster.put_and_discard("rooms/lab/files/dir/later", "x").await?;
    cluster.must("PUT rooms/lab/files/dir/7", json!("new")).await?;
    assert_eq!(cluster.trash_of("lab").await?, cluster.trash_of("-").await?);

    let filter = json!({"id": first, "lastId": last, "pathPrefix": "dir/", "deleter": "owner"});
    let answer = cluster.must("POST rooms/lab/trash:restore", json!({"filter": filter})).await?;
    assert_eq!([&answer["restoredCount"], &answer["failedCount"]], ["149", "1"]);
    assert_eq!([&answer["failures"][0]["entry"]["path"], &answer["failures"][0]["reason"]], ["dir/7", "PATH_CONFLICT"]);
    assert_eq!(
        [cluster.get("rooms/lab/files/dir/0").await?, cluster.get("rooms/lab/files/dir/7").await?],
        ["0", "new"]
    );
    let left = ["lab:dir/later", "lab:dir/7", "lab:beside", "lab:dir/0", "lab:dir/earlier"];
    assert_eq!(cluster.trash_of("lab").await?, left);
    cluster.must("POST rooms/lab/trash:restore", json!({"filter": {"path": "dir/7"}, "newPath": "old"})).await?;
    assert_eq!(cluster.get("rooms/lab/files/old").await?, "7");
    Ok(())
}

#[tokio::test]
async fn room_is_gone_for_streams_pools_and_tokens_and_returns_as_the_same_life() -> Result<()> {
    let cluster = TestCluster::start().await?;
    let owner = cluster.add_room("lab").await?;
    let token = cluster.admin_token("ada", "lab").await?;
    let key =
        cluster.must("POST rooms/lab/keys", json!({"participant": "bob", "scopes": ["admin"]})).await?["key"].take();
    cluster.must("POST rooms/lab/queues/q/items", json!({"items": [{"text": "a", "delay": "5s"}]})).await?;
    let uid = cluster.get("rooms/lab").await?["room"]["uid"].take();
    let mut pool = owner.stream(ConsumePoolRequest { name: "pools/q".into(), ..Default::default() }).await?;
    let follow = FollowMessagesRequest { parent: "rooms/lab".into(), ..Default::default() };
    let mut messages = owner.stream(follow.clone()).await?;
    let mut delivery = async || loop {
        if pool.message().await.is_ok_and(|page| page.is_some_and(|page| !page.deliveries.is_empty())) {
            break;
        }
    };

    cluster.discard("rooms/lab").await?;
    let end = loop {
        if let Err(error) = messages.message().await {
            break conclave_client::ClientError::from(error).reason;
        }
    };
    assert_eq!((end, cluster.list("rooms").await?), (Some(ErrorReason::RoomNotFound), Vec::new()));
    assert!(timeout(MINUTE / 6, delivery()).await.is_err());
    for credential in [&token, key.as_str().unwrap()] {
        assert_ne!(cluster.status(credential, "rooms/lab").await?, 200);
        assert_eq!(cluster.status(credential, "rooms/lab/trash").await?, 401);
    }

    assert_eq!(cluster.must("POST rooms/lab:undelete", json!({})).await?["room"]["uid"], uid);
    timeout(MINUTE, delivery()).await?;
    owner.stream(follow).await?.message().await?;
    for credential in [&token, key.as_str().unwrap()] {
        run_for(MINUTE / 60).await;
        assert_eq!(cluster.status(credential, "rooms/lab").await?, 200);
    }
    Ok(())
}

#[tokio::test]
async fn room_whose_name_is_taken_is_forked_out_without_its_trash() -> Result<()> {
    let cluster = TestCluster::start().await?;
    cluster.add_room("lab").await?;
    cluster.must("PUT rooms/lab/files/kept", json!("old")).await?;
    cluster.must("POST rooms/lab/documents/notes:edit", json!({"root": "t", "edits": [{"insert": "hi"}]})).await?;
    cluster.put_and_discard("rooms/lab/files/deleted", "x").await?;
    let id = cluster.discard("rooms/lab").await?;
    cluster.add_room("lab").await?;
    assert_eq!(cluster.verdict_of_owner("POST rooms/lab:undelete", json!({})).await?, "ROOM_EXISTS");
    let fork = |id: &str| json!({"source": "rooms/lab", "sourceTrashId": id});
    assert_eq!(cluster.verdict_of_owner("POST rooms/copy/imports", fork("999")).await?, "TRASH_ENTRY_NOT_FOUND");

    cluster.must("POST rooms/copy/imports", fork(&id)).await?;
    assert_eq!(until("the fork", async || cluster.get("rooms/copy/files/kept").await).await?, "old");
    assert_eq!(cluster.list("rooms/copy/documents").await?.len(), 1);
    assert_eq!(cluster.trash_of("-").await?, ["lab"]);
    assert_eq!(cluster.list("rooms/lab/files").await?.len(), 0);
    Ok(())
}

#[tokio::test]
async fn entry_lasts_for_the_period_of_its_project() -> Result<()> {
    let cluster = TestCluster::start().await?;
    cluster.add_room("lab").await?;
    cluster.put_and_discard("rooms/lab/files/a", "a-week").await?;
    assert_eq!(cluster.put_and_discard("rooms/lab/files/.webhooks/body", "x").await?, "");
    cluster.must("PATCH projects/default", json!({"settings": {"trashPeriod": "0s"}})).await?;
    run_for(MINUTE / 30).await;
    assert_eq!(cluster.put_and_discard("rooms/lab/files/b", "never").await?, "");
    advance(7 * DAY - 5 * MINUTE).await;
    until("the list", async || cluster.trash_of("lab").await).await.map(|trash| assert_eq!(trash, ["lab:a"]))?;
    advance(5 * MINUTE).await;
    cluster.wait_until_erased("a-week").await
}

#[tokio::test]
async fn of_two_returns_at_once_exactly_one_succeeds() -> Result<()> {
    let cluster = TestCluster::start().await?;
    cluster.add_room("lab").await?;
    cluster.put_and_discard("rooms/lab/files/a", "x").await?;
    cluster.discard("rooms/lab").await?;
    for (line, body) in
        [("POST rooms/lab:undelete", json!({})), ("POST rooms/lab/trash:restore", json!({"filter": {}}))]
    {
        let restore = || cluster.verdict_of_owner(line, body.clone());
        let mut verdicts = <[String; 2]>::from(tokio::try_join!(restore(), restore())?);
        verdicts.sort();
        assert_eq!(verdicts, ["OK", "TRASH_ENTRY_NOT_FOUND"]);
    }
    Ok(())
}

#[tokio::test]
async fn bad_request_is_refused_with_its_field() -> Result<()> {
    let cluster = TestCluster::start().await?;
    cluster.add_room("lab").await?;
    cluster.put_and_discard("rooms/lab/files/a", "x").await?;
    let (restore, purge) = ("POST rooms/lab/trash:restore", "POST rooms/lab/trash:purge");
    for (line, body, field) in [
        (restore, json!({}), "filter"),
        (purge, json!({}), "filter"),
        (restore, json!({"filter": {"id": "x"}}), "filter.id"),
        (purge, json!({"filter": {"lastId": "5"}}), "filter.last_id"),
        (purge, json!({"filter": {"id": "6", "lastId": "5"}}), "filter.last_id"),
        (purge, json!({"filter": {"id": "t1", "lastId": "5"}}), "filter.last_id"),
        (purge, json!({"filter": {"kind": 99}}), "kind"),
        (purge, json!({"filter": {"pathPrefix": "x".repeat(2_000)}}), "filter.path_prefix"),
        (restore, json!({"filter": {"kind": "TRASH_KIND_ROOM"}}), "filter.kind"),
        (restore, json!({"filter": {}, "newPath": "b"}), "new_path"),
        (restore, json!({"filter": {"path": "a"}, "newPath": "../b"}), "new_path"),
        ("POST rooms/-/trash:purge", json!({"filter": {"id": "3"}}), "filter.id"),
        ("POST rooms/lab:undelete", json!({"trashId": "0"}), "trash_id"),
        ("GET rooms/lab/trash?pageToken=AAAA", Value::Null, "page_token"),
        ("GET rooms/-/trash?pageToken=AAAA", Value::Null, "page_token"),
        ("GET rooms/_system-audit/trash", Value::Null, "room"),
    ] {
        let (status, answer) = cluster.ask(&cluster.owner_token(PROJECT)?, line, body).await?;
        assert!(matches!(status, 400 | 413) && answer.to_string().contains(field), "{line}: {answer}");
    }
    assert_eq!(cluster.trash_of("lab").await?, ["lab:a"]);
    Ok(())
}
