//! Runs the less frequent operations, in separate rooms that are created and deleted during the run.

use std::collections::BTreeMap;
use std::time::Duration;

use conclave_client::{ClientError, EventStream, UpdateKind};
use conclave_document::{Edit, Replica};
use conclave_proto::v1::{
    AttachParticipantRequest, CreateRoomRequest, DeleteDocumentRequest, DeleteRoomRequest, DetachParticipantRequest,
    ErrorReason, GetRoomRequest, ListParticipantsRequest, ListRoomsRequest, NewMessage, PushUpdateRequest,
    ReceiveEphemeralRequest, RenameDocumentRequest, Room, SendAwarenessRequest, SendEphemeralRequest,
    UpdateRoomRequest, WatchParticipantsRequest, WatchRoomRequest,
};
use conclave_types::YjsClient;
use tokio::time::timeout;

use super::actor::{ANSWER_WITHIN, Actor};
use super::reply::classify_client_error;
use crate::history::{InfrequentCall, Outcome, RareOutcome};
use crate::news::ROOT;

/// Number of rooms that are repeatedly created and deleted.
const ROOMS: u16 = 2;
/// Key in a room's metadata. Each create or update stores a unique number under this key, so the number that a read
/// returns identifies the last write.
const LABEL: &str = "label";
/// First Yjs client id for the temporary documents that this module creates. It is high enough not to collide with the
/// ids of editors and readers.
const SCRATCH_CLIENTS: u64 = 1 << 41;
/// Time for which an actor (a test client) reads each event stream that it opens.
const LISTENS_FOR: Duration = Duration::from_millis(300);

/// The room's label and etag as an actor last read them. The actor makes its next update of the room conditional on the
/// etag.
#[derive(Clone)]
struct Seen {
    label: u32,
    etag: String,
}

/// Runs the less frequent operations of one actor (test client). `base` names a room that is never deleted. The
/// operations on documents, participants and event streams use that room.
pub async fn run(mut actor: Actor, base: String) {
    let (number, mut serial) = (actor.number, 0);
    let mut seen: Vec<Option<Seen>> = vec![None; usize::from(ROOMS)];
    while actor.turn().await {
        let room = actor.dice.roll(usize::from(ROOMS)) as u16;
        let name = format!("rooms/{base}-{room}");
        serial += 1;
        // `label` identifies this write in the room's metadata. It includes the actor's number, so that no two actors
        // write the same label.
        let label = number * 1_000_000 + serial;
        match actor.dice.roll(12) {
            0 | 1 => create(&actor, room, name, label).await,
            2..=4 => {
                let read = get(&actor, room, name).await;
                seen[usize::from(room)] = read.or(seen[usize::from(room)].take());
            }
            5 | 6 => {
                let condition = seen[usize::from(room)].clone().filter(|_| actor.dice.roll(4) > 0);
                update(&actor, room, name, label, condition).await;
            }
            7 => delete(&actor, room, name).await,
            8 => {
                let request = ListRoomsRequest::default();
                actor.run_and_record_rare_call(InfrequentCall::ListRooms, actor.client.list_rooms(request)).await;
            }
            9 => documents(&actor, &base, serial).await,
            10 => people(&actor, &base).await,
            _ => listen(&actor, &base).await,
        }
    }
}

async fn create(actor: &Actor, room: u16, name: String, label: u32) {
    let metadata = labelled(label);
    let request = CreateRoomRequest { name, metadata, request_id: format!("create-{label}"), ..Default::default() };
    let call = InfrequentCall::CreateRoom { room, label };
    actor.told(call, actor.client.create_room(request), |_| RareOutcome::Done).await;
}

async fn get(actor: &Actor, room: u16, name: String) -> Option<Seen> {
    let request = GetRoomRequest { name, ..Default::default() };
    let seen = |room: &Option<Room>| {
        let room = room.as_ref()?;
        Some(Seen { label: room.metadata.get(LABEL)?.parse().ok()?, etag: room.etag.clone() })
    };
    let told = |seen: Option<Seen>| match seen {
        Some(seen) => RareOutcome::Label(seen.label),
        None => RareOutcome::Refused("a room without a label".to_owned()),
    };
    let call = InfrequentCall::GetRoom { room };
    let answer = actor.told(call, actor.client.get_room(request), |answer| told(seen(&answer.room))).await;
    answer.and_then(|answer| seen(&answer.room))
}

async fn update(actor: &Actor, room: u16, name: String, label: u32, condition: Option<Seen>) {
    let call = InfrequentCall::UpdateRoom { room, label, expected: condition.as_ref().map(|seen| seen.label) };
    let etag = condition.map(|seen| seen.etag).unwrap_or_default();
    let metadata = labelled(label);
    let request =
        UpdateRoomRequest { name, metadata, etag, request_id: format!("update-{label}"), ..Default::default() };
    actor.told(call, actor.client.update_room(request), |_| RareOutcome::Done).await;
}

async fn delete(actor: &Actor, room: u16, name: String) {
    let request = DeleteRoomRequest { name, ..Default::default() };
    actor.told(InfrequentCall::DeleteRoom { room }, actor.client.delete_room(request), |_| RareOutcome::Done).await;
}

fn labelled(label: u32) -> BTreeMap<String, String> {
    [(LABEL.to_owned(), label.to_string())].into()
}

