//! Does in a stopped store what `Edge::hold_effects` does in a running cluster, so that no worker can come first.

use anyhow::{Context, Result, ensure};
use bytes::Bytes;
use conclave_room::operation::PutEntry;
use conclave_room::{Command, EntryWrite, Origin, Outcome, Pairs, Stamp, TableError, TableReads, read};
use conclave_storage::{Engine, Family, KeyRange, WriteBatch};
use conclave_types::FeatureLevel;
use conclave_types::system::{HOLD_KEY, effects_room};

/// Every backup has the room for this entry, because it announces itself there before its snapshot.
pub fn hold_effects(engine: &dyn Engine, shards: u16, backup: &str) -> Result<()> {
    let tables = Tables(engine);
    let (project, name) = effects_room();
    let slot = conclave_placement::slot(&project, &name);
    let group = conclave_placement::shard_of(slot, shards).group();
    let room = read::find_room(&tables, group, slot, &project, &name)?.context("the backup lacks a system room")?;
    let writer = "conclave-backup".parse()?;
    let write = EntryWrite { room, key: HOLD_KEY.parse()?, writer, condition: None, return_previous: false };
    let value = format!("\"restored from backup {backup}; see `conclave backup allow-effects`\"").into();
    let operation = PutEntry { write, value, headers: Default::default(), ttl_ms: None }.into();
    let stamp = Stamp { level: FeatureLevel::LATEST, ..Stamp::from(read::clock(&tables, group)?) };
    let (applied, writes) =
        conclave_room::apply(group, stamp, vec![Command { origin: Origin::Host, operation }], &tables)?;
    ensure!(matches!(applied.outcomes[..], [Outcome::EntryPut { .. }]), "effects cannot be held back");
    let mut batch = WriteBatch::new();
    for (key, value) in writes {
        match value {
            Some(value) => batch.put(Family::State, key, value),
            None => batch.delete(Family::State, key),
        }
    }
    Ok(engine.write(batch)?)
}

struct Tables<'a>(&'a dyn Engine);

impl TableReads for Tables<'_> {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, TableError> {
        self.0.get(Family::State, key).map_err(|error| TableError(error.to_string()))
    }

    fn scan(&self, from: &[u8], to: &[u8]) -> Pairs<'_> {
        let pairs = self.0.scan(Family::State, KeyRange { from: from.to_vec(), to: to.to_vec() });
        Box::new(pairs.map(|pair| pair.map_err(|error| TableError(error.to_string()))))
    }
}
