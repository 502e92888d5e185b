//! Reads the totals of a room, the time of its last change, and the facts that show whether its queues are stuck.

use std::collections::BTreeMap;
use std::ops::Range;

use conclave_types::{QueueName, Revision, RoomUid, ShardId, Timestamp};

use super::QueueView;
use crate::codec::Record;
use crate::entry::changes::ChangeRecord;
use crate::keys::Keys;
use crate::message::MessageLogSummary;
use crate::queue::dead_letter::dead_letter_queue_name;
use crate::queue::{QueueHeader, QueueStatus};
use crate::read::{ItemStatus, RoomSize, list_documents, messages, room_size, scan_items};
use crate::state::load;
use crate::{FilesHeader, ReverseReads, StateHeader, StoredFileChange, TableError};

#[derive(Debug)]
pub struct RoomOverview {
    pub size: RoomSize,
    pub documents: u64,
    pub entries: u64,
    pub messages: u64,
    pub files: u64,
    pub queues: Vec<QueueOverview>,
    /// Time of the newest change that the room still stores. Queues store theirs to ten seconds.
    pub last_activity: Option<Timestamp>,
}

#[derive(Debug)]
pub struct QueueOverview {
    pub view: QueueView,
    pub dead_letter_queue: QueueName,
    /// True if the queue delivered an item in the current or the previous period of ten seconds.
    pub delivered_recently: bool,
    /// True if another queue names this one for its dead letters, and it has had some. A copy of a room has the items
    /// of its original, but not the totals, so the first item tells too.
    pub takes_dead_letters: bool,
}

/// Summarizes a room. The cost grows with the number of its queues, documents and versions.
pub fn room_overview(
    reads: &impl ReverseReads,
    shard: ShardId,
    room: RoomUid,
    now: Timestamp,
) -> Result<RoomOverview, TableError> {
    let keys = Keys::new(shard);
    let documents = list_documents(reads, shard, room, None, usize::MAX)?;
    let mut times: Vec<_> = documents.iter().map(|document| document.update_time).collect();

    let mut queues = Vec::new();
    let headers = keys.queue_headers_key_range(room);
    for pair in reads.scan(&headers.start, &headers.end) {
        let mut header = QueueHeader::decode(pair?.1)?;
        if header.standing != QueueStatus::Deleted {
            times.push(header.create_time.max(header.meter.window_start()));
            let delivered = header.meter.counts_of_previous_time_window(now).delivered + header.meter.at(now).delivered;
            let dead_letter_queue = dead_letter_queue_name(&header)?;
            queues.push(QueueOverview {
                view: QueueView::of(header),
                dead_letter_queue,
                delivered_recently: delivered > 0,
                takes_dead_letters: false,
            });
        }
    }
    mark_dead_letter_queues(reads, shard, room, &mut queues)?;

    let log: MessageLogSummary = load(reads, &keys.message_log(room))?.unwrap_or_default();
    let before_last = Revision(log.last.0.saturating_sub(1));
    times.extend(messages(reads, shard, room, before_last, 1, 0)?.first().map(|message| message.time));
    let files = FilesHeader::load(reads, &keys, room)?;
    times.extend(last::<StoredFileChange>(reads, keys.file_changes(room, files.trimmed_to))?.map(|change| change.time));
    let state = StateHeader::load(reads, &keys, room)?;
    if let Some(state) = &state {
        times.extend(
            last::<ChangeRecord>(reads, keys.entry_changes_key_range(room, state.trimmed_to))?
                .map(|change| change.time),
        );
    }
    Ok(RoomOverview {
        size: room_size(reads, shard, room)?,
        documents: documents.len() as u64,
        entries: state.map_or(0, |state| state.entries),
        messages: log.count,
        files: files.files,
        queues,
        last_activity: times.into_iter().max(),
    })
}

fn mark_dead_letter_queues(
    reads: &impl ReverseReads,
    shard: ShardId,
    room: RoomUid,
    queues: &mut [QueueOverview],
) -> Result<(), TableError> {
    let mut dead_counts: BTreeMap<QueueName, u64> = BTreeMap::new();
    for queue in &*queues {
        *dead_counts.entry(queue.dead_letter_queue.clone()).or_default() += queue.view.totals.dead;
    }
    for queue in queues {
        queue.takes_dead_letters = match dead_counts.get(&queue.view.name) {
            None => false,
            Some(1..) => true,
            Some(0) => {
                let ready = scan_items(reads, shard, room, &queue.view.name, ItemStatus::Ready, None)?;
                ready.and_then(|mut items| items.next()).transpose()?.is_some_and(|(item, _)| item.dead.is_some())
            }
        };
    }
    Ok(())
}

fn last<T: Record>(reads: &impl ReverseReads, range: Range<Vec<u8>>) -> Result<Option<T>, TableError> {
    reads.scan_back(&range.start, &range.end).next().map(|pair| T::decode(pair?.1)).transpose()
}
