//! Tests that a deleted team works again when it is restored, and who may restore it.

use anyhow::Result;
use serde_json::{Value, json};

use super::Team;

#[tokio::test]
async fn restored_team_goes_on_with_its_messages_tasks_notes_and_guests() -> Result<()> {
    let team = Team::start(&["lead", "worker"]).await?;
    let [lead, worker] = ["lead", "worker"].map(|agent| team.window(agent));
    let invite = team.must("POST invites", json!({"agent": "guest"})).await?;
    let joined = team.http(&team.key, "POST /mesh/v1/join", "", json!({"invite": invite["invite"]})).await?.1;
    lead.call("add_task", json!({"title": "build"})).await?;
    lead.call("add_task", json!({"title": "ship", "waits_for": ["t1"]})).await?;
    worker.call("claim_task", json!({})).await?;
    worker.call("remember", json!({"key": "k", "value": "v"})).await?;
    let mut expected = Vec::new();
    for is_name_reused in [false, true] {
        expected.push(format!("sent before {is_name_reused}"));
        lead.send("worker", expected.last().unwrap()).await?;
        let deleted = team.must("DELETE ", Value::Null).await?;
        let entry = json!({"trash_id": deleted["trash_id"]});
        assert_eq!(team.ask(&team.key, "GET board", Value::Null).await?.0, 404);
        if is_name_reused {
            team.create(&["other"]).await?;
            assert_eq!(team.ask(&team.key, "POST restore", entry.clone()).await?.1["error"], "name_taken");
            team.must("DELETE ", Value::Null).await?;
        }
        team.must("POST restore", entry).await?;
        expected.push("sent after".into());
        team.must("POST messages", json!({"to": "worker", "text": "sent after"})).await?;
        assert_eq!(worker.hear().await?, std::mem::take(&mut expected));
    }
    assert_eq!(worker.call("recall", json!({"key": "k"})).await?["value"], "v");
    worker.call("done", json!({"task": "t1", "report": "so"})).await?;
    assert_eq!(worker.hear().await?, ["ship"]);
    crate::until("the guest's key", async || {
        let answer = team.ask(joined["key"].as_str().unwrap(), "GET board", Value::Null).await?;
        anyhow::ensure!(answer.0 == 200, "{answer:?}");
        Ok(())
    })
    .await
}

#[tokio::test]
async fn only_an_owner_that_has_deleted_its_team_can_restore_it() -> Result<()> {
    let team = Team::start(&[]).await?;
    let restore = async |key: &str| anyhow::Ok(team.ask(key, "POST restore", json!({})).await?.0);
    team.must("DELETE ", Value::Null).await?;
    for (name, rooms, status) in [("max", "*", 404), ("ada", "shop", 403), ("ada", "x*", 403), ("ada", "sh*", 200)] {
        assert_eq!(restore(&team.cluster.scoped_token(name, rooms, &["mesh"])?).await?, status, "{name} {rooms}");
    }
    team.cluster.must("DELETE rooms/shop", Value::Null).await?;
    assert_eq!(restore(&team.key).await?, 404);
    Ok(())
}
