//! Gives the tests one interface for reading batches of events from any kind of stream or subscription.

use conclave_proto::v1::client_frame::Body as Asked;
use conclave_proto::v1::server_frame::Body;
use conclave_proto::v1::{self, Topic};
use futures::stream::{self, BoxStream, StreamExt};
use tokio::time::timeout;

use super::history::{SHOWN, Subject};
use crate::calls::Caller;
use crate::cluster::{Cluster, PATIENCE};
use crate::commits::{LAB, NOTES};
use crate::state::caller_limited_to_state_keys;
use crate::state::requests::watch;

/// All topics whose events have revisions.
const TOPICS: [Topic; 4] = [Topic::Documents, Topic::Messages, Topic::Queues, Topic::State];

/// The kind of stream or subscription through which a test reads the events of the room [`LAB`].
#[derive(Debug, Clone, Copy)]
pub enum Feed {
    WatchRoom,
    /// A `WatchRoom` stream that asks only for messages.
    WatchRoomMessages,
    /// `WatchRoom` with a token that may only read the entries under [`SHOWN`].
    WatchRoomWithLimitedToken,
    /// `WatchEntries` for the prefix [`SHOWN`].
    WatchEntries,
    FollowMessages,
    OpenDocument,
    /// A session's subscription to the whole room.
    SubscribeToRoom,
    /// A session's subscription to the entries under [`SHOWN`].
    SubscribeToEntries,
}

impl Feed {
    pub fn shows(self, subject: Subject) -> bool {
        match self {
            Feed::WatchRoom | Feed::SubscribeToRoom => true,
            Feed::WatchRoomMessages | Feed::FollowMessages => subject == Subject::Message,
            Feed::WatchRoomWithLimitedToken | Feed::WatchEntries | Feed::SubscribeToEntries => {
                subject == Subject::ShownEntry
            }
            Feed::OpenDocument => subject == Subject::Document,
        }
    }
}

pub struct Batch {
    /// A reader that has received this batch resumes after this revision.
    pub cursor: u64,
    pub events: Vec<v1::Event>,
}

/// A stream of event batches. `None` stands for the `Live` marker, which says that the reader has caught up.
type Elements = BoxStream<'static, Option<Batch>>;

pub struct Reader {
    elements: Elements,
    /// The reader's own connection. On a shared connection, unread events could block other calls.
    _caller: Caller,
}

/// Converts a server stream to [`Elements`]. `$module` is the generated module that defines the `Body` enum of the
/// stream's responses.
macro_rules! elements {
    ($call:expr, $module:ident) => {{
        let elements = $call.await.unwrap().into_inner().map(|element| {
            let element = element.expect("the stream goes on");
            match element.body {
                Some(v1::$module::Body::EventBatch(batch)) => {
                    Some(Batch { cursor: element.revision, events: batch.events().unwrap() })
                }
                Some(v1::$module::Body::Live(_)) => None,
                other => panic!("expected events or the `Live` marker, got {other:?}"),
            }
        });
        elements.boxed()
    }};
}

impl Reader {
    /// Opens the event stream or subscription that `feed` selects, on the room's leader.
    pub async fn open(cluster: &Cluster, feed: Feed, after_revision: u64) -> Reader {
        let bob = match feed {
            Feed::WatchRoomWithLimitedToken => {
                caller_limited_to_state_keys(cluster, &[], &[&format!("{SHOWN}*")]).await
            }
            _ => cluster.caller_at_leader("lab", "bob").await,
        };
        let elements = match feed {
            Feed::WatchRoom => watch_room(&bob, &TOPICS, after_revision).await,
            Feed::WatchRoomMessages => watch_room(&bob, &[Topic::Messages], after_revision).await,
            Feed::WatchRoomWithLimitedToken => watch_room(&bob, &[], after_revision).await,
            Feed::WatchEntries => {
                elements!(bob.state().watch_entries(bob.request(watch(SHOWN, after_revision))), watch_entries_response)
            }
            Feed::FollowMessages => {
                let request = v1::FollowMessagesRequest { parent: LAB.into(), after_revision };
                elements!(bob.messaging().follow_messages(bob.request(request)), follow_messages_response)
            }
            Feed::OpenDocument => {
                let request = v1::OpenDocumentRequest { name: NOTES.into(), after_revision, ..Default::default() };
                elements!(bob.documents().open_document(bob.request(request)), open_document_response)
            }
            Feed::SubscribeToRoom => {
                let (resource, topics) = (LAB.into(), TOPICS.map(Into::into).to_vec());
                subscribe(&bob, v1::Subscribe { resource, topics, after_revision, ..Default::default() }).await
            }
            Feed::SubscribeToEntries => {
                let (resource, prefix) = (format!("{LAB}/state"), SHOWN.into());
                subscribe(&bob, v1::Subscribe { resource, prefix, after_revision, ..Default::default() }).await
            }
        };
        Reader { elements, _caller: bob }
    }

    /// Returns the batches before the `Live` marker.
    pub async fn until_live(&mut self) -> Vec<Batch> {
        let mut batches = Vec::new();
        while let Some(batch) = self.next().await {
            batches.push(batch);
        }
        batches
    }

    /// Reads event batches until an event's revision is at least `revision`.
    pub async fn until_revision(&mut self, revision: u64) -> Vec<Batch> {
        let mut batches = Vec::<Batch>::new();
        while batches.last().and_then(|batch| batch.events.last()).is_none_or(|event| event.revision < revision) {
            batches.push(self.next().await.expect("a feed sends only one `Live` marker"));
        }
        batches
    }

    async fn next(&mut self) -> Option<Batch> {
        timeout(PATIENCE, self.elements.next()).await.expect("the host is silent").expect("the stream goes on")
    }
}

async fn watch_room(caller: &Caller, topics: &[Topic], after_revision: u64) -> Elements {
    let topics = topics.iter().map(|topic| (*topic).into()).collect();
    let request = v1::WatchRoomRequest { name: LAB.into(), after_revision, topics };
    elements!(caller.rooms().watch_room(caller.request(request)), watch_room_response)
}

async fn subscribe(caller: &Caller, request: v1::Subscribe) -> Elements {
    let mut session = caller.begin("lab").await.unwrap();
    session.send_subscription_frame(1, 1, Asked::Subscribe(request));
    assert!(matches!(session.reply(1).await, Body::Subscribed(_)));
    let elements = stream::unfold(session, |mut session| async move {
        let frame = session.next().await.expect("the stream goes on");
        let element = match frame.body {
            Some(Body::EventBatch(batch)) => Some(Batch { cursor: frame.revision, events: batch.events().unwrap() }),
            Some(Body::Live(_)) => None,
            other => panic!("expected events or the `Live` marker, got {other:?}"),
        };
        Some((element, session))
    });
    elements.boxed()
}
