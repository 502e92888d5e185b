//! Uses every feature in a room whose files a backup skips. Both kinds of backup are compared after each command.

use conclave_room::archive::{Archived, Cursor, Exported};
use conclave_room::operation::*;
use conclave_room::{
    Configure, ConsumerStreamEvent, EarliestDelivery, EncryptedSecret, Held, HeldKind, InviteSettings, ItemOptions,
    MessageRetention, Receiver, Retries, RoomIdentity, RoomKeyFormat, RoomTimers, SessionFrame, SettingsPatch, Signal,
    StateLimits, StepChange,
};
use conclave_types::{
    AddedClocks, AttachmentNumber, DeliveryId, JobAttempt, JobId, RoomNumber, Sequence, SessionId, UpdateClocks,
    YjsClient,
};

use super::*;

const MINUTE_MS: u64 = 60_000;

/// They run in this order on one room.
pub const STORIES: &[fn(&mut Shard, RoomUid)] = &[
    files,
    entries,
    messages,
    sessions,
    access,
    queues,
    attached_files,
    documents,
    jobs,
    streams,
    import,
    trashed_files,
    held_files,
    trashed_rooms,
    rooms,
];

fn files(shard: &mut Shard, room: RoomUid) {
    let (max_files, max_embedded_bytes, max_object_bytes, download_grace_ms) = (None, None, None, Some(MINUTE_MS));
    shard.play(UpdateFileLimits { room, max_files, max_embedded_bytes, max_object_bytes, download_grace_ms });
    let [finished, deleted, _expired] = [50, 51, 52].map(|number| shard.upload(write(room, number), FILE_PART_BYTES));
    shard.fill(room, 8);
    let (id, size_bytes) = (finished.id, finished.size_bytes);
    shard.play(FinishUpload { write: write(room, 50), id, size_bytes, crc32c: None, sha256: String::new() });
    shard.play(DeleteUpload { room, path: write(room, 51).path, id: deleted.id });
    shard.play(MoveFile { write: write(room, 9), to: write(room, 10).path, overwrite: true });
    shard.play(DeleteFile { write: write(room, 50), trash: None });
    shard.now_ms += MINUTE_MS * 3 / 4;
    shard.play(KeepFileVersion { room, id });
    shard.fire_timers_after(120 * MINUTE_MS);
}

fn entries(shard: &mut Shard, room: RoomUid) {
    let write = |key| EntryWrite { room, key: name(key), writer: name("ada"), condition: None, return_previous: false };
    let (value, headers) = (shard.data(SHARED_PART_BYTES), Default::default());
    shard.play(PutEntry { write: write("large"), value, headers, ttl_ms: Some(MINUTE_MS), keeps_expiry: false });
    for key in ["a", "b/1", "c"] {
        shard.play(AddToEntry { write: write(key), delta: 1, ttl_ms: None });
    }
    shard.play(DeleteEntry { write: write("a") });
    shard.play(DeleteEntries { room, prefix: name("b/"), after: None, writer: name("ada") });
    let (max_entries, max_bytes, max_changes, max_change_bytes) = (None, None, Some(2), None);
    let limits = UpdateStateLimits { room, max_entries, max_bytes, max_changes, max_change_bytes };
    shard.play(Conditional { etag: StateLimits::default().etag(), operation: Box::new(limits.clone().into()) });
    shard.play(limits);
    shard.now_ms += MINUTE_MS;
    let turns = vec![vec![RoomTimers { room, deadline: Timestamp(shard.now_ms) }]];
    shard.play(AddToEntry { write: write("c"), delta: 1, ttl_ms: Some(MINUTE_MS) });
    shard.play(AdvanceInTurns { limit: 99, turns });
    shard.fire_timers_after(MINUTE_MS);
}

fn messages(shard: &mut Shard, room: RoomUid) {
    let retention = Some(MessageRetention { max_age_ms: Some(MINUTE_MS), ..Default::default() });
    shard.play(UpdateRoom { room, metadata: None, annotations: None, retention, expected_etag: None });
    let post = PostMessage { room, sender: name("ada"), message: "hello".into() };
    shard.play_from(
        Origin::Request { project: name("default"), participant: name("ada"), request_id: "1".into() },
        post,
    );
    shard.fire_timers_after(60 * MINUTE_MS);
}

