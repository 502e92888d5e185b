//! Serves the Hocuspocus protocol: one socket carries several named documents, each opened with its own token.

use std::collections::HashMap;
use std::sync::Arc;

use bytes::Bytes;
use conclave_budget::{Charge, Footprint};
use conclave_types::limits::UPDATE_PART_BYTES;
use conclave_y_protocols::message::PONG;
use conclave_y_protocols::{Close, Credentials, Dialect, Message, MessageError, Provider};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};
use tokio::task::{Id, JoinSet};
use tokio::time::{Instant, MissedTickBehavior, interval_at};

use super::closing;
use super::document::{self, EditorConnection};
use super::socket::{Gone, PING_INTERVAL, ReadResult, Socket};
use super::{Admitted, SocketContext};
use crate::auth::Caller;

/// Maximum number of open documents per socket.
const MAX_DOCUMENTS: usize = 256;
/// Maximum total size of the sync step 1 messages that the gateway keeps for documents whose token was rejected. The
/// gateway needs these messages if the editor later sends a valid token. At most `MAX_DOCUMENTS` messages are kept.
const MAX_UNOPENED_BYTES: usize = 64 << 10;
/// Maximum number of incoming messages that are queued for one document. `WAITING_IN_BYTES` limits their total size. A
/// single message above that size is still accepted, and fills the whole queue.
const WAITING_IN: usize = 256;
const WAITING_IN_BYTES: usize = 256 << 10;
/// Maximum number of large messages that one socket may have queued or in progress. A message is large if it does not
/// fit in one `PushUpdate` request. Processing a large message needs several times its size in memory.
const LARGE_MESSAGES: usize = 1;
/// Capacity of the queue of outgoing messages that all documents of a socket share.
const WAITING_OUT: usize = 64;
/// Separates a document's name from an optional suffix. The suffix distinguishes two editors of the same document on
/// one web page.
const NAME_END: char = '\0';

pub async fn serve(ctx: Arc<SocketContext>, room: &str, socket: Socket) {
    let (to_socket, from_documents) = mpsc::channel(WAITING_OUT);
    let serving = Serving {
        ctx,
        room,
        socket,
        documents: HashMap::new(),
        unopened: HashMap::new(),
        held: None,
        names: HashMap::new(),
        tasks: JoinSet::new(),
        large: Arc::new(Semaphore::new(LARGE_MESSAGES)),
        to_socket,
        from_documents,
        provider: Provider::default(),
        begun: false,
    };
    serving.run().await;
}

/// The result of the task that served one document: the message format that it used, and the reason for closing the
/// document, if any.
type Left = (Dialect, Option<Close>);

/// A document's messages for the editor, which count while they wait for the socket.
type Outgoing = (Vec<Vec<u8>>, Charge);

struct Serving<'a> {
    ctx: Arc<SocketContext>,
    room: &'a str,
    socket: Socket,
    /// Open documents, keyed by the name that the editor sends.
    documents: HashMap<String, Document>,
    /// For each document whose token was rejected, the editor's sync step 1 message, or empty bytes until that message
    /// arrives. If the editor later sends a valid token, it does not repeat the message, so the gateway must keep it.
    unopened: HashMap<String, Bytes>,
    /// A message that waits for space in its document's queue. While the message waits, the gateway stops reading from
    /// the socket. The gateway keeps writing, because a document's task that cannot write would never empty its queue.
    held: Option<(Inbox, Bytes)>,
    names: HashMap<Id, String>,
    tasks: JoinSet<Left>,
    /// Semaphore that limits this socket to `LARGE_MESSAGES` large messages at a time.
    large: Arc<Semaphore>,
    to_socket: mpsc::Sender<Outgoing>,
    from_documents: mpsc::Receiver<Outgoing>,
    /// Version of the editor's Hocuspocus client library, as stated in the editor's latest authentication message.
    provider: Provider,
    /// True once any token on this socket was accepted.
    begun: bool,
}

