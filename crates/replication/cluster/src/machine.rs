//! The metadata group's state machine. It keeps the whole cluster table in memory, because readers need all of it.

use std::sync::Arc;

use conclave_raft::{Committed, Reply, StateMachine, StateMachineError};
use conclave_storage::{Engine, EngineError, WriteBatch};
use tokio::sync::watch;

use crate::apply::{Applied, MetaRefusal, apply};
use crate::command::MetaCommand;
use crate::table::{ClusterTable, TableRevision};
use crate::{TableSender, TableWatch};

/// Result of an applied command.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct MetaOutcome {
    /// Revision of the table after the command.
    pub revision: TableRevision,
    /// False if the command changed nothing, because the cluster table was already in the requested state.
    pub changed: bool,
}

/// The reply type of the metadata state machine.
pub(crate) type MetaReply = Result<MetaOutcome, MetaRefusal>;

pub struct MetadataStateMachine {
    engine: Arc<dyn Engine>,
    /// The cluster table after the last `apply`. May be newer than the table that watchers see through `published`.
    table: Option<Arc<ClusterTable>>,
    published: TableSender,
}

impl MetadataStateMachine {
    /// Loads the state machine from the engine. Also returns a watch on the table that it publishes.
    pub fn open(engine: Arc<dyn Engine>) -> Result<(MetadataStateMachine, TableWatch), EngineError> {
        let (published, watch) = watch::channel(None);
        Ok((MetadataStateMachine::load_and_publish_table(engine, published)?, watch))
    }

    /// Loads the state machine from the engine. The state machine sends each version of the cluster table to
    /// `published`, unless that channel already holds the same or a later revision.
    pub(crate) fn load_and_publish_table(
        engine: Arc<dyn Engine>,
        published: TableSender,
    ) -> Result<MetadataStateMachine, EngineError> {
        let table = load(engine.as_ref())?;
        publish(&published, table.clone());
        Ok(MetadataStateMachine { engine, table, published })
    }

    fn apply_meta_command(&mut self, command: &MetaCommand) -> MetaReply {
        let revision = |table: &Option<Arc<ClusterTable>>| table.as_ref().map(|table| table.revision);
        match apply(self.table.as_deref(), command)? {
            Applied::Changed(table) => {
                let revision = table.revision;
                self.table = Some(Arc::new(table));
                Ok(MetaOutcome { revision, changed: true })
            }
            Applied::Unchanged => {
                Ok(MetaOutcome { revision: revision(&self.table).unwrap_or_default(), changed: false })
            }
        }
    }
}

impl StateMachine for MetadataStateMachine {
    fn apply(&mut self, entries: &[Committed], writes: &mut WriteBatch) -> Result<Vec<Reply>, StateMachineError> {
        let before = self.table.clone();
        let mut replies: Vec<Reply> = Vec::with_capacity(entries.len());
        for entry in entries {
            let command = MetaCommand::decode(&entry.payload)
                .map_err(|error| StateMachineError::Entry { index: entry.index, reason: error.to_string() })?;
            let reply = self.apply_meta_command(&command);
            if let Err(refusal) = &reply {
                tracing::info!(index = entry.index, %refusal, "a metadata command was refused");
            }
            replies.push(Box::new(reply));
        }
        if let Some(table) = &self.table
            && before.as_ref().is_none_or(|before| before.revision != table.revision)
        {
            table.store(before.as_deref(), writes);
        }
        Ok(replies)
    }

    fn written(&mut self) {
        publish(&self.published, self.table.clone());
    }

    fn replaced(&mut self) -> Result<(), StateMachineError> {
        self.table = load(self.engine.as_ref())?;
        publish(&self.published, self.table.clone());
        Ok(())
    }
}

/// Makes `table` the host's current cluster table, unless the host has already received this or a later revision from
/// another host.
pub(crate) fn publish(published: &TableSender, table: Option<Arc<ClusterTable>>) {
    published.send_if_modified(|current| {
        let is_new = revision_of(current) < revision_of(&table);
        if is_new {
            *current = table;
        }
        is_new
    });
}

fn revision_of(table: &Option<Arc<ClusterTable>>) -> TableRevision {
    table.as_ref().map(|table| table.revision).unwrap_or_default()
}

