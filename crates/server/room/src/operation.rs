//! The list of all operations. Each is a struct that implements [`Apply`] in a file of its own.

use conclave_types::RoomUid;

use crate::state::State;
use crate::transaction::{Apply, ApplyError, Target};
use crate::{Outcome, TableError};

macro_rules! operations {
    ($($name:ident in $($module:ident)::+ = $kind:expr,)*) => {
        $(pub use crate::$($module::)+$name;)*

        /// A change to a shard's state that is applied atomically.
        #[derive(Debug, Clone, PartialEq, Eq)]
        pub enum Operation {
            $($name($name),)*
        }

        $(impl From<$name> for Operation {
            fn from(operation: $name) -> Self {
                Operation::$name(operation)
            }
        })*

        impl Operation {
            /// Returns an upper bound for the total size of the operation's payload, such as item bodies or document
            /// updates.
            pub fn payload_bytes(&self) -> usize {
                match self {
                    $(Operation::$name(operation) => operation.payload_bytes(),)*
                }
            }

            /// Returns the operation's type number, or `None` if the operation's outcome is not stored for retries. The
            /// type number is stored with the request id.
            pub(crate) fn kind(&self) -> Option<u8> {
                match self.without_condition() {
                    $(Operation::$name(_) => $kind,)*
                }
            }

            pub(crate) fn target(&self) -> Target<'_> {
                match self {
                    $(Operation::$name(operation) => operation.target(),)*
                }
            }

            pub(crate) fn apply(self, state: &mut State<'_>) -> Result<Outcome, ApplyError> {
                match self {
                    $(Operation::$name(operation) => operation.apply(state),)*
                }
            }
        }
    };
}

/// Type number of the operation [`PushUpdate`]. A stored outcome includes the type number of its operation. A host
/// needs this number to recognise a retried push before it has validated the update.
pub(crate) const PUSH_KIND: u8 = 7;

// Name, module and type number of each operation. Type numbers are stored on disk, so never change or reuse one.
// Operations that hosts propose on their own initiative, such as `LeaseItems`, have no type number.
operations! {
    CreateRoom in room::create = Some(1),
    UpdateRoom in room::update = Some(2),
    DeleteRoom in room::delete = Some(3),
    LockRoom in room::lock = Some(151),
    ChangeTrash in trash::change = Some(150),
    AddToTrash in trash::held = Some(152),
    TakeFromTrash in trash::held = Some(153),
    ResumeRoomLife in room::resume_life = Some(121),
    ForgetRoomLives in room::forget_lives = None,
    MoveProject in room::move_project = None,
    AttachSession in session::attach = None,
    SendItems in queue::send = Some(4),
    MergedSends in queue::send = Some(4),
    LeaseItems in queue::lease = None,
    AckDeliveries in queue::ack = Some(5),
    NackDeliveries in queue::nack = Some(11),
    ExtendLeases in queue::extend = Some(12),
    RecordStreamEventCommand in queue::record_stream_event = None,
    ConfigureQueue in queue::configure = Some(13),
    InheritRetries in queue::inherit = None,
    DeleteQueue in queue::delete = Some(19),
    CancelItems in queue::cancel = Some(14),
    MoveItems in queue::move_items = Some(15),
    RedriveItems in queue::move_items = Some(165),
    PurgeItems in queue::purge = Some(16),
    CreateDocument in document::create = Some(6),
    PushUpdate in document::push = Some(PUSH_KIND),
    RenameDocument in document::rename = Some(8),
    DeleteDocument in document::delete = Some(9),
    CreateVersion in document::version::create = Some(17),
    DeleteVersion in document::version::delete = Some(18),
    PostMessage in message::post = Some(10),
    PutEntry in entry::put = Some(20),
    AddToEntry in entry::add = Some(21),
    DeleteEntry in entry::delete = Some(22),
    UpdateStateLimits in entry::update_limits = Some(23),
    Commit in commit = Some(24),
    // It has the type number of the operation inside it.
    Conditional in conditional = None,
    PutSecret in secret::put = Some(25),
    DeleteSecret in secret::delete = Some(26),
    CreateRoomKey in room_key::create = Some(27),
    RedeemInvite in room_key::redeem = Some(28),
    RevokeRoomKey in room_key::revoke = Some(29),
    PutFile in file::put = Some(30),
    CreateUpload in file::create_upload = Some(31),
    UploadPart in file::upload_part = Some(32),
    FinishUpload in file::finish_upload = Some(33),
    DeleteUpload in file::delete_upload = Some(34),
    MoveFile in file::move_file = Some(35),
    DeleteFile in file::delete = Some(36),
    UpdateFileLimits in file::update_limits = Some(37),
    KeepFileVersion in file::keep_version = None,
    UpdateOutbox in outbox::update = None,
    DeleteEntries in entry::delete_prefix = Some(70),
    ImportRecords in archive::import = Some(120),
    AppendToStream in stream::append = Some(38),
    CloseStream in stream::close = Some(39),
    DeleteStream in stream::delete = Some(40),
    UpdateJob in job::update = Some(41),
    CancelJob in job::cancel = Some(42),
    BeginJobWait in job::wait = Some(43),
    SpawnJob in job::spawn = Some(44),
    ParkJob in job::park = Some(45),
    SignalJob in job::signal = Some(46),
    Advance in advance = None,
    AdvanceInTurns in advance::in_turns = None,
}

impl Operation {
    /// Returns the room that the operation affects, or `None` if the operation creates a room or affects the whole
    /// shard.
    pub fn room(&self) -> Option<RoomUid> {
        match self.target() {
            Target::Shard | Target::NewRoom(..) => None,
            Target::Room(room) | Target::Child(room, _) | Target::RoomKey(room, _) | Target::Job(room, _) => Some(room),
        }
    }

    /// Returns the operation inside a [`Conditional`], and any other operation itself.
    pub fn without_condition(&self) -> &Operation {
        match self {
            Operation::Conditional(conditional) => &conditional.operation,
            other => other,
        }
    }

    /// True if the operation's outcome is stored, so that a retry can get the same answer. False for a command that
    /// leases items, for example. That command needs no stored outcome, because each lease records the id of its
    /// receive call, by which the queue recognises a retry.
    pub fn is_durable(&self) -> bool {
        self.kind().is_some()
    }

    /// Runs the operation as a transaction, and rolls back all its changes if it is refused.
    pub(crate) fn transact(self, state: &mut State<'_>) -> Result<Outcome, TableError> {
        state.savepoint();
        match self.apply(state) {
            Ok(outcome) => {
                crate::job::follow_up::run(state)?;
                state.is_firing_timers = false;
                state.keep();
                Ok(outcome)
            }
            Err(ApplyError::Refused(refusal)) => {
                state.rollback();
                Ok(Outcome::Refused(refusal))
            }
            Err(ApplyError::PartRefused(part, refusal)) => {
                state.rollback();
                Ok(Outcome::CommitRefused { part, refusal })
            }
            Err(ApplyError::Table(error)) => Err(error),
        }
    }
}
