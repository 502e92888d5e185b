//! State machine that translates between one editor's messages and the session frames for one document.
//!
//! ```text
//! editor                         gateway                        room
//!   step 1 (state vector) ──────► Subscribe ──────────────────►
//!   update, update … ◄─────────── missing updates ◄────────────
//!   step 2 (empty), step 1 ◄───── Live, with the room's vector ◄
//!   step 2 (missing updates) ───► PushUpdate … ────────────────►
//!   update ─────────────────────► PushUpdate ──────────────────►  persisted, then broadcast
//! ```
//!
//! The gateway ignores an editor's updates until the editor answers the gateway's sync step 1. The ignored updates are
//! not lost: the editor's sync step 2 repeats them, together with any changes that they depend on. When the room
//! rejects an update for missing dependencies (`NEED_SYNC`), the gateway sends the editor a new sync step 1. An editor
//! keeps its unsaved changes and resends them when it reconnects.
//!
//! The gateway checks each part of an editor's update separately ([`accept`](mod@conclave_document::accept)):
//!
//! - The gateway omits a part that can never be stored, such as an oversized picture. The gateway notifies the editor
//!   once, and sends an update that deletes the omitted part from the editor's copy too.
//! - A part cannot be saved yet if it depends on changes that neither the editor nor the room has. Once other clients
//!   have delivered the missing changes, the gateway sends the editor a new sync step 1.
//! - A part that the room rejects because the document is full may fit later. After the user deletes some content, the
//!   gateway sends the editor a new sync step 1 ([`refusal`]).
//!
//! An editor considers itself synced as soon as it receives the gateway's sync step 2, so that message must come last.
//! The gateway first sends the missing content as ordinary update messages, and then an empty step 2. Each update
//! message is small enough to arrive over a slow connection before the editor times out ([`news`]).
//!
//! The gateway merges updates that arrive together. Updates from the editor become one push to the room, and updates
//! from the room become one message to the editor.

mod news;
mod pushes;
mod refusal;
mod saving;

use std::collections::HashMap;

use bytes::Bytes;
use conclave_document::{Gathered, clocks_of, decode_state_vector, encode_state_vector};
use conclave_proto::google::rpc::Status;
use conclave_proto::status::reason_of_frame;
use conclave_proto::v1::ErrorReason;
use conclave_proto::v1::client_frame::Body as Request;
use conclave_proto::v1::document_change::Kind as Change;
use conclave_proto::v1::event::Kind;
use conclave_proto::v1::server_frame::Body as Response;
use conclave_proto::v1::*;
use conclave_types::limits::{MAX_AWARENESS_BYTES, MAX_UPDATE_CLIENTS};
use conclave_types::{Clocks, RequiredClock};
use tonic::Code;

use crate::awareness::{LocalAwarenessStates, RemoteAwarenessStates};
use crate::message::EMPTY_UPDATE;
use crate::{Close, Dialect, Message};
use news::OutgoingUpdates;
use pushes::{Origin, Pushes};
use refusal::Refusal;

/// Ids of the session's two subscriptions. `DOCUMENT` receives the document's updates. `STATELESS` receives the
/// application-defined messages that Hocuspocus calls stateless. Conclave carries those as ephemeral room messages.
const DOCUMENT: u64 = 1;
const STATELESS: u64 = 2;

/// The gateway forwards a Hocuspocus stateless (application-defined) message as an ephemeral room message.
/// `STATELESS_TYPE` is the type of the room message. `STATELESS_DOCUMENT` is the key of the message header that names
/// the document.
const STATELESS_TYPE: &str = "hocuspocus.stateless";
const STATELESS_DOCUMENT: &str = "document";

/// Maximum size of an update that is merged from smaller updates. The size is chosen so that a merged update cannot
/// have more than `MAX_UPDATE_CLIENTS` Yjs clients: each client takes at least two bytes in an update.
const MAX_GATHERED_BYTES: usize = 2 * MAX_UPDATE_CLIENTS;
/// Maximum number of times in a row that the gateway sends sync step 1 to ask the editor for missing updates. If the
/// updates still do not arrive, the gateway closes the editor's document. Normally one sync step 1 is enough, or two
/// after a rejected update.
const MAX_SYNC_REQUESTS: u32 = 8;

