//! Tests a subscriber that stops reading. The stalled subscriber must not slow down other clients. When it resumes
//! reading, it must get all durable events without a gap. It must also be told how many ephemeral messages it missed.

use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};
use bytes::Bytes;
use conclave_client::{Session, SessionOptions, Subscription, UpdateKind};
use conclave_document::Replica;
use conclave_proto::v1::client_frame::Body;
use conclave_proto::v1::event::Kind;
use conclave_proto::v1::server_frame::Body as Reply;
use conclave_proto::v1::{
    FollowMessagesResponse, GetRoomRequest, Lane, NewMessage, OpenDocumentResponse, ReceiveEphemeralResponse,
    SendEphemeralRequest, ServerFrame, Subscribe, WatchRoomResponse, follow_messages_response, open_document_response,
    receive_ephemeral_response, watch_room_response,
};
use conclave_tests::raw::{RawClient, RawSession};
use conclave_types::YjsClient;
use conclave_workload::news::{Assembly, ROOT};
use futures::future::join_all;
use prost::Message;
use tonic::Streaming;

use super::{Scenario, hello};
use crate::bad_input::calls::documents::{OPEN, open, push};
use crate::bad_input::calls::messages::{FOLLOW, RECEIVE_EPHEMERAL, WATCH, follow, listen, post, watch};
use crate::bad_input::place::{Fixture, make_room};

const ROOM: &str = "rooms/crowded";
const DOCUMENT: &str = "rooms/crowded/documents/board";

/// Number of ephemeral messages to send to a subscriber that never reads. The buffers and flow-control windows on the
/// way to the subscriber hold far fewer messages, so the server must drop some.
const EPHEMERAL: u64 = 2_000;
const EPHEMERAL_BYTES: usize = 32 << 10;
const POSTS: u64 = 4_000;
const POST_BYTES: usize = 2 << 10;
const PUSHES: u64 = 2_000;
const WORD: &str = "what is typed while nobody looks; ";
/// Maximum number of frames that the writing client has in flight. This many frames together stay below the session's
/// limit on unacknowledged bytes, so the limit never blocks the client.
const WINDOW: usize = 256;
/// Number of messages that are posted one after another to measure the round-trip time.
const PROBES: u64 = 200;
/// Allowed memory growth while 64 MB of messages are sent. The limit applies once to the gateway, and once to the sum
/// over all hosts.
const KEPT_BYTES: u64 = 32 << 20;
/// Factor and margin that limit the round-trip time while the subscriber does not read. The limit is `baseline * factor
/// + margin`, where the baseline is the round-trip time measured earlier. The margin allows for a busy machine.
const SLOWER: (u32, Duration) = (4, Duration::from_millis(20));

pub fn all(place: &Fixture) -> Vec<(&'static str, Scenario<'_>)> {
    vec![("a follower that never reads", Box::pin(stalled_subscriber_does_not_slow_other_clients(place)))]
}

async fn stalled_subscriber_does_not_slow_other_clients(place: &Fixture) -> Result<()> {
    make_room(&place.client, ROOM).await?;
    let mut author = Author::begin(place).await?;
    let reader = Session::open(&place.client, ROOM).await?;
    let log = reader.subscribe(to("messages")).await?;
    let reading = tokio::spawn(read_posted_messages(log, POSTS + 2 * PROBES));
    let before = author.probe().await?;

    let (mut session, mut heard) = open_session_and_subscribe(&place.apart("sloth").await?).await?;
    let mut streams = Streams::open(&place.apart("sloth").await?).await?;

    let [gateway, hosts] = place.processes.resident_bytes()?;
    author.send_ephemeral().await?;
    let [gateway_now, hosts_now] = place.processes.resident_bytes()?;
    let (by_gateway, by_hosts) = (gateway_now.saturating_sub(gateway), hosts_now.saturating_sub(hosts));
    ensure!(by_gateway < KEPT_BYTES && by_hosts < KEPT_BYTES, "{by_gateway} and {by_hosts} bytes are kept");

    author.post_messages_and_push_updates().await?;
    let after = author.probe().await?;
    let (factor, beside) = SLOWER;
    ensure!(after <= before * factor + beside, "a post took {after:?} beside the follower, {before:?} before");
    // Check that the normal subscriber receives everything, although the stalled subscriber still reads nothing.
    reading.await?.context("the one who reads")?;
    reader.close().await;

    let wanted = Wanted { posts: author.posts, text: author.replica.text(ROOT), ephemeral: EPHEMERAL };
    session.ask(9, Body::GetRoom(GetRoomRequest { name: ROOM.into(), ..Default::default() }));
    heard.catch_up(&mut session, &wanted).await.context("the session")?;
    ensure!(heard.dropped > 0, "nothing was dropped: it was never too slow");
    streams.catch_up(&wanted).await
}

