mod saving;

use conclave_proto::events::EventBatch;
use conclave_proto::status::{ApiError, to_session_frame_status};

use super::*;
use crate::awareness;

/// A Yjs update in which client 1 inserts "a" at clock 0 into the text named `t`.
const FIRST: [u8; 11] = [1, 1, 1, 0, 4, 1, 1, b't', 1, b'a', 0];
/// An update of client 1 that appends "b" after `FIRST`.
const SECOND: [u8; 10] = [1, 1, 1, 1, 0x84, 1, 0, 1, b'b', 0];
/// `FIRST` and `SECOND` merged into one update.
const BOTH: [u8; 12] = [1, 1, 1, 0, 4, 1, 1, b't', 2, b'a', b'b', 0];

struct Harness {
    editor: Editor,
    out: Outputs,
}

fn opened(dialect: Dialect, read_only: bool) -> Harness {
    let mut out = Outputs::default();
    let options =
        EditorOptions { dialect, room: "rooms/r".to_owned(), document: "d".to_owned(), create: None, read_only };
    let editor = Editor::open(options, &mut out);
    Harness { editor, out }
}

fn hocuspocus() -> Dialect {
    Dialect::Hocuspocus { name: "d".to_owned() }
}

/// Builds the message that reports to an editor why a change was not saved.
fn not_saved_message(dialect: &Dialect, reason: &str) -> Vec<u8> {
    match dialect {
        Dialect::YWebsocket => dialect.denied(reason),
        Dialect::Hocuspocus { .. } => {
            let payload = serde_json::json!({ "type": "conclave.left_out", "reason": reason });
            dialect.stateless(&payload.to_string()).unwrap()
        }
    }
}

impl Harness {
    fn hear(&mut self, message: Message<'_>) -> &mut Self {
        self.editor.hear(message, &mut self.out);
        self
    }

    fn take(&mut self, frame: ServerFrame) -> &mut Self {
        self.editor.take(frame, &mut self.out);
        self
    }

    fn answer(&mut self, sequence: u64, body: Response) -> &mut Self {
        self.take(ServerFrame { reply_to: sequence, body: Some(body), ..Default::default() })
    }

    fn refuse(&mut self, sequence: u64, error: ApiError) -> &mut Self {
        self.answer(sequence, Response::Status(to_session_frame_status(&error.into())))
    }

    fn live(&mut self) -> &mut Self {
        self.deliver_live_frame(&[0])
    }

    /// Delivers the room's `Live` frame with this state vector.
    fn deliver_live_frame(&mut self, vector: &'static [u8]) -> &mut Self {
        let body = Some(Response::Live(Live { revision: 1, state_vector: Bytes::from_static(vector) }));
        self.take(ServerFrame { subscription: DOCUMENT, body, ..Default::default() })
    }

    fn event(&mut self, kind: Kind) -> &mut Self {
        let batch = EventBatch::of(&[Event { kind: Some(kind), ..Default::default() }]);
        let body = Some(Response::EventBatch(batch));
        self.take(ServerFrame { subscription: DOCUMENT, body, ..Default::default() })
    }

    /// Takes the sequence number and body of each frame sent to the room since the last call.
    fn frames(&mut self) -> Vec<(u64, Request)> {
        self.editor.settle(&mut self.out);
        let frames = std::mem::take(&mut self.out.to_room).into_iter();
        frames.filter_map(|frame| Some((frame.sequence, frame.body?))).collect()
    }

    fn pushes(&mut self) -> Vec<u64> {
        let pushes = self.frames().into_iter().filter(|(_, body)| matches!(body, Request::PushUpdate(_)));
        pushes.map(|(sequence, _)| sequence).collect()
    }

    fn told(&mut self) -> Vec<Vec<u8>> {
        self.editor.settle(&mut self.out);
        std::mem::take(&mut self.out.to_editor)
    }

    /// Completes the initial sync and discards its output.
    fn synced(&mut self) -> &mut Self {
        self.hear(Message::SyncStep1(&[0])).live().hear(Message::SyncStep2(&EMPTY_UPDATE));
        self.frames();
        self.told();
        self
    }
}

fn pushed() -> Response {
    Response::PushUpdate(PushUpdateResponse { revision: 2 })
}

fn update(update: &'static [u8], part: u32, more: bool) -> Kind {
    Kind::DocumentUpdate(DocumentUpdate { update: Bytes::from_static(update), part, more, ..Default::default() })
}

