//! Helpers that build commands, mostly for the room `ROOM` and its queue `jobs`.

use bytes::Bytes;
use conclave_types::{
    AddedClocks, AttachmentNumber, DeliveryId, DocumentPath, RequiredClock, Revision, Sequence, Timestamp,
    UpdateClocks, YjsClient,
};

use super::{ROOM, SESSION, SLOT};
use crate::operation::{
    AckDeliveries, AttachSession, CancelItems, ConfigureQueue, CreateDocument, CreateRoom, CreateVersion,
    DeleteDocument, DeleteQueue, DeleteRoom, DeleteVersion, ExtendLeases, LeaseItems, MoveItems, NackDeliveries,
    PostMessage, PurgeItems, PushUpdate, RecordStreamEventCommand, RenameDocument, SendItems, UpdateRoom,
};
use crate::{
    Advance, Command, Configure, ConsumerStreamEvent, ItemOptions, MessageRetention, Operation, Origin, Receiver,
    SessionFrame, SettingsPatch,
};

impl From<Operation> for Command {
    fn from(operation: Operation) -> Self {
        Command { origin: Origin::Host, operation }
    }
}

pub fn queue() -> conclave_types::QueueName {
    "jobs".parse().unwrap()
}

pub fn create_room(name: &str) -> Operation {
    Operation::CreateRoom(CreateRoom {
        slot: SLOT,
        project: "project".parse().unwrap(),
        room: name.parse().unwrap(),
        metadata: [("colour".to_owned(), "blue".to_owned())].into(),
        annotations: Default::default(),
    })
}

pub fn delete_room() -> Operation {
    Operation::DeleteRoom(DeleteRoom::erasing(ROOM))
}

pub fn send(bodies: &[&str]) -> Operation {
    send_with_same_options(bodies, ItemOptions::default)
}

/// Builds a send of items that all have the same options.
pub fn send_with_same_options(bodies: &[&str], options: impl Fn() -> ItemOptions) -> Operation {
    send_with_options_per_item(&bodies.iter().map(|body| (*body, options())).collect::<Vec<_>>())
}

pub fn send_with_options_per_item(items: &[(&str, ItemOptions)]) -> Operation {
    let options = (0..).zip(items).filter(|(_, (_, options))| *options != ItemOptions::default());
    Operation::SendItems(SendItems {
        room: ROOM,
        queue: queue(),
        create: true,
        sender: "ann".parse().unwrap(),
        items: items.iter().map(|(body, _)| Bytes::copy_from_slice(body.as_bytes())).collect(),
        options: options.map(|(index, (_, options))| (index, options.clone())).collect(),
    })
}

pub fn priority(priority: u8) -> ItemOptions {
    ItemOptions { priority, ..ItemOptions::default() }
}

pub fn ttl(ttl_ms: u64) -> ItemOptions {
    ItemOptions { ttl_ms: Some(ttl_ms), ..ItemOptions::default() }
}

pub fn group(group: &str) -> ItemOptions {
    ItemOptions { group: Some(Bytes::copy_from_slice(group.as_bytes())), ..ItemOptions::default() }
}

pub fn message(id: &str) -> ItemOptions {
    ItemOptions { message_id: Some(Bytes::copy_from_slice(id.as_bytes())), ..ItemOptions::default() }
}

pub fn lease(max_items: u32) -> Operation {
    lease_command_for_receiver(max_items, Receiver::Unnamed, false, 30_000)
}

pub fn lease_command_for_receiver(max_items: u32, receiver: Receiver, again: bool, lease_ms: u64) -> Operation {
    Operation::LeaseItems(LeaseItems {
        room: ROOM,
        queue: queue(),
        create: true,
        max_items,
        lease_ms,
        consumer: "worker".into(),
        receiver,
        again,
        take: false,
        window: 0,
    })
}

/// Builds a lease command for a consumer that may hold at most `window` deliveries.
pub fn lease_command_for_consumer(consumer: &str, max_items: u32, window: u32) -> Operation {
    let mut operation = lease(max_items);
    if let Operation::LeaseItems(LeaseItems { consumer: by, window: most, .. }) = &mut operation {
        (*by, *most) = (consumer.to_owned(), window);
    }
    operation
}

/// Builds a command that leases items to a streaming consumer. The consumer belongs to the participant `ann`.
pub fn stream_lease_command(consumer: &str, max_items: u32, window: u32) -> Operation {
    let mut operation = lease_command_for_consumer(consumer, max_items, window);
    if let Operation::LeaseItems(LeaseItems { receiver, .. }) = &mut operation {
        *receiver = Receiver::Consumer { participant: "ann".parse().unwrap() };
    }
    operation
}

