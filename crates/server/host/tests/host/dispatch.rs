//! Tests the refusals of calls that reach no handler.

use conclave_proto::codec::MessageCodec;
use conclave_proto::methods::Call;
use conclave_proto::status::reason_of;
use conclave_proto::v1::{CallToolRequest, ErrorReason, PutEntryRequest};
use conclave_types::limits::MAX_UNARY_BYTES;
use prost::Message;
use tonic::{Code, Status};

use crate::calls::Caller;
use crate::state::start_host_with_lab_room;

async fn refusal<M: Message + 'static>(caller: &Caller, path: &'static str, message: M) -> Status {
    let mut grpc = tonic::client::Grpc::new(caller.channel.clone());
    grpc.ready().await.unwrap();
    let path = http::uri::PathAndQuery::from_static(path);
    grpc.unary(caller.request(message), path, MessageCodec::<M, ()>::default()).await.unwrap_err()
}

#[tokio::test]
async fn unknown_malformed_and_oversized_calls_are_refused() {
    let (_cluster, ada) = start_host_with_lab_room().await;
    for path in ["/conclave.v1.StateService/Unknown", CallToolRequest::METHOD.path] {
        assert_eq!(refusal(&ada, path, ()).await.code(), Code::Unimplemented, "{path}");
    }
    let put = PutEntryRequest::METHOD.path;
    assert_eq!(reason_of(&refusal(&ada, put, 7_u64).await), Some(ErrorReason::Malformed));
    assert_eq!(refusal(&ada, put, vec![0_u8; MAX_UNARY_BYTES + (64 << 10)]).await.code(), Code::OutOfRange);
}