/// The client that writes while the subscriber is stalled.
struct Author {
    session: Session,
    replica: Replica,
    /// Number of messages posted so far. Each message contains its number.
    posts: u64,
}

impl Author {
    async fn begin(place: &Fixture) -> Result<Author> {
        let options = SessionOptions { window: WINDOW, ..Default::default() };
        let session = Session::open_with(&place.client, ROOM, options).await?;
        let mut replica = Replica::new(YjsClient(3));
        let update = replica.insert(ROOT, 0, "begun: ")?;
        session.push_update(push(DOCUMENT, update)).await?;
        Ok(Author { session, replica, posts: 0 })
    }

    fn next_numbered_message(&mut self, bytes: usize) -> NewMessage {
        self.posts += 1;
        numbered(self.posts, bytes)
    }

    /// Posts `PROBES` messages one after another, and returns their median round-trip time.
    async fn probe(&mut self) -> Result<Duration> {
        let mut took = Vec::new();
        for _ in 0..PROBES {
            let began = Instant::now();
            let message = self.next_numbered_message(0);
            self.session.post_message(post(ROOM, message)).await?;
            took.push(began.elapsed());
        }
        took.sort_unstable();
        Ok(took[took.len() / 2])
    }

    async fn send_ephemeral(&self) -> Result<()> {
        for first in (1..=EPHEMERAL).step_by(50) {
            let some = (first..(first + 50).min(EPHEMERAL + 1)).map(|number| {
                let message = Some(numbered(number, EPHEMERAL_BYTES));
                let to_all = SendEphemeralRequest { parent: ROOM.into(), message, to: Vec::new() };
                self.session.send_ephemeral(to_all)
            });
            for sent in join_all(some.collect::<Vec<_>>()).await {
                let sent = sent?;
                ensure!(sent.receiver_count == 2, "{sent:?}");
            }
        }
        Ok(())
    }

    async fn post_messages_and_push_updates(&mut self) -> Result<()> {
        let (mut posted, mut pushed) = (Vec::new(), Vec::new());
        for number in 0..POSTS {
            self.session.ready().await;
            let message = self.next_numbered_message(POST_BYTES);
            posted.push(self.session.post_message(post(ROOM, message)));
            if number < PUSHES {
                let at = self.replica.text(ROOT).len() as u32;
                let update = self.replica.insert(ROOT, at, WORD)?;
                self.session.ready().await;
                pushed.push(self.session.push_update(push(DOCUMENT, update)));
            }
        }
        for (number, reply) in (1..).zip(posted) {
            reply.await.with_context(|| format!("post {number} of many"))?;
        }
        for (number, reply) in (1..).zip(pushed) {
            reply.await.with_context(|| format!("push {number} of many"))?;
        }
        Ok(())
    }
}