#[test]
fn initial_sync_sends_missing_updates_then_sync_step_2_then_sync_step_1() {
    let mut harness = opened(Dialect::YWebsocket, false);
    assert!(matches!(&harness.frames()[..], [(0, Request::Hello(hello))] if hello.room == "rooms/r"));
    harness.hear(Message::SyncStep1(&[1, 7, 9]));
    let frames = harness.frames();
    let [(1, Request::Subscribe(subscribe))] = &frames[..] else { panic!("{frames:?}") };
    assert_eq!((&*subscribe.resource, &subscribe.state_vector[..]), ("rooms/r/documents/d", &[1, 7, 9][..]));
    harness.event(update(&[1], 0, true)).event(update(&[2], 1, true)).event(update(&[3], 2, false)).live();
    let plain = Dialect::YWebsocket;
    let expected = [plain.update(&[1, 2, 3]), plain.sync_step_2(&EMPTY_UPDATE), plain.sync_step_1(&[0])];
    assert_eq!(harness.told(), expected);
}

#[test]
fn editor_updates_that_precede_sync_step_2_are_saved_only_as_part_of_sync_step_2() {
    let mut harness = opened(hocuspocus(), false);
    harness.hear(Message::SyncStep1(&[0])).live();
    harness.frames();
    harness.told();
    harness.hear(Message::Update(&[9])).hear(Message::Update(&[9]));
    assert!(harness.pushes().is_empty());
    harness.hear(Message::SyncStep2(&FIRST));
    let pushes = harness.pushes();
    assert_eq!((pushes.len(), harness.told()), (1, Vec::new()), "nothing is said before it is durable");
    harness.answer(pushes[0], pushed());
    assert_eq!(harness.told(), vec![hocuspocus().encode_sync_status(true).unwrap(); 3]);
    harness.hear(Message::Update(&FIRST));
    assert_eq!(harness.pushes().len(), 1, "now each is pushed");
}

#[test]
fn update_with_missing_dependencies_triggers_a_new_sync() {
    let mut harness = opened(hocuspocus(), false);
    harness.synced().hear(Message::Update(&FIRST)).hear(Message::Update(&FIRST));
    let pushes = harness.pushes();
    harness.refuse(pushes[0], ApiError::need_sync());
    assert_eq!(harness.told(), [hocuspocus().sync_step_1(&[0])]);
    harness.refuse(pushes[1], ApiError::need_sync());
    assert_eq!(harness.told(), Vec::<Vec<u8>>::new(), "once");
    harness.hear(Message::SyncStep2(&FIRST));
    let again = harness.pushes();
    harness.answer(again[0], pushed());
    assert_eq!(
        harness.told(),
        vec![hocuspocus().encode_sync_status(true).unwrap(); 2],
        "as often as Hocuspocus counted"
    );
}

#[test]
fn editors_connection_is_closed_after_too_many_failed_syncs() {
    let mut harness = opened(Dialect::YWebsocket, false);
    harness.synced();
    for _ in 0..=MAX_SYNC_REQUESTS {
        harness.hear(Message::SyncStep2(&FIRST));
        let pushes = harness.pushes();
        harness.refuse(pushes[0], ApiError::need_sync());
    }
    assert_eq!(harness.out.close.as_ref().map(|close| close.code), Some(Close::TRY_AGAIN));
}

#[test]
fn updates_arriving_together_are_merged_both_from_the_editor_and_from_the_room() {
    let mut harness = opened(hocuspocus(), false);
    harness.synced().hear(Message::Update(&FIRST)).hear(Message::Update(&SECOND));
    let frames = harness.frames();
    let [(sequence, Request::PushUpdate(push))] = &frames[..] else { panic!("{frames:?}") };
    assert_eq!(push.update[..], BOTH);
    harness.answer(*sequence, pushed());
    assert_eq!(harness.told(), vec![hocuspocus().encode_sync_status(true).unwrap(); 2], "each is answered for");
    harness.event(update(&FIRST, 0, false)).event(update(&SECOND, 0, false));
    assert_eq!(harness.told(), [hocuspocus().update(&BOTH)]);
}

#[test]
fn awareness_is_forwarded_after_the_updates_that_precede_it() {
    let mut harness = opened(Dialect::YWebsocket, false);
    harness
        .synced()
        .hear(Message::Update(&FIRST))
        .hear(Message::Awareness(&awareness::encode([(1, 1, "{}")].into_iter())));
    let frames = harness.frames();
    assert!(matches!(&frames[..], [(_, Request::PushUpdate(_)), (_, Request::SendAwareness(_))]), "{frames:?}");
    let shown = DocumentAwareness {
        source: 9,
        payload: awareness::encode([(2, 1, "{}")].into_iter()).into(),
        ..Default::default()
    };
    harness.event(update(&FIRST, 0, false)).event(Kind::DocumentAwareness(shown));
    assert_eq!(harness.told()[0], Dialect::YWebsocket.update(&FIRST));
}

