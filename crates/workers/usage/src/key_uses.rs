//! Notes when each API key was last used, as the entries `keys/ID` of the project's system room `usage`.

use std::collections::BTreeMap;
use std::time::Duration;

use conclave_client::ClientError;
use conclave_edge::{Edge, Room, Transaction};
use conclave_proto::time::timestamp;
use conclave_proto::v1::ApiKey;
use conclave_types::Timestamp;
use conclave_types::limits::MAX_COMMIT_WRITES;
use parking_lot::RwLock;

const PREFIX: &str = "keys/";
/// Time after a use in which further uses write nothing.
const STEP_MS: u64 = 60 * 60 * 1_000;
/// Time after which the entry of an unused key goes, so that ended keys leave nothing behind.
const KEPT_FOR: Duration = Duration::from_hours(365 * 24);

#[derive(Default)]
pub struct KeyUses(RwLock<BTreeMap<String, Use>>);

#[derive(Clone, Copy, PartialEq)]
struct Use {
    time_ms: u64,
    is_stored: bool,
}

impl KeyUses {
    /// Takes the value of `AuditEvent.credential`.
    pub fn note(&self, credential: &str, edge: &Edge) {
        // The ids of derived keys contain a dot, and no list shows them.
        let Some(kid) = credential.strip_prefix("apiKeys/").filter(|kid| !kid.contains('.')) else { return };
        let time_ms = edge.now_ms();
        let is_recent = |known: &Use| known.time_ms.abs_diff(time_ms) < STEP_MS;
        if !self.0.read().get(kid).is_some_and(is_recent) {
            let mut uses = self.0.write();
            uses.retain(|_, known| !known.is_stored || is_recent(known));
            uses.insert(kid.into(), Use { time_ms, is_stored: false });
        }
    }

    /// True if a use has waited for `delay`.
    pub fn are_due(&self, edge: &Edge, delay: Duration) -> bool {
        let has_waited = |known: &Use| u128::from(edge.now_ms().abs_diff(known.time_ms)) >= delay.as_millis();
        self.0.read().values().any(|known| !known.is_stored && has_waited(known))
    }

    pub fn clear(&self) {
        self.0.write().clear();
    }

    pub async fn store(&self, room: &Room) -> Result<(), ClientError> {
        let unstored: Vec<_> = self.0.read().clone().into_iter().filter(|(_, known)| !known.is_stored).collect();
        for uses in unstored.chunks(MAX_COMMIT_WRITES) {
            let mut transaction = Transaction::default();
            for (kid, known) in uses {
                transaction.put_with_ttl(&format!("{PREFIX}{kid}"), &known.time_ms, KEPT_FOR);
            }
            transaction.commit(room).await?;
            for (kid, stored) in uses {
                self.0.write().entry(kid.clone()).and_modify(|known| known.is_stored |= known == stored);
            }
        }
        Ok(())
    }
}

/// Returns the used keys, with only their names and times.
pub async fn list(room: &Room) -> Result<Vec<ApiKey>, ClientError> {
    let entries = room.list(PREFIX, false, usize::MAX).await?;
    let describe = |entry| ApiKey {
        last_use_time: conclave_edge::Stored::decode(entry).map(|stored| timestamp(Timestamp(stored.value))),
        name: format!("projects/{}/apiKeys/{}", room.actor.project, entry.key),
        ..Default::default()
    };
    Ok(entries.iter().map(describe).collect())
}
