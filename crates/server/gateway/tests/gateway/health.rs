//! Tests the gateway's health checks.

use conclave_gateway::GatewayOptions;
use tonic::Streaming;
use tonic::transport::Channel;
use tonic_health::pb::health_check_response::ServingStatus;
use tonic_health::pb::health_client::HealthClient;
use tonic_health::pb::{HealthCheckRequest, HealthCheckResponse};

use crate::await_with_timeout;
use crate::front::Front;

async fn watch(health: &mut HealthClient<Channel>, service: &str) -> Streaming<HealthCheckResponse> {
    let request = HealthCheckRequest { service: service.to_owned() };
    await_with_timeout(health.watch(request)).await.unwrap().into_inner()
}

async fn next(statuses: &mut Streaming<HealthCheckResponse>) -> ServingStatus {
    await_with_timeout(statuses.message()).await.unwrap().expect("a status").status()
}

#[tokio::test]
async fn gateway_is_live_at_once_and_ready_after_getting_the_cluster_table() {
    let front = Front::start_without_cluster_table(Vec::new(), GatewayOptions::default()).await;
    let mut health = HealthClient::new(front.channel().await);
    assert_eq!(next(&mut watch(&mut health, "live").await).await, ServingStatus::Serving);
    let mut ready = watch(&mut health, "").await;
    assert_eq!(next(&mut ready).await, ServingStatus::NotServing);
    front.answer();
    assert_eq!(next(&mut ready).await, ServingStatus::Serving);
}