fn sessions(shard: &mut Shard, room: RoomUid) {
    let (session, owner, issued) = (SessionId([7; 16]), name("ada"), Timestamp(shard.now_ms));
    let attach = AttachSession { room, session, owner, presented: AttachmentNumber(1), issued, unacknowledged: false };
    let Outcome::Attached { attachment } = shard.play(attach) else { panic!("no session") };
    let (owner, sequence, acknowledged) = (name("ada"), Sequence(1), Sequence(0));
    let origin = Origin::Session(SessionFrame { room, session, attachment, owner, sequence, acknowledged });
    let items = vec!["one".into(), "two".into()];
    shard.play_from(origin, MergedSends { room, queue: name("merged"), create: true, sender: name("ada"), items });
    shard.fire_timers_after(60 * MINUTE_MS);
}

fn access(shard: &mut Shard, room: RoomUid) {
    let value = EncryptedSecret("secret".into());
    shard.play(PutSecret { room, name: name("secret"), writer: name("ada"), value, if_version: None });
    shard.play(DeleteSecret { room, name: name("secret"), if_version: None });
    let invite = CreateRoomKey {
        room,
        participant: name("bob"),
        role: "agent".into(),
        scopes: Vec::new(),
        format: RoomKeyFormat { prefix: "rk_".into(), short: true },
        ttl_ms: None,
        replace: false,
        invite: Some(InviteSettings { prefix: "inv_".into(), ttl_ms: MINUTE_MS }),
        makers: Vec::new(),
    };
    let Outcome::RoomKeyIssued { number, .. } = shard.play(invite) else { panic!("no key") };
    shard.play(RedeemInvite { room, number });
    shard.play(RevokeRoomKey { room, number, keep_made: false });
}

fn queues(shard: &mut Shard, room: RoomUid) {
    let queue = || name("orders");
    let settings = SettingsPatch { deduplication_window_ms: Some(3 * MINUTE_MS), ..Default::default() };
    shard.play(ConfigureQueue { room, queue: queue(), how: Configure::Create, settings });
    shard.play(InheritRetries {
        room,
        queue: queue(),
        retries: Retries { max_attempts: Some(3), ..Default::default() },
    });
    let (consumer, participant, event) = ("worker".into(), name("ada"), ConsumerStreamEvent::Started);
    shard.play(RecordStreamEventCommand { room, queue: queue(), consumer, participant, event });

    let [acked, rejected, extended] = [(); 3].map(|()| start_job(shard, room, "orders").delivery());
    shard.play(AckDeliveries { room, queue: queue(), deliveries: vec![acked] });
    shard.play(reject(room, "orders", rejected));
    shard.play(ExtendLeases { room, queue: queue(), deliveries: vec![extended], lease_ms: 2 * MINUTE_MS });
    let dead_letter = start_job(shard, room, "orders.dead").delivery();
    shard.play(RedriveItems { room, queue: name("orders.dead"), items: vec![dead_letter.item + 1] });

    let (not_before, ttl_ms) = (EarliestDelivery::After(MINUTE_MS), Some(5 * MINUTE_MS));
    shard.play(send(
        room,
        "orders",
        ItemOptions { not_before, ttl_ms, message_id: Some("m".into()), ..Default::default() },
    ));
    shard.fire_timers_after(120 * MINUTE_MS);
    shard.play(MoveItems { room, queue: queue(), to: Some(name("merged")), max_items: 9 });
    shard.play(DeleteQueue { room, queue: queue() });
}

/// Each attached file ends up between settled ones, and then goes with its item.
fn attached_files(shard: &mut Shard, room: RoomUid) {
    let items = [(60, None), (61, None), (62, Some(MINUTE_MS))].map(|(number, ttl_ms)| {
        let put = shard.put_command(write(room, number), FILE_PART_BYTES);
        let send =
            send(room, "mail", ItemOptions { files: vec![put.write.path.clone()], ttl_ms, ..Default::default() });
        let commit =
            Commit { room, digest: "digest".into(), conditions: Vec::new(), writes: vec![put.into(), send.into()] };
        let Outcome::Committed(committed) = shard.play(commit) else { panic!("no commit") };
        let Outcome::Sent { first_item, .. } = committed.results[1] else { panic!("no item") };
        shard.fill(room, 8);
        first_item
    });
    shard.play(CancelItems { room, queue: name("mail"), items: vec![items[1]] });
    shard.play(PurgeItems { room, queue: name("mail"), max_items: 1 });
    shard.fire_timers_after(10 * MINUTE_MS);
    assert!((60..63).all(|number| shard.file(&write(room, number)).is_none()));
}

