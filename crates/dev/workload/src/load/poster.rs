//! Posts messages to the room's log: in bursts through a session, and by retried unary calls with a request id.

use conclave_client::ClientError;
use conclave_proto::v1::{GetRoomRequest, GetRoomResponse, NewMessage, PostMessageRequest, PostMessageResponse};
use tonic::Code;

use super::actor::{Actor, Attached};
use super::reply::CallResult;
use crate::history::{Answer, Call, Value};

/// Maximum number of posts in flight.
const BURST: usize = 3;
/// Chance in percent, on each timer tick, that this test client closes its session and opens a new one.
const LEAVING: usize = 2;
/// Percentage of acknowledged calls that are repeated to test idempotency.
const AGAIN: usize = 10;
/// Maximum attempts for a call with unknown outcome. All use the same request id.
const ATTEMPTS: usize = 3;

fn request(room: &str, value: Value, request_id: String) -> PostMessageRequest {
    let message = Some(NewMessage { r#type: "load".into(), body: value.body(), ..Default::default() });
    PostMessageRequest { parent: room.to_owned(), message, request_id }
}

fn posted(response: &PostMessageResponse) -> (u64, Answer) {
    (response.revision, Answer::Done)
}

/// Posts bursts of messages through a session. After each burst, the actor reads the room's revision, which must be at
/// least the revision of each post in the burst.
pub async fn post_in_session(mut actor: Actor) {
    let (writer, mut serial) = (actor.recorder.allocate_writer_number(), 0);
    while let Some(attached) = actor.attach().await {
        while actor.turn().await {
            let burst = 1 + actor.dice.roll(BURST) as u32;
            let values = (serial + 1..=serial + burst).map(|serial| Value { writer, serial });
            serial += burst;
            let replies = values.map(|value| post(&actor, &attached, value));
            let told = futures::future::join_all(replies).await;
            let lost = told.iter().any(|told| matches!(told, CallResult::Unknown));
            if lost || matches!(get_room(&actor, &attached).await, CallResult::Unknown) {
                break;
            }
            if actor.dice.roll(100) < LEAVING {
                attached.close().await;
                break;
            }
        }
    }
}

async fn post(actor: &Actor, attached: &Attached, value: Value) -> CallResult<PostMessageResponse> {
    let send = || attached.session.post_message(request(&actor.name, value, String::new()));
    actor.ask(Some(attached.number), Call::Post { value, again: false }, send, posted).await
}

async fn get_room(actor: &Actor, attached: &Attached) -> CallResult<GetRoomResponse> {
    let request = GetRoomRequest { name: actor.name.clone(), ..Default::default() };
    let send = || attached.session.get_room(request);
    actor.ask(Some(attached.number), Call::GetRoom, send, |read: &GetRoomResponse| (read.revision, Answer::Done)).await
}

/// Posts messages by unary calls with a request id. The history records a call and its retries after lost replies as
/// one operation. Sometimes the actor repeats an acknowledged call, and records the repetition as a separate operation.
/// The repetition must get the same reply as the original call.
pub async fn post_by_unary_calls(mut actor: Actor) {
    let (writer, mut serial) = (actor.recorder.allocate_writer_number(), 0);
    while actor.turn().await {
        serial += 1;
        let value = Value { writer, serial };
        let again = actor.dice.roll(100) < AGAIN;
        let told = actor.ask(None, Call::Post { value, again: false }, || call(&actor, value), posted).await;
        if again && matches!(told, CallResult::Done(_)) {
            // The result is not needed here: `ask` records it in the history, and the checker compares it with the
            // reply to the first post.
            let _ = actor.ask(None, Call::Post { value, again: true }, || call(&actor, value), posted).await;
        }
    }
}

/// Posts a message, retrying if the cluster is unavailable. If no attempt succeeds, returns the error of the first
/// attempt. A later rejection would wrongly suggest that the post had no effect, although the first attempt may have
/// been applied.
async fn call(actor: &Actor, value: Value) -> Result<PostMessageResponse, ClientError> {
    let request = || request(&actor.name, value, format!("post-{value}"));
    let first = match actor.client.post_message(request()).await {
        Err(error) if error.code == Code::Unavailable => error,
        answer => return answer,
    };
    for _ in 1..ATTEMPTS {
        if let Ok(answer) = actor.client.post_message(request()).await {
            return Ok(answer);
        }
    }
    Err(first)
}

/// Posts `posts` messages concurrently, each in its own call.
pub async fn flood(actor: Actor, posts: u32) {
    let writer = actor.recorder.allocate_writer_number();
    let post = async |serial: u32| {
        let value = Value { writer, serial };
        let request = request(&actor.name, value, format!("flood-{value}"));
        let call = Call::Post { value, again: false };
        // The result can be ignored, because `ask` records it in the history. Errors are normal here: this burst of
        // posts is so large that most are expected to be rejected.
        let _ = actor.ask(None, call, || actor.client.post_message(request), posted).await;
    };
    futures::future::join_all((1..=posts).map(post)).await;
}
