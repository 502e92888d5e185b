//! Implements `conclave trash restore`. It brings back what it can, and then fails if anything was refused.

use std::collections::BTreeSet;

use anyhow::{Context, Result, anyhow, bail};
use conclave_archives::Importer;
use conclave_client::{Client, ClientError};
use conclave_proto::v1::{self, ErrorReason, TrashEntry, TrashFilter, TrashKind};
use conclave_types::RoomName;
use serde_json::json;

use super::{deleted_rooms, filters, list, parent, to_filter};
use crate::flags::{Output, RestoreTrashArgs, TrashFilterArgs};
use crate::verbs::{access_output, archives, body, rooms};

const NOTHING: &str = "no deleted room matches: see `conclave trash list`";

#[derive(Default)]
struct Tally {
    restored: u64,
    failed: u64,
    errors: Vec<anyhow::Error>,
}

/// The room to which a deleted one is copied.
#[derive(Clone, Copy)]
struct NewRoom<'a> {
    name: &'a str,
    without_secrets: bool,
}

pub async fn run(client: &Client, output: Output, arguments: RestoreTrashArgs) -> Result<()> {
    let RestoreTrashArgs { room, selection, room_prefix, to, without_secrets } = arguments;
    let mut tally = Tally::default();
    if let Some(prefix) = room_prefix {
        let mut names = BTreeSet::new();
        let mut entries = deleted_rooms(client, &prefix, to_filter(&selection.filter)).await?;
        entries.retain(|entry| names.insert(entry.room.clone()));
        anyhow::ensure!(!entries.is_empty(), NOTHING);
        for TrashEntry { room, id, .. } in entries {
            tally.count(undelete(client, &room, id).await.with_context(|| room.clone()));
        }
        return tally.finish(output);
    }
    let parent = parent(room.as_ref());
    let is_bare = selection.ids.is_empty() && !selection.all && selection.filter == TrashFilterArgs::default();
    for mut filter in filters(&selection) {
        if is_bare || is_room(client, &parent, &filter).await {
            filter.set_kind(TrashKind::Room);
        }
        tally.count(match (filter.kind(), &to) {
            (TrashKind::Room, to) => {
                let copy = to.as_deref().map(|name| NewRoom { name, without_secrets });
                restore_room(client, &parent, filter, copy).await
            }
            (_, to) => {
                let (parent, new_path) = (parent.clone(), to.clone().unwrap_or_default());
                let request = v1::RestoreTrashRequest { parent, filter: Some(filter), new_path, ..Default::default() };
                client.call_with_retries(request).await.map_err(advise)
            }
        });
    }
    tally.finish(output)
}

/// True if the filter is the id of a deleted room. If the entry cannot be read, restoring it reports why.
async fn is_room(client: &Client, parent: &str, filter: &TrashFilter) -> bool {
    if filter.id.is_empty() || !filter.last_id.is_empty() || filter.kind() != TrashKind::Unspecified {
        return false;
    }
    let found = list(client, parent.to_owned(), filter.clone(), Some(1)).await;
    found.is_ok_and(|entries| entries.iter().any(|entry| entry.kind() == TrashKind::Room))
}

async fn restore_room(
    client: &Client,
    name: &str,
    filter: TrashFilter,
    copy: Option<NewRoom<'_>>,
) -> Result<v1::RestoreTrashResponse> {
    // Listing needs a further scope, so it is left out if the server can find the entry.
    let by_id = TrashFilter { kind: filter.kind, id: filter.id.clone(), ..Default::default() };
    let id = match filter == by_id && !(copy.is_some() && filter.id.is_empty()) {
        true => filter.id,
        false => list(client, name.to_owned(), filter, Some(1)).await?.pop().context(NOTHING)?.id,
    };
    let Some(copy) = copy else { return undelete(client, name, id).await };
    let parent = rooms::name(&copy.name.parse::<RoomName>().context("--to")?);
    let request = v1::CreateRoomImportRequest {
        parent,
        source: name.to_owned(),
        source_trash_id: id,
        without_secrets: copy.without_secrets,
        ..Default::default()
    };
    archives::finish(Importer::create(client, request).await?).await?;
    Ok(v1::RestoreTrashResponse { restored_count: 1, ..Default::default() })
}

async fn undelete(client: &Client, name: &str, trash_id: String) -> Result<v1::RestoreTrashResponse> {
    let request = v1::UndeleteRoomRequest { name: name.to_owned(), trash_id, ..Default::default() };
    client.call_with_retries(request).await.map_err(advise)?;
    Ok(v1::RestoreTrashResponse { restored_count: 1, ..Default::default() })
}

fn advise(error: ClientError) -> anyhow::Error {
    use ErrorReason::{DocumentExists, PathConflict, RecordExists, RoomExists};
    match error.reason {
        Some(RoomExists | DocumentExists | PathConflict | RecordExists) => {
            anyhow::Error::from(error).context("the name is taken; give another with --to")
        }
        _ => error.into(),
    }
}

impl Tally {
    fn count(&mut self, outcome: Result<v1::RestoreTrashResponse>) {
        match outcome {
            Ok(v1::RestoreTrashResponse { restored_count, failed_count, failures }) => {
                self.restored += restored_count;
                self.failed += failed_count;
                self.errors.extend(failures.into_iter().map(|v1::TrashFailure { entry, message, .. }| {
                    let TrashEntry { id, path, .. } = entry.unwrap_or_default();
                    anyhow!("{path} (id {id}): {message}")
                }));
            }
            Err(error) => {
                self.failed += 1;
                self.errors.push(error);
            }
        }
    }

    fn finish(mut self, output: Output) -> Result<()> {
        if self.restored == 0 && self.errors.len() == 1 {
            return Err(self.errors.remove(0));
        }
        access_output::one(output, &["restored", "failed"], vec![json!(self.restored), json!(self.failed)])?;
        for error in &self.errors {
            eprintln!("error: {}", body::line(format!("{error:#}").as_bytes()));
        }
        if self.failed > 0 {
            bail!("{} of the entries did not come back; --to gives a single entry another name", self.failed);
        }
        Ok(())
    }
}