/// Builds a command that reports the start, resume or disconnect of a streaming consumer. The consumer belongs to the
/// participant `ann`.
pub fn stream_event(consumer: &str, event: ConsumerStreamEvent) -> Operation {
    let (consumer, participant) = (consumer.to_owned(), "ann".parse().unwrap());
    Operation::RecordStreamEventCommand(RecordStreamEventCommand {
        room: ROOM,
        queue: queue(),
        consumer,
        participant,
        event,
    })
}

/// Builds a receive command that deletes the items as it delivers them (at-most-once delivery).
pub fn take(max_items: u32) -> Operation {
    let mut operation = lease(max_items);
    if let Operation::LeaseItems(LeaseItems { take, .. }) = &mut operation {
        *take = true;
    }
    operation
}

pub fn deliveries(of: &[(u64, u32)]) -> Vec<DeliveryId> {
    of.iter().map(|(item, attempt)| DeliveryId { item: *item, attempt: *attempt }).collect()
}

pub fn ack(of: &[(u64, u32)]) -> Operation {
    Operation::AckDeliveries(AckDeliveries { room: ROOM, queue: queue(), deliveries: deliveries(of) })
}

pub fn nack(of: &[(u64, u32)], delay_ms: Option<u64>) -> Operation {
    let (room, queue, reason) = (ROOM, queue(), "not now".into());
    Operation::NackDeliveries(NackDeliveries {
        room,
        queue,
        deliveries: deliveries(of),
        delay_ms,
        reject: false,
        release: false,
        spare: false,
        reason,
    })
}

pub fn reject(of: &[(u64, u32)]) -> Operation {
    let (room, queue, reason) = (ROOM, queue(), "no use".into());
    Operation::NackDeliveries(NackDeliveries {
        room,
        queue,
        deliveries: deliveries(of),
        delay_ms: None,
        reject: true,
        release: false,
        spare: false,
        reason,
    })
}

/// Builds a nack that returns items to the queue without counting their deliveries as attempts.
pub fn release(of: &[(u64, u32)], delay_ms: Option<u64>) -> Operation {
    let (room, queue, reason) = (ROOM, queue(), String::new());
    let deliveries = deliveries(of);
    Operation::NackDeliveries(NackDeliveries {
        room,
        queue,
        deliveries,
        delay_ms,
        reject: false,
        release: true,
        spare: false,
        reason,
    })
}

pub fn extend(of: &[(u64, u32)], lease_ms: u64) -> Operation {
    Operation::ExtendLeases(ExtendLeases { room: ROOM, queue: queue(), deliveries: deliveries(of), lease_ms })
}

/// Builds a command that creates the queue with these settings.
pub fn make(settings: SettingsPatch) -> Operation {
    Operation::ConfigureQueue(ConfigureQueue { room: ROOM, queue: queue(), how: Configure::Create, settings })
}

pub fn configure(settings: SettingsPatch) -> Operation {
    Operation::ConfigureQueue(ConfigureQueue { room: ROOM, queue: queue(), how: Configure::Update, settings })
}

pub fn delete_queue() -> Operation {
    Operation::DeleteQueue(DeleteQueue { room: ROOM, queue: queue() })
}

pub fn cancel(items: &[u64]) -> Operation {
    Operation::CancelItems(CancelItems { room: ROOM, queue: queue(), items: items.to_vec() })
}

pub fn move_items(to: Option<&str>, max_items: u32) -> Operation {
    Operation::MoveItems(MoveItems { room: ROOM, queue: queue(), to: to.map(|name| name.parse().unwrap()), max_items })
}

pub fn purge(max_items: u32) -> Operation {
    Operation::PurgeItems(PurgeItems { room: ROOM, queue: queue(), max_items })
}

/// Redirects a queue operation to the queue `name`.
pub fn on(name: &str, mut operation: Operation) -> Operation {
    match &mut operation {
        Operation::SendItems(SendItems { queue, .. })
        | Operation::LeaseItems(LeaseItems { queue, .. })
        | Operation::AckDeliveries(AckDeliveries { queue, .. })
        | Operation::NackDeliveries(NackDeliveries { queue, .. })
        | Operation::ExtendLeases(ExtendLeases { queue, .. })
        | Operation::RecordStreamEventCommand(RecordStreamEventCommand { queue, .. })
        | Operation::ConfigureQueue(ConfigureQueue { queue, .. })
        | Operation::DeleteQueue(DeleteQueue { queue, .. })
        | Operation::CancelItems(CancelItems { queue, .. })
        | Operation::MoveItems(MoveItems { queue, .. })
        | Operation::PurgeItems(PurgeItems { queue, .. }) => *queue = name.parse().unwrap(),
        _ => panic!("not an operation on a queue"),
    }
    operation
}

