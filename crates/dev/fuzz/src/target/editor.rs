//! Fuzzes one editor's connection to one document. Messages from the editor and frames from a fake room arrive in any
//! order.
//!
//! An input is a script that consists of several byte strings. The first sets the options for opening the document, and
//! each further one is a step. The editor may send anything. The fake room follows the protocol, and answers write
//! requests in order.

mod room;

use bytes::Bytes;
use conclave_proto::v1::event::Kind;
use conclave_proto::v1::server_frame::Body as Response;
use conclave_proto::v1::*;
use conclave_y_protocols::{Dialect, Editor, EditorOptions, Message, Outputs, awareness};
use prost::Message as _;

use super::{Outcome, Target};
use crate::corpus;
use crate::input::Input;
use crate::mutate::put_number;
use crate::random::Random;
use room::Room;

pub struct Editors {
    /// Valid Yjs updates, from which the fuzzer builds its inputs.
    updates: Vec<Bytes>,
}

impl Editors {
    pub fn new() -> Self {
        Self { updates: corpus::sessions().concat() }
    }
}

/// Number of kinds of step in a fuzz script. The first byte of each step selects the kind.
const STEPS: usize = 19;
/// Names of the room and the document that the editor opens.
const ROOM: &str = "rooms/r";
const NAME: &str = "d";
/// Maximum number of requests that the fake room answers after the fuzz script has ended. A connection that sends more
/// requests is considered to loop forever. Most script steps cause only a few requests, and none causes more than
/// [`MAX_BURST`].
const MAX_ANSWERS: usize = 100_000;
const MAX_BURST: usize = 2_000;

impl Target for Editors {
    fn seeds(&self) -> Vec<Input> {
        let mut random = Random::new(0);
        (0..60).map(|_| self.make(&mut random)).collect()
    }

    fn make(&self, random: &mut Random) -> Input {
        let mut parts = vec![Bytes::from(vec![random.byte() & 1, random.byte() & random.byte() & 1, 0])];
        // Usually start with the steps that open the document successfully.
        if !random.true_once_in_n_times(4) {
            parts.extend([&[1, 0][..], &[11, 0], &[2, 0, 0]].map(Bytes::from_static));
        }
        for _ in 0..random.below(24) {
            let mut step = vec![random.below(STEPS) as u8];
            match random.below(3) {
                0 => step.extend_from_slice(&random.one_of(&self.updates)[..]),
                1 => step.extend(awareness::encode([(7, random.below(9) as u64, "{}")].into_iter())),
                _ => step.extend((0..random.below(5)).map(|_| random.byte())),
            }
            parts.push(Bytes::from(step));
        }
        Input { parts }
    }

    fn run(&self, input: &Input) -> Outcome {
        let mut play = Play::open(input.first());
        for step in input.parts.iter().skip(1) {
            if let Some((step, rest)) = step.split_first() {
                play.step(usize::from(*step) % STEPS, rest);
            }
            if play.closed {
                return Outcome::Refused;
            }
        }
        play.answer_requests_until_none_remain();
        if play.closed { Outcome::Refused } else { Outcome::Passed }
    }
}

struct Play {
    dialect: Dialect,
    editor: Editor,
    room: Room,
    closed: bool,
    /// Number of messages that the editor has sent and that Hocuspocus counts as changes: updates, and sync step 1
    /// messages. `durable` counts the replies that report a change as stored, and `refused` those that report it as
    /// rejected.
    sent: u64,
    durable: u64,
    refused: u64,
    /// True if the editor has been sent sync step 1 and has not yet answered.
    is_asked: bool,
}

impl Play {
    fn open(how: &[u8]) -> Self {
        let flag = |at: usize| how.get(at).is_some_and(|byte| byte & 1 == 1);
        let dialect = if flag(0) { Dialect::Hocuspocus { name: NAME.to_owned() } } else { Dialect::YWebsocket };
        let options = EditorOptions {
            dialect: dialect.clone(),
            room: ROOM.to_owned(),
            document: NAME.to_owned(),
            create: flag(2).then_some(true),
            read_only: flag(1),
        };
        let mut out = Outputs::default();
        let editor = Editor::open(options, &mut out);
        let room = Room::default();
        let mut play = Self { dialect, editor, room, closed: false, sent: 0, durable: 0, refused: 0, is_asked: false };
        play.deliver_editor_outputs(out);
        play
    }

    fn step(&mut self, step: usize, rest: &[u8]) {
        let text = String::from_utf8_lossy(rest);
        let number = rest.first().copied().unwrap_or_default();
        match step {
            0 => {
                let message = match self.dialect {
                    Dialect::YWebsocket => Message::read(rest),
                    Dialect::Hocuspocus { .. } => Message::read_hocuspocus_message(rest).map(|(_, message)| message),
                };
                message.into_iter().for_each(|message| self.hear(message));
            }
            1 => self.hear(Message::SyncStep1(rest)),
            2 => self.hear(Message::SyncStep2(rest)),
            3 => self.hear(Message::Update(rest)),
            4 => self.hear(Message::Awareness(rest)),
            5 => self.hear(Message::QueryAwareness),
            6 => self.hear(Message::Stateless(&text)),
            7 => self.hear(Message::Update(&typed(usize::from(number) * (8 << 10)))),
            8 => self.hear(Message::SyncStep2(&typed(usize::from(number) * (16 << 10)))),
            9 => (0..MAX_BURST * usize::from(number) / 255).for_each(|_| self.hear(Message::Update(&[9, 9]))),
            10 => (0..=number).for_each(|_| self.answer_push(0)),
            11 => self.live(rest),
            12 => self.answer_push(usize::from(number)),
            13 => self.answer_non_durable_request(usize::from(number)),
            14 => {
                let part = DocumentUpdate {
                    update: Bytes::copy_from_slice(rest),
                    part: u32::from(number >> 6),
                    more: number & 1 == 1,
                    ..Default::default()
                };
                self.event(Kind::DocumentUpdate(part));
            }
            15 => {
                let payload = Bytes::copy_from_slice(rest);
                let source = u64::from(number % 3);
                self.event(Kind::DocumentAwareness(DocumentAwareness { source, payload, ..Default::default() }));
            }
            16 => {
                let kind = document_change::Kind::Renamed.into();
                self.event(Kind::DocumentChange(DocumentChange {
                    kind,
                    new_document: text.into_owned(),
                    ..Default::default()
                }));
            }
            17 => self.raw(rest),
            _ => self.with(|editor, out| editor.ping(out)),
        }
    }

