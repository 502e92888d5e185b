//! Sample requests of `TrashService` and `TrashRecordService`.

use anyhow::Result;
use conclave_client::Client;
use conclave_proto::methods::Scope;
use conclave_proto::v1::*;

use super::{Sample, sample};

const PATH: &str = "deleted-file";

pub(super) async fn samples(client: &Client, method: &str, room: &str) -> Result<Vec<Sample>> {
    for name in [format!("{room}/files/{PATH}"), format!("{room}/files/{PATH}-2")] {
        client.call(request!(PutFileRequest { name: &name })).await?;
        client.call(request!(DeleteFileRequest { name: name })).await?;
    }
    if method == "UndeleteRoom" {
        client.call(request!(DeleteRoomRequest { name: room })).await?;
    }
    let of_entry = |sample| Sample { reason_if_absent: ErrorReason::TrashEntryNotFound, ..sample };
    let all = TrashFilter::default;
    Ok(vec![
        sample(request!(ListTrashRequest { parent: room }))
            .needing(Scope::FilesRead)
            .filtering(PATH)
            .not_needing_existing_room(),
        of_entry(sample(request!(UndeleteRoomRequest { name: room })).needing(Scope::RoomsWrite)),
        of_entry(sample(request!(RestoreTrashRequest { parent: room, filter: all() })).needing(Scope::FilesWrite)),
        sample(request!(PurgeTrashRequest { parent: room, filter: all() }))
            .refused_with(&["admin"])
            .not_needing_existing_room(),
    ])
}

pub(super) fn records(room: &str) -> Vec<Sample> {
    vec![
        sample(request!(ReadTrashRecordsRequest { parent: room })),
        sample(request!(ScanTrashRecordsRequest { parent: "shards/0" })),
        sample(request!(ChangeTrashRecordRequest { parent: room })),
    ]
}
