//! Copies a room, and a project's own settings, from a cluster that serves a backup into the running cluster.
//!
//! An entry `restoring/ROOM` with the new room's uid exists from before the room appears until its records have
//! followed. It lets a repeated restore tell its own room from another of that name.

use std::time::Duration;

use conclave_auth::free_names::label_of;
use conclave_edge::{Edge, Room, Transaction, last_path_segment};
use conclave_proto::v1::{self, ErrorReason};
use conclave_records::fields::ms_of;
use conclave_records::restore::{Place, Transfer};
use conclave_records::{Result, rooms};
use conclave_types::RoomUid;

use crate::export::{Export, Position, Secrets};
use crate::identity::MESHAGENT_NAME;
use crate::{EXPORT_RESTARTS, Importer, frame, records, system_client, unless};

const MARK_TTL: Duration = Duration::from_secs(7 * 24 * 60 * 60);

/// The state of a room's name in the running cluster.
#[derive(PartialEq, Eq)]
pub enum Target {
    Free,
    /// Holds the uid of a room that an interrupted restore has created.
    Unfinished(String),
    Taken,
}

/// `origin` identifies the room in the backup.
pub async fn target(edge: &Edge, project: &str, room: &str, origin: &str) -> Result<Target> {
    let Some(found) = rooms::present(&edge.own_actor(project), room).await? else { return Ok(Target::Free) };
    let mark = Box::pin(marks(edge, project).get::<[String; 2]>(&mark_key(room))).await?;
    Ok(if mark.is_some_and(|mark| mark.value == [origin, &found.uid]) {
        Target::Unfinished(found.uid)
    } else {
        Target::Taken
    })
}

/// Creates the room with its secrets and services, and sets its uid. Leaves out the files whose content is lost.
pub async fn room(transfer: &mut Transfer, origin: &str) -> Result<()> {
    let Transfer { from, to, warnings } = transfer;
    if let Target::Unfinished(uid) = target(&to.edge, &to.project, &to.room, origin).await? {
        to.room_uid = uid;
        return Ok(());
    }
    let writer = to.edge.own_actor(&to.project).client()?;
    let mut restarts = 0..EXPORT_RESTARTS;
    loop {
        let mut importer = Importer::begin(&writer, &to.room).await?;
        let Err(error) = Box::pin(copy(from, to, origin, &mut importer)).await else {
            warnings.extend(importer.finish(|_| {}).await?.warnings);
            return Ok(());
        };
        importer.cancel().await;
        if error.reason != Some(ErrorReason::ExportInterrupted) || restarts.next().is_none() {
            return Err(error);
        }
    }
}

/// Sends the whole room to the import, and sets the uid that the new room will have.
async fn copy(from: &Place, to: &mut Place, origin: &str, importer: &mut Importer<'_>) -> Result<()> {
    let mut export = Export::new(&from.edge, &from.project, &from.path())?;
    (export.secrets, export.accepts_losses) = (Secrets::Include, true);
    let mut position = Position::default();
    let mut previous = bytes::Bytes::new();
    let mut has_ended = false;
    while !has_ended {
        let mut next = Box::pin(export.next(&mut position)).await?;
        // Their service restores the schedules, with the times of their next runs.
        next.chunk.schedules.clear();
        has_ended = std::mem::take(&mut next.is_last);
        previous = next.encode(frame::checksum(&previous))?;
        let import = importer.write(previous.clone()).await?;
        if has_ended {
            to.room_uid = records::open(&to.edge, &to.project).find(&import.name).await?.value.room_uid;
        }
    }
    let mut transaction = Transaction::default();
    transaction.put_with_ttl(&mark_key(&to.room), &[origin, &to.room_uid], MARK_TTL);
    Box::pin(transaction.commit(&marks(&to.edge, &to.project))).await?;
    importer
        .write(frame::Frame { chunk: Default::default(), is_last: true }.encode(frame::checksum(&previous))?)
        .await?;
    Ok(())
}

