use anyhow::Result;
use conclave_edge::Services;
use conclave_proto::methods::Call;
use conclave_proto::v1::{ErrorReason, SendMailRequest, SendMailResponse};
use serde_json::json;

use crate::{HOUR, PROJECT, TestCluster, advance};

#[tokio::test]
async fn one_request_id_sends_one_mail_through_two_gateways_until_it_is_forgotten() -> Result<()> {
    let mut cluster = TestCluster::start().await?;
    cluster.add_gateway().await?;
    let first = cluster.add_room("lab").await?;
    let second = cluster.gateways[1].client(&cluster.owner_token(PROJECT)?)?;
    let send = SendMailRequest {
        name: "rooms/lab/mailboxes/a@example.test".into(),
        recipients: vec!["a@example.test".into()],
        request_id: "1".into(),
        ..Default::default()
    };
    // A refusal does not use up the id.
    assert_eq!(first.call(send.clone()).await.unwrap_err().reason, Some(ErrorReason::RecordNotFound));
    cluster.must("POST rooms/lab/mailboxes", json!({"address": "a@example.test", "queue": "mail"})).await?;

    let (one, other) = tokio::try_join!(first.call(send.clone()), second.call(send.clone()))?;
    assert_eq!(one, other);
    assert_eq!(cluster.get("rooms/lab/queues/mail/items").await?["items"].as_array().map(Vec::len), Some(1));
    let changed = first.call(SendMailRequest { text: "other".into(), ..send.clone() }).await;
    assert_eq!(changed.unwrap_err().metadata["field"], "request_id");

    advance(HOUR).await;
    crate::run_for(crate::MINUTE).await;
    assert_ne!(first.call(send).await?, one);
    Ok(())
}

#[tokio::test]
async fn receipt_does_not_store_a_secret_in_plain_text() -> Result<()> {
    let cluster = TestCluster::start().await?;
    cluster.add_room("lab").await?;
    let create = json!({"settings": {"queue": "a", "sender": "SENDER_BEARER"}, "requestId": "1"});
    let created = cluster.must("POST rooms/lab/incomingWebhooks/a", create.clone()).await?;
    assert_eq!(cluster.must("POST rooms/lab/incomingWebhooks/a", create).await?, created);
    let receipts = cluster.workers[0].edge.project_room(PROJECT, "receipts").list("", false, 9).await?;
    assert!(!String::from_utf8_lossy(&receipts[0].value).contains(created["secret"].as_str().unwrap()));
    Ok(())
}

#[tokio::test]
async fn method_whose_scope_depends_on_the_request_is_refused_without_a_guard() -> Result<()> {
    let cluster = TestCluster::start().await?;
    let mut services = Services::new(cluster.workers[0].edge.clone());
    let handler = |_, _: SendMailRequest| async { Ok(SendMailResponse::default()) };
    let claims = conclave_auth::Claims {
        project: PROJECT.parse()?,
        participant: "ada".parse()?,
        role: Default::default(),
        rooms: conclave_auth::AccessibleRooms::All,
        rights: Default::default(),
        expires: conclave_auth::NEVER,
        makers: Vec::new(),
        issued_for: None,
    };
    let call = || conclave_auth::ServiceCall {
        method: SendMailRequest::METHOD,
        claims: claims.clone().into(),
        rank: conclave_auth::Rank::Participant,
        feature_level: conclave_types::FeatureLevel::LATEST,
        root_key: conclave_auth::RootKey::new([0; 32]),
        request: Vec::new(),
    };
    services.add("mailboxes", handler);
    assert!(services.answer(call()).await.is_err());
    services.add_guarded("mailboxes", |_, _| Ok(()), handler);
    assert!(services.answer(call()).await.is_ok());
    Ok(())
}
