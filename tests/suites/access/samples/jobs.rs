//! The sample requests of `JobService`, `StreamService` and `PoolService`.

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
    let of_other_queue = &["queues.send=another", "queues.receive=another", "queues.list"];
    Ok(vec![
        sample(GetJobRequest { name: job.clone() }).refused_with(of_other_queue),
        sample(WatchJobRequest { name: job.clone() }).refused_with(of_other_queue),
        sample(request!(CancelJobRequest { name: job })).needing(Scope::QueuesSubmit),
        sample(request!(DeleteJobRequest { name: job })).needing(Scope::QueuesSubmit),
        sample(request!(ListJobsRequest { parent: queue })),
        sample(request!(UpdateJobRequest { name: job, attempt: 1_u32, progress: JobValue::default() })),
        sample(GetJobStepRequest { name: job.clone(), step: "a".into() }),
        sample(append),
        sample(request!(CloseStreamRequest { name: stream })),
        sample(request!(DeleteStreamRequest { name: stream })),
        sample(request!(ReadStreamRequest { name: stream })),
        sample(request!(FollowStreamRequest { name: stream })),
        sample(request!(ListStreamsRequest { parent: room })).needing(Scope::StreamsRead),
        sample(request!(ConsumePoolRequest { name: "pools/q", rooms: rooms })).not_needing_existing_room(),
        sample(GetPoolRequest { name: "pools/q".into(), rooms: rooms.into(), ..Default::default() })
            .not_needing_existing_room(),
    ])
}
