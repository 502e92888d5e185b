//! Adapts mail to MeshAgent's programs, which expect the whole message in the queue, and never delete its file.

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use conclave_client::ClientError;
use conclave_edge::{Actor, Caller, Transaction, last_path_segment};
use conclave_proto::v1::commit_write::Kind as Write;
use conclave_proto::v1::{AckDeliveriesRequest, DeleteFileRequest, Delivery, ErrorReason};
use conclave_types::mail::{MAIL_FILE_HEADER, MAIL_FOLDER, MAIL_PARTICIPANT, MAX_MAIL_FILE_BYTES};
use futures::future::BoxFuture;
use serde_json::Value;

use crate::aliases;
use crate::connection::Connection;
use crate::content::Content;
use crate::error::Result;
use crate::grants::Grants;

/// Gives an SMTP client with a MeshAgent token the room that it would join, which may have been renamed.
pub fn admit_sender(caller: Caller) -> BoxFuture<'static, std::result::Result<Caller, ClientError>> {
    Box::pin(async move {
        let claims = caller.token_claims().unwrap_or_default();
        if !Grants::new(Vec::new(), &claims).is_meshagent_token {
            return Ok(caller);
        }
        let grant = claims["grants"].as_array().into_iter().flatten().find(|grant| grant["name"] == "room");
        let room = grant.and_then(|grant| grant["scope"].as_str());
        let room = room.ok_or_else(|| tonic::Status::permission_denied("the token needs a room grant"))?;
        Ok(aliases::admit_to_existing(caller, room).await?.caller)
    })
}

/// Returns the path of an item's mail. A participant must not reach other files by imitating such an item.
pub fn file_of(delivery: &Delivery) -> Option<&str> {
    let path = delivery.headers.get(MAIL_FILE_HEADER)?;
    (delivery.sender == MAIL_PARTICIPANT && path.starts_with(MAIL_FOLDER)).then_some(path.as_str())
}

/// Returns the mail as MeshAgent's message, or `None` if a participant has deleted the file.
pub async fn read(connection: &Connection, path: &str) -> Result<Option<Content>> {
    let client = actor(connection).client()?;
    let mut file = match client.download(format!("{}/files/{path}", connection.room), 0..u64::MAX).await {
        Err(error) if error.reason == Some(ErrorReason::FileNotFound) => return Ok(None),
        opened => opened?,
    };
    let mut mail = Vec::new();
    while let Some(bytes) = file.next().await? {
        // Only a file that a participant has replaced can be this large.
        if mail.len() + bytes.len() > MAX_MAIL_FILE_BYTES {
            return Ok(None);
        }
        mail.extend_from_slice(&bytes);
    }
    Ok(Some(Content::json(Value::from_iter([("base64", BASE64_STANDARD.encode(mail))]))))
}

/// Acknowledges the item and deletes its file. If the lease has ended, both stay for the next receiver.
pub async fn remove(connection: &Connection, path: &str, ack: AckDeliveriesRequest) -> Result<()> {
    let delete =
        DeleteFileRequest { name: format!("{}/files/{path}", connection.room), purge: true, ..Default::default() };
    let transaction =
        Transaction { conditions: Vec::new(), writes: vec![Write::AckDeliveries(ack), Write::DeleteFile(delete)] };
    transaction.commit(&actor(connection).room(&last_path_segment(&connection.room))).await?;
    Ok(())
}

/// In MeshAgent, the grant for a queue is enough to read its mail.
fn actor(connection: &Connection) -> Actor {
    connection.caller.actor_with_scopes(&[
        "queues.receive".to_owned(),
        "purge".to_owned(),
        format!("files={MAIL_FOLDER}*"),
    ])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_item_of_a_mailbox_names_a_file() {
        let names_file = |sender: &str, path: &str| {
            let headers = [(MAIL_FILE_HEADER.to_owned(), path.to_owned())].into();
            file_of(&Delivery { sender: sender.into(), headers, ..Default::default() }).is_some()
        };
        assert!(names_file(MAIL_PARTICIPANT, ".mail/1.eml"));
        assert!(!names_file("ada", ".mail/1.eml") && !names_file(MAIL_PARTICIPANT, "salaries.csv"));
    }
}