    /// Delivers a message from the editor to the connection under test. Drops the message if the connection is closed
    /// or is not ready for more input.
    fn hear(&mut self, message: Message<'_>) {
        if self.closed || !self.editor.is_ready() {
            return;
        }
        match message {
            Message::SyncStep2(_) => self.is_asked = false,
            Message::SyncStep1(_) | Message::Update(_) => self.sent += 1,
            _ => {}
        }
        self.with(|editor, out| editor.hear(message, out));
    }

    fn take(&mut self, frame: ServerFrame) {
        self.with(|editor, out| editor.take(frame, out));
    }

    fn answer_push(&mut self, how: usize) {
        let answer = self.room.answer_push(how);
        answer.into_iter().for_each(|frame| self.take(frame));
    }

    fn answer_non_durable_request(&mut self, how: usize) {
        let answer = self.room.answer_non_durable_request(how);
        answer.into_iter().for_each(|frame| self.take(frame));
    }

    /// Makes the fake room send `Live`, the frame that tells a subscriber that it has caught up. Does nothing unless
    /// the session has subscribed to the document.
    fn live(&mut self, vector: &[u8]) {
        if self.room.is_open {
            let live = Live { revision: 1, state_vector: Bytes::copy_from_slice(vector) };
            self.take(ServerFrame { subscription: 1, body: Some(Response::Live(live)), ..Default::default() });
        }
    }

    fn event(&mut self, kind: Kind) {
        let batch = conclave_proto::events::EventBatch::of(&[Event { kind: Some(kind), ..Default::default() }]);
        let body = Some(Response::EventBatch(batch));
        self.take(ServerFrame { subscription: 1, body, ..Default::default() });
    }

    /// Decodes arbitrary bytes as a frame from the room, and passes the frame to the code under test if decoding
    /// succeeds. Clears `reply_to`, so that the frame never counts as the reply to a request.
    fn raw(&mut self, bytes: &[u8]) {
        if let Ok(frame) = ServerFrame::decode(bytes)
            && !matches!(frame.body, Some(Response::Live(_)))
        {
            self.take(ServerFrame { reply_to: 0, ..frame });
        }
    }

    fn with(&mut self, act: impl FnOnce(&mut Editor, &mut Outputs)) {
        if self.closed {
            return;
        }
        let mut out = Outputs::default();
        act(&mut self.editor, &mut out);
        self.editor.settle(&mut out);
        self.deliver_editor_outputs(out);
    }

    fn deliver_editor_outputs(&mut self, out: Outputs) {
        out.to_room.into_iter().for_each(|frame| self.room.take(frame));
        let [durable, refused] = [true, false].map(|durable| self.dialect.encode_sync_status(durable));
        for message in out.to_editor {
            self.durable += u64::from(durable.as_ref() == Some(&message));
            self.refused += u64::from(refused.as_ref() == Some(&message));
            let read = match self.dialect {
                Dialect::YWebsocket => Message::read(&message),
                Dialect::Hocuspocus { .. } => Message::read_hocuspocus_message(&message).map(|(_, message)| message),
            };
            self.is_asked |= matches!(read, Ok(Message::SyncStep1(_)));
        }
        self.closed |= out.close.is_some();
        assert!(self.durable <= self.sent, "{} of {} messages are durable", self.durable, self.sent);
    }

    /// Answers all open requests of the editor and of the room. Then checks that the editor got a status for each of
    /// its changes: stored or rejected. A change may get two statuses: first rejected, and later stored.
    fn answer_requests_until_none_remain(&mut self) {
        self.hear(Message::SyncStep1(&[0]));
        self.live(&[0]);
        for _ in 0..MAX_ANSWERS {
            if self.closed {
                return;
            }
            if self.room.has_unanswered_push() {
                self.answer_push(0);
            } else if self.room.has_unanswered_non_durable_request() {
                self.answer_non_durable_request(0);
            } else if self.is_asked {
                assert!(self.editor.is_ready(), "nothing is under way, and the editor may not answer");
                self.hear(Message::SyncStep2(&[0, 0]));
            } else {
                assert!(self.editor.is_ready(), "all is answered, and the editor may say nothing");
                let expected = if self.dialect == Dialect::YWebsocket { 0 } else { self.sent };
                assert!(self.durable + self.refused >= expected, "messages of the editor without a status");
                return;
            }
        }
        panic!("it does not come to rest");
    }
}

/// Returns an update that inserts `length` characters.
fn typed(length: usize) -> Vec<u8> {
    let mut update = vec![1, 1, 1, 0, 4, 1, 1, b't'];
    put_number(&mut update, length as u64);
    update.resize(update.len() + length, b'x');
    update.push(0);
    update
}
