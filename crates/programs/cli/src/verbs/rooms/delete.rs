//! Implements `conclave rooms delete`.

use anyhow::{Result, ensure};
use conclave_client::Client;
use conclave_proto::v1;
use serde_json::json;

use crate::flags::{DeleteRoomsArgs, Output};
use crate::verbs::access_output::{self, id};
use crate::verbs::{trash, undo};

pub async fn run(client: &Client, output: Output, arguments: DeleteRoomsArgs) -> Result<()> {
    let DeleteRoomsArgs { room, prefix, etag, mode, .. } = arguments;
    let Some(room) = room else { return delete_group(client, output, &prefix.unwrap_or_default()).await };
    let (name, etag) = (super::name(&room), etag.unwrap_or_default());
    let request = v1::DeleteRoomRequest { name, etag, purge: mode.purge, ..Default::default() };
    let trash_id = client.delete_room(request).await?.trash_id;
    if !trash_id.is_empty() {
        undo::offer(&["trash", "restore", room.as_str(), &trash_id, "--kind=room"]);
    }
    Ok(())
}

async fn delete_group(client: &Client, output: Output, prefix: &str) -> Result<()> {
    let done = client.call(v1::DeleteRoomsRequest { name_prefix: prefix.to_owned(), ..Default::default() }).await?;
    if undo::is_wanted() && done.deleted_count > 0 {
        offer_undo(client, prefix, &done).await;
    }
    access_output::one(output, &["deleted", "locked"], vec![json!(done.deleted_count), json!(done.locked_count)])?;
    let example = done.locked.first().map_or("", |name| id(name));
    ensure!(done.locked_count == 0, "the locked rooms are left, such as {example}: see `conclave rooms unlock`");
    Ok(())
}

/// Selects the rooms by the time of the first deletion, so that those which were deleted earlier stay in the trash.
async fn offer_undo(client: &Client, prefix: &str, done: &v1::DeleteRoomsResponse) {
    let Ok(entries) = trash::deleted_rooms(client, prefix, v1::TrashFilter::default()).await else {
        return eprintln!("notice: `conclave trash restore --room-prefix` undoes this, with the scope rooms.read");
    };
    let is_partial = (done.deleted.len() as u64) < done.deleted_count;
    let mut seen = std::collections::BTreeSet::new();
    let own =
        entries.iter().filter(|entry| (is_partial || done.deleted.contains(&entry.room)) && seen.insert(&entry.room));
    if let Some(first) = own.take(done.deleted_count as usize).last() {
        let since = format!("--since={}", first.delete_time.unwrap_or_default());
        let deleter = format!("--deleter={}", first.deleter);
        undo::offer(&["trash", "restore", &format!("--room-prefix={prefix}"), &since, &deleter]);
    }
}