pub(crate) fn load(engine: &dyn Engine) -> Result<Option<Arc<ClusterTable>>, EngineError> {
    Ok(ClusterTable::load(engine)?.map(Arc::new))
}

#[cfg(test)]
mod tests {
    use conclave_storage::{Family, MemoryEngine};

    use super::*;
    use crate::apply::tests::commands;
    use crate::table::stored::TABLE_KEY;

    fn entries(commands: &[MetaCommand]) -> Vec<Committed> {
        (1..)
            .zip(commands)
            .map(|(index, command)| Committed { index, payload: command.encode(), awaited: true })
            .collect()
    }

    fn run(machine: &mut MetadataStateMachine, commands: &[MetaCommand]) -> Vec<MetaReply> {
        let mut writes = WriteBatch::new();
        let replies = machine.apply(&entries(commands), &mut writes).unwrap();
        machine.engine.write(writes).unwrap();
        machine.written();
        replies.into_iter().map(|reply| *reply.downcast().unwrap()).collect()
    }

    #[test]
    fn cluster_table_is_published_after_it_is_stored_and_is_loaded_again_on_reopen() {
        let engine: Arc<dyn Engine> = Arc::new(MemoryEngine::new());
        let (mut machine, watch) = MetadataStateMachine::open(engine.clone()).unwrap();
        let mut writes = WriteBatch::new();
        machine.apply(&entries(&commands()), &mut writes).unwrap();
        assert!(watch.borrow().is_none(), "published before it was written");
        engine.write(writes).unwrap();
        machine.written();
        let table = watch.borrow().clone().unwrap();
        assert_eq!(table.revision, TableRevision(8));

        let (_, again) = MetadataStateMachine::open(engine).unwrap();
        assert_eq!(*again.borrow(), Some(table));
    }

    #[test]
    fn refused_command_returns_an_error_reply_and_changes_nothing() {
        let (mut machine, mut watch) = MetadataStateMachine::open(Arc::new(MemoryEngine::new())).unwrap();
        let later = &commands()[1..2];
        assert_eq!(run(&mut machine, later), vec![Err(MetaRefusal::NotBootstrapped)]);
        assert!(!watch.has_changed().unwrap());
        let all = commands();
        run(&mut machine, &all);
        watch.mark_unchanged();
        let again = run(&mut machine, &all[..1]);
        assert_eq!(again, vec![Ok(MetaOutcome { revision: TableRevision(8), changed: false })]);
        assert!(!watch.has_changed().unwrap());
    }

    #[test]
    fn stored_table_does_not_depend_on_how_commands_are_batched() {
        let dump = |splits: &[usize]| {
            let (mut machine, _) = MetadataStateMachine::open(Arc::new(MemoryEngine::new())).unwrap();
            let mut rest = commands();
            for split in splits {
                let tail = rest.split_off(*split);
                run(&mut machine, &rest);
                rest = tail;
            }
            run(&mut machine, &rest);
            machine.engine.get(Family::State, &TABLE_KEY).unwrap()
        };
        assert_eq!(dump(&[]), dump(&[1, 1, 1, 1, 1]));
        assert_eq!(dump(&[]), dump(&[3]));
    }

    #[test]
    fn undecodable_entry_stops_the_metadata_replica() {
        let (mut machine, _) = MetadataStateMachine::open(Arc::new(MemoryEngine::new())).unwrap();
        let entry = Committed { index: 7, payload: vec![0xff].into(), awaited: false };
        let stopped = machine.apply(&[entry], &mut WriteBatch::new());
        assert!(matches!(stopped, Err(StateMachineError::Entry { index: 7, .. })));
    }

    #[test]
    fn a_snapshot_replaces_the_table() {
        let (mut source, _) = MetadataStateMachine::open(Arc::new(MemoryEngine::new())).unwrap();
        run(&mut source, &commands());
        let engine: Arc<dyn Engine> = Arc::new(MemoryEngine::new());
        let (mut machine, watch) = MetadataStateMachine::open(engine.clone()).unwrap();
        let mut writes = WriteBatch::new();
        writes.put(Family::State, TABLE_KEY, source.table.as_ref().unwrap().encode());
        engine.write(writes).unwrap();
        machine.replaced().unwrap();
        assert_eq!(*watch.borrow(), source.table);
    }
}
