//! What jobs and streams have in common: their ends, their refusals, and the room's count of their bytes.

use conclave_types::RoomUid;
use conclave_types::job::MAX_ROOM_OUTPUT_BYTES;

use crate::codec::{Reader, Record, Writer};
use crate::state::{State, load};
use crate::transaction::ApplyError;
use crate::{Refusal, TableError};

/// The way in which a job or a stream has ended.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Conclusion {
    Complete,
    Failed(String),
    Cancelled,
}

impl Conclusion {
    /// Stands in for an error that the reader may not see.
    pub const HIDDEN_ERROR: &str = "the job has failed";

    /// Returns the end that a job's streams get. Their readers may not be allowed to see the job's error.
    pub fn for_streams(&self) -> Conclusion {
        match self {
            Conclusion::Failed(_) => Conclusion::Failed(Conclusion::HIDDEN_ERROR.into()),
            other => other.clone(),
        }
    }

    pub(crate) fn write(conclusion: Option<&Conclusion>, writer: &mut Writer) {
        match conclusion {
            None => writer.u8(0),
            Some(Conclusion::Complete) => writer.u8(1),
            Some(Conclusion::Cancelled) => writer.u8(2),
            Some(Conclusion::Failed(error)) => {
                writer.u8(3);
                writer.bytes(error.as_bytes());
            }
        }
    }

    pub(crate) fn read(reader: &mut Reader) -> Result<Option<Conclusion>, TableError> {
        Ok(match reader.u8()? {
            0 => None,
            1 => Some(Conclusion::Complete),
            2 => Some(Conclusion::Cancelled),
            3 => Some(Conclusion::Failed(reader.text()?)),
            _ => return Err(reader.damaged("unknown conclusion")),
        })
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum OutputRefusal {
    JobNotFound,
    JobsFull,
    TooManyStreamsOfJob,
    StreamNotFound,
    StreamClosed,
    /// The stream belongs to a job, and the write is not fenced by that job.
    StreamHeld,
    StreamsFull,
    ContentTypeDiffers,
    EndDiffers {
        end: u64,
    },
    JobEnded,
    SignalRepeated,
    TooManySignals,
    TooManyOpenWaits,
    TooManyWaits,
    ChildTooDeep,
    ChildInGroupOfAncestor,
    StepKindDiffers,
    WaitNotFound,
}

impl OutputRefusal {
    pub(crate) fn write(self, writer: &mut Writer) {
        writer.u8(match self {
            OutputRefusal::JobNotFound => 1,
            OutputRefusal::JobsFull => 2,
            OutputRefusal::TooManyStreamsOfJob => 3,
            OutputRefusal::StreamNotFound => 4,
            OutputRefusal::StreamClosed => 5,
            OutputRefusal::StreamHeld => 6,
            OutputRefusal::StreamsFull => 7,
            OutputRefusal::ContentTypeDiffers => 8,
            OutputRefusal::EndDiffers { .. } => 9,
            OutputRefusal::JobEnded => 10,
            OutputRefusal::SignalRepeated => 11,
            OutputRefusal::TooManySignals => 12,
            OutputRefusal::TooManyOpenWaits => 13,
            OutputRefusal::TooManyWaits => 14,
            OutputRefusal::ChildTooDeep => 15,
            OutputRefusal::ChildInGroupOfAncestor => 16,
            OutputRefusal::StepKindDiffers => 17,
            OutputRefusal::WaitNotFound => 18,
        });
        if let OutputRefusal::EndDiffers { end } = self {
            writer.varint(end);
        }
    }

    pub(crate) fn read(reader: &mut Reader) -> Result<OutputRefusal, TableError> {
        Ok(match reader.u8()? {
            1 => OutputRefusal::JobNotFound,
            2 => OutputRefusal::JobsFull,
            3 => OutputRefusal::TooManyStreamsOfJob,
            4 => OutputRefusal::StreamNotFound,
            5 => OutputRefusal::StreamClosed,
            6 => OutputRefusal::StreamHeld,
            7 => OutputRefusal::StreamsFull,
            8 => OutputRefusal::ContentTypeDiffers,
            9 => OutputRefusal::EndDiffers { end: reader.varint()? },
            10 => OutputRefusal::JobEnded,
            11 => OutputRefusal::SignalRepeated,
            12 => OutputRefusal::TooManySignals,
            13 => OutputRefusal::TooManyOpenWaits,
            14 => OutputRefusal::TooManyWaits,
            15 => OutputRefusal::ChildTooDeep,
            16 => OutputRefusal::ChildInGroupOfAncestor,
            17 => OutputRefusal::StepKindDiffers,
            18 => OutputRefusal::WaitNotFound,
            _ => return Err(reader.damaged("unknown refusal")),
        })
    }
}

impl From<OutputRefusal> for ApplyError {
    fn from(refusal: OutputRefusal) -> ApplyError {
        Refusal::Output(refusal).into()
    }
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct OutputSizes {
    pub jobs: u64,
    pub streams: u64,
}

/// One of the [`OutputSizes`].
#[derive(Clone, Copy)]
pub(crate) enum Output {
    Jobs,
    Streams,
}

impl Output {
    /// Counts `after` bytes in place of `before`. Refuses to grow beyond the room's limit.
    pub fn resize(self, state: &mut State<'_>, room: RoomUid, before: u64, after: u64) -> Result<(), ApplyError> {
        if before == after || self.count(state, room, before, after)? <= MAX_ROOM_OUTPUT_BYTES || after < before {
            return Ok(());
        }
        Err(match self {
            Output::Jobs => OutputRefusal::JobsFull.into(),
            Output::Streams => OutputRefusal::StreamsFull.into(),
        })
    }

    /// Counts bytes that no limit refuses.
    pub fn add(self, state: &mut State<'_>, room: RoomUid, bytes: u64) -> Result<(), TableError> {
        self.count(state, room, 0, bytes).map(drop)
    }

    pub fn release(self, state: &mut State<'_>, room: RoomUid, bytes: u64) -> Result<(), TableError> {
        self.count(state, room, bytes, 0).map(drop)
    }

    fn count(self, state: &mut State<'_>, room: RoomUid, before: u64, after: u64) -> Result<u64, TableError> {
        let key = state.keys.output_sizes(room);
        let mut sizes: OutputSizes = load(&state.overlay, &key)?.unwrap_or_default();
        let size = match self {
            Output::Jobs => &mut sizes.jobs,
            Output::Streams => &mut sizes.streams,
        };
        let total = (*size + after).saturating_sub(before);
        *size = total;
        state.overlay.put(key, sizes.encode());
        Ok(total)
    }
}

impl Record for OutputSizes {
    const NAME: &'static str = "sizes of jobs and streams";

    fn write(&self, writer: &mut Writer) {
        writer.varint(self.jobs);
        writer.varint(self.streams);
    }

    fn read(reader: &mut Reader) -> Result<Self, TableError> {
        Ok(OutputSizes { jobs: reader.varint()?, streams: reader.varint()? })
    }
}
