//! Tests `CallBundle`, and the Rust client's use of it.

use bytes::Bytes;
use conclave_client::{Client, ClientError};
use conclave_gateway::{Gateway, GatewayOptions};
use conclave_proto::methods::Call as Request;
use conclave_proto::status::ApiError;
use conclave_proto::time::duration_of_ms;
use conclave_proto::v1::*;
use futures::future::join_all;
use prost::Message;
use tokio::task::JoinHandle;
use tonic::{Code, Status, Streaming};

use crate::await_with_timeout;
use crate::front::{Front, token};
use crate::scripted::{Call, ScriptedHost};

const MEMORY_BYTES: usize = 16 << 20;

struct Scene {
    host: ScriptedHost,
    client: Client,
    memory: conclave_budget::Memory,
    _front: Front,
}

impl Scene {
    async fn start() -> Scene {
        let (host, mut memory) = (ScriptedHost::start().await, None);
        let options = GatewayOptions { memory_bytes: MEMORY_BYTES, ..Default::default() };
        let prepare = |gateway: &mut Gateway| memory = Some(gateway.memory());
        let front = Front::start_with_gateway_setup(prepare, vec![host.address.clone()], options).await;
        front.raise_feature_level().await;
        let client = Client::connect(&front.address, &token()).await.unwrap();
        Scene { host, client, memory: memory.unwrap(), _front: front }
    }

    async fn open(&self, calls: Vec<BundledCall>) -> Result<Streaming<CallBundleResponse>, ClientError> {
        Ok(self.client.stream(CallBundleRequest { calls }).await?)
    }
}

fn bundled<R: Request>(request: &R) -> BundledCall {
    BundledCall { method: R::METHOD.path.into(), request: request.encode_to_vec().into(), timeout: None }
}

fn get(number: usize) -> GetEntryRequest {
    GetEntryRequest { name: format!("rooms/lab/state/{number}"), ..Default::default() }
}

/// Waits for this many reads, and returns them in the order of their numbers.
async fn reads(host: &mut ScriptedHost, count: usize) -> Vec<Call> {
    let mut calls = Vec::new();
    for _ in 0..count {
        let mut call = host.call().await;
        calls.push((call.read::<GetEntryRequest>().await.name, call));
    }
    calls.sort_by(|(one, _), (other, _)| one.cmp(other));
    calls.into_iter().map(|(_, call)| call).collect()
}

async fn answer(call: &mut Call, value: impl Into<Bytes>) {
    let entry = Some(Entry { value: value.into(), ..Default::default() });
    call.send(&GetEntryResponse { entry, ..Default::default() }).await;
    call.end(Status::ok("")).await;
}

/// Returns the position and the outcome of each answer in the next response.
async fn next(answers: &mut Streaming<CallBundleResponse>) -> Vec<(u32, Result<Bytes, ClientError>)> {
    let response = await_with_timeout(answers.message()).await.unwrap().expect("a response");
    let outcome = |answer: BundledAnswer| match answer.status {
        Some(status) => Err(status.into()),
        None => Ok(GetEntryResponse::decode(answer.response).unwrap().entry.unwrap().value),
    };
    response.answers.into_iter().map(|answer| (answer.call_index, outcome(answer))).collect()
}

#[tokio::test]
async fn failing_or_slow_call_affects_no_other_and_leaving_cancels_the_rest() {
    let mut scene = Scene::start().await;
    let mut answers = scene.open((0..3).map(|number| bundled(&get(number))).collect()).await.unwrap();
    let mut calls = reads(&mut scene.host, 3).await;
    answer(&mut calls[2], "last").await;
    assert_eq!(next(&mut answers).await, [(2, Ok("last".into()))]);
    let refusal = ApiError::scope_missing("state");
    calls[1].end(Status::from(&refusal)).await;
    assert_eq!(next(&mut answers).await, [(1, Err(Status::from(refusal).into()))]);
    drop(answers);
    calls[0].left().await;
}

#[tokio::test]
async fn call_ends_at_its_own_timeout() {
    let scene = Scene::start().await;
    let calls = vec![bundled(&get(0)), BundledCall { timeout: Some(duration_of_ms(20)), ..bundled(&get(1)) }];
    let [(1, Err(error))] = &next(&mut scene.open(calls).await.unwrap()).await[..] else { panic!("another answer") };
    assert_eq!(error.code, Code::DeadlineExceeded);
}

#[tokio::test]
async fn call_that_no_bundle_can_hold_is_refused_by_itself() {
    let mut scene = Scene::start().await;
    let negative = prost_types::Duration { seconds: -1, nanos: 0 };
    let rows = [
        (bundled(&CallBundleRequest { calls: vec![bundled(&get(0))] }), ErrorReason::FieldInvalid, "method"),
        (bundled(&WatchEntriesRequest::default()), ErrorReason::FieldInvalid, "method"),
        (bundled(&ReceiveItemsRequest::default()), ErrorReason::FieldInvalid, "method"),
        (bundled(&GetToolkitRequest::default()), ErrorReason::FieldInvalid, "method"),
        (bundled(&GetEntryRequest { for_update: true, ..get(0) }), ErrorReason::FieldInvalid, "method"),
        (BundledCall { request: vec![0; 4_097].into(), ..bundled(&get(0)) }, ErrorReason::TooLarge, "request"),
        (BundledCall { timeout: Some(negative), ..bundled(&get(0)) }, ErrorReason::FieldInvalid, "timeout"),
    ];
    for (call, reason, field) in rows {
        let mut answers = scene.open(vec![bundled(&get(0)), call]).await.unwrap();
        let [(1, Err(error))] = &next(&mut answers).await[..] else { panic!("another answer") };
        assert_eq!((error.reason, &error.metadata["field"]), (Some(reason), &format!("calls[1].{field}")));
        answer(&mut reads(&mut scene.host, 1).await[0], "good").await;
        assert_eq!(next(&mut answers).await, [(0, Ok("good".into()))]);
        assert!(answers.message().await.unwrap().is_none());
    }
}

