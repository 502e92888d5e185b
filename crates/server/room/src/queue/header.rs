//! Defines a queue's header, which holds the queue's settings and item counters.

use conclave_types::{QueueName, Revision, Timestamp};

use super::settings::QueueSettings;
use super::suspects::Suspect;
use crate::TableError;
use crate::codec::{Reader, Record, Writer, damaged};
use crate::keys::QueueTimer;

/// Number of item priorities. They range from 0 (the default) to 9 (delivered first).
pub const PRIORITIES: usize = 10;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct QueueHeader {
    pub name: QueueName,
    pub create_time: Timestamp,
    /// The revision at which the queue was created.
    pub revision: Revision,
    /// The revision of the last change that participants can see.
    pub changed: Revision,
    pub settings: QueueSettings,
    /// The highest item number issued; 0 before the first send.
    pub last_item: u64,
    /// Total size of all items, each counted with the size that it had when it was sent.
    pub bytes: u64,
    /// Number of ready items for each priority. Excludes the never-delivered items that share a record with other
    /// items: the field `fresh` counts those.
    pub levels: [Level; PRIORITIES],
    /// Number of never-delivered items that are stored in packs (records that hold several items). A scan for these
    /// items starts at item number `fresh.from`.
    pub fresh: Level,
    pub leased: u64,
    /// Number of items whose delay has not ended.
    pub delayed: u64,
    /// Items that are suspected of crashing a consumer, in the order in which they will be delivered. These items are
    /// also counted in `delayed`. An idle consumer may receive one of them before its delay ends.
    pub suspects: Vec<Suspect>,
    /// Number of items that cannot be delivered until an earlier item with the same group name has left the queue.
    pub grouped: u64,
    /// Lower bounds at which scans start, to skip the tombstones of deleted records. No leased item has a number below
    /// `leased_from`. Acknowledgements are stored in numbered blocks, and no block has a number below `acked_from`.
    pub leased_from: u64,
    pub acked_from: u64,
    /// Deadline of each of the queue's timers, or `None` if that timer is not set.
    pub timers: [Option<Timestamp>; QueueTimer::ALL.len()],
    pub totals: QueueTotals,
    pub meter: Meter,
    pub standing: QueueStatus,
}

/// Says whether a queue counts towards its room's queue limit, is an automatically created dead-letter queue, or is
/// deleted. The numeric values are stored on disk.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum QueueStatus {
    /// The queue counts towards the room's queue limit.
    #[default]
    Counted = 0,
    /// The queue was created automatically to hold another queue's dead letters, and has the default name for such a
    /// queue. It does not count towards the room's queue limit.
    DeadLetterQueue = 1,
    /// The queue is deleted and its name can be reused. This header stays stored until the queue's last other record
    /// has expired.
    Deleted = 2,
}

/// Count of the ready items of one priority, and the item number at which to start scanning for them.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Level {
    pub count: u64,
    /// Item number at which a scan for these ready items starts. None of them has a lower number.
    pub from: u64,
}

/// Counters of item events since the queue was created.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct QueueTotals {
    pub sent: u64,
    /// Sends that were detected as duplicates by their message id.
    pub duplicates: u64,
    /// Deliveries, including redeliveries.
    pub delivered: u64,
    pub acked: u64,
    /// Deliveries that failed because the lease expired or the consumer nacked them.
    pub failed: u64,
    pub dead: u64,
    /// Items whose time to live ended.
    pub expired: u64,
    /// Items that were dropped to make space in a full queue.
    pub dropped: u64,
    /// Items that were cancelled, purged or moved away.
    pub removed: u64,
}

impl QueueTotals {
    fn fields(&mut self) -> [&mut u64; 9] {
        let QueueTotals { sent, duplicates, delivered, acked, failed, dead, expired, dropped, removed } = self;
        [sent, duplicates, delivered, acked, failed, dead, expired, dropped, removed]
    }
}

/// Numbers of items sent, delivered and acknowledged in one time window, from which the queue's rates are computed.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Flow {
    pub sent: u64,
    pub delivered: u64,
    pub acked: u64,
}

/// Counts of sent, delivered and acknowledged items in the current and the previous time window. The windows follow the
/// shard's clock. Older windows are not stored.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Meter {
    stretch: u64,
    present: Flow,
    last: Flow,
}

/// Length of the time window over which a queue's rates are measured. A shorter window would make the rates noisy, and
/// a longer window would make them lag.
pub(crate) const METER_MS: u64 = 10_000;

impl Meter {
    pub fn at(&mut self, clock: Timestamp) -> &mut Flow {
        let stretch = clock.0 / METER_MS;
        if stretch != self.stretch {
            self.last = if stretch == self.stretch + 1 { self.present } else { Flow::default() };
            self.present = Flow::default();
            self.stretch = stretch;
        }
        &mut self.present
    }

    /// Returns the start of the last time window in which an item was counted.
    pub fn window_start(self) -> Timestamp {
        Timestamp(self.stretch * METER_MS)
    }

