//! Changes a team's records only in the state that a person has read.

use std::time::Duration;

use super::*;

impl Team {
    /// Sends a request with `if_etag`, as the TypeScript library does. Equal requests count as retries.
    async fn ask_if(&self, line: &str, mut body: Value, etag: &Value) -> Result<(u16, Value)> {
        let (method, path) = line.split_once(' ').unwrap();
        let mut uri = format!("/mesh/v1/meshworks/shop/{path}");
        match method {
            "DELETE" => uri += &format!("&if_etag={}", etag.as_str().unwrap()),
            _ => body["if_etag"] = etag.clone(),
        }
        let request =
            Request::builder().method(method).uri(uri).header("authorization", format!("Bearer {}", self.key));
        let request = request.header("conclave-call", etag.as_str().unwrap_or("a"));
        let body = if body.is_null() { String::new() } else { body.to_string() };
        let response = self.cluster.gateways[0].http(request.body(body)?).await?;
        Ok((response.status().as_u16(), serde_json::from_slice(response.body())?))
    }

    /// Returns a record without the caller's number of unread messages.
    async fn record(&self, route: &str) -> Result<Value> {
        let (_, mut record) = self.ask(&self.key, &format!("GET {route}"), Value::Null).await?;
        record["unread"].take();
        Ok(record)
    }

    /// Checks that the request is refused with the `stale` etag, and has one effect with the present one.
    async fn needs_etag(&self, route: &str, stale: &Value, line: &str, body: Value) -> Result<Value> {
        let before = self.record(route).await?;
        let (status, refusal) = self.ask_if(line, body.clone(), stale).await?;
        assert_eq!((status, &refusal["error"]), (409, &json!("version_conflict")), "{line}");
        assert_eq!(self.record(route).await?, before, "{line}");
        let mut records = Vec::new();
        for _attempt in 0..2 {
            let (status, answer) = self.ask_if(line, body.clone(), &before["etag"]).await?;
            assert_eq!(status, 200, "{line}: {answer}");
            records.push(self.record(route).await?);
        }
        assert!(before != records[0] && records[0] == records[1], "{line}: {records:?}");
        Ok(before["etag"].clone())
    }
}

#[tokio::test]
async fn texts_are_written_and_deleted_only_as_they_were_read() -> Result<()> {
    let team = Team::start(&["a"]).await?;
    for shelf in ["scratchpad", "agents/a/memory"] {
        let (route, put, absent) = (format!("{shelf}?key=k"), format!("PUT {shelf}"), json!("-"));
        let text = |value: &str| json!({"key": "k", "value": value});
        assert_eq!(team.ask_if(&put, text("one"), &absent).await?.0, 200);
        let stale = team.record(&route).await?["etag"].take();
        team.must(&put, text("two")).await?;
        let stale = team.needs_etag(&route, &stale, &put, text("three")).await?;
        team.needs_etag(&route, &stale, &format!("DELETE {route}"), Value::Null).await?;
        assert_eq!(team.ask_if(&put, text("four"), &json!("0")).await?.0, 409);
        assert_eq!(team.ask_if(&put, text("four"), &json!(7)).await?.0, 400);
    }
    Ok(())
}

#[tokio::test]
async fn agent_is_edited_and_removed_only_as_it_was_read() -> Result<()> {
    let team = Team::start(&["a"]).await?;
    let stale = team.record("agents/a").await?["etag"].take();
    team.must("PATCH agents/a", json!({"launch_prompt": "Begin."})).await?;
    let stale = team.needs_etag("agents/a", &stale, "PATCH agents/a", json!({"role": "rests"})).await?;
    team.must("POST invites", json!({"agent": "a"})).await?;
    assert_eq!(team.ask_if("DELETE agents/a?", Value::Null, &stale).await?.0, 409);
    assert_eq!(team.get("invites").await?["invites"][0]["state"], "open");
    team.needs_etag("agents/a", &stale, "DELETE agents/a?", Value::Null).await.map(drop)
}

#[tokio::test]
async fn removal_that_has_revoked_an_invite_is_not_stopped_by_an_edit() -> Result<()> {
    let team = Team::start(&["a"]).await?;
    for _ in 0..20 {
        team.must("POST invites", json!({"agent": "a"})).await?;
    }
    let etag = team.record("agents/a").await?["etag"].take();
    let edit = async {
        while !team.get("invites").await?.to_string().contains("revoked") {
            // The paused clock moves only while all tasks wait.
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
        team.ask(&team.key, "PATCH agents/a", json!({"role": "rests"})).await
    };
    let ((status, answer), (_, refusal)) = tokio::try_join!(team.ask_if("DELETE agents/a?", Value::Null, &etag), edit)?;
    assert_eq!(status, 200, "{answer}");
    assert!(refusal.to_string().contains("is being removed"), "{refusal}");
    team.must("POST agents", json!({"name": "a", "role": "begins anew"})).await?;
    team.must("PATCH agents/a", json!({"role": "rests"})).await.map(drop)
}

#[tokio::test]
async fn etag_of_a_task_follows_its_holder_and_not_its_progress() -> Result<()> {
    let team = Team::start(&["a"]).await?;
    team.must("POST tasks", json!({"title": "one"})).await?;
    let stale = team.record("tasks/t1").await?["etag"].take();
    let a = team.window("a");
    a.call("claim_task", json!({"task": "t1"})).await?;
    let fresh = team.record("tasks/t1").await?["etag"].take();
    a.call("done", json!({"task": "t1", "state": "working", "progress": 50, "report": "half"})).await?;
    assert_eq!(a.call("tasks", json!({"task": "t1"})).await?.get("etag"), None);
    assert_eq!(team.needs_etag("tasks/t1", &stale, "PATCH tasks/t1", json!({"state": "cancelled"})).await?, fresh);
    Ok(())
}

#[tokio::test]
async fn limit_and_role_of_another_person_are_not_overwritten() -> Result<()> {
    let team = Team::start(&[]).await?;
    let stale = team.record("hold").await?["etag"].take();
    team.must("PUT hold", json!({"limit": 7})).await?;
    team.needs_etag("hold", &stale, "PUT hold", json!({"limit": 8})).await?;
    for (role, status) in [("tests", 200), ("tests", 200), ("rests", 409)] {
        assert_eq!(team.ask_if("PUT people", json!({"name": "bo", "role": role}), &json!("-")).await?.0, status);
    }
    assert!(!team.get("people").await?.to_string().contains("rests"));
    Ok(())
}
