//! Lists the kinds of command and timer, so that a new kind fails the test until a story has it.

use super::*;

/// The class of the keys of timers. It is followed by the deadline, the room and the kind.
const TIMERS: u8 = 3;
const KIND_OFFSET: usize = 21;

macro_rules! commands {
    ($($name:ident)*) => {
        pub const COMMANDS: &[&str] = &[$(stringify!($name)),*];

        /// If this does not compile, add the new operation to the list below, and play it in `stories.rs`.
        pub fn command_name(operation: &Operation) -> &'static str {
            match operation {
                $(Operation::$name(_) => stringify!($name),)*
            }
        }
    };
}

commands! {
    CreateRoom UpdateRoom DeleteRoom ResumeRoomLife ForgetRoomLives AttachSession SendItems MergedSends LeaseItems
    AckDeliveries NackDeliveries ExtendLeases RecordStreamEventCommand ConfigureQueue InheritRetries DeleteQueue
    CancelItems MoveItems RedriveItems PurgeItems CreateDocument PushUpdate RenameDocument DeleteDocument CreateVersion
    DeleteVersion PostMessage PutEntry AddToEntry DeleteEntry UpdateStateLimits Commit PutSecret DeleteSecret
    CreateRoomKey RedeemInvite RevokeRoomKey PutFile CreateUpload UploadPart FinishUpload DeleteUpload MoveFile
    DeleteFile UpdateFileLimits KeepFileVersion UpdateOutbox DeleteEntries ImportRecords AppendToStream CloseStream
    DeleteStream UpdateJob CancelJob BeginJobWait SpawnJob ParkJob SignalJob Advance AdvanceInTurns
    LockRoom ChangeTrash MoveProject AddToTrash TakeFromTrash Conditional
}

/// Returns the codes of all kinds of timer, by asking the state machine to fire one of each code.
pub fn timers() -> BTreeSet<u8> {
    let is_known = |kind: &u8| {
        let (engine, mut key) = (MemoryEngine::default(), prefix(TIMERS));
        key.resize(KIND_OFFSET, 0);
        key.push(*kind);
        Tables(&engine).write([(key, Some(Default::default()))].into_iter().collect()).unwrap();
        let commands = vec![Command { origin: Origin::Host, operation: Advance { limit: 1 }.into() }];
        let applied = conclave_room::apply(SHARD, Timestamp(1), commands, &Tables(&engine));
        !applied.is_err_and(|error| error.0.ends_with("unknown kind"))
    };
    (0..=u8::MAX).filter(is_known).collect()
}

/// Returns the deadline and the code of the timer that fires next.
pub fn next_timer(engine: &MemoryEngine) -> Option<(u64, u8)> {
    let [start, end] = [TIMERS, TIMERS + 1].map(prefix);
    let (key, _) = Tables(engine).scan(&start, &end).next()?.unwrap();
    Some((u64::from_be_bytes(*key[start.len()..].first_chunk()?), key[KIND_OFFSET]))
}

fn prefix(class: u8) -> Vec<u8> {
    [&SHARD.key_prefix()[..], &[class]].concat()
}
