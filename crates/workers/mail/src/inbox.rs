//! Stores a mail in a mailbox's room. One commit creates the file and sends the item that names it.

use std::time::Duration;

use conclave_client::{ClientError, UploadOptions};
use conclave_edge::{Room, Transaction, to_json};
use conclave_proto::v1::commit_condition::Kind as Condition;
use conclave_proto::v1::commit_write::Kind as Write;
use conclave_proto::v1::{DeleteUploadRequest, ErrorReason, NewItem, SendItemsRequest, StartRunRequest};
use conclave_types::mail::{MAIL_FILE_HEADER, MAIL_FOLDER};
use serde_json::json;
use uuid::Uuid;

use crate::delivery::Mail;
use crate::directory::Mailbox;
use crate::envelope::Envelope;
use crate::reply::{NO_MAILBOX, NOT_STORED, Reply};

/// Time after which a room removes the parts that a dead gateway has left.
const UPLOAD_TTL: Duration = Duration::from_secs(5 * 60);
/// Number of attempts at the commit while the room's settings change.
const ATTEMPTS: usize = 3;

pub async fn store(envelope: &Envelope, mailbox: &Mailbox, mail: &Mail) -> Result<(), Reply> {
    let room = mailbox.actor(&envelope.edge).room(&mailbox.room);
    envelope.edge.account(&mailbox.project, &mailbox.room, "").request("mail").map_err(conclave_edge::refusal)?;
    let path = format!("{MAIL_FOLDER}{}.eml", Uuid::new_v4());
    let trace = format!("Return-Path: <{}>\r\nDelivered-To: {}\r\n{}", envelope.from, mailbox.address, mail.received);
    let size = (trace.len() + mail.content.len()) as u64;
    let mut file = room.actor.client()?.upload(UploadOptions {
        name: format!("{}/files/{path}", room.path()),
        content_type: "message/rfc822".into(),
        size: Some(size),
        ttl: Some(UPLOAD_TTL),
        ..Default::default()
    });
    Box::pin(file.write(trace.into())).await.map_err(failure)?;
    Box::pin(file.write(mail.content.clone())).await.map_err(failure)?;
    let mut writes = Vec::from_iter(Box::pin(file.into_write()).await.map_err(failure)?.kind);
    writes.push(Write::SendItems(SendItemsRequest {
        parent: format!("{}/queues/{}", room.path(), mailbox.queue),
        items: vec![item(envelope, mailbox, mail, path, size)],
        ..Default::default()
    }));

    let committed = Box::pin(commit(&room, mailbox, &writes)).await;
    if let (Err(_), Some(Write::FinishUpload(finish))) = (&committed, writes.first()) {
        let (name, upload) = (finish.name.clone(), finish.upload.clone());
        // After a failure of this call, the upload expires.
        let _ = Box::pin(room.call(DeleteUploadRequest { name, upload, ..Default::default() })).await;
    }
    committed
}

async fn commit(room: &Room, mailbox: &Mailbox, writes: &[Write]) -> Result<(), Reply> {
    for _ in 0..ATTEMPTS {
        // The etag ties the commit to this room, and not to a later one with its name.
        let etag = mailbox.find_room(&room.actor.edge).await?.ok_or(NO_MAILBOX)?.etag;
        // The run starts first, so that no crash leaves a mail in a room whose services sleep.
        let start = StartRunRequest { parent: room.path(), cause: "mail".into(), ..Default::default() };
        Box::pin(room.call(start)).await.map_err(failure)?;
        let transaction = Transaction { conditions: vec![Condition::Etag(etag)], writes: writes.to_vec() };
        if Box::pin(transaction.commit(room)).await.map_err(failure)?.is_some() {
            return Ok(());
        }
    }
    Err(NOT_STORED)
}

fn item(envelope: &Envelope, mailbox: &Mailbox, mail: &Mail, path: String, size: u64) -> NewItem {
    let body = json!({
        "file": path,
        "size": size,
        "to": mailbox.address,
        "from": mail.headers.author,
        "return_path": envelope.from,
        "subject": mail.headers.subject,
        "message_id": mail.headers.message_id,
        "automatic": envelope.from.is_empty() || mail.headers.is_automatic(),
        "participant": envelope.sender.name_in(&mailbox.project),
    });
    let headers = [(MAIL_FILE_HEADER.to_owned(), path)].into();
    NewItem { body: to_json(&body).into(), content_type: "application/json".into(), headers, ..Default::default() }
}

fn failure(error: ClientError) -> Reply {
    if error.reason == Some(ErrorReason::RoomNotFound) { NO_MAILBOX } else { error.into() }
}
