//! Tests that agents which only answer each other are held, and that a hold loses nothing.

use std::time::Duration;

use anyhow::Result;
use serde_json::{Value, json};

use super::{Team, Window, texts};
use crate::run_for;

/// Passes a message round until one is not delivered. Returns the number of delivered messages.
async fn pass_round(ring: &[Window<'_>], most: usize) -> Result<usize> {
    for turn in 0..most {
        let reader = &ring[(turn + 1) % ring.len()];
        ring[turn % ring.len()].send(reader.agent, &format!("noted {turn}")).await?;
        if reader.hear().await?.is_empty() {
            return Ok(turn);
        }
    }
    Ok(most)
}

#[tokio::test]
async fn endless_exchange_is_held_and_arrives_whole_once_the_owner_allows_it() -> Result<()> {
    let team = Team::start(&["a", "b", "c"]).await?;
    let ring = ["a", "b", "c"].map(|agent| team.window(agent));
    // The first message is no reply.
    assert_eq!(pass_round(&ring, 300).await?, 101);
    let [a, b, c] = &ring;
    assert_eq!(c.send("*", "anybody?").await?["held"], true);
    b.send("@owner", "a question").await?;
    let inbox = texts(&team.get("inbox").await?);
    assert!(inbox.len() == 2 && inbox[0].contains("conclave mesh hold shop --allow"), "{inbox:?}");
    assert_eq!(team.get("board").await?["held"]["messages"], 2);
    let history = a.call("read", json!({"limit": 1})).await?;
    assert_eq!((texts(&history), history.get("unread")), (vec!["noted 99".to_owned()], None));

    // These empty answers have an `after` above the ids of the held messages.
    for _ in 0..3 {
        assert_eq!(a.wait(50).await?["held"], true);
    }
    let before_loss = a.after.get();
    let allow = async {
        run_for(Duration::from_secs(5)).await;
        team.must("DELETE hold", Value::Null).await
    };
    let (lost, hold) = tokio::try_join!(a.wait(50), allow)?;
    assert_eq!(lost["timed_out"], false);
    assert_eq!(hold, json!({"limit": 100, "replies": 0, "etag": hold["etag"]}));
    a.after.set(before_loss);
    assert_eq!(a.hear().await?, ["noted 101", "anybody?"]);
    assert_eq!(b.hear().await?, ["anybody?"]);
    assert!(a.hear().await?.is_empty());
    Ok(())
}

#[tokio::test]
async fn team_that_makes_progress_is_never_held() -> Result<()> {
    let team = Team::start(&["a", "b"]).await?;
    let ring = ["a", "b"].map(|agent| team.window(agent));
    // Each task takes 252 messages.
    let tasks = if std::env::var_os("CONCLAVE_FULL").is_some() { 4 } else { 1 };
    for task in &["t1", "t2", "t3", "t4"][..tasks] {
        ring[0].call("add_task", json!({"title": task})).await?;
        for step in [None, Some(50), Some(100)] {
            let (tool, arguments) = match step {
                None => ("claim_task", json!({"task": task})),
                Some(100) => ("done", json!({"task": task, "report": "so"})),
                Some(_) => ("done", json!({"task": task, "report": "so", "state": "working", "progress": step})),
            };
            ring[0].call(tool, arguments).await?;
            assert_eq!(pass_round(&ring, 84).await?, 84);
        }
    }
    assert!(texts(&team.get("inbox").await?).is_empty());
    Ok(())
}

#[tokio::test]
async fn only_a_person_or_real_progress_ends_a_hold_and_only_the_owner_sets_the_limit() -> Result<()> {
    let team = Team::start(&["a", "b"]).await?;
    let ring = ["a", "b"].map(|agent| team.window(agent));
    let [a, b] = &ring;
    team.must("PUT people", json!({"name": "max"})).await?;
    let max = team.cluster.scoped_token("max", "*", &["mesh"])?;
    assert_eq!(team.ask(&max, "PUT hold", json!({"limit": 3})).await?.0, 403);
    assert_eq!(team.ask(&team.key, "PUT hold", json!({"limit": -1})).await?.1["field"], "limit");
    team.must("PUT hold", json!({"limit": 3})).await?;
    let is_held = async || anyhow::Ok(team.get("hold").await?.get("held").is_some());

    // Messages in one direction cost the sender no turn.
    for number in 0..9 {
        a.send("b", &number.to_string()).await?;
    }
    assert_eq!((b.hear().await?.len(), is_held().await?), (9, false));

    a.call("add_task", json!({"title": "long"})).await?;
    a.call("claim_task", json!({})).await?;
    let report = |progress: u8| json!({"task": "t1", "report": "so", "state": "working", "progress": progress});
    a.call("done", report(10)).await?;
    assert!(pass_round(&ring, 9).await? < 9);
    a.call("done", report(10)).await?;
    assert!(is_held().await?);
    a.call("done", report(20)).await?;
    assert!(!is_held().await?);

    assert!(pass_round(&ring, 9).await? < 9);
    team.ask(&max, "POST messages", json!({"to": "*", "text": "stop that"})).await?;
    for window in &ring {
        assert_eq!(window.hear().await?.last().unwrap(), "stop that");
    }
    team.must("PUT hold", json!({"limit": 0})).await?;
    assert_eq!(pass_round(&ring, 9).await?, 9);
    Ok(())
}

#[tokio::test]
async fn tasks_that_only_answer_tasks_are_held_too() -> Result<()> {
    let team = Team::start(&["a", "b"]).await?;
    team.must("PUT hold", json!({"limit": 3})).await?;
    let ring = ["a", "b"].map(|agent| team.window(agent));
    for turn in 0..5 {
        let reader = &ring[(turn + 1) % 2];
        ring[turn % 2].call("add_task", json!({"title": "noted", "assignee": reader.agent})).await?;
        assert_eq!(reader.hear().await?.is_empty(), turn == 4);
    }
    Ok(())
}
