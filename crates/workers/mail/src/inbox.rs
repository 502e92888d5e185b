//! Stores a mail in a mailbox's room, as a file and an item that describes it.

use conclave_edge::{refusal, to_json};
use conclave_proto::v1::{ErrorReason, NewItem};
use conclave_records::intake::{Intake, NewFile};
use conclave_types::mail::{MAIL_FILE_HEADER, MAIL_FOLDER};
use serde_json::json;
use uuid::Uuid;

use crate::contents::Contents;
use crate::delivery::Mail;
use crate::directory::Mailbox;
use crate::envelope::{Envelope, OPERATION, Sender};
use crate::reply::{NO_MAILBOX, Reply};

pub async fn store(
    envelope: &Envelope,
    to: &str,
    mailbox: &Mailbox,
    mail: &Mail,
    contents: &Contents,
) -> Result<(), Reply> {
    count(envelope, mailbox, mail)?;
    let stem = format!("{MAIL_FOLDER}{}", Uuid::new_v4());
    let path = format!("{stem}.eml");
    let trace = format!("Return-Path: <{}>\r\nDelivered-To: {to}\r\n{}", envelope.from, mail.received);
    let size = trace.len() + mail.content.len();
    let mut files = vec![NewFile {
        path: path.clone(),
        content_type: "message/rfc822".into(),
        content: vec![trace.into(), mail.content.clone()],
    }];
    let mut attachments = Vec::new();
    for (number, attachment) in (1..).zip(&contents.attachments) {
        let content_type = attachment.content_type.clone();
        let path = mailbox.save_attachments.then(|| format!("{stem}-{number}.{}", attachment.extension()));
        attachments.push(json!({"name": attachment.name, "content_type": content_type, "size": attachment.bytes.len(), "file": path}));
        files.extend(path.map(|path| NewFile { path, content_type, content: vec![attachment.bytes.clone()] }));
    }
    let body = json!({
        "file": path,
        "size": size,
        "to": mailbox.address,
        "recipient": to,
        "from": mail.headers.author,
        "reply_to": mail.headers.reply_to,
        "return_path": envelope.from,
        "subject": mail.headers.subject,
        "message_id": mail.headers.message_id,
        "cc": mail.headers.cc,
        "in_reply_to": mail.headers.in_reply_to,
        "references": mail.headers.references,
        "automatic": envelope.from.is_empty() || mail.headers.is_automatic(),
        "participant": envelope.sender.name_in(&mailbox.project),
        "text": contents.text,
        "attachments": attachments,
        "truncated": !contents.is_complete,
    });
    let headers = [(MAIL_FILE_HEADER.to_owned(), path)].into();
    let item =
        NewItem { body: to_json(&body).into(), content_type: "application/json".into(), headers, ..Default::default() };
    let room = mailbox.actor(&envelope.edge).room(&mailbox.room);
    let intake = Intake { room, room_uid: &mailbox.room_uid, queue: &mailbox.queue, cause: "mail", item, files };
    match Box::pin(intake.store()).await {
        Err(error) if error.reason == Some(ErrorReason::RoomNotFound) => Err(NO_MAILBOX),
        stored => Ok(stored.map(drop)?),
    }
}

/// Counts the copy for the mailbox's project.
fn count(envelope: &Envelope, mailbox: &Mailbox, mail: &Mail) -> Result<(), Reply> {
    let account = match &envelope.sender {
        Sender::Smtp(caller) if envelope.origin.is_none() && envelope.sender.may_use(mailbox) => {
            envelope.edge.account_of(caller, &mailbox.room)
        }
        _ => envelope.edge.account(&mailbox.project, &mailbox.room, ""),
    };
    // The sending has passed this project's rate, which must not cut the mail in half.
    if envelope.origin.as_ref().is_some_and(|origin| origin.project == mailbox.project) {
        account.performed(1);
    } else {
        account.request(OPERATION).map_err(refusal)?;
    }
    account.received(mail.content.len());
    Ok(())
}
