//! Tests that the calls of bundles are verified and answered one by one.

use base64::Engine;
use base64::prelude::BASE64_STANDARD_NO_PAD;
use conclave_proto::internal::v1::bundle_service_client::BundleServiceClient;
use conclave_proto::internal::v1::{BundledCall, CallBundleRequest, CallBundleResponse};
use conclave_proto::v1::PutEntryRequest;
use prost::Message;
use tonic::Streaming;

use crate::calls::Caller;
use crate::state::{read, start_host_with_lab_room};

/// Returns puts of the keys `<prefix>0` to `<prefix>2`, with forged, valid and missing claims.
fn bundle(caller: &Caller, prefix: &str) -> CallBundleRequest {
    let claims = [caller.with_secret([9; 32]).signed(), caller.signed()];
    let calls = (0..3).map(|claims_index| {
        let name = format!("rooms/lab/state/{prefix}{claims_index}");
        let request = PutEntryRequest { name, value: "1".into(), ..Default::default() }.encode_to_vec().into();
        BundledCall { path: "/conclave.v1.StateService/PutEntry".into(), claims_index, request }
    });
    CallBundleRequest {
        claims: claims.into_iter().map(|signed| BASE64_STANDARD_NO_PAD.encode(signed).into()).collect(),
        calls: calls.collect(),
    }
}

/// Reads to the end. Returns the number of answers, and the positions of the calls that succeeded.
async fn outcome(mut responses: Streaming<CallBundleResponse>) -> (usize, Vec<u32>) {
    let mut answers = Vec::new();
    while let Some(response) = responses.message().await.unwrap() {
        answers.extend(response.answers);
    }
    answers.sort_by_key(|answer| answer.call_index);
    let succeeded = answers.iter().filter(|answer| answer.trailers.is_empty());
    (answers.len(), succeeded.map(|answer| answer.call_index).collect())
}

#[tokio::test]
async fn calls_are_numbered_across_bundles_and_only_those_with_valid_claims_run() {
    let (_cluster, ada) = start_host_with_lab_room().await;
    let mut client = BundleServiceClient::new(ada.channel.clone());
    let streamed = client.call_bundles(tokio_stream::iter([bundle(&ada, "a"), bundle(&ada, "b")])).await.unwrap();
    assert_eq!(outcome(streamed.into_inner()).await, (6, vec![1, 4]));
    for (key, is_written) in [("a1", true), ("b0", false), ("b1", true), ("b2", false)] {
        assert_eq!(read(&ada, key).await.is_some(), is_written, "{key}");
    }
}