/// Creates a temporary document, sends a Yjs awareness update for it, renames it and deletes it.
async fn documents(actor: &Actor, base: &str, serial: u32) {
    let name = |suffix: &str| format!("rooms/{base}/documents/scratch-{}-{serial}{suffix}", actor.number);
    let client = YjsClient(SCRATCH_CLIENTS + (u64::from(actor.number) << 20) + u64::from(serial));
    let mut replica = Replica::new(client);
    let Ok(update) = replica.edit(ROOT, &[Edit { at: 0, delete: 0, insert: "scratch".to_owned() }]) else { return };
    let push = PushUpdateRequest { name: name(""), update, ..Default::default() };
    if !matches!(timeout(ANSWER_WITHIN, actor.client.push_update(push)).await, Ok(Ok(_))) {
        return;
    }
    let awareness = SendAwarenessRequest { name: name(""), payload: "here".into() };
    actor.run_and_record_rare_call(InfrequentCall::SendAwareness, actor.client.send_awareness(awareness)).await;
    let rename = RenameDocumentRequest { name: name(""), new_name: name("-renamed"), ..Default::default() };
    actor.run_and_record_rare_call(InfrequentCall::RenameDocument, actor.client.rename_document(rename)).await;
    let delete = DeleteDocumentRequest { name: name("-renamed"), ..Default::default() };
    actor.run_and_record_rare_call(InfrequentCall::DeleteDocument, actor.client.delete_document(delete)).await;
}

/// Attaches a participant, lists the participants, sends an ephemeral message, and detaches.
async fn people(actor: &Actor, base: &str) {
    let parent = format!("rooms/{base}");
    let attach = AttachParticipantRequest { parent: parent.clone(), replace: true, ..Default::default() };
    let attached = actor
        .run_and_record_rare_call(InfrequentCall::AttachParticipant, actor.client.attach_participant(attach))
        .await;
    let list = ListParticipantsRequest { parent: parent.clone(), ..Default::default() };
    actor.run_and_record_rare_call(InfrequentCall::ListParticipants, actor.client.list_participants(list)).await;
    let message = Some(NewMessage { r#type: "errand".into(), body: "passing by".into(), ..Default::default() });
    let say = SendEphemeralRequest { parent: parent.clone(), message, ..Default::default() };
    actor.run_and_record_rare_call(InfrequentCall::SendEphemeral, actor.client.send_ephemeral(say)).await;
    if let Some(participant) = attached.and_then(|attached| attached.participant) {
        let detach = DetachParticipantRequest { name: participant.name, uid: participant.uid };
        actor
            .run_and_record_rare_call(InfrequentCall::DetachParticipant, actor.client.detach_participant(detach))
            .await;
    }
}

/// Opens a `ReceiveEphemeral`, a `WatchParticipants` and a `WatchRoom` stream on the room, and reads each stream
/// briefly.
async fn listen(actor: &Actor, base: &str) {
    let name = format!("rooms/{base}");
    let receive = ReceiveEphemeralRequest { parent: name.clone(), ..Default::default() };
    let stream =
        actor.run_and_record_rare_call(InfrequentCall::ReceiveEphemeral, actor.client.receive_ephemeral(receive)).await;
    hear(stream).await;
    let watch = WatchParticipantsRequest { parent: name.clone() };
    let stream =
        actor.run_and_record_rare_call(InfrequentCall::WatchParticipants, actor.client.watch_participants(watch)).await;
    hear(stream).await;
    let watch = WatchRoomRequest { name, ..Default::default() };
    let stream = actor.run_and_record_rare_call(InfrequentCall::WatchRoom, actor.client.watch_room(watch)).await;
    hear(stream).await;
}

async fn hear<R: conclave_client::StreamRequest>(stream: Option<EventStream<R>>) {
    let Some(mut stream) = stream else { return };
    let listening = async {
        while let Some(Ok(update)) = stream.next().await {
            if matches!(update.kind, UpdateKind::Live(_)) {
                return;
            }
        }
    };
    // Ignore a timeout: the server need not send all its pending events within `LISTENS_FOR`.
    let _ = timeout(LISTENS_FOR, listening).await;
}

impl Actor {
    /// Runs and records an operation whose response content is not checked.
    async fn run_and_record_rare_call<T>(
        &self,
        call: InfrequentCall,
        asked: impl Future<Output = Result<T, ClientError>>,
    ) -> Option<T> {
        self.told(call, asked, |_| RareOutcome::Done).await
    }

    /// Runs an operation and records its outcome in the history. `says` converts a successful response to the recorded
    /// outcome.
    async fn told<T>(
        &self,
        call: InfrequentCall,
        asked: impl Future<Output = Result<T, ClientError>>,
        says: impl FnOnce(&T) -> RareOutcome,
    ) -> Option<T> {
        let open = self.recorder.record_rare_operation_start(self.number, call);
        let answer = timeout(ANSWER_WITHIN, asked).await;
        let told = match &answer {
            Err(_late) => RareOutcome::Unknown("no answer in time".to_owned()),
            Ok(Ok(answer)) => says(answer),
            Ok(Err(error)) => refusal(error),
        };
        self.recorder.record_rare_operation_outcome(open, told);
        answer.ok().and_then(Result::ok)
    }
}

fn refusal(error: &ClientError) -> RareOutcome {
    match error.reason {
        Some(ErrorReason::RoomNotFound) => RareOutcome::Absent,
        Some(ErrorReason::RoomExists) => RareOutcome::Present,
        Some(ErrorReason::EtagMismatch) => RareOutcome::Mismatch,
        _ => match classify_client_error(error) {
            Outcome::Refused { reason } => RareOutcome::Refused(reason),
            _ => RareOutcome::Unknown(error.to_string()),
        },
    }
}
