//! Sample requests of `ArchiveService` and `RoomRecordService`.

use anyhow::Result;
use conclave_proto::methods::Scope;
use conclave_proto::v1::*;

use super::{Sample, sample};
use crate::access::fixture::Fixture;

pub(super) async fn samples(fixture: &Fixture, room: &str) -> Result<Vec<Sample>> {
    let owner = fixture.user(&fixture.key).await?;
    let export = request!(ExportRoomRequest { name: room });
    let data = owner.call(export.clone()).await?.data;
    let create = request!(CreateRoomImportRequest { parent: format!("{room}-copy") });
    let name = &owner.call(create.clone()).await?.room_import.unwrap_or_default().name;
    // These need `admin`, which the project's key has.
    let of_admin = |sample: Sample| sample.needing(Scope::ByRequest).refused_with(&["manage", "rooms.write", "state"]);
    Ok(vec![
        of_admin(sample(export)),
        of_admin(sample(create).not_needing_existing_room()),
        of_admin(sample(request!(WriteRoomImportRequest { name: name, data: data })).naming_record()),
        sample(request!(GetRoomImportRequest { name: name })).naming_record(),
        sample(request!(ListRoomImportsRequest { parent: room })).not_needing_existing_room(),
        sample(request!(DeleteRoomImportRequest { name: name })).naming_record(),
    ])
}

pub(super) fn records(room: &str) -> Vec<Sample> {
    vec![
        sample(request!(ReadRoomRecordsRequest { parent: room })),
        sample(request!(FindStagingRoomRequest { parent: room })),
        sample(request!(WriteRoomRecordsRequest { parent: room })),
        sample(request!(ScanProjectRoomsRequest { parent: "shards/0" })),
        sample(request!(GetRoomLifeRequest { name: room })),
        sample(request!(ResumeRoomLifeRequest { name: room })),
        sample(request!(MoveProjectRoomsRequest { parent: "shards/0" })),
        sample(request!(ForgetRoomLivesRequest { parent: "shards/0" })),
    ]
}