/// Lets a room that replaces its original accept the same tokens.
pub async fn tokens(Transfer { from, to, .. }: &Transfer) -> Result<()> {
    if from.project != to.project {
        return Ok(());
    }
    let (source, target) = (system_client(&from.edge, &from.project)?, system_client(&to.edge, &to.project)?);
    let found = source.call_with_retries(v1::GetRoomLifeRequest { name: from.path() }).await;
    let life = match unless(ErrorReason::NotYetAvailable, found)? {
        Some(found) => found.life,
        // A backup from before feature level 5 knows of no earlier rooms.
        None => {
            let v1::Room { uid, create_time, .. } = rooms::get(&from.edge.own_actor(&from.project), &from.room).await?;
            let life = uid.parse::<RoomUid>().ok().zip(ms_of(create_time));
            life.map(|(uid, create_ms)| v1::RoomLife { number: uid.number.0, create_ms, earlier_end_ms: 0 })
        }
    };
    let request = v1::ResumeRoomLifeRequest { name: to.path(), uid: to.room_uid.clone(), life, ..Default::default() };
    unless(ErrorReason::NotYetAvailable, target.call_with_retries(request).await).map(drop)
}

/// Gives a room that replaces its original the MeshAgent name back, and names the keys, which cannot return.
pub async fn identity(Transfer { from, to, warnings }: &mut Transfer) -> Result<()> {
    let [reader, writer] = [&from, &to].map(|place| place.edge.own_actor(&place.project));
    if let Some(name) = rooms::get(&reader, &from.room).await?.annotations.remove(MESHAGENT_NAME) {
        if label_of(&name).is_ok_and(|home| home == to.room) {
            let v1::Room { metadata, mut annotations, etag, .. } = rooms::get(&writer, &to.room).await?;
            annotations.insert(MESHAGENT_NAME.into(), name);
            writer
                .call(v1::UpdateRoomRequest { name: to.path(), metadata, annotations, etag, ..Default::default() })
                .await?;
        } else {
            warnings.push(format!("the MeshAgent name {name} was left out: rename the room again"));
        }
    }
    let request = v1::ListRoomKeysRequest { parent: from.path(), ..Default::default() };
    for key in reader.client()?.list_all(request, |page| page.room_keys).await? {
        let number = last_path_segment(&key.name);
        warnings.push(format!("the room key {number} of {} was left out: create another", key.participant));
    }
    Ok(())
}

pub async fn finish(Transfer { to, .. }: &Transfer) -> Result<()> {
    let mut transaction = Transaction::default();
    transaction.delete(&mark_key(&to.room));
    Box::pin(transaction.commit(&marks(&to.edge, &to.project))).await.map(drop)
}

/// Creates the services of the whole project that it lacks.
pub async fn project_services(transfer: &mut Transfer) -> Result<()> {
    let [reader, writer] = [&transfer.from, &transfer.to].map(|place| place.edge.own_actor(&place.project));
    let request = v1::ListServicesRequest { parent: transfer.from.path(), ..Default::default() };
    let services = reader.client()?.list_all(request, |page| page.services).await?;
    for v1::Service { name, spec, gateway_url, .. } in
        services.into_iter().filter(|service| service.room_uid.is_empty())
    {
        let source = Some(v1::ServiceSource { text: spec, ..Default::default() });
        let request = v1::CreateServiceRequest {
            parent: transfer.to.path(),
            source,
            gateway_url,
            paused: true,
            ..Default::default()
        };
        transfer.note("service", &name, unless(ErrorReason::RecordExists, writer.call(request).await).map(drop))?;
    }
    Ok(())
}

/// Copies the project's secrets and descriptions from the records of the MeshAgent edge, unless it has them.
pub async fn project_secrets(Transfer { from, to, .. }: &Transfer) -> Result<()> {
    let [source, target] = [from, to].map(|place| place.edge.project_room(&place.project, "meshagent"));
    source.prepare().await?;
    let reader = source.actor.client()?;
    let request = v1::ListEntriesRequest { parent: source.path(), ..Default::default() };
    let entries = reader.list_all(request, |page| page.entries).await?;
    for v1::Entry { key, value, headers, .. } in entries.into_iter().filter(|entry| !entry.key.starts_with("aliases/"))
    {
        let mut transaction = Transaction::default();
        transaction.require(&key, 0);
        transaction.put_entry(&key, v1::PutEntryRequest { value, headers, ..Default::default() });
        Box::pin(transaction.commit(&target)).await?;
    }
    let request = v1::ListSecretsRequest { parent: source.path() };
    for v1::Secret { name, .. } in source.call(request).await?.secrets {
        let get = v1::GetSecretRequest { name: name.clone() };
        if unless(ErrorReason::SecretNotFound, target.call(get.clone()).await)?.is_none() {
            let value = source.call(get).await?.value;
            target.call(v1::PutSecretRequest { name, value, ..Default::default() }).await?;
        }
    }
    Ok(())
}

fn marks(edge: &Edge, project: &str) -> Room {
    records::open(edge, project).room
}

fn mark_key(room: &str) -> String {
    format!("restoring/{room}")
}
