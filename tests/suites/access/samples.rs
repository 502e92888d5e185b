//! Builds one valid request for each method of the public API, and creates the data that the request needs.

mod archives;
mod cluster;
mod containers;
mod databases;
mod files;
mod hooks;
mod jobs;
mod mail;
mod memories;
mod routes;
mod services;
mod tables;
mod trash;

use anyhow::{Context, Result, bail};
use bytes::Bytes;
use conclave_client::{Client, Session};
use conclave_proto::methods::{Call, Method, Scope};
use conclave_proto::v1::restore_document_request::Target;
use conclave_proto::v1::*;

use crate::access::fixture::{Fixture, PROJECT, PROJECT_ID, create_key};

/// A valid request for one API method. It succeeds the first time that it is sent with a credential that allows it.
pub struct Sample {
    method: &'static str,
    pub request: Bytes,
    /// The scope that this request needs. Equals the scope that the method declares, unless the method declares
    /// `Scope::ByRequest`.
    pub scope: Scope,
    /// Scopes that must not be enough, for a permission that `scope` cannot name.
    pub insufficient_scopes: &'static [&'static str],
    /// True if the request addresses a room that must exist already.
    pub needs_existing_room: bool,
    /// The error in a project that lacks this room.
    pub reason_if_absent: ErrorReason,
    /// A resource name that appears in the response if the caller may read that resource. Set only for list methods
    /// that omit forbidden resources instead of refusing the call.
    pub filtered_name: Option<&'static str>,
}

/// Creates `room` and the data that `method` needs, and returns a valid request for `method`. Fails if this file
/// defines no sample request for it.
pub async fn prepare(fixture: &Fixture, client: &Client, method: &Method, room: &str) -> Result<Sample> {
    // Put the project's id into the room's metadata. If this room leaks to a caller from another project, the access
    // test finds the id in the response.
    let metadata = [("project".to_owned(), PROJECT_ID.to_owned())];
    client.create_room(request!(CreateRoomRequest { name: room, metadata: metadata })).await?;
    let samples = match method.path.trim_start_matches("/conclave.v1.").split('/').next().unwrap_or_default() {
        "RoomService" | "SessionService" => room_and_session_samples(room),
        "RoomGroupService" => room_groups(room),
        "MessagingService" => messages(room),
        "HistoryService" => Box::pin(history(client, room)).await?,
        "StateService" => state(client, room).await?,
        "FileService" => files::samples(client, room).await?,
        "JobService" | "SignalUrlService" | "StreamService" | "PoolService" => {
            Box::pin(jobs::samples(client, room)).await?
        }
        "QueueService" => queues(client, room).await?,
        "DocumentService" => documents(client, room).await?,
        "ParticipantService" => participants(client, room).await?,
        "SecretService" => secrets(client, room).await?,
        "CallService" => calls(client, room).await?,
        "FileUrlService" => {
            let sign = request!(SignFileUrlRequest { name: format!("{room}/files/a"), write: true });
            vec![sample(sign).needing(Scope::FilesWrite).not_needing_existing_room()]
        }
        "BundleService" => vec![sample(bundle_of_reads(room))],
        "RoomKeyService" => room_key_samples(client, room).await?,
        "ModelService" => vec![sample(request!(ListModelUsageRequest { parent: PROJECT }))],
        "MeasureService" => vec![sample(request!(MeasureRoomsRequest { parent: "shards/0" }))],
        "QuotaService" | "UsageService" => quotas_and_usage(),
        "MemoryService" => Box::pin(memories::samples(client, room)).await?,
        "MailboxService" => Box::pin(mail::samples(client, room)).await?,
        "ContainerService" | "ImageService" => containers::samples(room),
        "RouteService" => Box::pin(routes::samples(client, room)).await?,
        "ScheduleService" => hooks::schedules(client, room).await?,
        "WebhookService" => hooks::webhooks(fixture, client, method.name, room).await?,
        "IncomingWebhookService" => hooks::incoming_webhooks(fixture, client, room).await?,
        "DatabaseService" | "SpoolService" => databases::samples(client, room).await?,
        "TableService" => Box::pin(tables::samples(client, method.name, room)).await?,
        "RunService" => runs(client, room).await?,
        "SupervisorService" => Box::pin(services::samples(&fixture.user(&fixture.key).await?, room)).await?,
        "ArchiveService" => Box::pin(archives::samples(fixture, room)).await?,
        "TrashService" => Box::pin(trash::samples(client, method.name, room)).await?,
        "TrashRecordService" => trash::records(room),
        "RoomRecordService" => archives::records(room),
        "OutboxService" => vec![sample(request!(ReceiveOutboxEventsRequest { parent: "shards/0" }))],
        "ProjectService" => projects(fixture, method).await?,
        "ClusterService" => Box::pin(cluster::samples(fixture)).await?,
        service => bail!("add sample requests for {service} to samples.rs"),
    };
    let found = samples.into_iter().find(|sample| sample.method == method.name);
    found.with_context(|| format!("add a sample request for {} to samples.rs", method.name))
}