#[test]
fn read_only_editor_is_notified_and_its_updates_are_rejected() {
    let mut harness = opened(hocuspocus(), true);
    assert_eq!(harness.told(), [hocuspocus().authenticated(true).unwrap()]);
    harness.hear(Message::SyncStep1(&[0])).event(update(&[0, 1, 1, 1, 0, 2], 0, false)).live();
    harness.told();
    harness.hear(Message::SyncStep2(&[0, 1, 1, 1, 0, 1]));
    assert_eq!(harness.told(), [hocuspocus().encode_sync_status(true).unwrap()], "deletions that are known already");
    let refused = hocuspocus().encode_sync_status(false).unwrap();
    let reason = not_saved_message(&hocuspocus(), "the token allows to read the document, not to edit it");
    harness.hear(Message::Update(&FIRST));
    assert_eq!(harness.told(), [reason, refused.clone()], "the token is good");
    harness.hear(Message::Update(&SECOND));
    assert_eq!(harness.told(), [refused]);
    assert!(harness.pushes().is_empty());
}

#[test]
fn sync_step_2_with_only_known_deletions_is_not_pushed() {
    for (deleted, pushed) in [(1, 0), (3, 1)] {
        let mut harness = opened(hocuspocus(), false);
        harness
            .hear(Message::SyncStep1(&[0]))
            .event(update(&[0, 1, 1, 1, 0, 2], 0, false))
            .deliver_live_frame(&[1, 1, 3]);
        harness.hear(Message::SyncStep2(&[0, 1, 1, 1, 0, deleted]));
        assert_eq!(harness.pushes().len(), pushed, "{deleted} deleted");
    }
}

#[test]
fn deleting_a_document_closes_the_editor_but_renaming_does_not() {
    let mut harness = opened(Dialect::YWebsocket, false);
    harness.synced();
    let renamed = DocumentChange { new_document: "e".to_owned(), ..Default::default() };
    harness.event(Kind::DocumentChange(DocumentChange { kind: Change::Renamed.into(), ..renamed }));
    harness.hear(Message::Update(&FIRST));
    let frames = harness.frames();
    assert!(matches!(&frames[..], [(_, Request::PushUpdate(push))] if push.name == "rooms/r/documents/e"));
    let status = to_session_frame_status(&ApiError::document_not_found("e").into());
    let body = Some(Response::Status(status));
    harness.take(ServerFrame { subscription: DOCUMENT, body, ..Default::default() });
    assert_eq!(harness.out.close.as_ref().map(|close| close.code), Some(Close::NOT_FOUND));
}

#[test]
fn editor_is_told_to_reconnect_if_the_room_lost_its_revision() {
    let mut harness = opened(Dialect::YWebsocket, false);
    harness.synced();
    let body = Some(Response::Status(to_session_frame_status(&ApiError::cursor_ahead(9, 7).into())));
    harness.take(ServerFrame { subscription: DOCUMENT, body, ..Default::default() });
    assert_eq!(harness.out.close.as_ref().map(|close| close.code), Some(Close::TRY_AGAIN));
}

#[test]
fn update_does_not_recreate_a_renamed_document_at_its_old_path() {
    let mut harness = opened(Dialect::YWebsocket, false);
    harness.synced().hear(Message::Update(&FIRST));
    let frames = harness.frames();
    let [(sequence, Request::PushUpdate(push))] = &frames[..] else { panic!("{frames:?}") };
    assert_eq!(push.create, Some(false));
    harness.refuse(*sequence, ApiError::document_not_found("d"));
    assert_eq!((harness.told(), &harness.out.close), (vec![Dialect::YWebsocket.sync_step_1(&[0])], &None));
    let renamed = DocumentChange { new_document: "e".to_owned(), ..Default::default() };
    harness.event(Kind::DocumentChange(DocumentChange { kind: Change::Renamed.into(), ..renamed }));
    harness.hear(Message::SyncStep2(&FIRST));
    let frames = harness.frames();
    assert!(matches!(&frames[..], [(_, Request::PushUpdate(push))] if push.name == "rooms/r/documents/e"));
}

