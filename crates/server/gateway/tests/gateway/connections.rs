//! Tests that one caller cannot use up a gateway's HTTP/2 connections.

use conclave_client::{Client, ClientError};
use conclave_gateway::GatewayOptions;
use conclave_proto::v1::{ErrorReason, GetLimitsRequest};

use crate::await_with_timeout;
use crate::front::{Front, token_of};

async fn connect_and_call(front: &Front, participant: &str) -> Result<Client, ClientError> {
    let client = Client::connect(&front.address, &token_of(participant)).await?;
    client.get_limits(GetLimitsRequest::default()).await?;
    Ok(client)
}

#[tokio::test]
async fn connection_counts_for_its_first_caller_until_it_closes() {
    let options = GatewayOptions { max_connections: 16, ..Default::default() };
    let front = Front::start(vec!["127.0.0.1:1".into()], options).await;
    let mut open = Vec::new();
    for _ in 0..5 {
        open.push(connect_and_call(&front, "ada").await.unwrap());
    }
    let refusal = connect_and_call(&front, "ada").await.unwrap_err();
    assert_eq!(refusal.reason, Some(ErrorReason::Overloaded));
    assert!(refusal.message.contains("connections"), "{refusal}");

    let proxy = connect_and_call(&front, "bob").await.unwrap();
    proxy.with_token(&token_of("ada")).unwrap().get_limits(GetLimitsRequest::default()).await.unwrap();
    drop(open);
    await_with_timeout(async { while connect_and_call(&front, "ada").await.is_err() {} }).await;
}