pub fn path(path: &str) -> DocumentPath {
    path.parse().unwrap()
}

/// Builds a command with which `ann` pushes a Yjs update. Each tuple in `added` is a range of new clocks: (Yjs client,
/// from, to). The update has one byte per clock.
pub fn push(document: &str, added: &[(u64, u64, u64)]) -> Operation {
    push_with_clocks(
        document,
        clocks(added, &[], false),
        &"u".repeat(added.iter().map(|added| added.2 - added.1).sum::<u64>() as usize),
    )
}

pub fn push_with_clocks(document: &str, clocks: UpdateClocks, update: &str) -> Operation {
    Operation::PushUpdate(PushUpdate {
        room: ROOM,
        path: path(document),
        create: true,
        author: "ann".parse().unwrap(),
        clocks,
        update: Bytes::copy_from_slice(update.as_bytes()),
    })
}

pub fn clocks(added: &[(u64, u64, u64)], required: &[(u64, u64)], deletes: bool) -> UpdateClocks {
    let added = added.iter().map(|(client, from, to)| AddedClocks { client: YjsClient(*client), from: *from, to: *to });
    let required = required.iter().map(|(client, clock)| RequiredClock { client: YjsClient(*client), clock: *clock });
    UpdateClocks { added: added.collect(), required: required.collect(), deletes }
}

pub fn create_document(document: &str) -> Operation {
    Operation::CreateDocument(CreateDocument { room: ROOM, path: path(document) })
}

pub fn rename_document(from: &str, to: &str) -> Operation {
    Operation::RenameDocument(RenameDocument { room: ROOM, from: path(from), to: path(to) })
}

pub fn delete_document(document: &str) -> Operation {
    Operation::DeleteDocument(DeleteDocument { room: ROOM, path: path(document), trash: None, if_revision: None })
}

/// Builds a command with which a user saves a labelled version of a document. The version's size is 100 bytes.
pub fn save(document: &str, label: &str) -> Operation {
    Operation::CreateVersion(CreateVersion {
        room: ROOM,
        path: path(document),
        label: label.into(),
        automatic: false,
        bytes: 100,
    })
}

/// Builds a command that saves a document version automatically, as the host does without a user's request.
pub fn save_automatic_version(document: &str, bytes: u64) -> Operation {
    Operation::CreateVersion(CreateVersion {
        room: ROOM,
        path: path(document),
        label: String::new(),
        automatic: true,
        bytes,
    })
}

pub fn delete_version(document: &str, version: u64) -> Operation {
    Operation::DeleteVersion(DeleteVersion { room: ROOM, path: path(document), version: Revision(version) })
}

pub fn post(message: &str) -> Operation {
    let message = Bytes::copy_from_slice(message.as_bytes());
    Operation::PostMessage(PostMessage { room: ROOM, sender: "ann".parse().unwrap(), message })
}

pub fn retain(retention: MessageRetention) -> Operation {
    let retention = Some(retention);
    Operation::UpdateRoom(UpdateRoom { room: ROOM, metadata: None, annotations: None, retention, expected_etag: None })
}

pub fn advance(limit: u32) -> Operation {
    Operation::Advance(Advance { limit })
}

pub fn frame(sequence: u64, acknowledged: u64, operation: Operation) -> Command {
    frame_with_stream_number(1, sequence, acknowledged, operation)
}

pub fn frame_with_stream_number(attachment: u64, sequence: u64, acknowledged: u64, operation: Operation) -> Command {
    let origin = Origin::Session(SessionFrame {
        room: ROOM,
        session: SESSION,
        attachment: AttachmentNumber(attachment),
        owner: "ann".parse().unwrap(),
        sequence: Sequence(sequence),
        acknowledged: Sequence(acknowledged),
    });
    Command { origin, operation }
}

pub fn attach(presented: u64, issued: u64, unacknowledged: bool) -> Operation {
    Operation::AttachSession(AttachSession {
        room: ROOM,
        session: SESSION,
        owner: "ann".parse().unwrap(),
        presented: AttachmentNumber(presented),
        issued: Timestamp(issued),
        unacknowledged,
    })
}

pub fn request(id: &str, operation: Operation) -> Command {
    let origin = Origin::Request {
        project: "project".parse().unwrap(),
        participant: "ann".parse().unwrap(),
        request_id: Bytes::copy_from_slice(id.as_bytes()),
    };
    Command { origin, operation }
}
