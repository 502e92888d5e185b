//! Defines the records of one item: its content and its state. The delivery history is in
//! [`delivery_history`](super::delivery_history).

use bytes::Bytes;
use conclave_types::{
    ContentId, JobId, ParticipantName, Revision, RoomNumber, RoomUid, Sequence, SessionId, Slot, Timestamp,
};

use super::delivery_history::{DeadLetter, DeliveryHistory};
use crate::codec::{Reader, Record, Writer, encoded_varint_len};
use crate::file::attached::Attached;
use crate::{Receiver, TableError};

/// Stored content and options of an item. The record is written once. An item that shares a record with others (a
/// [pack](super::pack)) has no `Item` record.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Item {
    pub sender: ParticipantName,
    pub send_time: Timestamp,
    /// The revision of the command that added the item to this queue.
    pub revision: Revision,
    pub priority: u8,
    /// Time at which the item expires.
    pub expires: Option<Timestamp>,
    pub group: Option<Bytes>,
    /// Origin and failure history, if the item is a dead letter.
    pub dead: Option<DeadLetter>,
    /// True if the item has a [job's record](crate::job).
    pub is_tracked: bool,
    /// True for a dead letter that keeps the record of its failed job for a redrive.
    pub keeps_job: bool,
    /// The room to which the item was sent, if it was copied from there. It is part of the job's idempotency key.
    pub origin: Option<RoomUid>,
    pub files: Vec<Attached>,
    pub item: Bytes,
}

impl Item {
    /// True if the item has one of these options: a priority, an expiry time or a group. The options are part of the
    /// item's index keys. So code that removes such an item must first read the item's record, to know which index keys
    /// to delete. The same goes for an item that has or keeps the record of a job.
    pub fn has_options(&self) -> bool {
        self.priority != 0 || self.expires.is_some() || self.group.is_some() || self.is_tracked || self.keeps_job
    }

    /// Returns the job that has failed, if the item is a dead letter.
    pub fn origin_job(&self) -> Option<JobId> {
        self.dead.as_ref().map(|dead| JobId { queue: dead.queue.clone(), item: dead.item })
    }

    pub fn is_over(&self, clock: Timestamp) -> bool {
        self.expires.is_some_and(|expires| expires <= clock)
    }
}

const HAS_EXPIRY: u8 = 1;
const HAS_GROUP: u8 = 2;
const HAS_DEAD_LETTER: u8 = 4;
const IS_TRACKED: u8 = 8;
/// Since feature level 5, like the following flags.
const HAS_FILES: u8 = 16;
const KEEPS_JOB: u8 = 32;
const HAS_ORIGIN: u8 = 64;

impl Record for Item {
    const NAME: &'static str = "item";
    /// Format version 2 added priority, time to live, group and dead-letter history. Since version 3, a new item
    /// without options, such as a priority, has no `Item` record. Several such items share one record, called a pack.
    const VERSION: u8 = 3;

    fn write(&self, writer: &mut Writer) {
        writer.bytes(self.sender.as_bytes());
        writer.time(self.send_time);
        writer.revision(self.revision);
        writer.u8(self.priority);
        let flag = |is_there: bool, flag: u8| if is_there { flag } else { 0 };
        writer.u8(flag(self.expires.is_some(), HAS_EXPIRY)
            | flag(self.group.is_some(), HAS_GROUP)
            | flag(self.dead.is_some(), HAS_DEAD_LETTER)
            | flag(self.is_tracked, IS_TRACKED)
            | flag(!self.files.is_empty(), HAS_FILES)
            | flag(self.keeps_job, KEEPS_JOB)
            | flag(self.origin.is_some(), HAS_ORIGIN));
        self.expires.iter().for_each(|expires| writer.time(*expires));
        self.group.iter().for_each(|group| writer.bytes(group));
        self.dead.iter().for_each(|dead| dead.write(writer));
        if let Some(origin) = self.origin {
            writer.varint(origin.slot.0.into());
            writer.varint(origin.number.0);
        }
        if !self.files.is_empty() {
            writer.varint(self.files.len() as u64);
        }
        for Attached { path, id } in &self.files {
            writer.bytes(path.as_bytes());
            writer.varint(id.0);
        }
        writer.rest(&self.item);
    }