/// The document to open, and the editor's protocol and permissions.
#[derive(Debug, Clone)]
pub struct EditorOptions {
    pub dialect: Dialect,
    /// The room's resource name, `rooms/{room}`.
    pub room: String,
    /// The document's path within the room.
    pub document: String,
    /// True to create the document if it is missing. `None` uses the room's default.
    pub create: Option<bool>,
    /// True if the token does not allow editing.
    pub read_only: bool,
}

/// The output that the caller must send, in order: session frames to the room, and WebSocket messages to the editor.
#[derive(Debug, Default)]
pub struct Outputs {
    pub to_room: Vec<ClientFrame>,
    pub to_editor: Vec<Vec<u8>>,
    /// Set if the caller must close the document for this editor. No further output follows.
    pub close: Option<Close>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Phase {
    /// The editor has not sent its state vector yet.
    Begun,
    Opening,
    /// The editor has caught up with the room.
    Live,
}

/// The kinds of request, other than `PushUpdate`, for which the gateway awaits the room's reply.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Asked {
    Document,
    Listening,
    Awareness,
    Stateless,
}

/// The protocol state of one editor with one open document. See the module documentation.
#[derive(Debug)]
pub struct Editor {
    options: EditorOptions,
    /// The document's resource name. It changes when the document is renamed.
    name: String,
    phase: Phase,
    sequence: u64,
    asked: HashMap<u64, Asked>,
    pushes: Pushes,
    /// `Some` while the gateway waits for the editor's sync step 2. Holds the number of editor messages whose edits
    /// that step 2 will contain. Once step 2 is stored, the gateway confirms each of these messages as saved.
    awaited: Option<u64>,
    times_asked: u32,
    /// `Some` after an update was rejected with a non-retryable error. Later updates that depend on the rejected update
    /// get the same rejection reason.
    refused: Option<Refusal>,
    /// The last rejection reason that was sent to the editor. The gateway remembers the reason to avoid repeating it on
    /// each keystroke.
    told: Option<String>,
    /// The Yjs clocks up to which the room is known to have stored the document's updates. Empty until the document is
    /// open.
    room: Clocks,
    /// The Yjs clocks that the editor's last sync step 2 depends on and that the room does not have yet.
    missing: Vec<RequiredClock>,
    news: OutgoingUpdates,
    heard: RemoteAwarenessStates,
    shown: LocalAwarenessStates,
}

impl Editor {
    /// Opens a session in the room. The gateway subscribes to the document later, when the editor sends its state
    /// vector.
    pub fn open(options: EditorOptions, out: &mut Outputs) -> Editor {
        let hello = Hello { room: options.room.clone(), ..Default::default() };
        out.to_room.push(ClientFrame { body: Some(Request::Hello(hello)), ..Default::default() });
        let mut editor = Editor {
            name: format!("{}/documents/{}", options.room, options.document),
            options,
            phase: Phase::Begun,
            sequence: 0,
            asked: HashMap::new(),
            pushes: Pushes::default(),
            awaited: Some(0),
            times_asked: 0,
            refused: None,
            told: None,
            room: Clocks::new(),
            missing: Vec::new(),
            news: OutgoingUpdates::new(),
            heard: RemoteAwarenessStates::default(),
            shown: LocalAwarenessStates::default(),
        };
        out.to_editor.extend(editor.options.dialect.authenticated(editor.options.read_only));
        if matches!(editor.options.dialect, Dialect::Hocuspocus { .. }) {
            let resource = format!("{}/ephemeral", editor.options.room);
            editor.subscribe(STATELESS, Asked::Listening, Subscribe { resource, ..Default::default() }, out);
        }
        editor
    }

    /// True if the caller may pass in more messages from the editor. If false, call `settle` to send the buffered
    /// updates, and check again. If still false, wait for the room's replies.
    pub fn is_ready(&self) -> bool {
        self.pushes.is_ready()
    }