#[test]
fn only_the_newest_awareness_state_is_sent_once_the_room_answers_the_previous_one() {
    let mut harness = opened(Dialect::YWebsocket, false);
    harness.synced();
    let shown = |clock| awareness::encode([(7, clock, "{}")].into_iter());
    for clock in 1..=3 {
        harness.hear(Message::Awareness(&shown(clock)));
    }
    let frames = harness.frames();
    let [(first, Request::SendAwareness(sent))] = &frames[..] else { panic!("{frames:?}") };
    assert_eq!(sent.payload, shown(1));
    harness.answer(*first, Response::SendAwareness(SendAwarenessResponse::default()));
    let frames = harness.frames();
    let [(second, Request::SendAwareness(sent))] = &frames[..] else { panic!("{frames:?}") };
    assert_eq!(sent.payload, shown(3));
    harness.answer(*second, Response::SendAwareness(SendAwarenessResponse::default()));
    assert_eq!(harness.frames(), []);
    harness.live();
    assert_eq!(harness.frames().len(), 1, "the next leader is told");
}

/// Encodes an update in which client 1 inserts `length` characters into the text `t`.
fn pasted(length: usize) -> Vec<u8> {
    let mut update = Vec::from([1, 1, 1, 0, 4, 1, 1, b't']);
    crate::lib0::Write::put_bytes(&mut update, &vec![b'x'; length]);
    update.push(0);
    update
}

#[test]
fn large_document_is_sent_to_the_editor_in_small_messages() {
    const MAX_MESSAGE: usize = 256 << 10;
    let document = pasted(3 << 20);
    let mut harness = opened(Dialect::YWebsocket, false);
    harness.hear(Message::SyncStep1(&[0]));
    let parts = document.chunks(MAX_MESSAGE);
    let last = parts.len() - 1;
    for (part, bytes) in parts.enumerate() {
        assert!(!harness.editor.has_large_outgoing_update());
        let update = Bytes::copy_from_slice(bytes);
        harness.event(Kind::DocumentUpdate(DocumentUpdate {
            update,
            part: part as u32,
            more: part < last,
            ..Default::default()
        }));
    }
    assert!(harness.editor.has_large_outgoing_update());
    harness.live();
    let mut told = harness.told();
    let plain = Dialect::YWebsocket;
    assert_eq!(told.split_off(told.len() - 2), [plain.sync_step_2(&EMPTY_UPDATE), plain.sync_step_1(&[0])]);
    assert!(told.len() > 12, "{} messages", told.len());
    let mut clock = 0;
    for message in &told {
        assert!(message.len() < MAX_MESSAGE + 16, "{} bytes", message.len());
        let Ok(Message::Update(update)) = Message::read(message) else { panic!("no update") };
        let clocks = conclave_document::validate(update).expect("an update");
        assert_eq!((clocks.added[0].from, clocks.required.len()), (clock, 0), "each goes on where the last ended");
        clock = clocks.added[0].to;
    }
    assert_eq!(clock, 3 << 20);
}

#[test]
fn editor_input_pauses_when_the_update_buffer_is_full_and_resumes_after_a_push() {
    let mut harness = opened(Dialect::YWebsocket, false);
    harness.synced();
    let half = pasted(MAX_GATHERED_BYTES / 2);
    harness.hear(Message::Update(&half));
    assert!(harness.editor.is_ready());
    harness.hear(Message::Update(&half));
    assert!(!harness.editor.is_ready(), "it is to be settled before it is told more");
    assert_eq!((harness.pushes().len(), harness.editor.is_ready()), (2, true));
}

#[test]
fn large_sync_step_2_is_pushed_in_parts_within_the_flow_control_window() {
    let text = pasted(3 << 20);
    let mut harness = opened(hocuspocus(), false);
    harness.hear(Message::SyncStep1(&[0])).live();
    harness.frames();
    harness.told();
    harness.hear(Message::SyncStep2(&text));
    let mut sent = 0;
    loop {
        let pushes = harness.pushes();
        let Some(last) = pushes.last().copied() else { break };
        assert!(!harness.editor.is_ready() || sent + pushes.len() > 5);
        sent += pushes.len();
        assert_eq!(harness.told(), Vec::<Vec<u8>>::new());
        for sequence in pushes {
            harness.answer(sequence, pushed());
        }
        assert!(last > 0);
    }
    assert!(sent > 5, "{sent} parts");
    assert_eq!(harness.told(), [hocuspocus().encode_sync_status(true).unwrap()]);
    assert!(harness.editor.is_ready());
}
