//! Tests GetLimits, which the gateway answers without a host.

use conclave_gateway::GatewayOptions;
use conclave_proto::limits;
use conclave_proto::v1::GetLimitsRequest;
use conclave_proto::v1::session_service_client::SessionServiceClient;
use tonic::Code;

use crate::await_with_timeout;
use crate::front::{Front, request_with_valid_token};

#[tokio::test]
async fn get_limits_needs_a_token_but_no_host() {
    let nobody = "127.0.0.1:1".to_owned();
    let front = Front::start(vec![nobody], GatewayOptions::default()).await;
    let mut sessions = SessionServiceClient::new(front.channel().await);
    let refused = await_with_timeout(sessions.get_limits(GetLimitsRequest {})).await.unwrap_err();
    assert_eq!(refused.code(), Code::Unauthenticated);
    let answer = await_with_timeout(sessions.get_limits(request_with_valid_token(GetLimitsRequest {}))).await.unwrap();
    assert_eq!(answer.into_inner(), limits::told());
}