    fn read(reader: &mut Reader) -> Result<Self, TableError> {
        let (sender, send_time, revision) = (reader.participant()?, reader.time()?, reader.revision()?);
        let (priority, flags) = (reader.u8()?, reader.u8()?);
        if flags >= HAS_ORIGIN << 1 {
            return Err(reader.damaged("unknown flag"));
        }
        let has = |flag: u8| flags & flag != 0;
        let origin = |reader: &mut Reader| {
            let slot = reader.u32()?.try_into().map_err(|_| reader.damaged("slot"))?;
            Ok::<_, TableError>(RoomUid { slot: Slot(slot), number: RoomNumber(reader.varint()?) })
        };
        Ok(Item {
            sender,
            send_time,
            revision,
            priority,
            expires: has(HAS_EXPIRY).then(|| reader.time()).transpose()?,
            group: has(HAS_GROUP).then(|| reader.bytes()).transpose()?,
            dead: has(HAS_DEAD_LETTER).then(|| DeadLetter::read(reader)).transpose()?,
            is_tracked: has(IS_TRACKED),
            keeps_job: has(KEEPS_JOB),
            origin: has(HAS_ORIGIN).then(|| origin(reader)).transpose()?,
            files: (0..if has(HAS_FILES) { reader.varint()? } else { 0 })
                .map(|_| Ok(Attached { path: reader.file_path()?, id: ContentId(reader.varint()?) }))
                .collect::<Result<_, TableError>>()?,
            item: reader.rest(),
        })
    }

    /// Estimates the encoded size. The estimate is exact for an item without options.
    fn expected_bytes(&self) -> usize {
        const PRIORITY_AND_FLAGS: usize = 2;
        let sender = self.sender.as_bytes().len();
        let numbers = [sender as u64, self.send_time.0, self.revision.0].map(encoded_varint_len).iter().sum::<usize>();
        numbers + sender + PRIORITY_AND_FLAGS + self.item.len()
    }
}

/// Stored state of a leased item.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct InFlightRecord {
    /// The last time at which an acknowledgement is accepted.
    pub deadline: Timestamp,
    /// Duration that was requested when the lease was taken or last extended. 0 if the lease was taken at feature level
    /// 1, which does not store the duration.
    pub lease_ms: u64,
    pub consumer: String,
    pub receiver: Receiver,
    pub loss_mark: DisconnectMark,
    /// True if the item has a priority, an expiry time or a group.
    pub has_options: bool,
    /// Size of the item as it was sent.
    pub bytes: u64,
    /// Delivery history, including the current attempt.
    pub history: DeliveryHistory,
}

impl InFlightRecord {
    pub fn attempt(&self) -> u32 {
        self.history.attempts
    }

    pub fn is_over(&self, clock: Timestamp) -> bool {
        self.deadline < clock
    }
}

/// Flag on a lease that records whether the consumer's client has disconnected. If the lease ends without an ack, the
/// flag determines the [`FailureKind`](super::FailureKind). The numeric values are stored on disk. At feature level 1
/// the value is always 0.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum DisconnectMark {
    #[default]
    Unmarked = 0,
    /// The client disconnected, and this item was its only delivery or was the suspect that its consumer had leased in
    /// a unary call. If the client turns out to have crashed, the queue blames the crash on this item.
    Lost = 1,
    /// The client disconnected while its consumer held several deliveries, so the queue does not blame a crash on this
    /// item.
    SharedLoss = 2,
}

