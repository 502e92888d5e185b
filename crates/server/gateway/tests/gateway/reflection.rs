//! Tests gRPC server reflection.

use conclave_gateway::GatewayOptions;
use tonic_reflection::pb::{v1, v1alpha};

use crate::await_with_timeout;
use crate::front::Front;

/// Lists the gateway's services, using the given version of the gRPC reflection API.
macro_rules! listed {
    ($version:ident, $front:expr) => {{
        use $version::server_reflection_client::ServerReflectionClient;
        use $version::server_reflection_request::MessageRequest;
        use $version::server_reflection_response::MessageResponse;
        let message_request = Some(MessageRequest::ListServices(String::new()));
        let request = $version::ServerReflectionRequest { host: String::new(), message_request };
        let mut reflection = ServerReflectionClient::new($front.channel().await);
        let asked = reflection.server_reflection_info(tokio_stream::once(request));
        let mut answers = await_with_timeout(asked).await.unwrap().into_inner();
        match await_with_timeout(answers.message()).await.unwrap().unwrap().message_response {
            Some(MessageResponse::ListServicesResponse(list)) => {
                list.service.into_iter().map(|service| service.name).collect::<Vec<_>>()
            }
            other => panic!("{other:?}"),
        }
    }};
}

#[tokio::test]
async fn reflection_lists_services_in_v1_and_v1alpha() {
    let front = Front::start(Vec::new(), GatewayOptions { reflection: true, ..Default::default() }).await;
    for services in [listed!(v1, front), listed!(v1alpha, front)] {
        assert!(services.iter().any(|service| service == "conclave.v1.RoomService"), "{services:?}");
    }
}
