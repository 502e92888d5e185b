//! Does in a stopped store what `Edge::hold_effects` does in a running cluster, so that no worker can come first.

use anyhow::{Context, Result, ensure};
use conclave_room::operation::{CreateRoom, PutEntry};
use conclave_room::{Command, EntryWrite, Operation, Origin, Outcome, Stamp, TableReads, Writes, read};
use conclave_types::system::{HOLD_KEY, effects_room};
use conclave_types::{FeatureLevel, ShardId};

use crate::tables::Tables;

pub fn hold_effects(tables: &Tables<'_>, shards: u16, backup: &str) -> Result<()> {
    let (project, name) = effects_room();
    let slot = conclave_placement::slot(&project, &name);
    let shard = conclave_placement::shard_of(slot, shards);
    // The backup has this room, unless it is lost.
    let create = CreateRoom {
        slot,
        project: project.clone(),
        room: name.clone(),
        metadata: Default::default(),
        annotations: Default::default(),
    };
    apply(tables, shard, create.into())?;
    let room = read::find_room(tables, shard, slot, &project, &name)?.context("the backup lacks a system room")?;
    let writer = "conclave-backup".parse()?;
    let write = EntryWrite { room, key: HOLD_KEY.parse()?, writer, condition: None, return_previous: false };
    let value = format!("\"restored from backup {backup}; see `conclave backup allow-effects`\"").into();
    let operation = PutEntry { write, value, headers: Default::default(), ttl_ms: None, keeps_expiry: false }.into();
    ensure!(matches!(apply(tables, shard, operation)?[..], [Outcome::EntryPut { .. }]), "effects cannot be held back");
    Ok(())
}

pub fn apply(tables: &Tables<'_>, shard: ShardId, operation: Operation) -> Result<Vec<Outcome>> {
    let (outcomes, writes) = run(tables, shard, operation)?;
    tables.write(writes).map(|()| outcomes)
}

/// Like [`apply`], but only returns the writes.
pub fn run(reads: &impl TableReads, shard: ShardId, operation: Operation) -> Result<(Vec<Outcome>, Writes)> {
    let stamp = Stamp { level: FeatureLevel::LATEST, ..Stamp::from(read::clock(reads, shard)?) };
    let (applied, writes) =
        conclave_room::apply(shard, stamp, vec![Command { origin: Origin::Host, operation }], reads)?;
    Ok((applied.outcomes, writes))
}
