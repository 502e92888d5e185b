//! Sums the item counts of all queues of a shard. The sums are stored in the shard's header record, so one read returns
//! them.

use super::{QueueHeader, QueueStatus};
use crate::TableError;
use crate::codec::{Reader, Writer};

/// Number of items in each state, summed over queues.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Backlog {
    pub ready: u64,
    pub leased: u64,
    /// Items that are delayed or wait for an earlier item of their group.
    pub delayed: u64,
    /// Items in automatically created dead-letter queues. The other counts exclude these items.
    pub dead: u64,
}

impl Backlog {
    pub(crate) const NONE: Backlog = Backlog { ready: 0, leased: 0, delayed: 0, dead: 0 };

    pub(crate) fn of(header: &QueueHeader) -> Backlog {
        match header.standing {
            QueueStatus::DeadLetterQueue => Backlog { dead: header.items(), ..Backlog::NONE },
            QueueStatus::Counted | QueueStatus::Deleted => Backlog {
                ready: header.ready(),
                leased: header.leased,
                delayed: header.delayed + header.grouped,
                dead: 0,
            },
        }
    }

    /// Returns the totals after one queue's counts changed from `before` to `now`.
    pub(crate) fn after(self, before: Backlog, now: Backlog) -> Backlog {
        let sum = |sum: u64, before: u64, now: u64| (sum + now).saturating_sub(before);
        Backlog {
            ready: sum(self.ready, before.ready, now.ready),
            leased: sum(self.leased, before.leased, now.leased),
            delayed: sum(self.delayed, before.delayed, now.delayed),
            dead: sum(self.dead, before.dead, now.dead),
        }
    }

    pub(crate) fn write(&self, writer: &mut Writer) {
        [self.ready, self.leased, self.delayed, self.dead].into_iter().for_each(|count| writer.varint(count));
    }

    pub(crate) fn read(reader: &mut Reader) -> Result<Backlog, TableError> {
        Ok(Backlog {
            ready: reader.varint()?,
            leased: reader.varint()?,
            delayed: reader.varint()?,
            dead: reader.varint()?,
        })
    }
}
