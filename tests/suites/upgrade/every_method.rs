//! Calls every API method of Conclave 0.1.0 in one room, both as a unary call and as a session frame.

use std::collections::BTreeSet;

use anyhow::{Context, Result, ensure};
use bytes::Bytes;
use conclave_client::{Client, EventStream, FromResponse, Session, StreamRequest};
use conclave_proto::methods::{Call, Framed, METHODS};
use conclave_proto::v1::restore_document_request::Target;
use conclave_proto::v1::*;
use conclave_types::FeatureLevel;

/// Builds a request from the given fields, with defaults for the others.
macro_rules! request {
    ($request:ident { $($field:ident: $value:expr),* }) => {{
        let mut request = $request::default();
        $(request.$field = $value.into();)*
        request
    }};
}

/// Creates the room, calls every API method in it, and deletes the room. Fails if this function missed a method that
/// exists at the first feature level.
pub async fn call_all_released_methods(client: &Client, room: &str) -> Result<()> {
    let mut caller = Caller { client, room, session: None, called: BTreeSet::new(), framed: BTreeSet::new() };
    caller.unary(request!(CreateRoomRequest { name: room })).await?;
    caller.unary(GetLimitsRequest {}).await?;
    caller.unary(ListRoomsRequest::default()).await?;
    caller.call_all_methods_inside_room("unary").await?;
    caller.session = Some(Session::open(client, room).await?);
    caller.called.insert(ClientFrame::METHOD.name);
    caller.call_all_methods_inside_room("framed").await?;
    caller.unary(request!(DeleteRoomRequest { name: room })).await?;

    for method in METHODS.iter().filter(|method| method.feature_level == FeatureLevel::FIRST) {
        ensure!(
            caller.called.contains(method.name),
            "{} was not called; a new method needs a feature level",
            method.name
        );
        ensure!(method.frame_field.is_none() || caller.framed.contains(method.name), "{} was no frame", method.name);
    }
    Ok(())
}

struct Caller<'a> {
    client: &'a Client,
    room: &'a str,
    /// If set, every request that can be sent as a session frame goes through this session instead of a unary call.
    session: Option<Session>,
    called: BTreeSet<&'static str>,
    framed: BTreeSet<&'static str>,
}

