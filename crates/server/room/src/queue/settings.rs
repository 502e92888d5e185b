//! Defines the settings of a queue: lease duration, retry policy and size limits.

use conclave_types::QueueName;
use conclave_types::limits::{
    DEFAULT_DEDUPLICATION_WINDOW_MS, DEFAULT_LEASE_MS, DEFAULT_MAX_ATTEMPTS, DEFAULT_MAX_BACKOFF_MS,
    DEFAULT_MAX_IN_FLIGHT, DEFAULT_MAX_ITEMS,
};

use super::inherit::RetryOrigins;
use crate::TableError;
use crate::codec::{Reader, Writer};

/// Set in the stored state if the origins of the retry settings follow it. Needs feature level 5.
const HAS_ORIGINS: u8 = 0x80;

/// State that determines whether a queue accepts sends and delivers items.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum QueueState {
    Active,
    /// Accepts sends but delivers nothing. Consumers can still ack or nack the items that they have leased.
    Paused,
    /// Accepts no sends and delivers nothing. Leased items can still be acknowledged or nacked.
    Closed,
}

/// Policy for a send that would exceed the queue's size limits.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Overflow {
    /// The send is refused.
    Reject,
    /// The oldest waiting items of the lowest priority are dropped.
    DropOldest,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct QueueSettings {
    pub state: QueueState,
    /// Default lease duration, for receives that specify none.
    pub lease_ms: u64,
    /// Number of attempts after which an item is dead-lettered. 0 means no limit.
    pub max_attempts: u32,
    /// Delay after an item's first failed delivery. The delay doubles with each further failure, up to
    /// `max_backoff_ms`.
    pub backoff_ms: u64,
    pub max_backoff_ms: u64,
    /// The origins of the three settings above.
    pub origins: RetryOrigins,
    /// Time for which a message id is stored to detect duplicates. 0 disables deduplication.
    pub deduplication_window_ms: u64,
    /// Maximum number of items in all states.
    pub max_items: u64,
    /// Maximum total size of all items as they were sent. 0 means no limit.
    pub max_bytes: u64,
    pub overflow: Overflow,
    /// Maximum time to live of an item. `None` means no limit.
    pub retention_ms: Option<u64>,
    /// Maximum number of in-flight deliveries for the whole queue. `max_in_flight_per_consumer` is the limit for each
    /// consumer, where 0 means no separate limit.
    pub max_in_flight: u32,
    pub max_in_flight_per_consumer: u32,
    /// Name of the dead-letter queue. `None` means the queue's own name followed by `.dead`.
    pub dead_letter_queue: Option<QueueName>,
}

impl Default for QueueSettings {
    fn default() -> Self {
        QueueSettings {
            state: QueueState::Active,
            lease_ms: DEFAULT_LEASE_MS,
            max_attempts: DEFAULT_MAX_ATTEMPTS,
            backoff_ms: 0,
            max_backoff_ms: DEFAULT_MAX_BACKOFF_MS,
            origins: RetryOrigins::default(),
            deduplication_window_ms: DEFAULT_DEDUPLICATION_WINDOW_MS,
            max_items: DEFAULT_MAX_ITEMS,
            max_bytes: 0,
            overflow: Overflow::Reject,
            retention_ms: None,
            max_in_flight: DEFAULT_MAX_IN_FLIGHT,
            max_in_flight_per_consumer: 0,
            dead_letter_queue: None,
        }
    }
}

impl QueueSettings {
    /// Returns the maximum number of deliveries that one consumer may hold.
    pub(crate) fn max_deliveries_per_consumer(&self) -> u32 {
        if self.max_in_flight_per_consumer == 0 { u32::MAX } else { self.max_in_flight_per_consumer }
    }

    /// Returns the redelivery delay after the given number of failed attempts.
    pub(crate) fn backoff(&self, attempts: u32) -> u64 {
        let doublings = attempts.saturating_sub(1).min(63);
        let grown = self.backoff_ms.saturating_mul(1 << doublings);
        grown.min(self.max_backoff_ms.max(self.backoff_ms))
    }

