//! Serves one open document. Relays between the editor's WebSocket and the session that the gateway opens to a host for
//! this document.

use std::future::poll_fn;
use std::pin::pin;

use bytes::Bytes;
use conclave_types::limits::UPDATE_PART_BYTES;
use conclave_y_protocols::{Close, Dialect, Editor, EditorOptions, Message, MessageError, Outputs};
use futures::FutureExt;
use tokio::sync::OwnedSemaphorePermit;
use tokio::time::{Instant, MissedTickBehavior, interval_at};
use tokio_util::sync::PollSemaphore;

use super::link::Link;
use super::socket::{Gone, PING_INTERVAL, ReadResult};
use super::{Admitted, SocketContext};

/// The connection to an editor: a whole socket, or one document's channel on a shared socket.
pub trait EditorConnection {
    /// Reads the next message. Cancel-safe: dropping the future loses no message.
    fn read(&mut self) -> impl Future<Output = ReadResult> + Send;
    fn write(&mut self, messages: Vec<Vec<u8>>) -> impl Future<Output = Result<(), Gone>> + Send;
    fn ping(&mut self) -> impl Future<Output = Result<(), Gone>> + Send;
    /// Parses the bytes that [`read`](Self::read) returned.
    fn message(bytes: &[u8]) -> Result<Message<'_>, MessageError>;
}

/// Serves the document to one editor until either side closes it. Returns the reason if the gateway closes the
/// document, or `None` if the editor disconnected.
pub async fn serve<E: EditorConnection>(
    ctx: &SocketContext,
    admitted: Admitted,
    dialect: Dialect,
    create: Option<bool>,
    end: &mut E,
) -> Option<Close> {
    let Admitted { caller, room, document, read_only } = admitted;
    let mut link = match Link::open(&ctx.core, &caller, &ctx.headers) {
        Ok(link) => link,
        Err(status) => return Some(Close::of(status.code(), status.message())),
    };
    let served = talk(ctx, &mut link, EditorOptions { dialect, room, document, create, read_only }, end).await;
    ctx.core.leaving.spawn(link.leave());
    served.err()
}

/// Relays messages until the editor disconnects. Returns an error with the close reason if the gateway must close the
/// document.
async fn talk<E: EditorConnection>(
    ctx: &SocketContext,
    link: &mut Link,
    options: EditorOptions,
    end: &mut E,
) -> Result<(), Close> {
    let mut out = Outputs::default();
    let mut editor = Editor::open(options, &mut out);
    let mut ping = interval_at(Instant::now() + PING_INTERVAL, PING_INTERVAL);
    ping.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut is_there = true;
    // The gateway processes only one large message at a time, across all editors. A message is large if it does not fit
    // in one `PushUpdate` request. Such a message waits in the variable `large` until this editor gets the single
    // permit of the semaphore `turns`.
    let mut large = None;
    // The parts of a large message stay in memory until the editor is ready for the next.
    let (mut unpushed, mut incomplete) = (link.footprint.kept(), link.footprint.kept());
    let mut turns = PollSemaphore::new(ctx.core.large_messages.clone());
    loop {
        editor.settle(&mut out);
        link.put(out.to_room.drain(..));
        incomplete.set(editor.incomplete_bytes());
        if editor.is_ready() {
            unpushed.set(0);
        }
        if !is_there {
            return Ok(());
        }
        if !out.to_editor.is_empty() {
            let writing = end.write(std::mem::take(&mut out.to_editor));
            if let Err(Gone) = await_write_releasing_permit(writing, large.is_some(), &mut turns).await {
                return Ok(());
            }
        }
        if let Some(close) = out.close {
            return Err(close);
        }
        tokio::select! {
            heard = end.read(), if large.is_none() && editor.is_ready() && !link.is_full() => {
                let mut next = Some(heard);
                // Drain all messages that have already arrived, so that they are forwarded as one batch.
                while let Some(heard) = next.take() {
                    match heard {
                        ReadResult::Message(bytes) if bytes.len() > UPDATE_PART_BYTES => large = Some(bytes),
                        ReadResult::Message(bytes) => hear(E::message, &mut editor, &bytes, &mut out),
                        ReadResult::Gone => is_there = false,
                        ReadResult::Refused(close) => out.close = Some(close),
                    }
                    if is_there && out.close.is_none() && large.is_none() && editor.is_ready() {
                        next = end.read().now_or_never();
                    }
                }
            }
            Some((bytes, turn)) = acquire_large_message_permit(&mut large, &mut turns) => {
                let size = bytes.len();
                (editor, out) = process_large_message(turn, E::message, editor, bytes, out).await?;
                unpushed.set(size);
            }
            frames = link.turn() => match frames {
                Ok(frames) => {
                    for frame in frames {
                        editor.take(frame, &mut out);
                        if editor.has_large_outgoing_update() {
                            (editor, out) = split_document_on_blocking_thread(editor, out).await?;
                        }
                    }
                }
                // The session has ended, so close the document with the session's status.
                Err(status) => out.close = Some(Close::of(status.code(), status.message())),
            },
            _ = ping.tick() => {
                if let Err(Gone) = await_write_releasing_permit(end.ping(), large.is_some(), &mut turns).await {
                    return Ok(());
                }
                editor.ping(&mut out);
            }
        }
    }
}