const RECEIVER_UNNAMED: u8 = 1;
const RECEIVER_SESSION: u8 = 2;
const RECEIVER_REQUEST: u8 = 3;
const RECEIVER_CONSUMER: u8 = 4;
/// Bit mask for the kind of [`Receiver`] in the first byte that `write_receiver_and_lease_fields` writes. The other
/// bits of that byte hold the [`DisconnectMark`] and the `HAS_LEASE_MS` flag.
const RECEIVER_KIND: u8 = 0x0f;
const LOSS_MARK: u8 = 0x70;
const LOSS_MARK_SHIFT: u32 = 4;
/// Bit in the byte that encodes the kind of receiver. The bit is set if the lease duration follows that byte.
const HAS_LEASE_MS: u8 = 0x80;

impl Record for InFlightRecord {
    const NAME: &'static str = "in-flight item";
    /// Version 2 added the item's size, the `has_options` flag and the failures.
    const VERSION: u8 = 2;

    fn write(&self, writer: &mut Writer) {
        writer.time(self.deadline);
        writer.varint(self.history.attempts.into());
        writer.bytes(self.consumer.as_bytes());
        write_receiver_and_lease_fields(&self.receiver, self.loss_mark, self.lease_ms, writer);
        writer.u8(self.has_options.into());
        writer.varint(self.bytes);
        self.history.write_fields_except_attempts(writer);
    }

    fn read(reader: &mut Reader) -> Result<Self, TableError> {
        let (deadline, attempts, consumer) = (reader.time()?, reader.u32()?, reader.text()?);
        let (receiver, loss_mark, lease_ms) = read_receiver_and_lease_fields(reader)?;
        let (has_options, bytes) = (reader.flag()?, reader.varint()?);
        let history = DeliveryHistory::read_failures_and_released_count(attempts, reader)?;
        Ok(InFlightRecord { deadline, lease_ms, consumer, receiver, loss_mark, has_options, bytes, history })
    }
}

/// Encodes three fields of a lease: the receive call that took the lease, whether the consumer's client has
/// disconnected, and the lease duration.
pub(super) fn write_receiver_and_lease_fields(
    receiver: &Receiver,
    loss_mark: DisconnectMark,
    lease_ms: u64,
    writer: &mut Writer,
) {
    let kind = match receiver {
        Receiver::Unnamed => RECEIVER_UNNAMED,
        Receiver::Session { .. } => RECEIVER_SESSION,
        Receiver::Request { .. } => RECEIVER_REQUEST,
        Receiver::Consumer { .. } => RECEIVER_CONSUMER,
    };
    let flag = if lease_ms > 0 { HAS_LEASE_MS } else { 0 };
    writer.u8(kind | ((loss_mark as u8) << LOSS_MARK_SHIFT) | flag);
    if lease_ms > 0 {
        writer.varint(lease_ms);
    }
    match receiver {
        Receiver::Unnamed => {}
        Receiver::Session { session, sequence } => {
            writer.bytes(&session.0);
            writer.varint(sequence.0);
        }
        Receiver::Request { participant, request_id } => {
            writer.bytes(participant.as_bytes());
            writer.bytes(request_id);
        }
        Receiver::Consumer { participant } => writer.bytes(participant.as_bytes()),
    }
}

/// Decodes the three lease fields that [`write_receiver_and_lease_fields`] encodes.
pub(super) fn read_receiver_and_lease_fields(
    reader: &mut Reader,
) -> Result<(Receiver, DisconnectMark, u64), TableError> {
    let byte = reader.u8()?;
    let loss_mark = match (byte & LOSS_MARK) >> LOSS_MARK_SHIFT {
        0 => DisconnectMark::Unmarked,
        1 => DisconnectMark::Lost,
        2 => DisconnectMark::SharedLoss,
        _ => return Err(reader.damaged("unknown loss mark")),
    };
    let lease_ms = if byte & HAS_LEASE_MS == 0 { 0 } else { reader.varint()? };
    let receiver = match byte & RECEIVER_KIND {
        RECEIVER_UNNAMED => Receiver::Unnamed,
        RECEIVER_SESSION => {
            let id = reader.bytes()?;
            let id = <[u8; 16]>::try_from(&id[..]).map_err(|_| reader.damaged("session id"))?;
            Receiver::Session { session: SessionId(id), sequence: Sequence(reader.varint()?) }
        }
        RECEIVER_REQUEST => Receiver::Request { participant: reader.participant()?, request_id: reader.bytes()? },
        RECEIVER_CONSUMER => Receiver::Consumer { participant: reader.participant()? },
        _ => return Err(reader.damaged("unknown receiver")),
    };
    Ok((receiver, loss_mark, lease_ms))
}

