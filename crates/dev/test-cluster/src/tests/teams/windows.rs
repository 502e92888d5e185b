//! Tests what an agent is told after its editor has restarted, or a subagent has used its window.

use anyhow::Result;
use serde_json::json;

use super::{Team, Window};

#[tokio::test]
async fn new_window_is_told_the_rules_and_the_tasks_that_the_agent_holds() -> Result<()> {
    let team = Team::start(&["worker"]).await?;
    team.must("POST tasks", json!({"title": "orders"})).await?;
    let old = team.window("worker");
    old.call("claim_task", json!({})).await?;
    assert_eq!(old.wait(9).await?["timed_out"], true);

    let new = Window { name: "restarted", ..team.window("worker") };
    let me = new.call("whoami", json!({})).await?;
    assert!(me["your_tasks"] == json!(["t1"]) && me["rules"].to_string().contains("claim it"), "{me}");
    new.call("take_over", json!({})).await?;
    for timed_out in [false, true] {
        let answer = new.wait(9).await?;
        assert_eq!((&answer["your_tasks"], &answer["timed_out"]), (&json!(["t1"]), &json!(timed_out)));
    }
    Ok(())
}

#[tokio::test]
async fn parent_gets_the_messages_that_its_subagent_has_confirmed() -> Result<()> {
    let team = Team::start(&["lead"]).await?;
    let say = async |text: &str| team.must("POST messages", json!({"to": "lead", "text": text})).await;
    let [parent, subagent] = ["lead"; 2].map(|agent| team.window(agent));
    say("first").await?;
    assert_eq!([parent.hear().await?.len(), parent.hear().await?.len()], [1, 0]);
    let stale = parent.after.get();
    say("do not release").await?;
    assert_eq!([subagent.hear().await?.len(), subagent.hear().await?.len()], [1, 0]);
    say("third").await?;
    assert_eq!(parent.hear().await?, ["do not release", "third"]);
    assert!(parent.hear().await?.is_empty());

    let later = Window { name: "later", after: stale.into(), ..parent };
    later.call("take_over", json!({})).await?;
    assert!(later.hear().await?.is_empty());
    Ok(())
}