fn bundle_of_reads(room: &str) -> CallBundleRequest {
    let read = |number: usize| {
        let get = sample(request!(GetEntryRequest { name: format!("{room}/state/{number}") }));
        request!(BundledCall { method: GetEntryRequest::METHOD.path, request: get.request })
    };
    CallBundleRequest { calls: (0..16).map(read).collect() }
}

fn sample<R: Call>(request: R) -> Sample {
    let Method { name: method, scope, .. } = R::METHOD;
    Sample {
        method,
        request: request.encode_to_vec().into(),
        scope,
        insufficient_scopes: &[],
        needs_existing_room: true,
        reason_if_absent: ErrorReason::RoomNotFound,
        filtered_name: None,
    }
}

impl Sample {
    fn needing(self, scope: Scope) -> Sample {
        Sample { scope, ..self }
    }

    fn refused_with(self, insufficient_scopes: &'static [&'static str]) -> Sample {
        Sample { insufficient_scopes, ..self }
    }

    fn filtering(self, name: &'static str) -> Sample {
        Sample { filtered_name: Some(name), ..self }
    }

    /// Marks a request for a record of a native service.
    fn naming_record(self) -> Sample {
        Sample { reason_if_absent: ErrorReason::RecordNotFound, ..self }
    }

    fn not_needing_existing_room(self) -> Sample {
        Sample { needs_existing_room: false, ..self }
    }
}

fn room_and_session_samples(room: &str) -> Vec<Sample> {
    let put = request!(PutEntryRequest { name: format!("{room}/state/a") });
    let write = request!(CommitWrite { kind: commit_write::Kind::PutEntry(put) });
    let hello = client_frame::Body::Hello(request!(Hello { room: room }));
    vec![
        sample(request!(CreateRoomRequest { name: format!("{room}-new") })).not_needing_existing_room(),
        sample(request!(GetRoomRequest { name: room })),
        sample(ListRoomsRequest::default()).not_needing_existing_room(),
        sample(request!(UpdateRoomRequest { name: room, metadata: [("a".to_owned(), "b".to_owned())] })),
        sample(request!(LockRoomRequest { name: room })),
        sample(request!(DeleteRoomRequest { name: room })),
        sample(request!(CommitRequest { parent: room, writes: [write] })).needing(Scope::StateWrite),
        sample(request!(WatchRoomRequest { name: room, topics: [Topic::Messages as i32] }))
            .needing(Scope::MessagingRead),
        sample(request!(ClientFrame { body: hello })).needing(Scope::None),
        sample(GetLimitsRequest {}).not_needing_existing_room(),
    ]
}

fn room_groups(room: &str) -> Vec<Sample> {
    let delete = request!(DeleteRoomsRequest { name_prefix: room.trim_start_matches("rooms/") });
    vec![
        sample(WatchRoomsRequest::default()).not_needing_existing_room(),
        sample(delete).needing(Scope::RoomsWrite).not_needing_existing_room(),
    ]
}

fn messages(room: &str) -> Vec<Sample> {
    let message = request!(NewMessage { body: "hello" });
    vec![
        sample(request!(PostMessageRequest { parent: room, message: message.clone() })),
        sample(request!(ListMessagesRequest { parent: room })),
        sample(request!(FollowMessagesRequest { parent: room })),
        sample(request!(SendEphemeralRequest { parent: room, message: message })).needing(Scope::MessagingBroadcast),
        sample(request!(ReceiveEphemeralRequest { parent: room })),
    ]
}

