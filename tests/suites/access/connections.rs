//! Opens one long-lived connection of each kind with a credential, and reports when and how each of them ends.

use std::time::Instant;

use anyhow::{Context, Result, bail, ensure};
use conclave_client::{Client, ClientError};
use conclave_proto::v1::*;
use conclave_tests::node::{Editor, EditorOptions, Kit, Protocol};
use conclave_tests::raw::RawSession;
use conclave_workload::patience::eventually;
use futures::FutureExt;
use futures::future::{LocalBoxFuture, try_join_all};
use prost::Message as _;
use tokio::task::JoinSet;
use tonic::Streaming;

use crate::access::fixture::{Fixture, refused, seconds};

pub const ROOM_ID: &str = "office";
pub const ROOM: &str = "rooms/office";

/// Open connections that all use the same credential. Only the Yjs editors reconnect when their connection ends.
pub struct Connections {
    session: RawSession,
    stream: Streaming<bytes::Bytes>,
    /// Holds the one task that waits in ReceiveItems, and aborts that task when dropped.
    receive: JoinSet<Result<ReceiveItemsResponse, ClientError>>,
    queue: String,
    editors: Vec<(Protocol, Editor)>,
}

impl Connections {
    /// Opens several kinds of connection to the cluster's main gateway. Connects Yjs editors only if `kit` is given.
    /// One connection waits in a receive call on the queue `queue_id`, which no other receiver may use.
    pub async fn open(fixture: &Fixture, kit: Option<&Kit>, credential: &str, queue_id: &str) -> Result<Connections> {
        let client = fixture.user(credential).await?;
        let gateway = fixture.cluster.address();
        let mut editors = Vec::new();
        if let Some(kit) = kit {
            for protocol in Protocol::ALL {
                let (room, token) = (ROOM_ID, credential);
                let options =
                    EditorOptions { protocol, gateway: &gateway, room, document: "notes", token, create: None };
                editors.push((protocol, kit.open(options)?));
            }
        }
        for (_, editor) in &mut editors {
            editor.event("synced").await?;
        }
        let raw = fixture.raw().await?.with_token(credential)?;
        let (session, _) = raw.attach(request!(Hello { room: ROOM })).await?;
        let follow = request!(FollowMessagesRequest { parent: ROOM }).encode_to_vec();
        let mut stream = raw.stream("MessagingService/FollowMessages", follow.into()).await?;
        stream.message().await?.context("the stream ended at once")?;
        let queue = format!("{ROOM}/queues/{queue_id}");
        let receive = start_waiting_receive(&client, &queue).await?;
        Ok(Connections { session, stream, receive, queue, editors })
    }

    /// Waits until every connection has ended because of a revocation. Returns each connection's name and end time.
    pub async fn wait_for_revocation(&mut self) -> Result<Vec<(&'static str, Instant)>> {
        let Connections { session, stream, receive, editors, .. } = self;
        let revoked = |error: ClientError| refused::<()>(Err(error), ErrorReason::TokenRevoked);
        let session = async move { revoked(session.refusal().await?) };
        let stream = async move {
            loop {
                match stream.message().await {
                    Ok(Some(_)) => {}
                    Ok(None) => bail!("the stream ended without an error"),
                    Err(status) => return revoked(status.into()),
                }
            }
        };
        let receive = async move { refused(receive.join_next().await.context("no task")??, ErrorReason::TokenRevoked) };
        let mut ends: Vec<(&'static str, LocalBoxFuture<'_, Result<()>>)> = vec![
            ("session", session.boxed_local()),
            ("stream", stream.boxed_local()),
            ("receive", receive.boxed_local()),
        ];
        for (protocol, editor) in editors {
            ends.push((protocol.name(), wait_until_editor_sees_revocation(*protocol, editor).boxed_local()));
        }
        let timed =
            ends.into_iter().map(|(name, end)| end.map(move |end| end.context(name).map(|()| (name, Instant::now()))));
        try_join_all(timed).await
    }

    /// Fails unless every connection still works. To test the connections, `owner` posts a message and sends a queue
    /// item, and both must arrive.
    pub async fn assert_still_open(mut self, owner: &Client) -> Result<()> {
        self.session.ask(1, client_frame::Body::GetRoom(request!(GetRoomRequest { name: ROOM })));
        self.session.reply(1).await?.context("session")?;
        let message = request!(NewMessage { body: "still here" });
        let posted = owner.post_message(request!(PostMessageRequest { parent: ROOM, message: message })).await?;
        loop {
            let response = self.stream.message().await?.context("the stream ended")?;
            if FollowMessagesResponse::decode(response)?.revision >= posted.revision {
                break;
            }
        }
        let item = request!(NewItem { body: "job" });
        owner.send_items(request!(SendItemsRequest { parent: self.queue, items: [item] })).await?;
        let received = self.receive.join_next().await.context("no task")??.context("receive")?;
        ensure!(received.deliveries.len() == 1, "{received:?}");
        for (protocol, editor) in &mut self.editors {
            let status = editor.look().await?;
            let is_open = status.connects == 1 && !editor.told("closed") && !editor.told("denied");
            ensure!(is_open, "the {} editor was disconnected", protocol.name());
        }
        Ok(())
    }
}

async fn start_waiting_receive(
    client: &Client,
    queue: &str,
) -> Result<JoinSet<Result<ReceiveItemsResponse, ClientError>>> {
    let request = request!(ReceiveItemsRequest { parent: queue, wait: seconds(60) });
    let receiver = client.clone();
    let mut task = JoinSet::new();
    task.spawn(async move { receiver.receive_items(request).await });
    eventually("a waiting receiver", || async {
        let stats = client.get_queue_stats(request!(GetQueueStatsRequest { name: queue })).await?.stats;
        ensure!(stats.is_some_and(|stats| stats.waiting_receivers == 1), "no receiver waits");
        Ok(())
    })
    .await?;
    Ok(task)
}

/// Waits for the first event by which an editor learns of the revocation. Checks the error's message text, because
/// WebSockets do not carry the `ErrorReason` code.
async fn wait_until_editor_sees_revocation(protocol: Protocol, editor: &mut Editor) -> Result<()> {
    let event = editor.event(if protocol == Protocol::Hocuspocus { "closed" } else { "denied" }).await?;
    ensure!(event["reason"].as_str().is_some_and(|reason| reason.contains("revoked")), "{event}");
    Ok(())
}