impl Serving<'_> {
    async fn run(mut self) {
        let turned = self.turn().await;
        let Serving { ctx, socket, documents, held, mut tasks, from_documents, provider, .. } = self;
        // Dropping the channels makes each document's session end cleanly.
        drop((documents, held, from_documents));
        let leaving = async { while tasks.join_next().await.is_some() {} };
        let closing = async {
            if let Err(Some(close)) = turned {
                closing::close(&ctx.core, socket, None, provider.close_code_that_allows_reconnect(close)).await;
            }
        };
        tokio::join!(leaving, closing);
    }

    /// Serves the socket until it ends. If the gateway must close the socket, the error holds the close reason.
    async fn turn(&mut self) -> Result<(), Option<Close>> {
        let silent_until = Instant::now() + self.ctx.core.options.first_token_within;
        let mut ping = interval_at(Instant::now() + PING_INTERVAL, PING_INTERVAL);
        ping.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            tokio::select! {
                heard = self.socket.read(), if self.held.is_none() => match heard {
                    ReadResult::Message(bytes) => self.hear(bytes).await?,
                    ReadResult::Gone => return Err(None),
                    ReadResult::Refused(close) => return Err(Some(close)),
                },
                room = reserve_space(self.held.as_ref()), if self.held.is_some() => {
                    let held = self.held.take();
                    held.into_iter().zip(room).for_each(|((inbox, bytes), room)| inbox.put(bytes, room));
                }
                Some((mut messages, charge)) = self.from_documents.recv() => {
                    drop(charge);
                    // Batch all queued messages into one write.
                    while let Ok((more, _)) = self.from_documents.try_recv() {
                        messages.extend(more);
                    }
                    self.write(messages).await?;
                }
                Some(left) = self.tasks.join_next_with_id() => {
                    // A document's task panicked. Close the socket, so that the editor reconnects and resends its
                    // unsaved changes.
                    let (id, left) = left.map_err(|_| Some(Close::new(Close::INTERNAL, "a document has failed")))?;
                    self.leave(id, left).await?;
                }
                _ = ping.tick() => {
                    self.socket.ping().await.map_err(|_| None)?;
                    self.write(vec![self.provider.keep_alive_message()]).await?;
                }
                () = tokio::time::sleep_until(silent_until), if !self.begun => {
                    return Err(Some(Close::new(Close::SILENT, "no token came in time")));
                }
            }
        }
    }

    async fn hear(&mut self, bytes: Bytes) -> Result<(), Option<Close>> {
        let malformed = |error: MessageError| Some(Close::new(Close::MALFORMED, error.to_string()));
        let (name, message) = Message::read_hocuspocus_message(&bytes).map_err(malformed)?;
        match (self.documents.get_mut(name), message) {
            (_, Message::Ping) => self.write(vec![vec![PONG]]).await,
            (_, Message::Pong) => Ok(()),
            (_, Message::Token(Credentials { token, version })) => {
                self.provider = Provider::of(version);
                self.handle_token_message(name, token).await
            }
            (_, Message::Close) => {
                self.documents.remove(name);
                self.unopened.remove(name);
                Ok(())
            }
            (Some(document), message) => {
                let newer = document.newer.take();
                if let (Some(admitted), Message::SyncStep1(_)) = (newer, message) {
                    let dialect = Dialect::Hocuspocus { name: name.to_owned() };
                    self.spawn(name, dialect, admitted);
                }
                self.held = self.documents.get(name).map(|document| (document.inbox.clone(), bytes.clone()));
                Ok(())
            }
            (None, Message::SyncStep1(_)) => {
                let is_without_token = self.provider == Provider::Unversioned && !self.unopened.contains_key(name);
                self.keep_sync_step_1_of_unopened_document(name, &bytes);
                if is_without_token {
                    // Version 2 of the Hocuspocus client library sends no token message if it has no token. Send a
                    // denial, or the editor would wait forever.
                    let dialect = Dialect::Hocuspocus { name: name.to_owned() };
                    return self.write(vec![dialect.denied("the token is missing")]).await;
                }
                Ok(())
            }
            // Ignore any other message for a document that is not open. Such messages arrive, for example, after the
            // document's token was rejected.
            (None, _) => Ok(()),
        }
    }

    /// Handles a message in which the editor sends its token for a document. The first token opens the document. Each
    /// further token for that document extends the time for which the editor has access. If such a token names another
    /// participant or grants different rights than the first, the gateway closes the socket. The editor then reconnects
    /// and reopens all its documents.
    async fn handle_token_message(&mut self, name: &str, token: &str) -> Result<(), Option<Close>> {
        let path = name.split(NAME_END).next().unwrap_or_default();
        let has_room = self.documents.contains_key(name) || self.documents.len() < MAX_DOCUMENTS;
        let admitted = match has_room {
            true => self.ctx.admit(self.room, path, token).await,
            false => Err(Close::new(Close::FORBIDDEN, "too many documents are open on this socket")),
        };
        let dialect = Dialect::Hocuspocus { name: name.to_owned() };
        match (admitted, self.documents.get_mut(name)) {
            (Ok(admitted), None) => {
                self.begun = true;
                self.socket.trust();
                self.spawn(name, dialect, admitted);
                Ok(())
            }
            (Ok(newer), Some(document)) if document.caller.prolong(&newer.caller) => {
                document.newer = Some(Admitted { caller: document.caller.clone(), ..newer });
                Ok(())
            }
            (Ok(_), Some(_)) => Err(Some(Close::new(Close::UNAUTHENTICATED, "a newer token allows something else"))),
            // The token could not be checked for a temporary reason, such as an unreachable identity provider, and may
            // be valid. Applications treat Hocuspocus's "permission denied" message as final. Close the socket instead,
            // so that the editor tries again.
            (Err(close), None) if !close.is_permanent_failure() => Err(Some(close)),
            (Err(close), None) => {
                if !self.unopened.contains_key(name) {
                    self.keep_sync_step_1_of_unopened_document(name, &[]);
                }
                self.write(vec![dialect.denied(&close.reason)]).await
            }
            // Ignore an invalid new token for an open document, because the previous token is still valid. Do not send
            // Hocuspocus's permission-denied message, because applications treat it as final.
            (Err(_), Some(_)) => Ok(()),
        }
    }

    fn keep_sync_step_1_of_unopened_document(&mut self, name: &str, said: &[u8]) {
        self.unopened.remove(name);
        let kept: usize = self.unopened.values().map(Bytes::len).sum();
        if self.unopened.len() < MAX_DOCUMENTS && kept + said.len() <= MAX_UNOPENED_BYTES {
            self.unopened.insert(name.to_owned(), Bytes::copy_from_slice(said));
        }
    }

    fn spawn(&mut self, name: &str, dialect: Dialect, admitted: Admitted) {
        let (inbox, messages) = Inbox::new(self.large.clone());
        let caller = admitted.caller.clone();
        let mut end = Share { messages, to_socket: self.to_socket.clone(), footprint: caller.footprint.clone() };
        let ctx = self.ctx.clone();
        let task = self.tasks.spawn(conclave_network::share_task(async move {
            let close = document::serve(&ctx, admitted, dialect.clone(), None, &mut end).await;
            (dialect, close)
        }));
        self.names.insert(task.id(), name.to_owned());
        let said = self.unopened.remove(name).filter(|said| !said.is_empty());
        self.held = said.map(|said| (inbox.clone(), said));
        self.documents.insert(name.to_owned(), Document { inbox, caller, newer: None });
    }

    /// Cleans up after the task that served one of the socket's documents has ended. If the task ended with a retryable
    /// error, closes the whole socket so that the editor reconnects.
    async fn leave(&mut self, id: Id, (dialect, close): Left) -> Result<(), Option<Close>> {
        if let Some(name) = self.names.remove(&id) {
            // Remove the entry from `documents` only if its message queue is closed. An open queue means that the
            // editor has reopened the document, and the entry now belongs to the document's new task.
            if self.documents.get(&name).is_some_and(|document| document.inbox.messages.is_closed()) {
                self.documents.remove(&name);
            }
        }
        let Some(close) = close else { return Ok(()) };
        match close.code {
            // Close the whole socket and not just this document, because an editor fetches a new token only when it
            // opens a new socket.
            Close::UNAUTHENTICATED => Err(Some(close)),
            Close::RESTART | Close::TRY_AGAIN | Close::INTERNAL => Err(Some(close)),
            _ => self.write(self.provider.messages_that_close_document(&dialect, &close)).await,
        }
    }

    async fn write(&mut self, messages: Vec<Vec<u8>>) -> Result<(), Option<Close>> {
        self.socket.write(messages).await.map_err(|_| None)
    }
}

