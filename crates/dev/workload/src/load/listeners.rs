//! Clients that subscribe to a room's message log or keep a document open. After any stream failure, a client resumes
//! from the last data that it received.
//!
//! The streams reconnect automatically. To imitate going offline, each client also drops its stream at random and opens
//! a new one.

use std::time::Duration;

use anyhow::{Context, Result};
use conclave_client::{Client, ClientError, EventStream, Subscription, Update, UpdateKind};
use conclave_document::Replica;
use conclave_proto::v1::event::Kind;
use conclave_proto::v1::{FollowMessagesRequest, OpenDocumentRequest, Subscribe};
use conclave_types::YjsClient;

use super::actor::Actor;
use super::document_name;
use super::reply::indicates_lost_revision;
use crate::history::{DocumentCopy, LoggedMessage, Transcript, Value};
use crate::news::{Assembly, News, ROOT, news};

/// Time for which a broken stream tries to reconnect automatically. After this time, the actor opens a new stream.
const RECONNECT_FOR: Duration = Duration::from_secs(10);
/// Chance in 1,000 that a client disconnects and reconnects after receiving a response on its stream.
const LEAVING: usize = 5;
/// First Yjs client id for the readers' copies of documents. It is high enough not to collide with the editors' ids.
const COPY_CLIENTS: u64 = 1 << 40;

/// Follows the room's log through a dedicated gRPC stream.
pub async fn follow_message_log_by_stream(mut actor: Actor) -> Transcript {
    let mut transcript = Transcript::new(&actor);
    while actor.turn().await {
        let Ok(mut stream) = transcript.open(&actor.client, &actor.name).await else { continue };
        let (stopped, mut listening) = (actor.stopped(), true);
        tokio::pin!(stopped);
        while listening {
            tokio::select! {
                told = stream.next() => listening = transcript.take(told) && actor.stays(),
                () = &mut stopped => listening = false,
            }
        }
    }
    transcript
}

/// Follows the room's log through a subscription in a dedicated session.
pub async fn follow_message_log_in_session(mut actor: Actor) -> Transcript {
    let mut transcript = Transcript::new(&actor);
    while let Some(attached) = actor.attach().await {
        let (resource, after_revision) =
            (format!("{}/messages", actor.name), transcript.record_resume_and_return_cursor());
        let subscribe = Subscribe { resource, after_revision, ..Default::default() };
        match attached.session.subscribe(subscribe).await {
            Ok(mut subscription) => listen(&mut actor, &mut subscription, &mut transcript).await,
            Err(error) => transcript.record_error_if_server_lost_a_revision(&error),
        }
        attached.close().await;
    }
    transcript
}

async fn listen(actor: &mut Actor, subscription: &mut Subscription, transcript: &mut Transcript) {
    let (stopped, mut listening) = (actor.stopped(), true);
    tokio::pin!(stopped);
    while listening {
        tokio::select! {
            told = subscription.next() => listening = transcript.take(told) && actor.stays(),
            () = &mut stopped => listening = false,
        }
    }
}

impl Actor {
    fn stays(&mut self) -> bool {
        self.dice.roll(1_000) >= LEAVING
    }
}

impl Transcript {
    fn new(actor: &Actor) -> Transcript {
        let (heard, breaks) = (Vec::new(), Vec::new());
        Transcript { follower: actor.number, room: actor.room, heard, complete_to: 0, resumes: 0, breaks }
    }

    /// Returns the revision after which the next stream starts. If that revision is not 0, also increments the count of
    /// resumed streams.
    fn record_resume_and_return_cursor(&mut self) -> u64 {
        self.resumes += u32::from(self.complete_to > 0);
        self.complete_to
    }

    async fn open(&mut self, client: &Client, room: &str) -> Result<EventStream<FollowMessagesRequest>, ClientError> {
        let request =
            FollowMessagesRequest { parent: room.to_owned(), after_revision: self.record_resume_and_return_cursor() };
        match client.follow_messages(request).await {
            Ok(stream) => Ok(stream.reconnecting(RECONNECT_FOR)),
            Err(error) => {
                self.record_error_if_server_lost_a_revision(&error);
                Err(error)
            }
        }
    }

    /// Records one update or error from the subscription. Returns false if the subscription has ended.
    fn take(&mut self, told: Option<Result<Update, ClientError>>) -> bool {
        let update = match told {
            None => return false,
            Some(Err(error)) => {
                self.record_error_if_server_lost_a_revision(&error);
                return false;
            }
            Some(Ok(update)) => update,
        };
        match update.kind {
            UpdateKind::Events(batch) => match batch.events() {
                Ok(events) => self.heard.extend(events.into_iter().filter_map(|event| match event.kind {
                    Some(Kind::Message(message)) => {
                        Some(LoggedMessage { revision: event.revision, value: Value::parse_from_body(&message.body) })
                    }
                    _ => None,
                })),
                Err(error) => self.breaks.push(format!("events that cannot be read: {error}")),
            },
            UpdateKind::Gap(gap) => self.breaks.push(format!("{gap:?} in a log that keeps everything")),
            UpdateKind::Live(_) => {}
        }
        self.complete_to = self.complete_to.max(update.revision);
        true
    }

