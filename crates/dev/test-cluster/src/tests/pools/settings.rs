//! Tests how the settings of a pool are stored, and how they reach its queues.

use super::*;

async fn nack(client: &Client, got: &str) -> Result<()> {
    let (parent, id) = parse(got)?;
    Ok(client.call(NackDeliveriesRequest { parent, deliveries: vec![id], ..Default::default() }).await.map(drop)?)
}

#[tokio::test]
async fn change_keeps_the_other_settings_and_a_mask_removes_one() -> Result<()> {
    let cluster = TestCluster::start().await?;
    let change = async |body: Value| anyhow::Ok(cluster.must("PATCH pools/q/settings", body).await?["settings"].take());
    change(json!({"settings": {"concurrency": 5, "backoff": "2s"}})).await?;
    let changed = change(json!({"settings": {"perGroup": 2}})).await?;
    let etag = &changed["etag"];
    assert_eq!(changed, json!({"name": "pools/q", "concurrency": 5, "perGroup": 2, "backoff": "2s", "etag": etag}));
    let changed = change(json!({"settings": {"perGroup": 3}, "updateMask": "concurrency,perGroup,backoff"})).await?;
    assert_eq!(changed, json!({"name": "pools/q", "perGroup": 3, "etag": changed["etag"]}));
    assert_eq!(cluster.get("pools").await?["settings"], json!([changed]));
    let other = cluster.add_project("other").await?;
    assert_eq!(other.call(ListPoolSettingsRequest {}).await?.settings, []);

    cluster.must("DELETE pools/q/settings", Value::Null).await?;
    assert_eq!(cluster.get("pools/q/settings").await?["settings"], json!({"name": "pools/q", "etag": "-"}));
    let owner = cluster.owner(crate::PROJECT)?;
    assert_eq!(owner.call(ListPoolSettingsRequest {}).await?.settings, []);
    let events = owner.call(ListAuditEventsRequest { parent: "projects/default".into(), ..Default::default() }).await?;
    let events = events.events.into_iter().filter(|event| event.resource == "pools/q");
    assert_eq!(
        Vec::from_iter(events.map(|event| format!("{} {}", event.method, event.detail))),
        [
            "DeletePoolSettings ",
            "ConfigurePool backoff=none concurrency=none per_group=3",
            "ConfigurePool per_group=2",
            "ConfigurePool backoff=2s concurrency=5"
        ]
    );
    Ok(())
}

#[tokio::test]
async fn outdated_etag_neither_changes_nor_deletes_settings() -> Result<()> {
    let cluster = TestCluster::start().await?;
    let token = cluster.owner_token(crate::PROJECT)?;
    let body = |concurrency: u32, etag: &Value| json!({"settings": {"concurrency": concurrency}, "etag": etag});
    let etag = cluster.must("PATCH pools/q/settings", body(1, &json!("-"))).await?["settings"]["etag"].take();
    cluster.must("PATCH pools/q/settings", body(2, &etag)).await?;
    assert_eq!(cluster.ask(&token, "PATCH pools/q/settings", body(3, &etag)).await?.0, 409);
    let delete = DeletePoolSettingsRequest { name: "pools/q".into(), etag: etag.as_str().unwrap().into() };
    let refused = cluster.owner(crate::PROJECT)?.call(delete).await;
    assert_eq!(refused.unwrap_err().reason, Some(ErrorReason::EtagMismatch));
    assert_eq!(cluster.get("pools/q/settings").await?["settings"]["concurrency"], 2);
    Ok(())
}