    pub(crate) fn write(&self, writer: &mut Writer) {
        let state = match self.state {
            QueueState::Active => 1,
            QueueState::Paused => 2,
            QueueState::Closed => 3,
        };
        if self.origins == RetryOrigins::default() {
            writer.u8(state);
        } else {
            for byte in [state | HAS_ORIGINS, self.origins.inherited, self.origins.pinned] {
                writer.u8(byte);
            }
        }
        writer.u8(match self.overflow {
            Overflow::Reject => 1,
            Overflow::DropOldest => 2,
        });
        for number in [
            self.lease_ms,
            self.max_attempts.into(),
            self.backoff_ms,
            self.max_backoff_ms,
            self.deduplication_window_ms,
            self.max_items,
            self.max_bytes,
            self.retention_ms.map_or(0, |retention| retention.saturating_add(1)),
            self.max_in_flight.into(),
            self.max_in_flight_per_consumer.into(),
        ] {
            writer.varint(number);
        }
        writer.bytes(self.dead_letter_queue.as_ref().map_or(&[], |name| name.as_bytes()));
    }

    pub(crate) fn read(reader: &mut Reader) -> Result<Self, TableError> {
        let state = reader.u8()?;
        let origins = match state & HAS_ORIGINS {
            0 => RetryOrigins::default(),
            _ => RetryOrigins { inherited: reader.u8()?, pinned: reader.u8()? },
        };
        let state = match state & !HAS_ORIGINS {
            1 => QueueState::Active,
            2 => QueueState::Paused,
            3 => QueueState::Closed,
            _ => return Err(reader.damaged("unknown state")),
        };
        let overflow = match reader.u8()? {
            1 => Overflow::Reject,
            2 => Overflow::DropOldest,
            _ => return Err(reader.damaged("unknown overflow")),
        };
        Ok(QueueSettings {
            state,
            overflow,
            origins,
            lease_ms: reader.varint()?,
            max_attempts: reader.u32()?,
            backoff_ms: reader.varint()?,
            max_backoff_ms: reader.varint()?,
            deduplication_window_ms: reader.varint()?,
            max_items: reader.varint()?,
            max_bytes: reader.varint()?,
            retention_ms: reader.varint()?.checked_sub(1),
            max_in_flight: reader.u32()?,
            max_in_flight_per_consumer: reader.u32()?,
            dead_letter_queue: reader.read_optional_queue_name()?,
        })
    }
}

/// Partial update of queue settings. A field that is `None` stays unchanged.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct SettingsPatch {
    pub state: Option<QueueState>,
    pub lease_ms: Option<u64>,
    pub max_attempts: Option<u32>,
    pub backoff_ms: Option<u64>,
    pub max_backoff_ms: Option<u64>,
    pub deduplication_window_ms: Option<u64>,
    pub max_items: Option<u64>,
    pub max_bytes: Option<u64>,
    pub overflow: Option<Overflow>,
    /// `Some(None)` removes the retention limit.
    pub retention_ms: Option<Option<u64>>,
    pub max_in_flight: Option<u32>,
    pub max_in_flight_per_consumer: Option<u32>,
    /// `Some(None)` resets the name of the dead-letter queue to the default.
    pub dead_letter_queue: Option<Option<QueueName>>,
}

impl SettingsPatch {
    pub(crate) fn apply(self, settings: &mut QueueSettings) {
        fn set<T>(to: &mut T, from: Option<T>) {
            if let Some(value) = from {
                *to = value;
            }
        }
        set(&mut settings.state, self.state);
        set(&mut settings.lease_ms, self.lease_ms);
        set(&mut settings.max_attempts, self.max_attempts);
        set(&mut settings.backoff_ms, self.backoff_ms);
        set(&mut settings.max_backoff_ms, self.max_backoff_ms);
        set(&mut settings.deduplication_window_ms, self.deduplication_window_ms);
        set(&mut settings.max_items, self.max_items);
        set(&mut settings.max_bytes, self.max_bytes);
        set(&mut settings.overflow, self.overflow);
        set(&mut settings.retention_ms, self.retention_ms);
        set(&mut settings.max_in_flight, self.max_in_flight);
        set(&mut settings.max_in_flight_per_consumer, self.max_in_flight_per_consumer);
        set(&mut settings.dead_letter_queue, self.dead_letter_queue);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn backoff_doubles_up_to_its_maximum() {
        let settings = QueueSettings { backoff_ms: 100, max_backoff_ms: 350, ..QueueSettings::default() };
        assert_eq!([0, 1, 2, 3, 4, 200].map(|attempts| settings.backoff(attempts)), [100, 100, 200, 350, 350, 350]);
        assert_eq!(QueueSettings::default().backoff(9), 0);
    }
}
