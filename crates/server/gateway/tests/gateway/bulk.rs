//! Tests that large calls do not share their connections to a host with small ones.

use conclave_gateway::GatewayOptions;
use conclave_proto::v1::queue_service_client::QueueServiceClient;
use conclave_proto::v1::{NewItem, SendItemsRequest, SendItemsResponse};

use crate::front::{Front, request_with_valid_token};
use crate::scripted::ScriptedHost;

#[tokio::test]
async fn large_request_travels_on_another_connection_than_the_small_ones() {
    let mut host = ScriptedHost::start().await;
    let front = Front::start(vec![host.address.clone()], GatewayOptions::default()).await;
    let mut queues = QueueServiceClient::new(front.channel().await);
    let mut peers = Vec::new();
    for bytes in [1, 64 << 10, 1] {
        let items = vec![NewItem { body: vec![0; bytes].into(), ..Default::default() }];
        let request = SendItemsRequest { parent: "rooms/lab/queues/jobs".to_owned(), items, ..Default::default() };
        let answer = async {
            let mut call = host.call().await;
            call.read::<SendItemsRequest>().await;
            call.send(&SendItemsResponse::default()).await;
            call.end(tonic::Status::ok("")).await;
            call.peer.unwrap()
        };
        let (sent, peer) = tokio::join!(queues.send_items(request_with_valid_token(request)), answer);
        sent.unwrap();
        peers.push(peer);
    }
    assert!(peers[0] == peers[2] && peers[0] != peers[1], "{peers:?}");
}
