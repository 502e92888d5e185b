//! Defines an item's delivery history: its failed deliveries and the reason why it was dead-lettered.

use bytes::Bytes;
use conclave_types::{QueueName, Timestamp};

use crate::TableError;
use crate::codec::{Reader, Record, Writer};

/// Maximum number of failed deliveries stored per item. The newest are kept.
pub(crate) const MAX_FAILURES: usize = 8;
/// Initial isolation time of an item that may have crashed its consumer. For up to this long, the consumer that
/// receives the item gets no other item. The time doubles after each crash in which the consumer also held other items.
/// The doubling identifies an item that crashes its consumer only after long processing.
const ISOLATION_MS: u64 = 10_000;

/// Reason why an item was dead-lettered.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DeadLetterReason {
    /// The item reached the queue's maximum number of attempts.
    TooManyAttempts,
    /// A consumer rejected the item.
    Rejected,
}

/// Origin and failure history of a dead letter.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DeadLetter {
    /// The queue from which the item was moved to the dead-letter queue. `item` is the item's number in that original
    /// queue.
    pub queue: QueueName,
    pub item: u64,
    pub time: Timestamp,
    pub reason: DeadLetterReason,
    pub attempts: u32,
    /// The item's group in the original queue. The dead-letter queue does not order its items by group.
    pub group: Option<Bytes>,
    /// The item's most recent failed deliveries, oldest first.
    pub failures: Vec<Failure>,
}

impl DeadLetter {
    pub(super) fn write(&self, writer: &mut Writer) {
        writer.bytes(self.queue.as_bytes());
        writer.varint(self.item);
        writer.time(self.time);
        writer.u8(match self.reason {
            DeadLetterReason::TooManyAttempts => 1,
            DeadLetterReason::Rejected => 2,
        });
        writer.varint(self.attempts.into());
        writer.u8(self.group.is_some().into());
        self.group.iter().for_each(|group| writer.bytes(group));
        writer.u8(self.failures.len() as u8);
        self.failures.iter().for_each(|failure| failure.write(writer));
    }

    pub(super) fn read(reader: &mut Reader) -> Result<Self, TableError> {
        let (queue, item, time) = (reader.queue_name()?, reader.varint()?, reader.time()?);
        let reason = match reader.u8()? {
            1 => DeadLetterReason::TooManyAttempts,
            2 => DeadLetterReason::Rejected,
            _ => return Err(reader.damaged("unknown reason")),
        };
        let attempts = reader.u32()?;
        let group = reader.flag()?.then(|| reader.bytes()).transpose()?;
        let failures = (0..reader.u8()?).map(|_| Failure::read(reader.u32()?, reader)).collect::<Result<_, _>>()?;
        Ok(DeadLetter { queue, item, time, reason, attempts, group, failures })
    }
}

/// Cause of a failed delivery.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FailureKind {
    LeaseEnded,
    /// The consumer nacked the delivery.
    Nacked,
    Rejected,
    /// The consumer crashed, and the queue assumes that this item caused the crash. The queue assumes so if the
    /// consumer held no other item, or if the item was already suspected of causing an earlier crash.
    ConsumerLost,
    /// The consumer disconnected or crashed while holding several items. The queue cannot tell which item caused the
    /// crash, so this failure does not count towards the attempt limit.
    SharedLoss,
}

/// Record of one failed delivery.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Failure {
    pub attempt: u32,
    pub consumer: String,
    pub time: Timestamp,
    pub kind: FailureKind,
    /// Reason text supplied by the consumer.
    pub reason: String,
}

impl Failure {
    fn write(&self, writer: &mut Writer) {
        writer.varint(self.attempt.into());
        writer.bytes(self.consumer.as_bytes());
        writer.time(self.time);
        writer.u8(match self.kind {
            FailureKind::LeaseEnded => 1,
            FailureKind::Nacked => 2,
            FailureKind::Rejected => 3,
            FailureKind::ConsumerLost => 4,
            FailureKind::SharedLoss => 5,
        });
        writer.bytes(self.reason.as_bytes());
    }

    fn read(attempt: u32, reader: &mut Reader) -> Result<Self, TableError> {
        let (consumer, time) = (reader.text()?, reader.time()?);
        let kind = match reader.u8()? {
            1 => FailureKind::LeaseEnded,
            2 => FailureKind::Nacked,
            3 => FailureKind::Rejected,
            4 => FailureKind::ConsumerLost,
            5 => FailureKind::SharedLoss,
            _ => return Err(reader.damaged("unknown failure")),
        };
        Ok(Failure { attempt, consumer, time, kind, reason: reader.text()? })
    }
}