#[tokio::test]
async fn empty_or_oversized_bundle_is_refused_before_any_call_begins() {
    let scene = Scene::start().await;
    let large = BundledCall { request: vec![0; 300 << 10].into(), ..bundled(&get(0)) };
    let rows = [
        (vec![], ErrorReason::FieldInvalid, "calls"),
        (vec![bundled(&get(0)); 65], ErrorReason::TooLarge, "calls"),
        (vec![bundled(&get(0)), large], ErrorReason::TooLarge, "request"),
    ];
    for (calls, reason, field) in rows {
        let error = scene.open(calls).await.unwrap_err();
        assert_eq!((error.reason, &*error.metadata["field"]), (Some(reason), field));
    }
    assert!(scene.host.is_idle());
}

#[tokio::test]
async fn unread_answers_count_in_the_memory_of_their_caller() {
    let mut scene = Scene::start().await;
    let mut answers = scene.open((0..2).map(|number| bundled(&get(number))).collect()).await.unwrap();
    let (mut calls, large) = (reads(&mut scene.host, 2).await, Bytes::from(vec![0; MEMORY_BYTES / 4]));
    answer(&mut calls[0], large.clone()).await;
    let mut checks = tokio::time::interval(std::time::Duration::from_millis(2));
    await_with_timeout(async {
        while scene.memory.budget().used() < large.len() {
            checks.tick().await;
        }
    })
    .await;
    assert!(next(&mut answers).await == [(0, Ok(large.clone()))]);

    let _other_requests = scene.memory.budget().share("demo", "ada").charge(MEMORY_BYTES / 2);
    answer(&mut calls[1], large).await;
    let [(1, Err(error))] = &next(&mut answers).await[..] else { panic!("the answer was not refused") };
    assert_eq!(error.reason, Some(ErrorReason::Overloaded));
}

type Read = JoinHandle<Result<GetEntryResponse, ClientError>>;

/// Makes four reads at once through a scripted gateway. The first travels alone, and is answered.
async fn gather(gateway: &mut ScriptedHost) -> (Call, Vec<Read>) {
    let client = Client::connect(&gateway.address, &token()).await.unwrap();
    let read = |number| {
        let client = client.clone();
        tokio::spawn(async move { client.get_entry(get(number)).await })
    };
    let reads: Vec<Read> = (0..4).map(read).collect();
    let mut calls = [gateway.call().await, gateway.call().await];
    calls.sort_by_key(|call| call.path == CallBundleRequest::METHOD.path);
    let [mut alone, mut bundle] = calls;
    answer(&mut alone, "").await;
    assert_eq!(bundle.read::<CallBundleRequest>().await.calls, [1, 2, 3].map(|number| bundled(&get(number))));
    (bundle, reads)
}

fn success(call_index: u32) -> CallBundleResponse {
    CallBundleResponse { answers: vec![BundledAnswer { call_index, ..Default::default() }] }
}

#[tokio::test]
async fn client_fails_only_the_unanswered_calls_of_a_broken_or_short_stream() {
    for is_cut in [true, false] {
        let mut gateway = ScriptedHost::start().await;
        let (mut bundle, mut reads) = gather(&mut gateway).await;
        bundle.send(&success(1)).await;
        await_with_timeout(reads.remove(2)).await.unwrap().unwrap();
        if is_cut {
            bundle.cut().await
        } else {
            bundle.end(Status::ok("")).await
        }
        let ends = await_with_timeout(join_all(reads)).await.into_iter().map(|read| read.unwrap().is_ok());
        assert_eq!(Vec::from_iter(ends), [true, false, false]);
        assert!(gateway.is_idle(), "a call that may have run is not sent again");
    }
}

#[tokio::test]
async fn client_sends_the_calls_of_a_refused_bundle_alone() {
    for refusal in [Status::unimplemented(""), ApiError::token_expired().into()] {
        let mut gateway = ScriptedHost::start().await;
        let (mut bundle, waiting) = gather(&mut gateway).await;
        bundle.end(refusal).await;
        for mut call in reads(&mut gateway, 3).await {
            answer(&mut call, "").await;
        }
        assert!(await_with_timeout(join_all(waiting)).await.into_iter().all(|read| read.unwrap().is_ok()));
    }
}

#[tokio::test]
async fn client_cancels_a_bundle_only_when_no_call_waits() {
    let mut gateway = ScriptedHost::start().await;
    let (mut bundle, mut reads) = gather(&mut gateway).await;
    reads[1].abort();
    bundle.send(&success(2)).await;
    await_with_timeout(reads.remove(3)).await.unwrap().unwrap();
    reads[2].abort();
    bundle.left().await;
}
