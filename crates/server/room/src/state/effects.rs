//! Collects the effects of one log entry: the notifications that the host acts on, such as waking a consumer.
//!
//! A command's effects are buffered until the command succeeds, and are dropped if the command is refused. Each queue's
//! effects are emitted once per log entry, however many commands changed the queue.

use std::collections::{BTreeMap, BTreeSet};

use conclave_types::{ParticipantName, QueueName, Revision, RoomUid, SessionId};

use crate::keys::QueueNumber;
use crate::{Change, ChangeKind, CommitSpan, Effect, Origin, Role};

/// Participant and session that watchers see as the author of a change.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Actor {
    pub participant: Option<ParticipantName>,
    pub session: Option<SessionId>,
}

impl Actor {
    pub fn of(origin: &Origin) -> Self {
        match origin {
            Origin::Host => Actor::default(),
            Origin::Call { participant } | Origin::Request { participant, .. } => {
                Actor { participant: Some(participant.clone()), session: None }
            }
            Origin::Session(frame) => Actor { participant: Some(frame.owner.clone()), session: Some(frame.session) },
        }
    }

    /// Keeps only what this actor has in common with `other`. Clears the participant if the two have different
    /// participants, and clears the session if they have different sessions.
    fn and(&mut self, other: &Actor) {
        if self.participant != other.participant {
            self.participant = None;
        }
        if self.session != other.session {
            self.session = None;
        }
    }
}

type QueueId = (RoomUid, QueueNumber);

#[derive(Default)]
pub(super) struct Effects {
    pub role: Role,
    kept: Vec<Effect>,
    queues_woken: BTreeSet<(RoomUid, QueueName)>,
    consumers_freed: BTreeSet<(RoomUid, QueueName, String)>,
    queues_changed: BTreeMap<QueueId, Actor>,
    /// Revision ranges of the commits (atomic groups of writes) in this log entry. Maps each commit's room and last
    /// revision to its first revision.
    commits: BTreeMap<(RoomUid, Revision), Revision>,
    of_command: Vec<Effect>,
    changed_by_command: Vec<QueueId>,
}

impl Effects {
    pub fn emit(&mut self, effect: Effect) {
        let is_for_clients = match &effect {
            Effect::Changed(Change { kind, .. }) => !matches!(kind, ChangeKind::DocumentUpdated { .. }),
            other => matches!(other, Effect::QueueReady { .. } | Effect::ConsumerFreed { .. }),
        };
        if self.role == Role::Leader || !is_for_clients {
            self.of_command.push(effect);
        }
    }

    pub fn queue_changed(&mut self, room: RoomUid, queue: QueueNumber) {
        if self.role == Role::Leader {
            self.changed_by_command.push((room, queue));
        }
    }

    pub fn record_commit_revision_range(&mut self, room: RoomUid, span: CommitSpan) {
        self.commits.insert((room, span.last), span.first);
    }

    /// Discards the effects of the current command.
    pub fn discard_command_effects(&mut self) {
        self.of_command.clear();
        self.changed_by_command.clear();
    }

    /// Prepares the buffers for the next batch. Shrinks them, so that one large command pins no memory.
    pub fn shrink(&mut self) {
        const KEPT_EFFECTS: usize = 4;
        self.discard_command_effects();
        self.of_command.shrink_to(KEPT_EFFECTS);
        self.changed_by_command.shrink_to(KEPT_EFFECTS);
    }

    /// Adds the current command's effects to the log entry's effects. Skips an effect that wakes a queue or consumer if
    /// the log entry already has the same effect.
    pub fn commit_command_effects(&mut self, actor: &Actor) {
        for effect in self.of_command.drain(..) {
            let is_new = match &effect {
                Effect::QueueReady { room, queue } => self.queues_woken.insert((*room, queue.clone())),
                Effect::ConsumerFreed { room, queue, consumer } => {
                    self.consumers_freed.insert((*room, queue.clone(), consumer.clone()))
                }
                _ => true,
            };
            if is_new {
                self.kept.push(effect);
            }
        }
        for queue in self.changed_by_command.drain(..) {
            self.queues_changed.entry(queue).and_modify(|others| others.and(actor)).or_insert_with(|| actor.clone());
        }
    }

    /// Returns the queues that the log entry changed, each with the participant and session that made the changes.
    pub fn take_changed_queues(&mut self) -> BTreeMap<QueueId, Actor> {
        std::mem::take(&mut self.queues_changed)
    }

    /// Returns all effects of the log entry, together with `changes`. `changes` has the events for the queues that the
    /// entry changed. In the result, the change events for watchers come first, ordered by revision.
    pub fn take(&mut self, changes: Vec<Effect>) -> Vec<Effect> {
        self.queues_woken.clear();
        self.consumers_freed.clear();
        let mut effects = std::mem::take(&mut self.kept);
        effects.extend(changes);
        self.set_commit_revisions(&mut effects);
        effects.sort_by_key(|effect| match effect {
            Effect::Changed(change) => (false, change.revision),
            _ => (true, Revision(0)),
        });
        effects
    }

    /// Sets `commit_revision` in each change that belongs to a commit (an atomic group of writes) in the current log
    /// entry. The value is that commit's last revision.
    fn set_commit_revisions(&mut self, effects: &mut [Effect]) {
        let commits = std::mem::take(&mut self.commits);
        for effect in effects {
            if let Effect::Changed(change) = effect
                && let Some(((room, last), first)) = commits.range((change.room, change.revision)..).next()
                && *room == change.room
                && *first <= change.revision
            {
                change.commit_revision = *last;
            }
        }
    }
}