/// Delivery history of an item. A ready or delayed item has a key in the index of ready or of delayed items, and the
/// history is that key's value.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct DeliveryHistory {
    /// Number of deliveries so far. Each delivery has its own attempt number, which the consumer includes in its ack or
    /// nack.
    pub attempts: u32,
    /// Number of deliveries that do not count towards the attempt limit. A delivery does not count if the consumer
    /// returned the item unprocessed, or if the consumer crashed while holding several items.
    pub released: u32,
    /// Number of the released deliveries that are failures which the consumer has spared. Since feature level 5.
    pub spared: u32,
    pub failures: Vec<Failure>,
}

/// Tag that precedes the `released` count (deliveries that do not count as attempts) in an encoded `DeliveryHistory`.
/// The decoder cannot mistake the tag for an encoded failure, because a failure starts with an attempt number, which is
/// never 0. A second such tag precedes the `spared` count.
const RELEASED: u32 = 0;

impl DeliveryHistory {
    /// Returns the number of deliveries that count towards the queue's `max_attempts`.
    pub fn tries(&self) -> u32 {
        self.attempts.saturating_sub(self.released)
    }

    /// True if the item may have crashed its consumer: the consumer crashed or disconnected during the item's last
    /// failed delivery.
    pub fn is_suspect(&self) -> bool {
        let last = self.failures.last().map(|failure| failure.kind);
        matches!(last, Some(FailureKind::ConsumerLost | FailureKind::SharedLoss))
    }

    /// Counts the failures in this history in which the consumer crashed while holding several items.
    pub fn count_crashes_with_several_items(&self) -> usize {
        self.failures.iter().filter(|failure| failure.kind == FailureKind::SharedLoss).count()
    }

    /// Returns how long the queue isolates an item that may have crashed its consumer. The duration applies twice.
    /// First, the item waits up to this long for an idle consumer. Then the consumer that receives the item gets no
    /// other item for up to this long.
    pub fn isolation_ms(&self) -> u64 {
        ISOLATION_MS << self.count_crashes_with_several_items()
    }

    pub fn add(&mut self, failure: Failure) {
        if self.failures.len() >= MAX_FAILURES {
            self.failures.remove(0);
        }
        self.failures.push(failure);
    }

    /// Returns the value under the key of an item that waits in its group: empty, unless the item was delivered before.
    pub fn encode_for_grouped_item(&self) -> Bytes {
        if self.attempts == 0 { Bytes::new() } else { self.encode() }
    }

    pub fn of_grouped_item(value: Bytes) -> Result<DeliveryHistory, TableError> {
        if value.is_empty() { Ok(DeliveryHistory::default()) } else { DeliveryHistory::decode(value) }
    }

    /// Writes all fields except `attempts`.
    pub(super) fn write_fields_except_attempts(&self, writer: &mut Writer) {
        self.failures.iter().for_each(|failure| failure.write(writer));
        if self.released > 0 {
            writer.varint(RELEASED.into());
            writer.varint(self.released.into());
        }
        if self.spared > 0 {
            writer.varint(RELEASED.into());
            writer.varint(self.spared.into());
        }
    }

    pub(super) fn read_failures_and_released_count(
        attempts: u32,
        reader: &mut Reader,
    ) -> Result<DeliveryHistory, TableError> {
        let mut history = DeliveryHistory { attempts, ..DeliveryHistory::default() };
        while !reader.is_at_end() {
            match reader.u32()? {
                RELEASED if history.released == 0 => history.released = reader.u32()?,
                RELEASED => history.spared = reader.u32()?,
                attempt => history.failures.push(Failure::read(attempt, reader)?),
            }
        }
        Ok(history)
    }
}

impl Record for DeliveryHistory {
    const NAME: &'static str = "waiting item";

    fn write(&self, writer: &mut Writer) {
        writer.varint(self.attempts.into());
        self.write_fields_except_attempts(writer);
    }

    fn read(reader: &mut Reader) -> Result<Self, TableError> {
        let attempts = reader.u32()?;
        DeliveryHistory::read_failures_and_released_count(attempts, reader)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_newest_failures_are_remembered() {
        let mut history = DeliveryHistory::default();
        (1..=20).for_each(|attempt| {
            history.add(Failure {
                attempt,
                consumer: "c".into(),
                time: Timestamp(2),
                kind: FailureKind::Nacked,
                reason: "why".into(),
            })
        });
        let attempts: Vec<u32> = history.failures.iter().map(|failure| failure.attempt).collect();
        assert_eq!(attempts, (13..=20).collect::<Vec<_>>());
    }
}