/// A document that is open.
struct Document {
    inbox: Inbox,
    /// The caller whose token opened the document.
    caller: Caller,
    /// The access granted by a new token that the editor has just sent for this already open document. If sync step 1
    /// follows the token, the editor has closed and reopened the document, and needs a new session. The gateway may
    /// have seen no close, because version 2 of the Hocuspocus client library sends none. That library misses all
    /// updates between closing and reopening.
    newer: Option<Admitted>,
}

/// A WebSocket message queued for a document, with the semaphore permits that count it against the queue's limits.
type Waiting = (Bytes, QueuePermits);

/// The semaphore permits that a message holds while it is queued for its document.
struct QueuePermits {
    /// Reserves the message's place in the queue. Released when the document's task reads the message.
    _waiting: OwnedSemaphorePermit,
    /// Permit that limits the number of large messages per socket; `None` for a small message. The permit is released
    /// when the last reference to the message's bytes is dropped.
    large: Option<OwnedSemaphorePermit>,
}

/// A large message and the semaphore permit that limits how many such messages a socket holds. The permit is released
/// when the last reference to the bytes is dropped.
struct Large {
    bytes: Bytes,
    _place: OwnedSemaphorePermit,
}

impl AsRef<[u8]> for Large {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

/// The sending side of the queue that carries messages from the socket to the task of one document.
#[derive(Clone)]
struct Inbox {
    messages: mpsc::Sender<Waiting>,
    room: Arc<Semaphore>,
    /// Limits the number of large messages that are queued or being processed. All documents of the socket share this
    /// limit.
    large: Arc<Semaphore>,
}

impl Inbox {
    fn new(large: Arc<Semaphore>) -> (Inbox, mpsc::Receiver<Waiting>) {
        let (messages, waiting) = mpsc::channel(WAITING_IN);
        (Inbox { messages, room: Arc::new(Semaphore::new(WAITING_IN_BYTES)), large }, waiting)
    }