fn documents(shard: &mut Shard, room: RoomUid) {
    for path in ["kept", "notes"] {
        shard.play(CreateDocument { room, path: name(path) });
        let added = [AddedClocks { client: YjsClient(1 << 30), from: 0, to: 9 }].into_iter().collect();
        let (clocks, update) = (UpdateClocks { added, ..Default::default() }, shard.data(SHARED_PART_BYTES));
        shard.play(PushUpdate { room, path: name(path), create: false, author: name("ada"), clocks, update });
    }
    let save = || CreateVersion { room, path: name("notes"), label: "draft".into(), automatic: false, bytes: 9 };
    let Outcome::VersionCreated { revision } = shard.play(save()) else { panic!("no version") };
    shard.play(DeleteVersion { room, path: name("notes"), version: revision });
    shard.play(save());
    shard.play(RenameDocument { room, from: name("notes"), to: name("old") });
    shard.play(DeleteDocument { room, path: name("old"), trash: None, if_revision: None });
    shard.fire_timers_after(YEAR_MS);
}

fn jobs(shard: &mut Shard, room: RoomUid) {
    let [parent, one, other] = [(); 3].map(|()| start_job(shard, room, "jobs"));
    let (step, change) = ("step".into(), StepChange::Store { has_failed: false, is_nested: false });
    shard.play(UpdateJob { room, attempt: parent.clone(), progress: None, result: Some("1".into()), step, change });
    let (step, queue, sender, item, options) = ("child".into(), name("jobs"), name("ada"), "item".into(), kept());
    shard.play(SpawnJob { room, attempt: parent.clone(), step, sees_error: true, queue, sender, item, options });
    shard.play(sleep(room, &parent, "nap"));
    shard.play(ParkJob { room, attempt: parent.clone(), steps: vec!["nap".into()] });
    let signal = Signal { signaller: name("bob"), value: "yes".into() };
    shard.play(SignalJob {
        room,
        job: parent.job.clone(),
        name: "go".into(),
        signal,
        if_sender: false,
        if_first: false,
    });

    // Together they have more waits than one command removes.
    for (attempt, number) in (0..520).flat_map(|number| [(&one, number), (&other, number)]) {
        shard.apply(sleep(room, attempt, &number.to_string()));
    }
    shard.play(AckDeliveries { room, queue: name("jobs"), deliveries: vec![one.delivery(), other.delivery()] });
    shard.fire_timers_after(MINUTE_MS);
    shard.play(CancelJob { room, job: parent.job, if_sender: None, forget: false });
    shard.fire_timers_after(60 * MINUTE_MS);
}

fn streams(shard: &mut Shard, room: RoomUid) {
    for (path, ttl_ms) in [("deleted", None), ("expired", Some(MINUTE_MS))] {
        let (path, content_type, data) = (name(path), "text/plain".into(), shard.data(SHARED_PART_BYTES));
        shard.play(AppendToStream {
            room,
            path,
            content_type,
            data,
            writer: None,
            restart: false,
            if_end: None,
            ttl_ms,
        });
    }
    shard.play(CloseStream { room, path: name("deleted"), error: String::new(), writer: None });
    shard.play(DeleteStream { room, path: name("deleted") });
    shard.fire_timers_after(MINUTE_MS);
}

/// Copies the room. Every third file comes as an upload, and all uploads begin before the first file is imported.
fn import(shard: &mut Shard, original: RoomUid) {
    let mut cursor = Cursor::new(SHARD, original);
    let exported = std::iter::from_fn(|| cursor.step(&Tables(&shard.engine)).unwrap()).flatten();
    let mut records = Vec::from_iter(exported.filter_map(|step| match step {
        Exported::Record(record) => Some(record),
        Exported::Content(..) | Exported::Piece { .. } => None,
    }));
    let room = shard.room("_system-import");
    let import = |records, publish_as| ImportRecords { room, records, publish_as, max_shard_bytes: u64::MAX };
    shard.play(import(vec![records.remove(0)], None));
    for (number, record) in records.iter_mut().enumerate() {
        let Archived::File(path, file, data) = record else { continue };
        if number % 3 == 0 {
            file.content = shard.upload(FileWrite { path: path.clone(), ..write(room, 0) }, file.content.size_bytes);
        } else {
            *data = shard.data(file.content.size_bytes);
            (file.content.id, file.content.crc32c) = (ContentId(0), crc32c::crc32c(data));
        }
    }
    for record in records {
        shard.play(import(vec![record], None));
    }
    shard.play(import(Vec::new(), Some(name("copy"))));
    let original = RoomIdentity { number: RoomNumber(99), create_time: Timestamp(1) };
    shard.play(ResumeRoomLife { room, original, earlier_end: None });
}