    /// Returns the numbers of items that were sent, delivered and acked in the last complete time window of `METER_MS`.
    pub fn counts_of_previous_time_window(mut self, clock: Timestamp) -> Flow {
        self.at(clock);
        self.last
    }
}

impl QueueHeader {
    pub fn new(name: QueueName, create_time: Timestamp) -> Self {
        QueueHeader {
            name,
            create_time,
            revision: Revision(0),
            changed: Revision(0),
            settings: QueueSettings::default(),
            last_item: 0,
            bytes: 0,
            levels: [Level::default(); PRIORITIES],
            fresh: Level::default(),
            leased: 0,
            delayed: 0,
            suspects: Vec::new(),
            grouped: 0,
            leased_from: 1,
            acked_from: 0,
            timers: [None; QueueTimer::ALL.len()],
            totals: QueueTotals::default(),
            meter: Meter::default(),
            standing: QueueStatus::default(),
        }
    }

    pub fn ready(&self) -> u64 {
        self.levels.iter().map(|level| level.count).sum::<u64>() + self.fresh.count
    }

    /// Returns the priorities for which `levels` counts at least one ready item, highest first.
    pub fn priorities_with_ready_items(&self) -> impl DoubleEndedIterator<Item = (u8, &Level)> {
        let levels = self.levels.iter().enumerate().rev().filter(|(_, level)| level.count > 0);
        levels.map(|(priority, level)| (priority as u8, level))
    }

    /// Returns the number of items in all states.
    pub fn items(&self) -> u64 {
        self.ready() + self.leased + self.delayed + self.grouped
    }

    pub fn level(&mut self, priority: u8) -> Result<&mut Level, TableError> {
        let level = self.levels.get_mut(usize::from(priority));
        level.ok_or_else(|| damaged(Self::NAME, "a priority over 9"))
    }

    pub fn timer(&mut self, timer: QueueTimer) -> &mut Option<Timestamp> {
        &mut self.timers[timer as usize]
    }

    pub fn decrease_leased_count(&mut self, count: u64) -> Result<(), TableError> {
        self.leased = less(self.leased, count, "fewer items are leased than in flight")?;
        Ok(())
    }

    pub fn decrease_delayed_count(&mut self) -> Result<(), TableError> {
        self.delayed = less(self.delayed, 1, "fewer items are delayed than wait for their time")?;
        Ok(())
    }

    pub fn decrease_grouped_count(&mut self) -> Result<(), TableError> {
        self.grouped = less(self.grouped, 1, "fewer items wait in groups than there are")?;
        Ok(())
    }

    pub fn subtract_item_bytes(&mut self, bytes: u64) -> Result<(), TableError> {
        self.bytes = less(self.bytes, bytes, "items hold fewer bytes than one of them")?;
        Ok(())
    }

    pub fn decrease_undelivered_count(&mut self, count: u64) -> Result<(), TableError> {
        self.fresh.count = less(self.fresh.count, count, "fewer items are fresh than there are")?;
        Ok(())
    }

    pub fn decrease_ready_count(&mut self, priority: u8) -> Result<(), TableError> {
        let level = self.level(priority)?;
        level.count = less(level.count, 1, "fewer items are ready than there are")?;
        Ok(())
    }
}

fn less(from: u64, count: u64, why: &str) -> Result<u64, TableError> {
    from.checked_sub(count).ok_or_else(|| damaged(QueueHeader::NAME, why))
}

impl Record for QueueHeader {
    const NAME: &'static str = "queue header";
    /// Version 2 added the revision of the last change. Version 3 added settings, priorities, delays, groups and
    /// totals.
    const VERSION: u8 = 3;

    fn write(&self, writer: &mut Writer) {
        writer.bytes(self.name.as_bytes());
        writer.time(self.create_time);
        writer.revision(self.revision);
        writer.revision(self.changed);
        self.settings.write(writer);
        for number in [
            self.last_item,
            self.bytes,
            self.leased,
            self.delayed,
            self.grouped,
            self.leased_from,
            self.acked_from,
            self.fresh.count,
            self.fresh.from,
        ] {
            writer.varint(number);
        }
        // Write only the priorities in use. Most queues use just one.
        let used = |(_, level): &(usize, &Level)| **level != Level::default();
        writer.u8(self.levels.iter().enumerate().filter(used).count() as u8);
        for (priority, level) in self.levels.iter().enumerate().filter(used) {
            writer.u8(priority as u8);
            writer.varint(level.count);
            writer.varint(level.from);
        }
        self.timers.iter().for_each(|at| writer.optional_time(*at));
        let mut totals = self.totals;
        totals.fields().iter().for_each(|total| writer.varint(**total));
        writer.varint(self.meter.stretch);
        for flow in [self.meter.present, self.meter.last] {
            [flow.sent, flow.delivered, flow.acked].iter().for_each(|count| writer.varint(*count));
        }
        // The remaining fields are written only if needed. Few queues need them, and records from older versions lack
        // them.
        if self.standing != QueueStatus::Counted || !self.suspects.is_empty() {
            writer.u8(self.standing as u8);
        }
        for suspect in &self.suspects {
            writer.u8(suspect.priority);
            writer.varint(suspect.item);
        }
    }