/// Time at which a delayed item becomes ready.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct DelayedUntil(pub Timestamp);

impl Record for DelayedUntil {
    const NAME: &'static str = "delayed item";

    fn write(&self, writer: &mut Writer) {
        writer.time(self.0);
    }

    fn read(reader: &mut Reader) -> Result<Self, TableError> {
        reader.time().map(DelayedUntil)
    }
}

/// Stored state of a non-empty group. The items of a group are delivered one at a time, in order.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct ItemGroup {
    /// Number of the group's first item. Only this item can be ready, in flight or delayed. The group's other items
    /// wait behind it.
    pub head: u64,
    /// The lowest number of a redriven item that waits although it is older than the head. Since feature level 5.
    pub redriven: Option<u64>,
}

impl Record for ItemGroup {
    const NAME: &'static str = "group of items";

    fn write(&self, writer: &mut Writer) {
        writer.varint(self.head);
        self.redriven.iter().for_each(|number| writer.varint(*number));
    }

    fn read(reader: &mut Reader) -> Result<Self, TableError> {
        Ok(ItemGroup { head: reader.varint()?, redriven: (!reader.is_at_end()).then(|| reader.varint()).transpose()? })
    }
}

/// Deduplication record for a message id.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct MessageIdRecord {
    pub item: u64,
    pub forget_at: Timestamp,
}

impl Record for MessageIdRecord {
    const NAME: &'static str = "sent message";

    fn write(&self, writer: &mut Writer) {
        writer.varint(self.item);
        writer.time(self.forget_at);
    }

    fn read(reader: &mut Reader) -> Result<Self, TableError> {
        Ok(MessageIdRecord { item: reader.varint()?, forget_at: reader.time()? })
    }
}

#[cfg(test)]
mod tests {
    use super::super::delivery_history::{DeadLetterReason, Failure, FailureKind};
    use super::*;

