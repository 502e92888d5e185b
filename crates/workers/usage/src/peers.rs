//! Exchanges the load of limited subjects with the other gateways, through the cluster's system room `quotas`.
//!
//! A gateway keeps its report in the expiring entries `loads/GATEWAY/PART`. Without load it has none.

use std::collections::{BTreeMap, HashMap};
use std::time::Duration;

use conclave_client::ClientError;
use conclave_edge::{Room, Transaction};
use tokio::time::Instant;

use crate::quotas::Subject;

const PREFIX: &str = "loads/";
/// Time for which the load of a gateway that was killed still counts.
const REPORT_TTL: Duration = Duration::from_secs(9);
const SUBJECTS_PER_PART: usize = 2_048;

/// A subject's key, rate and connections.
type Row = (u64, u64, u64);

/// The load of one subject at one gateway.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Load {
    /// Requests per second.
    pub rate: u64,
    pub connections: u64,
}

/// The loads at the other gateways by [`Subject::key`], sorted by rate.
#[derive(Default)]
pub struct Peers(HashMap<u64, Vec<Load>>);

impl Peers {
    pub fn of(&self, subject: &Subject) -> &[Load] {
        self.0.get(&subject.key).map_or(&[], Vec::as_slice)
    }

    pub async fn read(room: &Room, own_id: &str) -> Result<Peers, ClientError> {
        let (mut peers, mut token) = (Peers::default(), String::new());
        loop {
            let (parts, next) = room.page::<Vec<Row>>(PREFIX, 1_000, token).await?;
            let others = parts.into_iter().filter(|(key, _)| !key.starts_with(own_id));
            for (key, rate, connections) in others.flat_map(|(_, part)| part.value) {
                peers.0.entry(key).or_default().push(Load { rate, connections });
            }
            if next.is_empty() {
                peers.0.values_mut().for_each(|loads| loads.sort_by_key(|load| load.rate));
                return Ok(peers);
            }
            token = next;
        }
    }
}

/// This gateway's stored report.
#[derive(Default)]
pub struct Report {
    rows: Vec<Row>,
    written: Option<Instant>,
}

impl Report {
    pub async fn replace(&mut self, room: &Room, own_id: &str, loads: BTreeMap<u64, Load>) -> Result<(), ClientError> {
        let rows: Vec<Row> = loads.into_iter().map(|(key, load)| (key, load.rate, load.connections)).collect();
        if rows == self.rows && self.written.is_some_and(|time| time.elapsed() < REPORT_TTL / 3) {
            return Ok(());
        }
        let mut parts = rows.chunks(SUBJECTS_PER_PART);
        for number in 0..rows.len().max(self.rows.len()).div_ceil(SUBJECTS_PER_PART) {
            let (key, mut transaction) = (format!("{PREFIX}{own_id}/{number}"), Transaction::default());
            match parts.next() {
                Some(part) => transaction.put_with_ttl(&key, &part, REPORT_TTL),
                None => transaction.delete(&key),
            }
            transaction.commit(room).await?;
        }
        *self = Report { rows, written: Some(Instant::now()) };
        Ok(())
    }
}
