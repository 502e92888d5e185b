//! Creates queues and changes their settings.

use conclave_types::{FeatureLevel, QueueName, RoomUid};

use super::{Queue, SettingsPatch};
use crate::command::Configure;
use crate::state::State;
use crate::transaction::{Apply, ApplyError, Target};
use crate::{Effect, Outcome, Refusal};

/// Creates a queue, or changes its settings.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ConfigureQueue {
    pub room: RoomUid,
    pub queue: QueueName,
    pub how: Configure,
    pub settings: SettingsPatch,
}

impl Apply for ConfigureQueue {
    fn target(&self) -> Target<'_> {
        Target::Child(self.room, self.queue.as_bytes())
    }

    fn apply(self, state: &mut State<'_>) -> Result<Outcome, ApplyError> {
        let ConfigureQueue { room, queue: ref name, how, settings } = self;
        let mut queue = match how {
            Configure::Create => Queue::find_or_prepare_new(state, room, name)?,
            Configure::Update => Queue::find(state, room, name)?,
        };
        if how == Configure::Create && !queue.is_new {
            return Err(Refusal::QueueExists.into());
        }
        let most_before = queue.header.settings.max_deliveries_per_consumer();
        if state.level >= FeatureLevel(5) {
            queue.header.settings.note_own(&settings);
        }
        settings.apply(&mut queue.header.settings);
        if queue.header.settings.dead_letter_queue.as_ref() == Some(name) {
            return Err(Refusal::SameQueue.into());
        }
        // The new settings may allow deliveries that the old settings blocked, so wake the waiting consumers. If the
        // lease limit per consumer was raised, also wake the consumers that had reached the old limit.
        queue.wake();
        if queue.header.settings.max_deliveries_per_consumer() > most_before {
            state.emit(Effect::ConsumersFreed { room, queue: name.clone() });
        }
        Ok(Outcome::QueueConfigured { revision: queue.store(state)? })
    }
}
