//! Finds the writes that pass a full quota although they store something, so that a project can work off its data.

use std::collections::BTreeSet;

use conclave_auth::Claims;
use conclave_edge::Room;
use conclave_proto::methods::Method;
use conclave_proto::v1::commit_write::Kind as Write;
use conclave_proto::v1::{GetFileRequest, GetItemRequest, ListSecretsRequest};
use prost::Message;

use crate::methods::{self, text};

/// Bytes that a commit may store for each item that it acknowledges, because items can be smaller than their results.
const RESULT_BYTES: usize = 256;
/// Size up to which a secret can be replaced. A refused refresh would lose an OAuth token.
const ROTATION_BYTES: usize = 16 << 10;

/// Data that a commit removes or replaces.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Freed {
    Item(String, u64),
    File(String),
    Entry(String),
    Counter(String),
}

pub fn may_pass(method: &Method) -> bool {
    matches!(method.name, "Commit" | "PutSecret")
}

/// Reads only what `claims` may read, so that the answer reveals nothing.
pub async fn passes(room: &Room, claims: &Claims, method: &Method, request: &[u8]) -> bool {
    if method.name == "Commit" {
        return shrinks(room, claims, methods::writes(request).collect()).await;
    }
    let name = below(text(request, 1), "secrets/");
    if request.len() > ROTATION_BYTES || !name.parse().is_ok_and(|name| claims.may_write_secret(&name)) {
        return false;
    }
    let listed = room.call(ListSecretsRequest { parent: room.path() }).await.unwrap_or_default();
    listed.secrets.iter().any(|secret| below(&secret.name, "secrets/") == name)
}

async fn shrinks(room: &Room, claims: &Claims, writes: Vec<Write>) -> bool {
    let removes =
        |write: &Write| matches!(write, Write::AckDeliveries(_) | Write::DeleteEntry(_) | Write::DeleteFile(_));
    if !writes.iter().any(removes) {
        return false;
    }
    let mut freed: BTreeSet<Freed> = writes.iter().flat_map(freed_by).collect();
    // A file that is moved first stays, although its old path is deleted.
    if writes.iter().any(|write| matches!(write, Write::MoveFile(_))) {
        freed.retain(|data| !matches!(data, Freed::File(_)));
    }
    let mut growth: usize = writes.iter().map(added_bytes).sum();
    // A new item could earn the allowance again.
    if !writes.iter().any(|write| matches!(write, Write::SendItems(_))) {
        growth =
            growth.saturating_sub(RESULT_BYTES * freed.iter().filter(|data| matches!(data, Freed::Item(..))).count());
    }
    for data in freed {
        if growth > 0 {
            growth = growth.saturating_sub(Box::pin(size(room, claims, data)).await.unwrap_or(0));
        }
    }
    growth == 0
}

fn added_bytes(write: &Write) -> usize {
    match write {
        Write::AddToEntry(add) => below(&add.name, "state/").len(),
        Write::PutEntry(_) | Write::PostMessage(_) | Write::PutFile(_) => write.encoded_len(),
        Write::AppendToStream(_) | Write::UpdateJob(_) | Write::EditBlocks(_) => write.encoded_len(),
        Write::SendItems(send) => send.items.iter().map(|item| item.encoded_len().max(1)).sum(),
        Write::PushUpdate(push) if methods::inserts(&push.update) => push.update.len(),
        _ => 0,
    }
}

fn freed_by(write: &Write) -> Vec<Freed> {
    match write {
        Write::AckDeliveries(ack) => {
            ack.deliveries.iter().map(|id| Freed::Item(below(&ack.parent, "queues/"), id.item)).collect()
        }
        Write::DeleteEntry(delete) => vec![Freed::Entry(below(&delete.name, "state/"))],
        Write::PutEntry(put) => vec![Freed::Entry(below(&put.name, "state/"))],
        Write::AddToEntry(add) => vec![Freed::Counter(below(&add.name, "state/"))],
        Write::DeleteFile(delete) => vec![Freed::File(below(&delete.name, "files/"))],
        Write::PutFile(put) => vec![Freed::File(below(&put.name, "files/"))],
        _ => Vec::new(),
    }
}

async fn size(room: &Room, claims: &Claims, data: Freed) -> Option<usize> {
    match data {
        Freed::Item(queue, item) if claims.may_receive_from_queue(&queue.parse().ok()?) => {
            let request =
                GetItemRequest { parent: format!("{}/queues/{queue}", room.path()), item, ..Default::default() };
            Some(room.call(request).await.ok()?.item?.content?.encoded_len())
        }
        Freed::File(path) if claims.may_read_file(&path) => {
            let request = GetFileRequest { name: format!("{}/files/{path}", room.path()), ..Default::default() };
            room.call(request).await.ok()?.file?.size_bytes.try_into().ok()
        }
        Freed::Entry(key) if claims.may_read_state_entry(&key.parse().ok()?) => {
            Some(key.len() + room.entry(&key).await.ok()??.value.len())
        }
        Freed::Counter(key) if claims.may_read_state_entry(&key.parse().ok()?) => {
            room.entry(&key).await.ok()?.map(|_| key.len())
        }
        _ => None,
    }
}

/// Returns the rest of `[rooms/{room}/]COLLECTION…`.
fn below(name: &str, collection: &str) -> String {
    let relative = name.strip_prefix("rooms/").and_then(|rest| rest.split_once('/')).map_or(name, |(_, rest)| rest);
    relative.strip_prefix(collection).unwrap_or_default().to_owned()
}