    /// Handles a message from the editor. Document updates for the room may stay buffered until
    /// [`settle`](Self::settle) is called.
    pub fn hear(&mut self, message: Message<'_>, out: &mut Outputs) {
        if !matches!(message, Message::Update(_)) {
            self.push_buffered_updates(out);
        }
        match message {
            Message::SyncStep1(vector) => self.handle_sync_step_1(vector, out),
            Message::SyncStep2(update) => {
                let messages = self.awaited.take().unwrap_or(0);
                self.push(Bytes::copy_from_slice(update), Origin { messages, is_answer: true }, out);
            }
            Message::Update(update) => match &mut self.awaited {
                Some(messages) => *messages += 1,
                None => self.pushes.keep(update),
            },
            Message::Awareness(update) => match self.shown.take(update, &self.heard) {
                Ok(true) => {
                    self.show(out);
                    self.notify_editor_of_truncated_awareness(out);
                }
                Ok(false) => {}
                Err(error) => out.to_editor.extend(self.options.dialect.refused(&format!("awareness: {error}"))),
            },
            Message::QueryAwareness => out.to_editor.push(self.options.dialect.awareness(&self.heard.all())),
            Message::Stateless(payload) => self.say(payload, out),
            // The gateway's WebSocket handler processes these four kinds of message itself.
            Message::Token(_) | Message::Close | Message::Ping | Message::Pong => {}
        }
    }

    /// Handles a frame that the room sent on the session. Document updates for the editor may stay buffered until
    /// [`settle`](Self::settle) is called.
    pub fn take(&mut self, frame: ServerFrame, out: &mut Outputs) {
        let Some(body) = frame.body else { return };
        if frame.reply_to != 0 {
            self.handle_room_reply(frame.reply_to, body, out);
            return;
        }
        match body {
            Response::EventBatch(batch) => match batch.events() {
                Ok(events) => events.into_iter().for_each(|event| self.handle_room_event(event, out)),
                Err(_) => out.close = Some(Close::new(Close::INTERNAL, "an event cannot be read")),
            },
            Response::Live(live) if frame.subscription == DOCUMENT => self.handle_caught_up_frame(live, out),
            Response::Status(status) if frame.subscription == DOCUMENT => close(&status, out),
            Response::GoAway(going) => out.close = Some(Close::new(Close::RESTART, going.reason)),
            _ => {}
        }
    }

    /// Sends keep-alives to the editor and to the room's host. An editor times out after 30 seconds of silence, and a
    /// host after 45.
    pub fn ping(&mut self, out: &mut Outputs) {
        self.refused.iter_mut().for_each(Refusal::ping);
        self.ask_editor_to_resend_rejected_updates(out);
        let acknowledged = self.pushes.acknowledge();
        out.to_room.push(ClientFrame {
            acknowledged,
            body: Some(Request::Ping(Ping::default())),
            ..Default::default()
        });
        if self.options.dialect == Dialect::YWebsocket {
            // An empty awareness update serves as the keep-alive.
            out.to_editor.push(self.options.dialect.awareness(&[0]));
        }
    }

    /// Returns the size of the room's update that has not arrived completely.
    pub fn incomplete_bytes(&self) -> usize {
        self.news.incomplete_bytes()
    }

    /// True if an update queued for the editor is very large. Splitting that update can block [`settle`](Self::settle)
    /// for a tenth of a second.
    pub fn has_large_outgoing_update(&self) -> bool {
        self.news.has_large_queued_update()
    }

    /// Sends the buffered updates to the room and to the editor. If many of the room's replies are unacknowledged, also
    /// sends an acknowledgement frame. Call this method after each batch of input.
    pub fn settle(&mut self, out: &mut Outputs) {
        self.push_buffered_updates(out);
        self.send_queued_updates_to_editor(out);
        if self.pushes.must_acknowledge_replies() {
            let acknowledged = self.pushes.acknowledge();
            out.to_room.push(ClientFrame { acknowledged, ..Default::default() });
        }
    }

