//! Applies the quotas that only another native service can count.

use conclave_client::ClientError;
use conclave_edge::{Edge, refusal};
use conclave_proto::v1::{ListQuotasRequest, ListRoomSizesRequest};

use crate::quotas::{Field, PROJECT, Quotas, subjects};

/// Fails unless another container fits beside those that the project and the room have.
pub async fn check_containers(
    edge: &Edge,
    project: &str,
    room: &str,
    in_project: u64,
    in_room: u64,
) -> Result<(), ClientError> {
    check(&read(edge, project).await?, (project, room), Field::Containers, (in_project + 1, in_room + 1))
}

/// Fails unless a room that is being imported may grow by `bytes`. With its first bytes, it counts as a room.
pub async fn check_import(
    edge: &Edge,
    project: &str,
    room: &str,
    imported_bytes: u64,
    bytes: u64,
) -> Result<(), ClientError> {
    let quotas = read(edge, project).await?;
    let counts_rooms = imported_bytes == 0 && quotas.get(PROJECT, Field::Rooms).is_some();
    let used = match counts_rooms || quotas.get(PROJECT, Field::StoredBytes).is_some() {
        true => edge.own_actor(project).call(ListRoomSizesRequest { page_size: 1, ..Default::default() }).await?,
        false => Default::default(),
    };
    if counts_rooms {
        check(&quotas, (project, room), Field::Rooms, (used.room_count + 1, 0))?;
    }
    check(&quotas, (project, room), Field::StoredBytes, (used.stored_bytes + bytes, imported_bytes + bytes))
}

fn check(
    quotas: &Quotas,
    (project, room): (&str, &str),
    field: Field,
    (in_project, in_room): (u64, u64),
) -> Result<(), ClientError> {
    let subjects = subjects(project, room, "");
    let mut limits = quotas.limits(&subjects, field).into_iter();
    let exceeded = limits.find(|limit| limit.value < if limit.subject.name == PROJECT { in_project } else { in_room });
    exceeded.map_or(Ok(()), |limit| Err(refusal(limit.reached())))
}

async fn read(edge: &Edge, project: &str) -> Result<Quotas, ClientError> {
    let quotas = edge.own_actor(project).call(ListQuotasRequest::default()).await?.quotas;
    Ok(Quotas(quotas.into_iter().map(|quota| (quota.subject.clone(), quota)).collect()))
}