async fn state(client: &Client, room: &str) -> Result<Vec<Sample>> {
    let name = &format!("{room}/state/a");
    let revision = client.put_entry(request!(PutEntryRequest { name: name, value: "a" })).await?.revision;
    let limits = StateLimits { max_entries: 10, ..Default::default() };
    Ok(vec![
        sample(request!(PutEntryRequest { name: name, value: "b" })),
        sample(request!(AddToEntryRequest { name: format!("{room}/state/count"), delta: 1 })),
        sample(request!(DeleteEntryRequest { name: name })),
        sample(request!(DeleteEntriesRequest { parent: room, all: true })).needing(Scope::StateWrite),
        sample(request!(GetEntryRequest { name: name })),
        sample(request!(ListEntriesRequest { parent: room })).needing(Scope::StateRead),
        sample(request!(ListEntryChangesRequest { parent: room, after_revision: revision })).needing(Scope::StateRead),
        sample(request!(WatchEntriesRequest { parent: room })).needing(Scope::StateRead),
        sample(request!(RequestProgressRequest { parent: room })).needing(Scope::StateRead),
        sample(request!(DescribeStateRequest { parent: room })).needing(Scope::StateRead),
        sample(request!(UpdateStateLimitsRequest { parent: room, limits: limits })),
    ])
}

async fn queues(client: &Client, room: &str) -> Result<Vec<Sample>> {
    let queue = &format!("{room}/queues/jobs");
    let other = &format!("{room}/queues/other");
    let send = request!(SendItemsRequest { parent: queue, items: vec![request!(NewItem { body: "job" }); 2] });
    let ready_item = client.send_items(send.clone()).await?.first_item + 1;
    let received = client.receive_items(request!(ReceiveItemsRequest { parent: queue })).await?;
    let delivery = received.deliveries.first().and_then(|delivery| delivery.id).context("no delivery")?;
    let empty = &format!("{room}/queues/empty");
    client.create_queue(request!(CreateQueueRequest { name: empty })).await?;
    let settings = QueueSettings { max_attempts: Some(9), ..Default::default() };
    Ok(vec![
        sample(request!(CreateQueueRequest { name: other })),
        sample(request!(UpdateQueueRequest { name: queue, settings: settings })),
        sample(request!(DeleteQueueRequest { name: empty })),
        sample(send),
        sample(request!(ReceiveItemsRequest { parent: queue })),
        sample(request!(ConsumeItemsRequest { parent: queue })),
        sample(request!(AckDeliveriesRequest { parent: queue, deliveries: [delivery] })),
        sample(request!(NackDeliveriesRequest { parent: queue, deliveries: [delivery] })),
        sample(request!(ExtendLeasesRequest { parent: queue, deliveries: [delivery] })),
        sample(request!(CancelItemsRequest { parent: queue, items: [ready_item] })),
        sample(request!(SearchItemsRequest { parent: queue })),
        sample(request!(CountDeadLettersRequest { parent: queue })),
        sample(request!(RedriveItemsRequest { parent: queue })),
        sample(request!(GetQueueSeriesRequest { name: queue })),
        sample(request!(MoveItemsRequest { parent: queue, destination: other })),
        sample(request!(PurgeItemsRequest { parent: queue })),
        sample(request!(ListItemsRequest { parent: queue })),
        sample(request!(GetItemRequest { parent: queue, item: ready_item })),
        sample(request!(GetQueueStatsRequest { name: queue })),
        sample(request!(GetQueueRequest { name: queue })),
        sample(request!(ListQueuesRequest { parent: room })),
    ])
}

async fn history(client: &Client, room: &str) -> Result<Vec<Sample>> {
    let name = &format!("{room}/documents/notes");
    let update = vec![1, 1, 1, 0, 4, 1, 1, b't', 2, b'h', b'i', 0];
    let revision = client.push_update(request!(PushUpdateRequest { name: name, update: update })).await?.revision;
    let topics = [Topic::Messages as i32];
    Ok(vec![
        sample(request!(ListEventsRequest { parent: room, topics: topics })).needing(Scope::MessagingRead),
        sample(request!(CountEventsRequest { parent: room, topics: topics })).needing(Scope::MessagingRead),
        sample(request!(ListPastEntriesRequest { parent: room, at_revision: revision })).needing(Scope::StateRead),
        sample(request!(DescribePastDocumentRequest { name: name, at_revision: revision })),
    ])
}

