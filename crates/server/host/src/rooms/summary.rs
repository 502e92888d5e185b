//! Summarizes a room from the totals that it keeps anyway, and finds the queues that need attention.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use conclave_auth::Claims;
use conclave_proto::time::timestamp;
use conclave_proto::v1;
use conclave_proto::v1::queue_problem::Kind;
use conclave_room::read::{self, QueueOverview};
use conclave_room::{Overflow, QueueState, RoomRecord};
use conclave_types::{QueueName, RoomUid};

use crate::faults::Fault;
use crate::shard::leadership::LeaderState;
use crate::shard::{Shard, broken};

/// Maximum number of problems in one summary, so that a page has space for many rooms.
const MAX_PROBLEMS: usize = 20;

pub async fn summarize(shard: &Shard, claims: &Claims, record: &RoomRecord) -> Result<v1::RoomSummary, Fault> {
    let leading = shard.leading()?;
    let room = record.uid;
    let overview = overview(shard, &leading, room).await?;
    let noted = read::activity_time(&shard.tables(), shard.id(), room).map_err(broken)?;
    Ok(v1::RoomSummary {
        stored_bytes: overview.size.total(),
        queue_count: overview.queues.len() as u64,
        document_count: overview.documents,
        entry_count: overview.entries,
        message_count: overview.messages,
        file_count: overview.files,
        participant_count: leading.presence.count(room) as u64,
        last_activity_time: overview.last_activity.max(noted).max(Some(record.update_time)).map(timestamp),
        problems: if claims.may_list_queues() { problems(&leading, room, &overview.queues) } else { Vec::new() },
    })
}

pub async fn overview(shard: &Shard, leading: &LeaderState, room: RoomUid) -> Result<read::RoomOverview, Fault> {
    let (tables, shard_id, now) = (shard.snapshot_tables(), shard.id(), leading.time.stamp());
    shard.workers().request(move || read::room_overview(&tables, shard_id, room, now)).await?.map_err(broken)
}

fn problems(leading: &LeaderState, room: RoomUid, queues: &[QueueOverview]) -> Vec<v1::QueueProblem> {
    let mut sources: BTreeMap<&QueueName, Vec<&QueueName>> = BTreeMap::new();
    for queue in queues {
        sources.entry(&queue.dead_letter_queue).or_default().push(&queue.view.name);
    }
    let problem = |QueueOverview { view, delivered_recently, takes_dead_letters, .. }: &QueueOverview| {
        let size = view.ready + view.leased + view.delayed + view.grouped;
        let settings = &view.settings;
        let is_full = size >= settings.max_items || (1..=view.bytes).contains(&settings.max_bytes);
        let is_served = || view.leased > 0 || *delivered_recently || leading.waiters.waiting(room, &view.name) > 0;
        let (kind, queue, item_count) = match sources.get(&view.name).filter(|_| *takes_dead_letters).map(Vec::as_slice)
        {
            Some([source]) => (Kind::DeadLetters, *source, size),
            Some(_) => (Kind::DeadLetters, &view.name, size),
            None if is_full && settings.overflow == Overflow::Reject => (Kind::Full, &view.name, size),
            None if settings.state != QueueState::Active => (Kind::Stopped, &view.name, view.ready),
            None if view.ready == 0 || is_served() => return None,
            None => (Kind::NoConsumer, &view.name, view.ready),
        };
        (item_count > 0).then(|| v1::QueueProblem { kind: kind.into(), queue: queue.to_string(), item_count })
    };
    let mut problems: Vec<_> = queues.iter().filter_map(problem).collect();
    problems.sort_by_key(|problem| (problem.kind, Reverse(problem.item_count)));
    problems.truncate(MAX_PROBLEMS);
    problems
}