    #[test]
    fn item_record_encoding_is_stable() {
        let mut item = Item {
            sender: "ann".parse().unwrap(),
            send_time: Timestamp(1),
            revision: Revision(2),
            priority: 0,
            expires: None,
            group: None,
            dead: None,
            is_tracked: false,
            keeps_job: false,
            origin: None,
            files: Vec::new(),
            item: Bytes::from_static(b"body"),
        };
        assert_eq!(&item.encode()[..], b"\x03\x03ann\x01\x02\x00\x00body");
        assert_eq!(Item::decode(item.encode()), Ok(item.clone()));
        (item.priority, item.expires, item.group) = (9, Some(Timestamp(5)), Some(Bytes::from_static(b"g")));
        let failure = failure(FailureKind::Nacked);
        item.dead = Some(DeadLetter {
            queue: "q".parse().unwrap(),
            item: 6,
            time: Timestamp(7),
            reason: DeadLetterReason::Rejected,
            attempts: 8,
            group: None,
            failures: vec![failure.clone()],
        });
        let expected = [
            &b"\x03\x03ann\x01\x02\x09\x07\x05\x01g"[..],
            b"\x01q\x06\x07\x02\x08\x00\x01",
            b"\x01\x01c\x02\x02\x03why",
            b"body",
        ];
        assert_eq!(&item.encode()[..], expected.concat());
        assert_eq!(Item::decode(item.encode()), Ok(item.clone()));
        let origin = Some(RoomUid { slot: Slot(3), number: RoomNumber(4) });
        let copy = Item { expires: None, group: None, dead: None, keeps_job: true, origin, ..item };
        assert_eq!(&copy.encode()[..], b"\x03\x03ann\x01\x02\x09\x60\x03\x04body");
        assert_eq!(Item::decode(copy.encode()), Ok(copy));

        assert_eq!(&DeliveryHistory { attempts: 3, ..DeliveryHistory::default() }.encode()[..], [1, 3]);
        let mut history = DeliveryHistory { attempts: 3, released: 0, spared: 0, failures: vec![failure] };
        assert_eq!(&history.encode()[..], b"\x01\x03\x01\x01c\x02\x02\x03why");
        assert_eq!(DeliveryHistory::decode(history.encode()), Ok(history.clone()));
        history.released = 2;
        assert_eq!(&history.encode()[..], b"\x01\x03\x01\x01c\x02\x02\x03why\x00\x02");
        assert_eq!(DeliveryHistory::decode(history.encode()), Ok(history));
        assert_eq!(&DelayedUntil(Timestamp(5)).encode()[..], [1, 5]);
        let spared = DeliveryHistory { attempts: 3, released: 2, spared: 1, failures: Vec::new() };
        assert_eq!(&spared.encode()[..], [1, 3, 0, 2, 0, 1]);
        assert_eq!(DeliveryHistory::decode(spared.encode()), Ok(spared));
        assert_eq!(&ItemGroup { head: 5, redriven: None }.encode()[..], [1, 5]);
        assert_eq!(&ItemGroup { head: 5, redriven: Some(2) }.encode()[..], [1, 5, 2]);
        assert_eq!(&MessageIdRecord { item: 5, forget_at: Timestamp(6) }.encode()[..], [1, 5, 6]);
    }

    fn failure(kind: FailureKind) -> Failure {
        Failure { attempt: 1, consumer: "c".into(), time: Timestamp(2), kind, reason: "why".into() }
    }

    #[test]
    fn in_flight_record_encoding_is_stable() {
        let with = |receiver| InFlightRecord {
            deadline: Timestamp(1),
            lease_ms: 0,
            consumer: "c".into(),
            receiver,
            loss_mark: DisconnectMark::Unmarked,
            has_options: true,
            bytes: 5,
            history: DeliveryHistory { attempts: 2, ..DeliveryHistory::default() },
        };
        let unnamed = with(Receiver::Unnamed);
        assert_eq!(&unnamed.encode()[..], [2, 1, 2, 1, b'c', 1, 1, 5]);
        let session = with(Receiver::Session { session: SessionId([7; 16]), sequence: Sequence(8) });
        assert_eq!(&session.encode()[..], [&[2, 1, 2, 1, b'c', 2, 16][..], &[7; 16], &[8, 1, 5]].concat());
        let request =
            with(Receiver::Request { participant: "ann".parse().unwrap(), request_id: Bytes::from_static(b"id") });
        assert_eq!(&request.encode()[..], b"\x02\x01\x02\x01c\x03\x03ann\x02id\x01\x05");
        let mut consumer = with(Receiver::Consumer { participant: "ann".parse().unwrap() });
        consumer.history.failures = vec![failure(FailureKind::LeaseEnded)];
        assert_eq!(&consumer.encode()[..], b"\x02\x01\x02\x01c\x04\x03ann\x01\x05\x01\x01c\x02\x01\x03why");
        let lost = InFlightRecord { loss_mark: DisconnectMark::SharedLoss, ..unnamed.clone() };
        assert_eq!(&lost.encode()[..], [2, 1, 2, 1, b'c', 0x21, 1, 5]);
        let timed = InFlightRecord { lease_ms: 300, ..lost.clone() };
        assert_eq!(&timed.encode()[..], [2, 1, 2, 1, b'c', 0xa1, 0xac, 2, 1, 5]);
        for record in [unnamed, session, request, consumer, lost, timed] {
            assert_eq!(InFlightRecord::decode(record.encode()), Ok(record));
        }
    }
}
