//! Applies log entries to the state of a shard.
//!
//! Applying an entry first advances the shard's clock to the leader's time stamp, and sets the feature level. The clock
//! never moves backwards. The entry's commands then run in order. Each command runs its one operation as a transaction
//! on the shard's `State`. If a command is refused, its transaction is rolled back, and the reason for the refusal
//! becomes the command's outcome. Even a refused command updates the records that detect retries: the session's
//! sequence number, or the result stored for the request id.
//!
//! This module writes nothing to storage. The caller commits the writes of a [`Batch`] atomically with the applied log
//! index, so a crash keeps either all of these writes or none.

use bytes::Bytes;
use conclave_types::ShardId;

use crate::session::frame;
use crate::session::sends::Sends;
use crate::state::{Actor, State, Warm};
use crate::{Applied, Command, NewValue, Operation, Origin, Outcome, Stamp, TableError, TableReads, request};

/// Keys and their new values (`None` deletes), in key order, each key once.
pub type Writes = Vec<(Vec<u8>, Option<Bytes>)>;

/// Decides which effects a replica builds. The stored state never depends on it.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Role {
    #[default]
    Leader,
    /// Serves no client, and so omits the frequent effects that only wake consumers and watchers.
    Follower,
}

/// Log entries of one shard whose changes are written together. Each entry sees the changes of the earlier entries.
///
/// After an error the batch must be discarded and the replica must stop, because continuing would make the replica
/// diverge.
pub struct Batch<'a> {
    state: State<'a>,
}

impl<'a> Batch<'a> {
    /// Begins a batch over the stored state. `warm` is the previous batch's cache of decoded records. Fails if a newer
    /// software version wrote the state.
    pub fn new(shard: ShardId, reads: &'a dyn TableReads, warm: Warm) -> Result<Self, TableError> {
        Ok(Batch { state: State::new(shard, reads, warm)? }.with_role(Role::Leader))
    }

    pub fn with_role(mut self, role: Role) -> Self {
        self.state.set_role(role);
        self
    }

    /// Applies the commands of one log entry, at the time and feature level that the leader recorded in `stamp`.
    pub fn apply(&mut self, stamp: impl Into<Stamp>, commands: Vec<Command>) -> Result<Applied, TableError> {
        self.run(stamp.into(), commands, true)
    }

    /// Like [`Self::apply`], for a log entry whose outcomes no client is waiting for, as on a follower. The outcome of
    /// a command that leases queue items may then omit the leased items.
    pub fn follow(&mut self, stamp: impl Into<Stamp>, commands: Vec<Command>) -> Result<Applied, TableError> {
        self.run(stamp.into(), commands, false)
    }

    fn run(&mut self, stamp: Stamp, commands: Vec<Command>, is_awaited: bool) -> Result<Applied, TableError> {
        self.state.begin_log_entry(stamp, is_awaited);
        let mut outcomes = Vec::with_capacity(commands.iter().map(Command::outcomes).sum());
        apply_commands(&mut self.state, commands, &mut outcomes)?;
        request::schedule_expiry(&mut self.state);
        let effects = self.state.end_entry()?;
        let endings = std::mem::take(&mut self.state.endings);
        Ok(Applied { outcomes, effects, endings, clock: self.state.clock() })
    }

    /// Passes the batch's writes to `store`, in key order, and returns its cache of decoded records. The caller must
    /// write all of them to storage atomically. Once the writes are stored, the next batch may reuse the cache.
    pub fn finish_into(self, store: impl FnMut(&[u8], NewValue<'_>)) -> Warm {
        self.state.finish(store)
    }

    /// Like [`Self::finish_into`], but collects the writes.
    pub fn finish(self) -> (Writes, Warm) {
        let mut writes = Writes::new();
        let warm = self.finish_into(|key, value| writes.push((key.to_vec(), value.into_bytes())));
        (writes, warm)
    }
}

/// Applies a single log entry, without batching it with other entries. Returns the result and the writes to store.
pub fn apply(
    shard: ShardId,
    stamp: impl Into<Stamp>,
    commands: Vec<Command>,
    reads: &impl TableReads,
) -> Result<(Applied, Writes), TableError> {
    let mut batch = Batch::new(shard, reads, Warm::default())?;
    let applied = batch.apply(stamp, commands)?;
    Ok((applied, batch.finish().0))
}

fn apply_commands(
    state: &mut State<'_>,
    commands: Vec<Command>,
    outcomes: &mut Vec<Outcome>,
) -> Result<(), TableError> {
    let mut commands = commands.into_iter().peekable();
    while let Some(command) = commands.next() {
        if let Some(mut sends) = Sends::begin(state, &command, commands.peek())? {
            sends.take(state, command, outcomes)?;
            while let Some(next) = commands.next_if(|next| sends.fits(next)) {
                sends.take(state, next, outcomes)?;
            }
            sends.end(state)?;
        } else if matches!(command.operation, Operation::MergedSends(_)) {
            // `MergedSends` combines several queue sends. They cannot be applied in one step here, because their
            // session has no stored record yet, or because one of them may be refused. So split them into separate
            // commands, and apply those one by one.
            apply_commands(state, command.split_into_single_sends(), outcomes)?;
        } else {
            outcomes.push(run(state, command)?);
        }
    }
    Ok(())
}

fn run(state: &mut State<'_>, command: Command) -> Result<Outcome, TableError> {
    let Command { origin, operation } = command;
    state.set_actor(Actor::of(&origin));
    match origin {
        Origin::Session(session_frame) if operation.is_durable() => frame::run(state, session_frame, operation),
        Origin::Request { project, participant, request_id } => {
            request::run(state, &project, &participant, &request_id, operation)
        }
        Origin::Host | Origin::Call { .. } | Origin::Session(_) => operation.transact(state),
    }
}