/// Builds a message that holds a number followed by `bytes` bytes of padding.
fn numbered(number: u64, bytes: usize) -> NewMessage {
    let body = [number.to_be_bytes().to_vec(), vec![0; bytes]].concat();
    NewMessage { r#type: "number".into(), body: body.into(), ..Default::default() }
}

fn to(what: &str) -> Subscribe {
    Subscribe { resource: format!("{ROOM}/{what}"), ..Default::default() }
}

/// Opens a session, subscribes to messages, the document and ephemeral messages, and waits until the server confirms
/// all three. Returns the session and the events received so far.
async fn open_session_and_subscribe(client: &RawClient) -> Result<(RawSession, Received)> {
    let (mut session, _) = client.attach(hello(ROOM, &[])).await?;
    let what = [(1, "messages"), (2, "documents/board"), (3, "ephemeral")];
    what.iter().for_each(|(number, what)| session.subscribe(*number, *number, to(what)));
    let mut heard = Received::new();
    for _ in what {
        while !matches!(heard.record_events_or_return_reply(session.next().await?)?, Some(Reply::Subscribed(_))) {}
    }
    Ok((session, heard))
}

/// Four gRPC server streams: one each for the room's message log, its document, its ephemeral messages, and the whole
/// room.
struct Streams {
    log: Streaming<Bytes>,
    document: Streaming<Bytes>,
    ephemeral: Streaming<Bytes>,
    room: Streaming<Bytes>,
}

impl Streams {
    async fn open(client: &RawClient) -> Result<Streams> {
        let mut ephemeral = client.stream(RECEIVE_EPHEMERAL, encoded(listen(ROOM, ""))).await?;
        // Wait until the subscription to ephemeral messages is active, because it would miss any message sent before
        // then. The other three streams need no such wait: their events are stored, so a late subscriber still gets
        // them.
        ephemeral.message().await?.context("no Live")?;
        Ok(Streams {
            log: client.stream(FOLLOW, encoded(follow(ROOM, 0))).await?,
            document: client.stream(OPEN, encoded(open(DOCUMENT))).await?,
            ephemeral,
            room: client.stream(WATCH, encoded(watch(ROOM, 0, &[]))).await?,
        })
    }

    async fn catch_up(&mut self, wanted: &Wanted) -> Result<()> {
        let mut heard = Received::new();
        while !heard.has_all_posted_messages(wanted) {
            heard.take(element(&mut self.log, log_kind).await.context("the log")?)?;
        }
        let mut heard = Received::new();
        while !heard.has_complete_text(wanted) {
            heard.take(element(&mut self.document, document_kind).await.context("the document")?)?;
        }
        let mut heard = Received::new();
        while !heard.all_ephemeral_received_or_reported_dropped(wanted) {
            heard.take(element(&mut self.ephemeral, ephemeral_kind).await.context("ephemeral messages")?)?;
        }
        ensure!(heard.dropped > 0, "no ephemeral message was dropped: the stream was never too slow");
        let mut heard = Received::new();
        while !heard.has_all_posted_messages(wanted) || !heard.has_complete_text(wanted) {
            heard.take(element(&mut self.room, room_kind).await.context("the room")?)?;
        }
        Ok(())
    }
}

fn encoded(request: impl Message) -> Bytes {
    request.encode_to_vec().into()
}

async fn element(stream: &mut Streaming<Bytes>, kind: fn(Bytes) -> Result<UpdateKind>) -> Result<UpdateKind> {
    kind(stream.message().await?.context("the stream ended")?)
}

/// Defines a function that decodes one response of a streaming method into an `UpdateKind`.
macro_rules! kind {
    ($name:ident, $response:ident, $module:ident) => {
        fn $name(element: Bytes) -> Result<UpdateKind> {
            Ok(match $response::decode(element)?.body.context("an element of nothing")? {
                $module::Body::EventBatch(batch) => UpdateKind::Events(batch),
                $module::Body::Gap(gap) => UpdateKind::Gap(gap),
                $module::Body::Live(live) => UpdateKind::Live(live),
            })
        }
    };
}

kind!(log_kind, FollowMessagesResponse, follow_messages_response);
kind!(document_kind, OpenDocumentResponse, open_document_response);
kind!(ephemeral_kind, ReceiveEphemeralResponse, receive_ephemeral_response);
kind!(room_kind, WatchRoomResponse, watch_room_response);

/// Everything that the writing client sent. A subscriber must receive all of it, except for ephemeral messages that the
/// server reports as dropped.
struct Wanted {
    posts: u64,
    text: String,
    ephemeral: u64,
}

/// Everything that a subscriber has received.
struct Received {
    posts: u64,
    replica: Replica,
    assembly: Assembly,
    ephemeral: u64,
    last_ephemeral: u64,
    dropped: u64,
}

impl Received {
    fn new() -> Received {
        Received {
            posts: 0,
            replica: Replica::new(YjsClient(4)),
            assembly: Assembly::default(),
            ephemeral: 0,
            last_ephemeral: 0,
            dropped: 0,
        }
    }

    /// Reads the session until all events and the reply to the last request have arrived.
    async fn catch_up(&mut self, session: &mut RawSession, wanted: &Wanted) -> Result<()> {
        let mut replied = false;
        while !(replied
            && self.has_all_posted_messages(wanted)
            && self.has_complete_text(wanted)
            && self.all_ephemeral_received_or_reported_dropped(wanted))
        {
            match self.record_events_or_return_reply(session.next().await?)? {
                None => {}
                Some(Reply::GetRoom(_)) => replied = true,
                Some(other) => bail!("{other:?}"),
            }
        }
        Ok(())
    }

    /// If the frame carries subscription events, records them and returns `None`. For any other frame, returns the
    /// frame's body.
    fn record_events_or_return_reply(&mut self, frame: Option<ServerFrame>) -> Result<Option<Reply>> {
        let frame = frame.context("the stream ended")?;
        let kind = match frame.body.context("a frame of nothing")? {
            Reply::EventBatch(batch) => UpdateKind::Events(batch),
            Reply::Gap(gap) => UpdateKind::Gap(gap),
            Reply::Live(live) => UpdateKind::Live(live),
            reply => return Ok(Some(reply)),
        };
        self.take(kind).map(|()| None)
    }

    fn take(&mut self, kind: UpdateKind) -> Result<()> {
        let batch = match kind {
            UpdateKind::Events(batch) => batch,
            UpdateKind::Gap(gap) => {
                ensure!(gap.from_revision == gap.to_revision, "what is kept is missing: {gap:?}");
                self.dropped += gap.dropped_count;
                return Ok(());
            }
            UpdateKind::Live(_) => return Ok(()),
        };
        for event in batch.events()? {
            match event.kind {
                Some(Kind::Message(message)) => {
                    let number = message.body.first_chunk().map(|bytes| u64::from_be_bytes(*bytes));
                    let number = number.context("a message without a number")?;
                    if message.lane == Lane::Durable as i32 {
                        ensure!(number == self.posts + 1, "post {number} after {}", self.posts);
                        self.posts = number;
                    } else {
                        ensure!(number > self.last_ephemeral, "message {number} after {}", self.last_ephemeral);
                        self.last_ephemeral = number;
                        self.ephemeral += 1;
                    }
                }
                Some(Kind::DocumentUpdate(update)) => {
                    if let Some(update) = self.assembly.take(update)? {
                        self.replica.apply(&update)?;
                    }
                }
                _ => {}
            }
        }
        Ok(())
    }

    fn has_all_posted_messages(&self, wanted: &Wanted) -> bool {
        self.posts == wanted.posts
    }

    fn has_complete_text(&self, wanted: &Wanted) -> bool {
        let clocks: u64 = self.replica.clocks().values().sum();
        clocks == wanted.text.len() as u64 && self.replica.text(ROOT) == wanted.text
    }

    /// Returns true if every ephemeral message was either received or counted as dropped.
    fn all_ephemeral_received_or_reported_dropped(&self, wanted: &Wanted) -> bool {
        self.ephemeral + self.dropped == wanted.ephemeral
    }
}

async fn read_posted_messages(mut log: Subscription, posts: u64) -> Result<()> {
    let mut heard = Received::new();
    while heard.posts < posts {
        heard.take(log.next().await.context("the log ended")??.kind)?;
    }
    Ok(())
}