async fn documents(client: &Client, room: &str) -> Result<Vec<Sample>> {
    let name = &format!("{room}/documents/notes");
    // The given Yjs client inserts "hi" into the text `t`.
    let push = |client: u8| {
        request!(PushUpdateRequest { name: name, update: vec![1, 1, client, 0, 4, 1, 1, b't', 2, b'h', b'i', 0] })
    };
    client.push_update(push(1)).await?;
    let version = client.create_document_version(request!(CreateDocumentVersionRequest { name: name })).await?.version;
    client.push_update(push(2)).await?;
    let patch = r#"[{"op": "add", "path": "/m", "value": {"key": 1}}]"#;
    Ok(vec![
        sample(request!(OpenDocumentRequest { name: name })),
        sample(push(3)),
        sample(request!(EditTextRequest { name: name, root: "t", edits: [request!(TextEdit { insert: "!" })] })),
        sample(request!(PatchDocumentRequest { name: name, patch: patch })),
        sample(request!(DescribeDocumentRequest { name: name })),
        sample(request!(ReadBlocksRequest { name: name })),
        sample(request!(EditBlocksRequest { name: name, edits: [request!(BlockEdit { markdown: "# hi" })] })),
        sample(request!(CreateDocumentVersionRequest { name: name })),
        sample(request!(ListDocumentVersionsRequest { parent: name })),
        sample(request!(DeleteDocumentVersionRequest { name: name, version: version })),
        sample(request!(DiffDocumentRequest { name: name, from_version: version })),
        sample(request!(RestoreDocumentRequest { name: name, target: Target::Version(version) })),
        sample(request!(ListDocumentsRequest { parent: room })).needing(Scope::SyncRead).filtering("notes"),
        sample(request!(RenameDocumentRequest { name: name, new_name: format!("{name}-renamed") })),
        sample(request!(DeleteDocumentRequest { name: name })),
        sample(request!(SendAwarenessRequest { name: name, payload: "here" })),
    ])
}

async fn participants(client: &Client, room: &str) -> Result<Vec<Sample>> {
    let attach = request!(AttachParticipantRequest { parent: room, participant: "ada#phone" });
    let attached = client.attach_participant(attach).await?.participant.context("no participant")?;
    Ok(vec![
        sample(request!(AttachParticipantRequest { parent: room })),
        sample(request!(DetachParticipantRequest { name: attached.name, uid: attached.uid })),
        sample(request!(ListParticipantsRequest { parent: room })),
        sample(request!(WatchParticipantsRequest { parent: room })),
    ])
}

async fn secrets(client: &Client, room: &str) -> Result<Vec<Sample>> {
    let name = &format!("{room}/secrets/password");
    let put = request!(PutSecretRequest { name: name, value: "sesame" });
    client.put_secret(put.clone()).await?;
    Ok(vec![
        sample(PutSecretRequest { name: format!("{name}2"), ..put }),
        sample(request!(GetSecretRequest { name: name })),
        sample(request!(DeleteSecretRequest { name: name })),
        sample(request!(ListSecretsRequest { parent: room })).needing(Scope::SecretsRead),
    ])
}

async fn room_key_samples(client: &Client, room: &str) -> Result<Vec<Sample>> {
    let create = request!(CreateRoomKeyRequest { parent: room, participant: "guest", invite: Invite::default() });
    let create = CreateRoomKeyRequest { scopes: vec!["rooms.read".into()], ..create };
    let invite = client.create_room_key(create.clone()).await?;
    Ok(vec![
        sample(create),
        sample(request!(RedeemInviteRequest { parent: room, invite: invite.key })),
        sample(request!(RevokeRoomKeyRequest { name: invite.name })),
        sample(request!(ListRoomKeysRequest { parent: room })),
    ])
}

async fn calls(client: &Client, room: &str) -> Result<Vec<Sample>> {
    let session = Session::open(client, room).await?;
    let mut offer = session.offer(request!(Toolkit { name: "kit" })).await?;
    // The task serves the toolkit until the test ends.
    tokio::spawn(async move {
        while offer.next().await.and_then(|call| call.output.finish_with(CallItem::default())).is_ok() {}
        drop(session);
    });
    Ok(vec![
        sample(request!(RegisterToolkitRequest { parent: room, toolkit: request!(Toolkit { name: "other" }) })),
        sample(request!(UnregisterToolkitRequest { parent: room, toolkit: "other" })),
        sample(request!(GetToolkitRequest { parent: room, toolkit: "kit" })),
        sample(request!(ListToolkitsRequest { parent: room })),
        sample(request!(CallToolRequest { parent: room, toolkit: "kit", tool: "any" })),
        sample(request!(StreamToolRequest { parent: room, toolkit: "kit", tool: "any" })),
    ])
}