    /// Records the error as a violation in `breaks`, if the error shows that the server has lost a revision that it had
    /// already sent to this subscriber.
    fn record_error_if_server_lost_a_revision(&mut self, error: &ClientError) {
        if indicates_lost_revision(error) {
            self.breaks.push(format!("after {}: {error}", self.complete_to));
        }
    }

    /// Reads the room's message log until the stream has caught up. Used at the end of a run, when posting has stopped.
    pub async fn complete(&mut self, client: &Client, room: &str) -> Result<()> {
        let mut stream = self.open(client, room).await?;
        loop {
            let told = stream.next().await.context("the log ended before it was live")?;
            let is_live = matches!(&told, Ok(update) if matches!(update.kind, UpdateKind::Live(_)));
            if let Err(error) = &told {
                anyhow::bail!("the log was lost before it was live: {error}");
            }
            self.take(Some(told));
            if is_live {
                return Ok(());
            }
        }
    }
}

/// A reader's Yjs replica of a document. Some readers follow the document throughout a run, and others open it only at
/// the end.
pub struct Copy {
    pub room: usize,
    pub document: u16,
    pub reader: String,
    replica: Replica,
    broken: Option<String>,
}

/// Keeps a document open and applies its updates until the run stops.
pub async fn keep_document_open(mut actor: Actor, document: u16) -> Copy {
    let mut copy = Copy::new(actor.room, document, format!("kept open by {}", actor.number), u64::from(actor.number));
    while actor.turn().await {
        let Ok(stream) = copy.open(&actor.client, &actor.name).await else { continue };
        let mut stream = stream.reconnecting(RECONNECT_FOR);
        let (mut assembly, stopped, mut listening) = (Assembly::default(), actor.stopped(), true);
        tokio::pin!(stopped);
        while listening {
            tokio::select! {
                told = stream.next() => listening = copy.take(told, &mut assembly).is_some() && actor.stays(),
                () = &mut stopped => listening = false,
            }
        }
    }
    copy
}

impl Copy {
    pub fn new(room: usize, document: u16, reader: String, client: u64) -> Copy {
        let replica = Replica::new(YjsClient(COPY_CLIENTS + client));
        Copy { room, document, reader, replica, broken: None }
    }

    async fn open(&self, client: &Client, room: &str) -> Result<EventStream<OpenDocumentRequest>, ClientError> {
        let name = document_name(room, self.document);
        let state_vector = self.replica.state_vector();
        client.open_document(OpenDocumentRequest { name, state_vector, ..Default::default() }).await
    }

    /// Applies one response of the document's stream to this copy of the document. Returns `Some(true)` if the server
    /// reports that the copy has caught up, `None` if the stream has ended, and `Some(false)` in all other cases.
    fn take(&mut self, told: Option<Result<Update, ClientError>>, assembly: &mut Assembly) -> Option<bool> {
        let update = told?.ok()?;
        match news(update, assembly) {
            Ok(News::Updates(updates)) => {
                for update in updates {
                    if let Err(error) = self.replica.apply(&update) {
                        self.broken.get_or_insert(format!("an update that cannot be merged: {error}"));
                    }
                }
                Some(false)
            }
            Ok(News::Live(_)) => Some(true),
            Ok(News::Nothing) => Some(false),
            Err(error) => {
                self.broken.get_or_insert(format!("{error:#}"));
                None
            }
        }
    }

    /// Opens the document and applies its updates to this copy, until the copy is up to date. Used at the end of a run,
    /// when editing has stopped.
    pub async fn complete(&mut self, client: &Client, room: &str) -> Result<DocumentCopy> {
        let mut stream = self.open(client, room).await?;
        let mut assembly = Assembly::default();
        loop {
            let told = stream.next().await.context("the document ended before it was live")?;
            if let Err(error) = &told {
                anyhow::bail!("the document was lost before it was live: {error}");
            }
            if self.take(Some(told), &mut assembly) != Some(false) {
                break;
            }
        }
        let mut text = self.replica.text(ROOT);
        if self.replica.has_updates_awaiting_dependencies() {
            self.broken.get_or_insert("updates that build on others which are missing".to_owned());
        }
        if let Some(broken) = &self.broken {
            text.push_str(broken);
        }
        let clocks = self.replica.clocks().into_iter().map(|(client, clock)| (client.0, clock)).collect();
        Ok(DocumentCopy { document: self.document, reader: self.reader.clone(), text, clocks: Some(clocks) })
    }
}