    async fn reserve_space(&self, bytes: usize) -> Option<QueuePermits> {
        let part = bytes.clamp(WAITING_IN_BYTES / WAITING_IN, WAITING_IN_BYTES);
        let waiting = self.room.clone().acquire_many_owned(part as u32).await.ok()?;
        let large = match bytes > UPDATE_PART_BYTES {
            true => Some(self.large.clone().acquire_owned().await.ok()?),
            false => None,
        };
        Some(QueuePermits { _waiting: waiting, large })
    }

    /// Queues a message for the task that serves the document. The permits in `room` guarantee that the queue has
    /// space. If the task has ended, the message is dropped; the socket's main loop deals with the ended task.
    fn put(&self, bytes: Bytes, room: QueuePermits) {
        let _ = self.messages.try_send((bytes, room));
    }
}

/// `held` is a message and the document's queue that it must go to. Waits until that queue has space for the message.
/// Returns `None` if the document is closed.
async fn reserve_space(held: Option<&(Inbox, Bytes)>) -> Option<QueuePermits> {
    let (inbox, bytes) = held?;
    tokio::select! {
        room = inbox.reserve_space(bytes.len()) => room,
        () = inbox.messages.closed() => None,
    }
}

/// One document's queues of incoming and outgoing messages, on a Hocuspocus socket that several documents share.
struct Share {
    messages: mpsc::Receiver<Waiting>,
    to_socket: mpsc::Sender<Outgoing>,
    footprint: Footprint,
}

impl EditorConnection for Share {
    async fn read(&mut self) -> ReadResult {
        let Some((bytes, room)) = self.messages.recv().await else { return ReadResult::Gone };
        ReadResult::Message(match room.large {
            Some(place) => Bytes::from_owner(Large { bytes, _place: place }),
            None => bytes,
        })
    }

    async fn write(&mut self, messages: Vec<Vec<u8>>) -> Result<(), Gone> {
        let charge = self.footprint.waiting().of(messages.iter().map(Vec::len).sum());
        self.to_socket.send((messages, charge)).await.map_err(|_| Gone)
    }

    /// Checks that the WebSocket, which this document shares with other documents, is still open. Sends no ping,
    /// because the task that owns the socket does that.
    async fn ping(&mut self) -> Result<(), Gone> {
        if self.to_socket.is_closed() { Err(Gone) } else { Ok(()) }
    }

    fn message(bytes: &[u8]) -> Result<Message<'_>, MessageError> {
        Message::read_hocuspocus_message(bytes).map(|(_, message)| message)
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use futures::{FutureExt, SinkExt, StreamExt};
    use tokio::io::{DuplexStream, duplex};
    use tokio::task::JoinHandle;
    use tokio_tungstenite::WebSocketStream;
    use tokio_tungstenite::tungstenite::Message as Frame;
    use tokio_tungstenite::tungstenite::protocol::Role;

    use super::*;
    use crate::websocket::document::tests::ctx;

    /// Buffer size of the in-memory connection between the test's client and the gateway.
    const LINE_BYTES: usize = 1 << 10;
    /// A token message for the document `d`, as versions 2 and 3 of the Hocuspocus client library send it. The test
    /// gateway has no token keys, so it rejects the token.
    const EARLY_TOKEN: [u8; 8] = [1, b'd', 2, 0, 3, b'j', b'w', b't'];