/// A function that parses an editor's message.
type Read = fn(&[u8]) -> Result<Message<'_>, MessageError>;

fn hear(read: Read, editor: &mut Editor, bytes: &Bytes, out: &mut Outputs) {
    match read(bytes) {
        Ok(message) => editor.hear(message, out),
        Err(error) => out.close = Some(Close::new(Close::MALFORMED, error.to_string())),
    }
}

/// Waits for a permit to process the large message in `large`, and returns the message and the permit. Cancel-safe: if
/// the future is dropped, the next call continues from the same place in the semaphore's queue.
async fn acquire_large_message_permit(
    large: &mut Option<Bytes>,
    turns: &mut PollSemaphore,
) -> Option<(Bytes, OwnedSemaphorePermit)> {
    large.as_ref()?;
    let turn = poll_fn(|context| turns.poll_acquire(context)).await?;
    Some((large.take()?, turn))
}

/// Waits for a write to the editor, which may be slow. The gateway has a single permit for processing a large message,
/// and `in_line` is true if this editor's task is waiting for that permit. If the task gets the permit during the
/// write, this function releases it at once, so that a slow editor does not block other editors.
async fn await_write_releasing_permit<T>(
    writing: impl Future<Output = T>,
    in_line: bool,
    turns: &mut PollSemaphore,
) -> T {
    let mut writing = pin!(writing);
    tokio::select! {
        biased;
        written = &mut writing => return written,
        turn = poll_fn(|context| turns.poll_acquire(context)), if in_line => drop(turn),
    }
    writing.await
}

/// Processes a large editor message on a blocking thread, because splitting a malicious update into storable parts can
/// take seconds and hundreds of megabytes. `turn` is a semaphore permit, which ensures that the gateway processes only
/// one large message at a time.
async fn process_large_message(
    turn: OwnedSemaphorePermit,
    read: Read,
    mut editor: Editor,
    bytes: Bytes,
    mut out: Outputs,
) -> Result<(Editor, Outputs), Close> {
    let hearing = tokio::task::spawn_blocking(move || {
        hear(read, &mut editor, &bytes, &mut out);
        // `hear` only buffers the editor's update. `settle` then splits the update into parts, which is expensive and
        // must therefore also run on this blocking thread.
        editor.settle(&mut out);
        drop(turn);
        (editor, out)
    });
    hearing.await.map_err(|_| Close::new(Close::INTERNAL, "a large message could not be taken"))
}

/// Splits a large stored document into messages for the editor. Runs on a blocking thread, because splitting may take a
/// tenth of a second. Takes no permit from the semaphore that limits large messages from editors. That semaphore guards
/// against malicious input, and a stored document is already validated.
async fn split_document_on_blocking_thread(mut editor: Editor, mut out: Outputs) -> Result<(Editor, Outputs), Close> {
    let settling = tokio::task::spawn_blocking(move || {
        editor.settle(&mut out);
        (editor, out)
    });
    settling.await.map_err(|_| Close::new(Close::INTERNAL, "a large document could not be told"))
}

#[cfg(test)]
pub mod tests {
    use std::future::pending;
    use std::sync::Arc;

    use conclave_auth::{AccessibleRooms, Claims, Rights, Role};
    use conclave_proto::v1::{Live, ServerFrame, client_frame, server_frame};
    use conclave_types::Timestamp;
    use tokio::sync::{Semaphore, oneshot, watch};

    use super::*;
    use crate::GatewayOptions;
    use crate::auth::{Authority, Caller};
    use crate::core::Core;
    use crate::testing::ManualClock;
    use crate::websocket::socket::Socket;

    /// A fake editor connection that yields one large message. Parsing that message panics.
    struct Page(Option<Bytes>);

    impl EditorConnection for Page {
        async fn read(&mut self) -> ReadResult {
            match self.0.take() {
                Some(bytes) => ReadResult::Message(bytes),
                None => pending().await,
            }
        }

        async fn write(&mut self, _: Vec<Vec<u8>>) -> Result<(), Gone> {
            Ok(())
        }