#[tokio::test]
async fn bad_setting_is_refused_with_its_field() -> Result<()> {
    let cluster = TestCluster::start().await?;
    let token = cluster.owner_token(crate::PROJECT)?;
    for (body, field) in [
        (json!({"settings": {"concurrency": 0}}), "settings.concurrency"),
        (json!({"settings": {"perGroup": 0}}), "settings.per_group"),
        (json!({"settings": {"perSecond": 0}}), "settings.per_second"),
        (json!({"settings": {"perSecond": 1_000_001}}), "settings.per_second"),
        (json!({"settings": {"maxAttempts": 1_001}}), "settings.max_attempts"),
        (json!({"settings": {"backoff": "-1s"}}), "settings.backoff"),
        (json!({"settings": {"maxBackoff": "43201s"}}), "settings.max_backoff"),
        (json!({"updateMask": "name"}), "update_mask"),
        (json!({}), "settings"),
    ] {
        let (status, refusal) = cluster.ask(&token, "PATCH pools/q/settings", body).await?;
        let text = refusal.to_string();
        assert!(status == 400 && text.contains("FIELD_INVALID") && text.contains(&format!("\"{field}\"")), "{text}");
    }
    let owner = cluster.owner(crate::PROJECT)?;
    let misnamed = owner.call(DeletePoolSettingsRequest { name: "rooms/q".into(), etag: String::new() }).await;
    assert_eq!(misnamed.unwrap_err().reason, Some(ErrorReason::NameInvalid));
    assert_eq!(owner.call(ListPoolSettingsRequest {}).await?.settings, []);
    Ok(())
}

#[tokio::test]
async fn settings_need_their_scope_for_all_rooms() -> Result<()> {
    let cluster = TestCluster::start().await?;
    for (rooms, scope, expected) in [
        ("*", "manage=pools", [200, 200]),
        ("*", "manage.read=pools", [200, 403]),
        ("*", "queues.send", [403, 403]),
        ("a*", "admin", [403, 403]),
    ] {
        let token = cluster.scoped_token("w", rooms, &[scope])?;
        let (changed, _) = cluster.ask(&token, "PATCH pools/q/settings", json!({"settings": {"perGroup": 1}})).await?;
        assert_eq!([cluster.status(&token, "pools").await?, changed], expected, "{scope} for {rooms}");
    }
    Ok(())
}

#[tokio::test]
async fn project_has_a_bounded_number_of_settings_and_loses_them_when_it_is_deleted() -> Result<()> {
    let cluster = TestCluster::start().await?;
    let other = cluster.add_project("other").await?;
    let configure = async |number: usize| {
        let settings = Some(PoolSettings { concurrency: Some(1), ..Default::default() });
        other
            .call(ConfigurePoolRequest {
                name: format!("pools/q{number}"),
                settings,
                update_mask: None,
                etag: String::new(),
            })
            .await
    };
    for number in (0..256).chain([0]) {
        configure(number).await?;
    }
    assert_eq!(configure(256).await.unwrap_err().reason, Some(ErrorReason::ProjectFull));
    cluster.must("DELETE projects/other", Value::Null).await?;
    let again = crate::until("a new project", async || cluster.add_project("other").await).await?;
    assert_eq!(again.call(ListPoolSettingsRequest {}).await?.settings, []);
    Ok(())
}

#[tokio::test]
async fn retries_come_from_the_pool_unless_the_room_has_set_them() -> Result<()> {
    let cluster = TestCluster::start().await?;
    let owner = cluster.add_room("plain").await?;
    cluster.must("PATCH pools/q/settings", json!({"settings": {"maxAttempts": 2, "backoff": "30s"}})).await?;
    cluster.add_room("own").await?;
    // Both values are the defaults.
    cluster.must("POST rooms/own/queues/q", json!({"settings": {"maxAttempts": 10, "backoff": "0s"}})).await?;
    let mut worker = Worker::start(&owner, "w", "", 9).await?;
    for room in ["own", "plain"] {
        send(&owner, room, 1).await?;
    }
    for (pause, expected) in [(0, &["own 1.1", "plain 1.1"][..]), (0, &["own 1.2"]), (1, &["own 1.3", "plain 1.2"])] {
        crate::advance(pause * MINUTE).await;
        assert_eq!(worker.got().await?, expected);
        for one in expected {
            nack(&owner, one).await?;
        }
    }
    assert_eq!(cluster.get("pools/q.dead").await?["rooms"][0]["room"], "plain");

    cluster.must("DELETE pools/q/settings", Value::Null).await?;
    send(&owner, "plain", 1).await?;
    assert_eq!(worker.got().await?, ["own 1.4", "plain 2.1"]);
    let settings = &cluster.get("rooms/plain/queues/q").await?["queue"]["settings"];
    assert_eq!([&settings["maxAttempts"], &settings["backoff"]], [&json!(10), &json!("0s")]);
    Ok(())
}