    type Page = WebSocketStream<DuplexStream>;

    /// Connects a WebSocket client to a gateway that has no keys for verifying tokens.
    async fn page() -> (Page, JoinHandle<()>) {
        let (near, far) = duplex(LINE_BYTES);
        let serving = tokio::spawn(serve(Arc::new(ctx()), "lab", Socket::new(near)));
        (Page::from_raw_socket(far, Role::Client, None).await, serving)
    }

    async fn next(page: &mut Page) -> Vec<u8> {
        loop {
            match page.next().await.expect("it stays open").expect("it stays open") {
                Frame::Binary(bytes) => return bytes.into(),
                Frame::Ping(_) => {}
                other => panic!("{other:?}"),
            }
        }
    }

    #[tokio::test(start_paused = true)]
    async fn idle_socket_gets_the_keep_alive_message_that_its_hocuspocus_version_expects() {
        let (mut page, serving) = page().await;
        let opened = Instant::now();
        assert_eq!(next(&mut page).await, [0, 1, 1, 0], "no token has come yet");
        assert_eq!(opened.elapsed(), PING_INTERVAL);
        page.send(Frame::binary(EARLY_TOKEN.to_vec())).await.unwrap();
        assert_eq!(next(&mut page).await[..4], [1, b'd', 2, 1], "it is refused");
        assert_eq!(next(&mut page).await, [0, 1, 1, 0]);
        page.send(Frame::binary([&EARLY_TOKEN[..], &[1, b'4']].concat())).await.unwrap();
        assert_eq!(next(&mut page).await[..4], [1, b'd', 2, 1], "it is refused");
        assert_eq!(next(&mut page).await, [9]);
        let close = loop {
            match page.next().await.expect("it is closed in order").expect("it is closed in order") {
                Frame::Close(close) => break close.expect("a code"),
                Frame::Binary(_) | Frame::Ping(_) => {}
                other => panic!("{other:?}"),
            }
        };
        assert_eq!((u16::from(close.code), opened.elapsed()), (Close::SILENT, Duration::from_secs(60)));
        drop(page);
        serving.await.unwrap();
    }

    #[tokio::test(start_paused = true)]
    async fn editor_without_a_token_is_denied_only_once() {
        const STEP_1: [u8; 6] = [1, b'd', 0, 0, 1, 0];
        let (mut page, _serving) = page().await;
        for _ in 0..2 {
            page.send(Frame::binary(STEP_1.to_vec())).await.unwrap();
        }
        assert_eq!(next(&mut page).await[..4], [1, b'd', 2, 1]);
        assert_eq!(next(&mut page).await, [0, 1, 1, 0], "nothing more until it is quiet");
        page.send(Frame::binary(EARLY_TOKEN.to_vec())).await.unwrap();
        assert_eq!(next(&mut page).await[..4], [1, b'd', 2, 1]);
        page.send(Frame::binary(STEP_1.to_vec())).await.unwrap();
        assert_eq!(next(&mut page).await, [0, 1, 1, 0], "a refused token was denied already");
    }

    #[test]
    fn second_large_message_waits_until_the_bytes_of_the_first_are_freed() {
        let large = Arc::new(Semaphore::new(LARGE_MESSAGES));
        let (one, messages) = Inbox::new(large.clone());
        let (other, _) = Inbox::new(large);
        let mut share = Share { messages, to_socket: mpsc::channel(1).0, footprint: Footprint::default() };
        let bytes = Bytes::from(vec![7; UPDATE_PART_BYTES + 1]);
        let put = |inbox: &Inbox, bytes: &Bytes| {
            let room = inbox.reserve_space(bytes.len()).now_or_never().flatten();
            room.map(|room| inbox.put(bytes.clone(), room))
        };
        assert!(put(&one, &bytes).is_some());
        assert!(put(&other, &bytes).is_none());
        assert!(put(&other, &bytes.slice(1..)).is_some(), "one that is not too large goes on");
        let Some(ReadResult::Message(heard)) = share.read().now_or_never() else { panic!("nothing was heard") };
        assert_eq!(heard, bytes);
        assert!(put(&other, &bytes).is_none(), "it is being read");
        drop(heard);
        assert!(one.reserve_space(bytes.len()).now_or_never().is_some());
    }
}