        async fn ping(&mut self) -> Result<(), Gone> {
            Ok(())
        }

        fn message(_: &[u8]) -> Result<Message<'_>, MessageError> {
            panic!("a fault of ours")
        }
    }

    /// Returns the context of a gateway that has no keys and no hosts.
    pub fn ctx() -> SocketContext {
        let clock = Arc::new(ManualClock::default());
        let (_, table) = watch::channel(Some(Arc::new(crate::testing::empty_table())));
        let core = Core::new(GatewayOptions::default(), clock);
        let meta = conclave_cluster::MetaClient::new("the token of no cluster".parse().unwrap());
        let authority = Arc::new(Authority::new(core.clone(), meta, table));
        SocketContext { core, authority, headers: http::HeaderMap::new() }
    }

    /// Serves the fake editor on a gateway without hosts, and returns the close code.
    async fn served(ctx: &SocketContext) -> Option<u16> {
        let claims = Claims {
            project: "demo".parse().unwrap(),
            participant: "ada".parse().unwrap(),
            role: Role::User,
            rooms: AccessibleRooms::All,
            rights: Rights::admin(),
            expires: Timestamp(1 << 40),
            makers: Vec::new(),
            issued_for: None,
        };
        let caller = Caller::of(claims, Arc::new(ManualClock::default()));
        let (room, document) = ("rooms/lab".to_owned(), "a".to_owned());
        let admitted = Admitted { caller, room, document, read_only: false };
        let mut page = Page(Some(vec![0; UPDATE_PART_BYTES + 1].into()));
        serve(ctx, admitted, Dialect::YWebsocket, None, &mut page).await.map(|close| close.code)
    }

    #[tokio::test]
    async fn editor_blocked_on_a_socket_write_does_not_keep_the_permit_for_large_messages() {
        let large_messages = Arc::new(Semaphore::new(1));
        let held = large_messages.clone().acquire_owned().await.unwrap();
        let mut turns = PollSemaphore::new(large_messages.clone());
        assert!(poll_fn(|context| turns.poll_acquire(context)).now_or_never().is_none(), "it is in the line");
        let (read, reading) = oneshot::channel::<()>();
        let mut writing = pin!(await_write_releasing_permit(reading, true, &mut turns));
        assert!(writing.as_mut().now_or_never().is_none());
        drop(held);
        assert!(large_messages.acquire().now_or_never().is_none(), "it is the editor's first");
        assert!(writing.as_mut().now_or_never().is_none());
        assert!(large_messages.acquire().now_or_never().is_some());
        read.send(()).unwrap();
        writing.await.unwrap();
    }

    #[tokio::test]
    async fn large_update_is_split_on_a_blocking_thread() {
        let (dialect, room, document) = (Dialect::YWebsocket, "rooms/lab".to_owned(), "a".to_owned());
        let mut out = Outputs::default();
        let options = EditorOptions { dialect, room, document, create: None, read_only: false };
        let mut editor = Editor::open(options, &mut out);
        editor.hear(Message::SyncStep1(&[0]), &mut out);
        let live = server_frame::Body::Live(Live { revision: 1, state_vector: Bytes::from_static(&[0]) });
        editor.take(ServerFrame { subscription: 1, body: Some(live), ..Default::default() }, &mut out);
        editor.hear(Message::SyncStep2(&[0, 0]), &mut out);
        // A Yjs update in which client 1 inserts 1 MiB of text.
        let update = [&[1, 1, 1, 0, 4, 1, 1, b't', 0x80, 0x80, 0x40][..], &[b'x'; 1 << 20], &[0]].concat();
        let message = [&[0, 2, 0x8c, 0x80, 0x40], &update[..]].concat();
        let turn = Arc::new(Semaphore::new(1)).acquire_owned().await.unwrap();
        let heard =
            process_large_message(turn, <Socket as EditorConnection>::message, editor, message.into(), out).await;
        let frames = heard.unwrap().1.to_room;
        assert!(frames.iter().any(|frame| matches!(frame.body, Some(client_frame::Body::PushUpdate(_)))), "{frames:?}");
    }

    #[tokio::test]
    async fn panic_while_processing_a_message_closes_with_internal_error() {
        assert_eq!(served(&ctx()).await, Some(Close::INTERNAL));
    }

    #[tokio::test(start_paused = true)]
    async fn editor_with_a_queued_large_message_is_closed_when_its_session_fails() {
        let ctx = ctx();
        let _turn_of_another = ctx.core.large_messages.acquire().await.unwrap();
        assert_eq!(served(&ctx).await, Some(Close::TRY_AGAIN), "the session's last word");
    }
}
