//! Applies the quotas that only another native service can count.

use conclave_client::ClientError;
use conclave_edge::{Edge, refusal};
use conclave_proto::v1::{ListQuotasRequest, ListRoomSizesRequest, ListRoomSizesResponse};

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

/// Fails unless the project may have one more room.
pub async fn check_new_room(edge: &Edge, project: &str, room: &str) -> Result<(), ClientError> {
    let quotas = read(edge, project).await?;
    let used = measure(edge, project, &quotas, Field::Rooms).await?;
    check(&quotas, (project, room), Field::Rooms, (used.room_count + 1, 0))
}

/// Fails if an import has outgrown a quota. `sizes` measures its staging room and its tables.
pub async fn check_import(
    edge: &Edge,
    project: &str,
    room: &str,
    sizes: impl Future<Output = Result<[u64; 2], ClientError>>,
) -> Result<(), ClientError> {
    let quotas = read(edge, project).await?;
    if quotas.limits(&subjects(project, room, ""), Field::StoredBytes).into_iter().next().is_none() {
        return Ok(());
    }
    let [staged, tables] = sizes.await?;
    // The project's size includes staging rooms, but not their tables.
    let used = measure(edge, project, &quotas, Field::StoredBytes).await?;
    check(&quotas, (project, room), Field::StoredBytes, (used.stored_bytes + tables, staged + tables))
}

/// Measures the project only if it has a quota for `field`.
async fn measure(
    edge: &Edge,
    project: &str,
    quotas: &Quotas,
    field: Field,
) -> Result<ListRoomSizesResponse, ClientError> {
    match quotas.get(PROJECT, field) {
        Some(_) => edge.own_actor(project).call(ListRoomSizesRequest { page_size: 1, ..Default::default() }).await,
        None => Ok(Default::default()),
    }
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
