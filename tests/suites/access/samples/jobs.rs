//! The sample requests of `JobService`, `SignalUrlService`, `StreamService` and `PoolService`.

use anyhow::Result;
use conclave_client::Client;
use conclave_proto::methods::Scope;
use conclave_proto::time::duration_of_ms;
use conclave_proto::v1::*;

use super::{Sample, sample};

pub async fn samples(client: &Client, room: &str) -> Result<Vec<Sample>> {
    let [queue, job, stream] = &["queues/q", "jobs/q-1", "streams/a"].map(|name| format!("{room}/{name}"));
    let (hour, rooms) = (duration_of_ms(3_600_000), room.trim_start_matches("rooms/"));
    let append = request!(AppendToStreamRequest { name: stream, data: "a" });
    client.call(append.clone()).await?;
    client.call(request!(SendItemsRequest { parent: queue, items: [request!(NewItem { keep_result: hour })] })).await?;
    client.call(request!(ReceiveItemsRequest { parent: queue, lease: hour })).await?;
    let wait = |step: &str| request!(BeginJobWaitRequest { name: job, attempt: 1_u32, step: step, signal: "approval" });
    for step in ["first-wait", "second-wait"] {
        client.call(wait(step)).await?;
    }
    let (step, item) = ("child", NewItem::default());
    let spawn = request!(SpawnJobRequest { name: job, attempt: 1_u32, step: step, queue: "q", item: item });
    let without_signal = &["queues.signal=another", "queues.submit=another", "queues.receive", "queues.list"];
    let of_other_queue = &["queues.send=another", "queues.receive=another", "queues.list"];
    let limits = request!(PoolSettings { concurrency: 5_u32 });
    Ok(vec![
        sample(GetJobRequest { name: job.clone() }).refused_with(of_other_queue),
        sample(WatchJobRequest { name: job.clone() }).refused_with(of_other_queue),
        sample(request!(CancelJobRequest { name: job })).needing(Scope::QueuesSubmit),
        sample(request!(DeleteJobRequest { name: job })).needing(Scope::QueuesSubmit),
        sample(request!(ListJobsRequest { parent: queue })),
        sample(request!(UpdateJobRequest { name: job, attempt: 1_u32, progress: JobValue::default() })),
        sample(GetJobStepRequest { name: job.clone(), step: "a".into() }),
        sample(request!(ListJobStepsRequest { parent: job })),
        sample(request!(ListJobWaitsRequest { parent: room })).needing(Scope::QueuesRead).filtering("first-wait"),
        sample(wait("third-wait")),
        sample(spawn).refused_with(&["queues.receive", "queues.submit=another", "queues.signal"]),
        sample(request!(ParkJobRequest { name: job, attempt: 1_u32, steps: ["first-wait".to_owned()] })),
        sample(request!(SignalJobRequest { name: job, signal: "approval" })).refused_with(without_signal),
        sample(request!(SignSignalUrlRequest { name: job, signal: "approval" })).refused_with(without_signal),
        sample(append),
        sample(request!(CloseStreamRequest { name: stream })),
        sample(request!(DeleteStreamRequest { name: stream })),
        sample(request!(ReadStreamRequest { name: stream })),
        sample(request!(FollowStreamRequest { name: stream })),
        sample(request!(ListStreamsRequest { parent: room })).needing(Scope::StreamsRead),
        sample(request!(ConsumePoolRequest { name: "pools/q", rooms: rooms })).not_needing_existing_room(),
        sample(GetPoolRequest { name: "pools/q".into(), rooms: rooms.into(), ..Default::default() })
            .not_needing_existing_room(),
        sample(request!(ConfigurePoolRequest { name: "pools/limited", settings: limits })).not_needing_existing_room(),
        sample(GetPoolSettingsRequest { name: "pools/limited".into() }).not_needing_existing_room(),
        sample(ListPoolSettingsRequest {}).not_needing_existing_room(),
        sample(DeletePoolSettingsRequest { name: "pools/limited".into(), etag: String::new() })
            .not_needing_existing_room(),
    ])
}
