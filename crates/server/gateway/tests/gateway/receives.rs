//! Tests ReceiveItems calls whose response is lost.

use conclave_gateway::GatewayOptions;
use conclave_proto::status::reason_of;
use conclave_proto::v1::queue_service_client::QueueServiceClient;
use conclave_proto::v1::{ErrorReason, ReceiveItemsRequest, ReceiveItemsResponse};

use crate::await_with_timeout;
use crate::front::{Front, request_with_valid_token};
use crate::scripted::ScriptedHost;

/// Calls ReceiveItems with a request id, drops the host's first response, and returns the client's result.
async fn receive_with_first_response_lost(take: bool) -> Result<u64, Option<ErrorReason>> {
    let mut host = ScriptedHost::start().await;
    let front = Front::start(vec![host.address.clone()], GatewayOptions::default()).await;
    let mut queues = QueueServiceClient::new(front.channel().await);
    let parent = "rooms/lab/queues/jobs".to_owned();
    let request = ReceiveItemsRequest { parent, request_id: "once".to_owned(), take, ..Default::default() };
    let received = tokio::spawn(async move { queues.receive_items(request_with_valid_token(request)).await });
    let mut first = host.call().await;
    first.read::<ReceiveItemsRequest>().await;
    first.cut().await;
    let answering = async {
        let mut second = host.call().await;
        second.send(&ReceiveItemsResponse { revision: 7, ..Default::default() }).await;
        second.end(tonic::Status::ok("")).await;
        std::future::pending::<()>().await;
    };
    let received = tokio::select! {
        received = await_with_timeout(received) => received.unwrap(),
        () = answering => unreachable!("it waits for ever"),
    };
    received.map(|response| response.into_inner().revision).map_err(|status| reason_of(&status))
}

#[tokio::test]
async fn at_most_once_receive_is_not_retried_after_a_lost_response() {
    assert_eq!(receive_with_first_response_lost(false).await, Ok(7), "the leases are still there");
    assert_eq!(
        receive_with_first_response_lost(true).await,
        Err(Some(ErrorReason::OutcomeUnknown)),
        "a second batch would be taken"
    );
}
