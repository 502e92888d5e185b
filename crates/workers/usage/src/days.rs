//! Stores and lists a project's usage by day, in its system room `usage`.
//!
//! | entry | value |
//! | --- | --- |
//! | `days/YYYY-MM-DD` | a [`Day`]; absent if nothing happened |
//! | `stock` | the last measured [`Stock`] |
//! | `writers/GATEWAY` | the number of that gateway's last batch, so that a retry adds nothing |

use std::collections::BTreeMap;
use std::time::Duration;

use conclave_client::ClientError;
use conclave_edge::{Edge, Room, Transaction, revision_of};
use conclave_proto::v1::DailyUsage;
use prost_types::Timestamp;
use serde::{Deserialize, Serialize};

const DAYS: &str = "days/";
const STOCK: &str = "stock";
const DAY_SECONDS: u64 = 24 * 60 * 60;
const WRITER_TTL: Duration = Duration::from_secs(30 * DAY_SECONDS);

/// The data that a project keeps. It stays the same until the next measurement.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Stock {
    pub rooms: u64,
    pub bytes: u64,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Day {
    pub requests: u64,
    pub refused: u64,
    pub received_bytes: u64,
    pub sent_bytes: u64,
    pub connection_ms: u64,
    pub peak: Stock,
    pub last: Option<Stock>,
}

/// The counts that one commit adds to one day.
pub struct Batch {
    pub number: u64,
    /// Days since 1970.
    pub day: u64,
    pub counts: Day,
}

pub fn today(edge: &Edge) -> u64 {
    edge.now_seconds() / DAY_SECONDS
}

fn date(day: u64) -> String {
    format!("{:.10}", Timestamp { seconds: (day * DAY_SECONDS) as i64, nanos: 0 }.to_string())
}

impl Stock {
    fn highest(self, other: Stock) -> Stock {
        Stock { rooms: self.rooms.max(other.rooms), bytes: self.bytes.max(other.bytes) }
    }
}

impl Day {
    pub fn measured(stock: Stock) -> Day {
        Day { peak: stock, last: Some(stock), ..Day::default() }
    }

    pub fn add(&mut self, later: Day) {
        self.requests += later.requests;
        self.refused += later.refused;
        self.received_bytes += later.received_bytes;
        self.sent_bytes += later.sent_bytes;
        self.connection_ms += later.connection_ms;
        self.peak = self.peak.highest(later.peak);
        self.last = later.last.or(self.last);
    }
}

impl Batch {
    /// Adds the batch exactly once, however often it is repeated.
    pub async fn store(&self, room: &Room, writer: &str) -> Result<(), ClientError> {
        if let Some(stock) = self.counts.last.filter(|stock| self.counts == Day::measured(*stock))
            && room.get::<Stock>(STOCK).await?.map(|known| known.value).unwrap_or_default() == stock
        {
            return Ok(());
        }
        let (mark_key, day_key) = (format!("writers/{writer}"), format!("{DAYS}{}", date(self.day)));
        loop {
            let (mark, day) = tokio::try_join!(room.get::<u64>(&mark_key), room.get::<Day>(&day_key))?;
            if mark.as_ref().is_some_and(|mark| mark.value >= self.number) {
                return Ok(());
            }
            let mut transaction = Transaction::default();
            transaction.require(&mark_key, revision_of(mark.as_ref()));
            transaction.require(&day_key, revision_of(day.as_ref()));
            let mut sum = day.map(|day| day.value).unwrap_or_default();
            sum.add(self.counts);
            transaction.put(&day_key, &sum);
            transaction.put_with_ttl(&mark_key, &self.number, WRITER_TTL);
            if let Some(stock) = self.counts.last {
                transaction.put(STOCK, &stock);
            }
            if transaction.commit(room).await?.is_some() {
                return Ok(());
            }
        }
    }
}

/// Returns every day from the first stored one until today.
pub async fn list(room: &Room) -> Result<Vec<DailyUsage>, ClientError> {
    let (mut days, mut token) = (BTreeMap::new(), String::new());
    loop {
        let (page, next) = room.page::<Day>(DAYS, 1_000, token).await?;
        days.extend(page.into_iter().map(|(date, day)| (date, day.value)));
        if next.is_empty() {
            return Ok(fill_gaps(&days, today(&room.actor.edge)));
        }
        token = next;
    }
}

fn fill_gaps(days: &BTreeMap<String, Day>, today: u64) -> Vec<DailyUsage> {
    let Some(first) = days.keys().next() else { return Vec::new() };
    let dates: Vec<String> = (0..=today).rev().map(date).take_while(|date| date >= first).collect();
    let mut stock = Stock::default();
    let usage = |date: String| {
        let day = days.get(&date).copied().unwrap_or_default();
        let peak = stock.highest(day.peak);
        stock = day.last.unwrap_or(stock);
        DailyUsage {
            day: date,
            request_count: day.requests,
            refused_count: day.refused,
            received_bytes: day.received_bytes,
            sent_bytes: day.sent_bytes,
            connection_seconds: day.connection_ms / 1_000,
            stored_bytes: peak.bytes,
            room_count: peak.rooms,
        }
    };
    dates.into_iter().rev().map(usage).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn idle_day_has_the_stock_of_the_day_before() {
        let measured = |bytes| Day::measured(Stock { rooms: 1, bytes });
        let mut first = Day { requests: 5, ..measured(90) };
        first.add(measured(70));
        let days = fill_gaps(&[(date(30), first), (date(32), measured(10))].into(), 33);
        let rows: Vec<_> = days.iter().map(|day| (&day.day[..], day.request_count, day.stored_bytes)).collect();
        assert_eq!(rows, [("1970-01-31", 5, 90), ("1970-02-01", 0, 70), ("1970-02-02", 0, 70), ("1970-02-03", 0, 10)]);
    }
}