    fn handle_sync_step_1(&mut self, vector: &[u8], out: &mut Outputs) {
        // A Hocuspocus provider counts its own sync step 1 as an unsaved change, and expects a confirmation for it. So
        // count one more message to confirm. The gateway sends the confirmations once the editor's sync step 2 is
        // stored.
        *self.awaited.get_or_insert(0) += 1;
        match self.phase {
            Phase::Begun => {
                self.phase = Phase::Opening;
                let subscribe = Subscribe {
                    resource: self.name.clone(),
                    state_vector: Bytes::copy_from_slice(vector),
                    create: self.options.create,
                    ..Default::default()
                };
                self.subscribe(DOCUMENT, Asked::Document, subscribe, out);
            }
            Phase::Opening => {}
            // The editor repeats its sync step 1 although it already receives every update. The editor lacks nothing,
            // so answer with an empty sync step 2.
            Phase::Live => {
                out.to_editor.push(self.options.dialect.sync_step_2(&EMPTY_UPDATE));
                self.times_asked = 0;
                self.ask(out);
            }
        }
    }

    /// Sends sync step 1 to request the updates that the room is missing.
    fn ask(&mut self, out: &mut Outputs) {
        self.times_asked += 1;
        if self.times_asked > MAX_SYNC_REQUESTS {
            out.close = Some(Close::new(Close::TRY_AGAIN, "the updates build on some that were not sent"));
            return;
        }
        self.awaited.get_or_insert(0);
        out.to_editor.push(self.options.dialect.sync_step_1(&encode_state_vector(&self.room)));
    }

    /// Asks the editor to resend its rejected updates, if a retry may now succeed and the rate limit allows one.
    fn ask_editor_to_resend_rejected_updates(&mut self, out: &mut Outputs) {
        // Do not send another sync step 1 while the editor has not answered the previous step 1. The editor's pending
        // sync step 2 will include the rejected updates anyway.
        if self.awaited.is_none() && self.refused.as_mut().is_some_and(Refusal::take_retry_if_due) {
            self.times_asked = 0;
            self.ask(out);
        }
    }

    fn push_buffered_updates(&mut self, out: &mut Outputs) {
        for Gathered { update, count } in self.pushes.typed() {
            self.push(update, Origin { messages: count as u64, is_answer: false }, out);
        }
    }

    fn handle_room_reply(&mut self, sequence: u64, body: Response, out: &mut Outputs) {
        let refusal = match body {
            Response::Status(status) => Some(status),
            _ => None,
        };
        match self.asked.remove(&sequence) {
            None => {
                let settled = self.pushes.answered(sequence, refusal, &mut self.room);
                self.handle_push_outcome(settled, out);
                self.send_queued_parts_to_room(out);
            }
            Some(Asked::Document) => {
                if let Some(status) = refusal {
                    close(&status, out);
                }
            }
            // The room has answered the gateway's subscription to stateless messages (the application-defined messages
            // of Hocuspocus). Ignore the answer: if the room denied the subscription, the editor keeps working without
            // those messages.
            Some(Asked::Listening) => {}
            Some(Asked::Awareness) => {
                self.deny(refusal, out);
                if self.shown.answered() {
                    self.show(out);
                }
            }
            Some(Asked::Stateless) => self.deny(refusal, out),
        }
    }

