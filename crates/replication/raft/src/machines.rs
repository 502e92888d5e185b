//! Passes the entries of a group to its state machine, or their sections to the state machines of its shards.

use std::collections::BTreeMap;

use conclave_storage::WriteBatch;
use conclave_types::GroupId;

use crate::ownership::{GroupRecord, Holding};
use crate::sections::{Section, SectionReplies, decode_sections, is_step};
use crate::{Committed, Reply, StateMachine, StateMachineError};

/// Creates the state machine of a shard, which lives as long as the holding.
pub type OpenMachine = Box<dyn FnMut(Holding) -> Box<dyn StateMachine> + Send>;

pub(crate) enum Machines {
    /// One state machine gets all entries as they are.
    Whole(Box<dyn StateMachine>),
    PerShard(ShardMachines),
}

pub(crate) struct ShardMachines {
    group: GroupId,
    open: OpenMachine,
    active: BTreeMap<Holding, ShardMachine>,
    /// The shards that have a section in the batch that is being applied.
    touched: Vec<Holding>,
}

struct ShardMachine {
    machine: Box<dyn StateMachine>,
    sections: Vec<Committed>,
    /// For each of `sections`, the position of its entry in the batch, and its own position in that entry.
    places: Vec<(usize, usize)>,
}

impl Machines {
    pub(crate) fn per_shard(group: GroupId, open: OpenMachine) -> Machines {
        Machines::PerShard(ShardMachines { group, open, active: BTreeMap::new(), touched: Vec::new() })
    }

    pub(crate) fn is_step(&self, payload: &[u8]) -> bool {
        matches!(self, Machines::PerShard(_)) && is_step(payload)
    }

    /// Keeps exactly one state machine for each active shard of `record`.
    pub(crate) fn follow(&mut self, record: &GroupRecord) {
        let Machines::PerShard(ShardMachines { open, active, .. }) = self else { return };
        active.retain(|holding, _| record.holds(*holding));
        for holding in record.holdings() {
            let new = || ShardMachine { machine: open(holding), sections: Vec::new(), places: Vec::new() };
            active.entry(holding).or_insert_with(new);
        }
    }

    pub(crate) fn as_one(&mut self) -> &mut dyn StateMachine {
        match self {
            Machines::Whole(machine) => &mut **machine,
            Machines::PerShard(machines) => machines,
        }
    }
}

impl ShardMachines {
    /// Queues the sections of the entry at `place` at their shards, and returns the number of all its sections.
    fn distribute(&mut self, place: usize, entry: &Committed) -> Result<usize, StateMachineError> {
        let sections = decode_sections(self.group, entry)?;
        let count = sections.len();
        for (position, Section { holding, payload }) in sections.into_iter().enumerate() {
            let Some(shard) = self.active.get_mut(&holding) else { continue };
            if shard.sections.is_empty() {
                self.touched.push(holding);
            }
            shard.sections.push(Committed { payload, ..*entry });
            shard.places.push((place, position));
        }
        Ok(count)
    }
}

impl StateMachine for ShardMachines {
    /// Calls each shard once, because its writes become readable only after the whole batch.
    fn apply(&mut self, entries: &[Committed], writes: &mut WriteBatch) -> Result<Vec<Reply>, StateMachineError> {
        let mut replies: Vec<SectionReplies> = Vec::with_capacity(entries.len());
        for (place, entry) in entries.iter().enumerate() {
            replies.push((0..self.distribute(place, entry)?).map(|_| None).collect());
        }
        for holding in &self.touched {
            let shard = self.active.get_mut(holding).expect("only active shards get sections");
            let answered = shard.machine.apply(&shard.sections, writes)?;
            assert_eq!(answered.len(), shard.sections.len(), "a section without a reply would count as not applied");
            shard.sections.clear();
            for ((entry, section), reply) in shard.places.drain(..).zip(answered) {
                replies[entry][section] = Some(reply);
            }
        }
        Ok(replies.into_iter().map(|replies| Box::new(replies) as Reply).collect())
    }

    fn written(&mut self) {
        for holding in self.touched.drain(..) {
            self.active.get_mut(&holding).expect("only active shards get sections").machine.written();
        }
    }

    fn replaced(&mut self) -> Result<(), StateMachineError> {
        self.active.values_mut().try_for_each(|shard| shard.machine.replaced())
    }
}