    fn read(reader: &mut Reader) -> Result<Self, TableError> {
        let mut header = QueueHeader::new(reader.queue_name()?, reader.time()?);
        header.revision = reader.revision()?;
        header.changed = reader.revision()?;
        header.settings = QueueSettings::read(reader)?;
        header.last_item = reader.varint()?;
        header.bytes = reader.varint()?;
        header.leased = reader.varint()?;
        header.delayed = reader.varint()?;
        header.grouped = reader.varint()?;
        header.leased_from = reader.varint()?;
        header.acked_from = reader.varint()?;
        header.fresh = Level { count: reader.varint()?, from: reader.varint()? };
        for _ in 0..reader.u8()? {
            let priority = reader.u8()?;
            let level = Level { count: reader.varint()?, from: reader.varint()? };
            *header.level(priority)? = level;
        }
        for at in &mut header.timers {
            *at = reader.optional_time()?;
        }
        for total in header.totals.fields() {
            *total = reader.varint()?;
        }
        header.meter.stretch = reader.varint()?;
        for flow in [&mut header.meter.present, &mut header.meter.last] {
            *flow = Flow { sent: reader.varint()?, delivered: reader.varint()?, acked: reader.varint()? };
        }
        if !reader.is_at_end() {
            header.standing = match reader.u8()? {
                0 => QueueStatus::Counted,
                1 => QueueStatus::DeadLetterQueue,
                2 => QueueStatus::Deleted,
                _ => return Err(reader.damaged("unknown standing")),
            };
        }
        while !reader.is_at_end() {
            header.suspects.push(Suspect { priority: reader.u8()?, item: reader.varint()? });
        }
        Ok(header)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn queue_header_encoding_is_stable() {
        let mut header = QueueHeader::new("q".parse().unwrap(), Timestamp(1));
        header.revision = Revision(2);
        header.changed = Revision(11);
        header.settings = QueueSettings {
            lease_ms: 1,
            max_attempts: 2,
            backoff_ms: 3,
            max_backoff_ms: 4,
            deduplication_window_ms: 5,
            max_items: 6,
            max_bytes: 7,
            retention_ms: Some(8),
            max_in_flight: 9,
            max_in_flight_per_consumer: 10,
            dead_letter_queue: Some("d".parse().unwrap()),
            ..QueueSettings::default()
        };
        (header.last_item, header.bytes, header.leased, header.delayed, header.grouped) = (3, 4, 5, 6, 7);
        (header.leased_from, header.acked_from) = (8, 9);
        header.fresh = Level { count: 10, from: 11 };
        header.levels[9] = Level { count: 10, from: 11 };
        *header.timer(QueueTimer::Leases) = Some(Timestamp(9));
        header.totals.sent = 12;
        *header.meter.at(Timestamp(METER_MS)) = Flow { sent: 13, delivered: 14, acked: 15 };
        let expected = [
            &[3, 1, b'q', 1, 2, 11][..],
            &[1, 1, 1, 2, 3, 4, 5, 6, 7, 9, 9, 10, 1, b'd'],
            &[3, 4, 5, 6, 7, 8, 9, 10, 11],
            &[1, 9, 10, 11],
            &[10, 0, 0, 0, 0],
            &[12, 0, 0, 0, 0, 0, 0, 0, 0],
            &[1, 13, 14, 15, 0, 0, 0],
        ]
        .concat();
        assert_eq!(&header.encode()[..], expected);
        assert_eq!(QueueHeader::decode(header.encode()), Ok(header.clone()));
        for (standing, number) in [(QueueStatus::DeadLetterQueue, 1), (QueueStatus::Deleted, 2)] {
            header.standing = standing;
            assert_eq!(&header.encode()[..], [&expected[..], &[number]].concat());
            assert_eq!(QueueHeader::decode(header.encode()), Ok(header.clone()));
        }
        header.standing = QueueStatus::Counted;
        header.suspects = vec![Suspect { priority: 9, item: 3 }, Suspect { priority: 0, item: 300 }];
        assert_eq!(&header.encode()[..], [&expected[..], &[0, 9, 3, 0, 0xac, 2]].concat());
        assert_eq!(QueueHeader::decode(header.encode()), Ok(header));
    }

    #[test]
    fn rate_meter_returns_counts_of_the_last_complete_time_window() {
        let mut meter = Meter::default();
        meter.at(Timestamp(METER_MS)).sent = 7;
        assert_eq!(meter.counts_of_previous_time_window(Timestamp(METER_MS + 1)).sent, 0);
        assert_eq!(meter.counts_of_previous_time_window(Timestamp(2 * METER_MS)).sent, 7);
        assert_eq!(meter.counts_of_previous_time_window(Timestamp(3 * METER_MS)).sent, 0);
    }
}