    fn handle_room_event(&mut self, event: Event, out: &mut Outputs) {
        match event.kind {
            Some(Kind::DocumentUpdate(update)) => self.news.take(update),
            Some(Kind::DocumentAwareness(awareness)) => {
                // Send the queued document updates before the awareness update, because a cursor may point into text
                // that those updates insert.
                self.send_queued_updates_to_editor(out);
                let news = self.heard.hear(awareness.source, &awareness.payload);
                out.to_editor.extend(news.map(|news| self.options.dialect.awareness(&news)));
            }
            Some(Kind::DocumentChange(change)) if change.kind() == Change::Renamed => {
                self.name = format!("{}/documents/{}", self.options.room, change.new_document);
            }
            Some(Kind::Message(message)) if message.r#type == STATELESS_TYPE => {
                let here = message.headers.get(STATELESS_DOCUMENT).is_some_and(|name| *name == self.name);
                if let (true, Ok(payload)) = (here, std::str::from_utf8(&message.body)) {
                    out.to_editor.extend(self.options.dialect.stateless(payload));
                }
            }
            _ => {}
        }
    }

    fn send_queued_updates_to_editor(&mut self, out: &mut Outputs) {
        let updates = self.news.tell();
        out.to_editor.extend(updates.iter().map(|update| self.options.dialect.update(update)));
        if self.phase == Phase::Live {
            updates.iter().filter_map(|update| clocks_of(update).ok()).for_each(|clocks| clocks.raise(&mut self.room));
            self.resync_if_missing_dependencies_arrived(out);
        }
    }

    /// Asks the editor to sync again once the room has received changes that the editor's unsaved updates depend on.
    fn resync_if_missing_dependencies_arrived(&mut self, out: &mut Outputs) {
        let is_missing =
            |required: &RequiredClock| self.room.get(&required.client).is_none_or(|clock| *clock < required.clock);
        if self.awaited.is_none() && !self.missing.iter().all(is_missing) {
            self.missing.retain(is_missing);
            self.times_asked = 0;
            self.ask(out);
        }
    }

    fn handle_caught_up_frame(&mut self, live: Live, out: &mut Outputs) {
        self.send_queued_updates_to_editor(out);
        // Never lower a clock in `self.room`, the gateway's copy of the document's state vector. The state vector in
        // this `Live` frame may be older than updates that the room has already confirmed.
        for (client, clock) in decode_state_vector(&live.state_vector).unwrap_or_default() {
            let known = self.room.entry(client).or_default();
            *known = clock.max(*known);
        }
        match self.phase {
            Phase::Live => {
                // A second `Live` frame means that the session has moved to a new leader. Awareness states live only in
                // the old leader's memory, so publish this editor's state again.
                if !self.shown.payload().is_empty() {
                    self.show(out);
                }
            }
            Phase::Begun | Phase::Opening => {
                self.phase = Phase::Live;
                out.to_editor.push(self.options.dialect.sync_step_2(&EMPTY_UPDATE));
                self.ask(out);
            }
        }
    }

    /// Publishes the editor's awareness state to the room.
    fn show(&mut self, out: &mut Outputs) {
        if let Some(payload) = self.shown.tell() {
            let request = SendAwarenessRequest { name: self.name.clone(), payload: payload.into() };
            self.request(Asked::Awareness, Request::SendAwareness(request), out);
        }
    }

    /// Notifies the editor that its awareness state was reduced to fit the size limit.
    fn notify_editor_of_truncated_awareness(&mut self, out: &mut Outputs) {
        if let Some(reduced) = self.shown.take_update_replacing_oversized_state() {
            let reason = format!("awareness over {MAX_AWARENESS_BYTES} bytes is shown without its largest values");
            out.to_editor.extend(self.options.dialect.refused(&reason));
            out.to_editor.push(self.options.dialect.awareness(&reduced));
        }
    }

    fn say(&mut self, payload: &str, out: &mut Outputs) {
        let message = NewMessage {
            r#type: STATELESS_TYPE.to_owned(),
            body: Bytes::copy_from_slice(payload.as_bytes()),
            content_type: "text/plain".to_owned(),
            headers: [(STATELESS_DOCUMENT.to_owned(), self.name.clone())].into(),
        };
        let request =
            SendEphemeralRequest { parent: self.options.room.clone(), message: Some(message), to: Vec::new() };
        self.request(Asked::Stateless, Request::SendEphemeral(request), out);
    }

    fn deny(&self, refusal: Option<Status>, out: &mut Outputs) {
        out.to_editor.extend(refusal.and_then(|status| self.options.dialect.refused(&status.message)));
    }

    fn subscribe(&mut self, subscription: u64, asked: Asked, subscribe: Subscribe, out: &mut Outputs) {
        self.request(asked, Request::Subscribe(subscribe), out);
        if let Some(frame) = out.to_room.last_mut() {
            frame.subscription = subscription;
        }
    }

    fn request(&mut self, asked: Asked, body: Request, out: &mut Outputs) {
        self.sequence += 1;
        self.asked.insert(self.sequence, asked);
        let acknowledged = self.pushes.acknowledge();
        out.to_room.push(ClientFrame { sequence: self.sequence, acknowledged, body: Some(body), ..Default::default() });
    }
}

fn close(status: &Status, out: &mut Outputs) {
    out.close = Some(match reason_of_frame(status) {
        // The room was restored to an earlier state. A new connection synchronizes by state vector instead of revision.
        Some(ErrorReason::CursorAhead) => Close::new(Close::TRY_AGAIN, &status.message),
        _ => Close::of(Code::from_i32(status.code), &status.message),
    });
}

#[cfg(test)]
mod tests;