async fn runs(client: &Client, room: &str) -> Result<Vec<Sample>> {
    let start = request!(StartRunRequest { parent: room, cause: PROJECT_ID });
    let run = &client.start_run(start.clone()).await?.run.context("no run")?.name;
    Ok(vec![
        sample(start),
        sample(request!(ListRunsRequest { parent: room })).not_needing_existing_room(),
        sample(request!(GetRunRequest { name: run })).naming_record(),
        sample(request!(EndRunRequest { name: run })).naming_record(),
        sample(request!(DeleteRunRequest { name: run })).naming_record(),
        sample(request!(ListRunEventsRequest { parent: run })).naming_record(),
    ])
}

async fn projects(fixture: &Fixture, method: &Method) -> Result<Vec<Sample>> {
    let deleted = &format!("projects/{}", method.name.to_lowercase());
    if matches!(method.name, "RestoreProject" | "PurgeProject") {
        let operator = fixture.user(&fixture.operator_token).await?;
        operator.call(request!(CreateProjectRequest { name: deleted })).await?;
        operator.call(request!(DeleteProjectRequest { name: deleted })).await?;
    }
    let key = &create_key(&fixture.user(&fixture.key).await?, ApiKeyFormat::Conclave).await?.name;
    let provider = &format!("{PROJECT}/identityProviders/office");
    let samples = [
        sample(GetCallerRequest {}),
        sample(request!(CreateProjectRequest { name: "projects/new" })),
        // The row of CreateProject comes first.
        sample(request!(DeleteProjectRequest { name: "projects/new" })),
        sample(ListDeletedProjectsRequest {}),
        sample(request!(RestoreProjectRequest { name: deleted })),
        sample(request!(PurgeProjectRequest { name: deleted })),
        sample(request!(AdvanceDeletedProjectRequest { name: deleted })),
        sample(request!(GetProjectRequest { name: PROJECT })),
        sample(request!(UpdateProjectRequest { name: PROJECT })),
        sample(ListProjectsRequest {}),
        sample(request!(CreateApiKeyRequest { parent: PROJECT })),
        sample(request!(ListApiKeysRequest { parent: PROJECT })),
        sample(request!(RotateApiKeyRequest { name: key })),
        sample(request!(RevokeApiKeyRequest { name: key })),
        sample(request!(CreateTokenRequest { parent: PROJECT, participant: "guest" })),
        sample(request!(RevokeTokenRequest { parent: PROJECT, token_id: "ab".repeat(16) })),
        sample(request!(RestoreTokenRequest { parent: PROJECT, token_id: "ab".repeat(16) })),
        sample(request!(RevokeParticipantRequest { parent: PROJECT, participant: "guest" })),
        sample(request!(RestoreParticipantRequest { parent: PROJECT, participant: "guest" })),
        sample(request!(RevokeInRoomRequest { parent: PROJECT, room: "unused" })),
        sample(request!(RestoreInRoomRequest { parent: PROJECT, room: "unused" })),
        sample(request!(ListRevocationsRequest { parent: PROJECT })),
        sample(request!(ListMadeRequest { parent: PROJECT, maker: "participants/guest" })),
        sample(request!(PutIdentityProviderRequest { name: provider, identity_provider: fixture.provider()? })),
        sample(request!(DeleteIdentityProviderRequest { name: provider })),
        sample(request!(ListIdentityProvidersRequest { parent: PROJECT })),
    ];
    Ok(samples.map(Sample::not_needing_existing_room).into())
}

fn quotas_and_usage() -> Vec<Sample> {
    let quota = request!(Quota { subject: "rooms/unused", containers: 1_u64 });
    vec![
        sample(request!(PutQuotaRequest { parent: PROJECT, quota: quota })),
        sample(request!(DeleteQuotaRequest { parent: PROJECT, subject: "rooms/unused" })),
        sample(request!(ListQuotasRequest { parent: PROJECT })),
        sample(request!(ListUsageRequest { parent: PROJECT })),
        sample(request!(ListRoomSizesRequest { parent: PROJECT })),
        sample(request!(ListAuditEventsRequest { parent: PROJECT })),
    ]
}