impl Caller<'_> {
    async fn call_all_methods_inside_room(&mut self, name: &str) -> Result<()> {
        let room = self.room;
        self.call(request!(UpdateRoomRequest { name: room, metadata: [("by".to_owned(), name.to_owned())] })).await?;
        let read = self.call(request!(GetRoomRequest { name: room })).await?.room.context("a room")?;
        ensure!(read.metadata["by"] == name, "{read:?}");
        self.call_queue_methods(&format!("{room}/queues/{name}")).await?;
        self.call_document_methods(&format!("{room}/documents/{name}")).await?;
        self.call_message_and_participant_methods().await?;
        self.stream(request!(WatchRoomRequest { name: room })).await
    }

    async fn call_queue_methods(&mut self, queue: &str) -> Result<()> {
        let other = format!("{queue}-other");
        self.call(request!(CreateQueueRequest { name: queue })).await?;
        let settings = QueueSettings { max_attempts: Some(9), ..Default::default() };
        self.call(request!(UpdateQueueRequest { name: queue, settings: settings })).await?;
        let items = vec![request!(NewItem { body: "job" }); 4];
        let first = self.call(request!(SendItemsRequest { parent: queue, items: items })).await?.first_item;
        let received = self.call(request!(ReceiveItemsRequest { parent: queue, max_items: 2u32 })).await?.deliveries;
        let [acked, nacked] =
            [0, 1].map(|index| received.get(index).and_then(|delivery| delivery.id).into_iter().collect::<Vec<_>>());
        self.call(request!(ExtendLeasesRequest { parent: queue, deliveries: acked.clone() })).await?;
        self.call(request!(AckDeliveriesRequest { parent: queue, deliveries: acked })).await?;
        self.call(request!(NackDeliveriesRequest { parent: queue, deliveries: nacked, release: true })).await?;
        self.call(request!(CancelItemsRequest { parent: queue, items: [first + 3] })).await?;
        let listed = self.call(request!(ListItemsRequest { parent: queue })).await?.items;
        ensure!(listed.iter().map(|item| item.item).eq([first + 1, first + 2]), "{listed:?}");

        let moved =
            self.call(request!(MoveItemsRequest { parent: queue, destination: &other, max_items: 1u32 })).await?;
        let purged = self.call(request!(PurgeItemsRequest { parent: queue })).await?;
        ensure!((moved.moved_count, purged.purged_count) == (1, 1), "{moved:?} {purged:?}");
        self.call(request!(GetQueueRequest { name: queue })).await?;
        self.call(request!(GetQueueStatsRequest { name: queue })).await?;
        self.stream(request!(ConsumeItemsRequest { parent: &other })).await?;
        self.call(request!(DeleteQueueRequest { name: queue })).await?;
        let queues = self.call(request!(ListQueuesRequest { parent: self.room })).await?.queues;
        ensure!(queues.iter().any(|kept| kept.name == other) && queues.iter().all(|kept| kept.name != queue));
        Ok(())
    }

    async fn call_document_methods(&mut self, name: &str) -> Result<()> {
        // Client 1 inserts "hi" into the text `t`.
        let update = Bytes::from_static(&[1, 1, 1, 0, 4, 1, 1, b't', 2, b'h', b'i', 0]);
        self.call(request!(PushUpdateRequest { name: name, update: update })).await?;
        let version = self.unary(request!(CreateDocumentVersionRequest { name: name })).await?.version;
        self.unary(request!(EditTextRequest { name: name, root: "t", edits: [request!(TextEdit { insert: "!" })] }))
            .await?;
        let patch = r#"[{"op": "add", "path": "/m", "value": {"key": 1}}]"#;
        self.unary(request!(PatchDocumentRequest { name: name, patch: patch })).await?;
        let diff = self.unary(request!(DiffDocumentRequest { name: name, from_version: version })).await?;
        ensure!(diff.texts.len() == 1, "{diff:?}");
        self.unary(request!(RestoreDocumentRequest { name: name, target: Target::Version(version) })).await?;
        let json = self.call(request!(DescribeDocumentRequest { name: name })).await?.json;
        ensure!(json.contains(r#""t":"hi""#), "{json}");

        self.unary(request!(ListDocumentVersionsRequest { parent: name })).await?;
        self.unary(request!(DeleteDocumentVersionRequest { name: name, version: version })).await?;
        self.stream(request!(OpenDocumentRequest { name: name })).await?;
        self.call(request!(SendAwarenessRequest { name: name, payload: "here" })).await?;
        let renamed = format!("{name}-renamed");
        self.call(request!(RenameDocumentRequest { name: name, new_name: &renamed })).await?;
        self.call(request!(DeleteDocumentRequest { name: renamed })).await?;
        let documents = self.call(request!(ListDocumentsRequest { parent: self.room })).await?.documents;
        ensure!(documents.is_empty(), "{documents:?}");
        Ok(())
    }

    async fn call_message_and_participant_methods(&mut self) -> Result<()> {
        let (room, message) = (self.room, request!(NewMessage { body: "hello" }));
        self.call(request!(PostMessageRequest { parent: room, message: message.clone() })).await?;
        self.stream(request!(FollowMessagesRequest { parent: room })).await?;
        self.stream(request!(ReceiveEphemeralRequest { parent: room })).await?;
        self.call(request!(SendEphemeralRequest { parent: room, message: message })).await?;

        let attached = self.call(request!(AttachParticipantRequest { parent: room })).await?.participant;
        let attached = attached.context("a participant")?;
        let present = self.call(request!(ListParticipantsRequest { parent: room })).await?.participants;
        ensure!(present.len() == 1, "{present:?}");
        self.stream(request!(WatchParticipantsRequest { parent: room })).await?;
        self.call(request!(DetachParticipantRequest { name: attached.name, uid: attached.uid })).await?;
        Ok(())
    }

    async fn call<R: Framed<Response: FromResponse>>(&mut self, request: R) -> Result<R::Response> {
        let Some(session) = &self.session else { return self.unary(request).await };
        self.framed.insert(R::METHOD.name);
        session.call(request).await.with_context(|| format!("{} as a frame", R::METHOD.name))
    }

    async fn unary<R: Call>(&mut self, request: R) -> Result<R::Response> {
        self.called.insert(R::METHOD.name);
        self.client.call(request).await.context(R::METHOD.name)
    }

    /// Opens a stream and reads its first response.
    async fn stream<R: StreamRequest>(&mut self, request: R) -> Result<()> {
        self.called.insert(R::METHOD.name);
        let mut stream = EventStream::open(self.client, request).await.context(R::METHOD.name)?;
        stream.next().await.context("the stream ended")?.context(R::METHOD.name)?;
        Ok(())
    }
}