/// One file each comes back, is purged, is evicted, expires, and is erased at once.
fn trashed_files(shard: &mut Shard, room: RoomUid) {
    let delete = |shard: &mut Shard, number, period_ms, max_files| {
        let trash = trash(period_ms, max_files * FILE_PART_BYTES);
        let deleted = shard.play(DeleteFile { write: write(room, number), trash });
        let Outcome::FileDeleted { revision, deleted: true } = deleted else { panic!("no file") };
        revision
    };
    let [restored, purged, _evicted] = [12, 16, 20].map(|number| delete(shard, number, YEAR_MS, 9));
    shard.fire_timers_after(10 * MINUTE_MS);
    shard.play(restore(room, restored, None));
    shard.play(ChangeTrash { room, revision: purged, change: TrashChange::Purge });
    shard.fire_timers_after(0);
    delete(shard, 14, MINUTE_MS, 1);
    shard.fire_timers_after(0);
    delete(shard, 18, 0, 9);
    shard.fire_timers_after(10 * MINUTE_MS);
}

/// The files of a database, which come back once and are then erased.
fn held_files(shard: &mut Shard, room: RoomUid) {
    for number in 0..12 {
        shard.put(FileWrite { path: name(&format!("log/1/{number}")), ..write(room, 0) }, FILE_PART_BYTES);
    }
    let add = |shard: &mut Shard| {
        let (prefix, owner, (path, branch, payload)) = (name("log/1/"), name("lab"), Default::default());
        let held = Box::new(Held { prefix, owner, kind: HeldKind::Database, path, branch, payload });
        let added = shard.play(AddToTrash { room, held, size_bytes: 9, trash: trash(MINUTE_MS, u64::MAX) });
        let Outcome::RoomUpdated { revision } = added else { panic!("not added") };
        revision
    };
    let revision = add(shard);
    shard.play(TakeFromTrash { room, revision });
    add(shard);
    shard.fire_timers_after(MINUTE_MS);
}

/// A file of the room expires while the room is in the trash.
fn trashed_rooms(shard: &mut Shard, room: RoomUid) {
    let deleted =
        shard.play(DeleteDocument { room, path: name("kept"), trash: trash(YEAR_MS, u64::MAX), if_revision: None });
    let Outcome::DocumentDeleted { revision } = deleted else { panic!("no document") };
    shard.play(restore(room, revision, None));
    shard.play(DeleteFile { write: write(room, 22), trash: trash(MINUTE_MS, u64::MAX) });
    let deleted = shard.play(DeleteRoom { trash: trash(YEAR_MS, u64::MAX), ..DeleteRoom::erasing(room) });
    let Outcome::RoomDeleted { revision } = deleted else { panic!("no room") };
    shard.fire_timers_after(10 * MINUTE_MS);
    shard.play(restore(room, revision, None));
    for (from, to) in [("default", "other"), ("other", "default")] {
        shard.play(MoveProject { from: name(from), to: Some(name(to)) });
    }
}

fn rooms(shard: &mut Shard, room: RoomUid) {
    shard.play(LockRoom { room, is_locked: false });
    shard.play(DeleteRoom::erasing(room));
    shard.fire_timers_after(0);
    shard.play(ForgetRoomLives { project: name("default") });
    shard.play(UpdateOutbox { handled: 1, presence: Vec::new() });
}

fn kept() -> ItemOptions {
    ItemOptions { keep_result_ms: Some(MINUTE_MS), ..Default::default() }
}

fn send(room: RoomUid, queue: &str, options: ItemOptions) -> SendItems {
    let (items, options) = (vec!["item".into()], vec![(0, options)]);
    SendItems { room, queue: name(queue), create: true, sender: name("ada"), items, options }
}

/// Sends an item, and leases the queue's oldest.
fn start_job(shard: &mut Shard, room: RoomUid, queue: &str) -> JobAttempt {
    shard.play(send(room, queue, kept()));
    let lease = LeaseItems {
        room,
        queue: name(queue),
        create: false,
        max_items: 1,
        lease_ms: MINUTE_MS,
        consumer: "worker".into(),
        receiver: Receiver::Unnamed,
        again: false,
        take: false,
        window: 0,
    };
    let Outcome::Leased { deliveries, .. } = shard.play(lease) else { panic!("no lease") };
    let DeliveryId { item, attempt } = deliveries[0].delivery;
    JobAttempt { job: JobId { queue: name(queue), item }, number: attempt }
}

fn reject(room: RoomUid, queue: &str, delivery: DeliveryId) -> NackDeliveries {
    let (queue, deliveries, reason) = (name(queue), vec![delivery], "no use".into());
    NackDeliveries { room, queue, deliveries, delay_ms: None, reject: true, release: false, spare: false, reason }
}

fn sleep(room: RoomUid, attempt: &JobAttempt, step: &str) -> BeginJobWait {
    BeginJobWait { room, attempt: attempt.clone(), step: step.into(), signal: None, timeout_ms: Some(MINUTE_MS) }
}
