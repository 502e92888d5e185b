//! Sample requests of `ClusterService`.

use anyhow::{Context, Result};
use conclave_proto::v1::*;

use super::{Sample, sample};
use crate::access::fixture::Fixture;

pub async fn samples(fixture: &Fixture) -> Result<Vec<Sample>> {
    let table = fixture.cluster.table().await?;
    let host = &format!("hosts/{}", table.nodes.keys().next().context("the cluster has no host")?);
    let backup = "backups/latest";
    Ok(vec![
        sample(GetClusterRequest::default()),
        sample(WatchClusterRequest::default()),
        sample(request!(GetHostRequest { name: host })),
        sample(request!(DrainHostRequest { name: host })),
        sample(request!(ResumeHostRequest { name: host })),
        sample(request!(RemoveHostRequest { name: host })),
        sample(ListBackupsRequest::default()),
        sample(request!(ListBackupRoomsRequest { parent: backup })),
        sample(StartBackupRequest::default()),
        sample(request!(VerifyBackupRequest { name: backup })),
        sample(request!(RestoreRoomRequest { parent: backup, project: "default", room: "a", new_room: "b" })),
        sample(request!(CancelBackupTaskRequest { name: "backupTasks/1" })),
    ])
}
